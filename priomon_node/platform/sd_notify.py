"""Reports a service's state to systemd. See sd_notify(3)."""

from __future__ import annotations

import socket
from collections.abc import Mapping
from contextlib import suppress


def notify_systemd(environment: Mapping[str, str], *states: str) -> None:
    """Send states such as READY=1. Errors are ignored, and outside systemd nothing is sent."""
    address = environment.get("NOTIFY_SOCKET", "")
    if not address:
        return
    if address.startswith("@"):  # an abstract socket
        address = "\0" + address[1:]
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
        connection.settimeout(1)
        connection.sendto("\n".join(states).encode(), address)
