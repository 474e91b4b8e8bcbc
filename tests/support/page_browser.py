"""Helpers for tests and tools that open the web page of a real agent."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import Any

from selenium.webdriver.common.by import By

from priomon_node.network.keys import Key
from priomon_node.network.tokens import Permission, derive_token
from tests.support.browser import Visitor

Start = Callable[..., Any]


def is_listening(host: str, port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((host, port)) == 0


def log_in_as_admin(visitor: Visitor, key: Key) -> None:
    """Log in with the admin password of a cluster key, which leads to the front page."""
    visitor.open("/login")
    password = derive_token(key, Permission.COMMAND)
    visitor.driver.find_element(By.NAME, "password").send_keys(f"{password}\n")
    visitor.until("#session", "Logged in as admin")
