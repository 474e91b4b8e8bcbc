"""Allocates ports that stay free while other tests run."""

from __future__ import annotations

import atexit
import socket
from contextlib import ExitStack, suppress

# Below the ephemeral range, which Linux uses for port 0 and for outgoing connections.
PORTS = range(26_000, 32_000)


def free_port() -> int:
    """Return a port that is free for TCP and UDP. This process never returns it again."""
    for port in PORTS:
        with suppress(OSError), ExitStack() as unless_free:
            claim = unless_free.enter_context(socket.socket(socket.AF_UNIX))
            claim.bind(f"\0priomon tests {port}")
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(type=kind) as probe:
                    probe.bind(("0.0.0.0", port))
            atexit.register(unless_free.pop_all().close)
            return port
    raise AssertionError(f"no port of {PORTS} is free")
