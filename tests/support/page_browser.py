"""Helpers for tests and tools that open the web page of a real agent."""

from __future__ import annotations

import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

from priomon_node.network.keys import Key
from priomon_node.network.tokens import Permission, derive_token
from tests.support.agent_process import NO_HOST_ALERTS
from tests.support.browser import Visitor
from tests.support.waiting import until

Start = Callable[..., Any]

LAPTOP = {"width": 1366, "height": 768, "deviceScaleFactor": 1, "mobile": False}
LARGE_PHONE = {"width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": True}
# The fragment of each view of a demo cluster with `--show`, and an element that it draws last.
VIEWS = {
    "overview": ("", ".glance .strip [data-tone]"),
    "tiles": ("view=tiles", ".tiles tbody tr"),
    "machine": ("machine=nas&container=jellyfin", "#containers canvas"),
    "checks": ("page=checks", "#checks .strip [data-tone]"),
    "check": ("check=blog", ".view:has(#incidents) canvas"),
    "jobs": ("page=jobs", "#jobs .strip [data-tone]"),
    "job": ("check=pg-dump", "#runs"),
    "history": ("page=history", ".view:has(#events li) .incidents"),
    "settings": ("page=settings", ".view:has(.card)"),
}


def is_listening(host: str, port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((host, port)) == 0


def ignore_host_usage(folder: Path) -> tuple[str, str]:
    """Return options with which an agent is fine even if this host's disk or memory is full."""
    settings = folder / "no-host-alerts.yaml"
    settings.write_text(NO_HOST_ALERTS)
    return "--config", str(settings)


def open_view(visitor: Visitor, name: str) -> None:
    """Open one of `VIEWS`, and wait until it has its data."""
    fragment, selector = VIEWS[name]
    visitor.open("/#machine=none")  # the previous view may match the selector too
    visitor.until("#headline", "none")
    visitor.open(f"/#{fragment}")
    visitor.read(selector)


def enter_password(visitor: Visitor, password: str) -> None:
    """Submit the login form. Its field must get the focus by itself, which takes a frame."""
    visitor.until_focused("[name=password]")
    visitor.strike(f"{password}\n")


def log_in_as_reader(visitor: Visitor, key: Key) -> None:
    """Log in with the read password of a cluster key, which leads to the front page."""
    visitor.open("/login")
    enter_password(visitor, derive_token(key, Permission.READ))
    visitor.until("#session button", "Log out")


def log_in_as_admin(visitor: Visitor, key: Key) -> None:
    """Log in with the admin password of a cluster key, which leads to the front page."""
    visitor.open("/login")
    enter_password(visitor, derive_token(key, Permission.COMMAND))
    visitor.until("#session", "Logged in as admin")


def until_rule_form_closes(visitor: Visitor) -> None:
    """Wait until a rule has been saved. A periodic refresh can list the rule before that."""
    until(lambda: not visitor.read("#alerting form:has([name=rule])"))
