"""How tests wait: until something has happened, however long a busy machine takes."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Literal, TypeVar

# Seconds until a test gives up on what it waits for; pass this wherever a limit is asked for.
PATIENCE = 300.0
PAUSE = 0.01  # seconds between two attempts

Found = TypeVar("Found")


def until(look: Callable[[], Found | Literal[False] | None]) -> Found:
    """What `look` finds, as soon as it finds something true."""
    deadline = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < deadline, f"nothing came of {look} in {PATIENCE:g} s"
        time.sleep(PAUSE)
    return found
