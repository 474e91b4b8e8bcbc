"""Notifications to systemd, received on a socket of the test."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from priomon_node.runtime.supervisor import ServiceManager


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.setblocking(False)
        yield manager


def received(manager: socket.socket) -> list[bytes]:
    """Return all datagrams that have arrived."""
    datagrams = []
    while True:
        try:
            datagrams.append(manager.recv(999))
        except BlockingIOError:
            return datagrams


def test_notify_sends_several_state_assignments_in_one_datagram(manager: socket.socket) -> None:
    ServiceManager({"NOTIFY_SOCKET": manager.getsockname()}).notify(
        "RELOADING=1", "MONOTONIC_USEC=5"
    )
    assert received(manager) == [b"RELOADING=1\nMONOTONIC_USEC=5"]


@pytest.mark.linux
def test_abstract_socket_is_supported() -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0priomon-test-{os.getpid()}")
        ServiceManager({"NOTIFY_SOCKET": f"@priomon-test-{os.getpid()}"}).notify("READY=1")
        assert manager.recv(99) == b"READY=1"


@pytest.mark.parametrize("environment", [{}, {"NOTIFY_SOCKET": "/nowhere/notify"}])
def test_notify_without_a_manager_does_nothing(environment: dict[str, str]) -> None:
    ServiceManager(environment).notify("READY=1")


def test_the_watchdog_is_fed_while_the_agent_works(
    manager: socket.socket, virtual_loop: Any
) -> None:
    environment = {
        "NOTIFY_SOCKET": manager.getsockname(),
        "WATCHDOG_USEC": "20000000",
        "WATCHDOG_PID": str(os.getpid()),
    }
    stuck_from = 31.0

    async def scenario() -> None:
        feeding = asyncio.ensure_future(
            ServiceManager(environment).feed_watchdog(lambda: virtual_loop.now < stuck_from)
        )
        await asyncio.sleep(30.9)
        assert (
            len(received(manager)) == 7
        )  # every 5 s, so that one that comes late is still in time
        await asyncio.sleep(60)
        assert received(manager) == []
        feeding.cancel()

    virtual_loop.run_until_complete(scenario())


@pytest.mark.parametrize("environment", [{}, {"WATCHDOG_USEC": "9", "WATCHDOG_PID": "1"}])
def test_watchdog_is_not_fed_unless_enabled_for_this_process(
    environment: dict[str, str], virtual_loop: Any
) -> None:
    virtual_loop.run_until_complete(ServiceManager(environment).feed_watchdog(lambda: True))
