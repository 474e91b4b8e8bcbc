"""The health of one container, unit, array, pool, file system or disk.

This is separate from `health.py` so that the root service can use it without loading the stores.
"""

from __future__ import annotations

from enum import StrEnum


class State(StrEnum):
    """The health of an item, from worst to best. An item that cannot be read is never `OK`."""

    FAILING = "failing"
    WARNING = "warning"
    UNKNOWN = "unknown"
    OK = "ok"

    @property
    def rank(self) -> int:
        """A number that is higher for a worse state."""
        return _RANKS[self]


_RANKS = {state: rank for rank, state in enumerate(reversed(State))}
