"""Measures how much of its rate limit each link of the tree needs. All times are in ns."""

from __future__ import annotations

from collections.abc import Iterable

from priomon_core.config import NO_LIMIT, SECOND
from priomon_core.congestion.paths import BURST_DELAY_NS


class Demands:
    """The bytes per second that a node pushes to each tree neighbour, with headers and copies.

    A round's pushes may leave all at once. So a long round counts as if it lasted only as long as
    a harmless burst.
    """

    def __init__(self) -> None:
        self._rates: dict[int, int] = {}
        self._counted: dict[int, int] = {}  # bytes in this round
        self._measured_at = 0

    def count(self, key: int | None, size: int) -> None:
        """Count a push of `size` bytes to the node `key`, if that link is being measured."""
        if key in self._counted:
            self._counted[key] += size

    def start_round(self, keys: Iterable[int], now: int) -> None:
        """Add the last round to the moving averages, and go on with the links to `keys`."""
        elapsed = min(max(now - self._measured_at, 1), BURST_DELAY_NS)
        self._measured_at = now
        latest = {key: size * SECOND // elapsed for key, size in self._counted.items()}
        self._rates = {
            key: (3 * self._rates.get(key, rate) + rate) // 4 for key, rate in latest.items()
        }
        self._counted = dict.fromkeys(keys, 0)

    def of(self, key: int) -> int:
        """Return the recent rate of the pushes to a node, or `NO_LIMIT` if it is not known yet."""
        return self._rates.get(key, NO_LIMIT)
