"""The round trips that a node has measured to individual peers. All times are in ns."""

from __future__ import annotations

from collections.abc import KeysView

MAX_PATHS = 64  # the least recently measured path is forgotten first


class Paths:
    """The network paths to the most recently measured peers."""

    def __init__(self) -> None:
        self._shortest: dict[int, int] = {}

    def keys(self) -> KeysView[int]:
        """Return the keys of the measured peers."""
        return self._shortest.keys()

    def min_round_trip(self, key: int) -> int:
        """Return the shortest round trip to the node `key`, or 0 if none was measured."""
        return self._shortest.get(key, 0)

    def record(self, key: int, round_trip: int) -> None:
        """Record the round trip of an echo."""
        round_trip = max(round_trip, 1)
        self._shortest[key] = min(self._shortest.pop(key, round_trip), round_trip)
        if len(self._shortest) > MAX_PATHS:
            del self._shortest[next(iter(self._shortest))]
