"""Allocates ports that stay free while other tests run."""

from __future__ import annotations

import atexit
import fcntl
import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache

from tests.support.waiting import until

# Below the ephemeral range, which Linux uses for port 0 and for outgoing connections, and without
# the ports that are stored in the snapshots of tests/released.
PORTS = range(27_000, 31_000)

_held: set[int] = set()


def free_port() -> int:
    """Return a port that is free for TCP and UDP. This process never returns it again."""
    return free_ports(1)


def free_ports(count: int, among: range = PORTS) -> int:
    """Return the first of `count` consecutive ports, each as from `free_port`."""
    for first in range(among.start, among.stop - count + 1):
        with suppress(OSError), ExitStack() as unless_free:
            for port in range(first, first + count):
                unless_free.enter_context(_lock_port(port))
                for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                    with socket.socket(type=kind) as probe:
                        probe.bind(("0.0.0.0", port))
            atexit.register(unless_free.pop_all().close)
            return first
    raise AssertionError(f"{among} has no {count} consecutive free ports")


@contextmanager
def reserve_port(port: int) -> Iterator[int]:
    """Reserve a fixed port. If a test in another process has reserved it, wait for that test."""
    assert port not in PORTS, f"`free_port` may give port {port} to another test"
    with ExitStack() as stack:

        def try_lock() -> bool:
            with suppress(OSError):
                stack.enter_context(_lock_port(port))
                return True
            return False

        until(try_lock)
        yield port


@contextmanager
def _lock_port(port: int) -> Iterator[None]:
    """Hold a lock that all test processes share. Raises `OSError` if it is taken."""
    if port in _held:  # the system would grant a process its own lock again
        raise BlockingIOError(f"this process has reserved port {port}")
    fcntl.lockf(_open_lock_file(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
    _held.add(port)
    try:
        yield
    finally:
        fcntl.lockf(_open_lock_file(), fcntl.LOCK_UN, 1, port)
        _held.remove(port)


@cache
def _open_lock_file() -> int:
    """Open the file in which each byte stands for a port."""
    return os.open(f"/tmp/priomon-test-ports-{os.getuid()}", os.O_CREAT | os.O_WRONLY, 0o600)
