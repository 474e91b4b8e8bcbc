"""Helpers for tests and tools that open the web page of a real agent."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import Any

Start = Callable[..., Any]


def is_listening(host: str, port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((host, port)) == 0
