"""Measures how soon a node that joins knows everybody, and how soon everybody knows it.

*Everybody* is each live node that has joined no later. Times are in nanoseconds.
"""

from collections.abc import Mapping, Sequence

import numpy as np

from priomon_results.measure.arrays import Booleans, Integers
from priomon_results.measure.staleness import Versions


class JoinTracker:
    """Times the `joins`, which map some of the `nodes` to the times at which they first start."""

    def __init__(self, nodes: int, joins: Mapping[int, int]) -> None:
        self.times = joins
        self._starts = np.array([joins.get(node, 0) for node in range(nodes)])
        self._pending = set(joins)
        self._knew_all: dict[int, float] = {}  # by node: the seconds since its start
        self._known_by_all: dict[int, float] = {}

    def is_pending(self, start: int) -> bool:
        """Return whether a node that joined at the time `start` still lacks one of its times."""
        return any(self._starts[node] == start for node in self._pending)

    def observe(
        self, now: int, versions: Versions, live: Booleans, slots: Integers | None = None
    ) -> None:
        """Record who knows whom. `versions` is indexed by node, or by the nodes' `slots`."""
        for node in [node for node in self._pending if live[node]]:
            own, others = node, np.flatnonzero(live & (self._starts <= self._starts[node]))
            if slots is not None:
                own, others = slots[node], slots[others]
            others = others[others != own]
            seconds = (now - int(self._starts[node])) / 1e9
            if len(others) and versions[own, others].all():
                self._knew_all.setdefault(node, seconds)
            if len(others) and versions[others, own].all():
                self._known_by_all.setdefault(node, seconds)
            if node in self._knew_all and node in self._known_by_all:
                self._pending.remove(node)

    def summarise(self, nodes: Sequence[int]) -> dict[str, float | None]:
        """Return the seconds that the slowest of `nodes` needed, or None if one never got there."""
        return {
            key: max(times[node] for node in nodes) if times.keys() >= {*nodes} else None
            for key, times in (("knew_all", self._knew_all), ("known_by_all", self._known_by_all))
        }
