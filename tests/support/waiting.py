"""Polls for a condition, with a timeout that is long enough for a busy machine."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Literal, TypeVar

# The timeout for anything that a test waits for, in seconds.
WAIT_SECONDS = 300.0
POLL_SECONDS = 0.01

Found = TypeVar("Found")


def until(
    probe: Callable[[], Found | Literal[False] | None], interval: float = POLL_SECONDS
) -> Found:
    """Call `probe` every `interval` seconds until it returns a true value, and return that."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not (found := probe()):
        assert time.monotonic() < deadline, f"{probe} was still false after {WAIT_SECONDS:g} s"
        time.sleep(interval)
    return found
