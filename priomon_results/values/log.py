"""Logs the samples of the followed nodes, and what their peers learn about them."""

from array import array
from collections import defaultdict
from collections.abc import Mapping, Sequence

import numpy as np
from numpy.typing import NDArray


class ValueLog:
    """The events from which a `Stages` is computed. Times are in ns.

    `peers` maps each followed node to its peer, and `node[slot]` is the node of each generation.
    A day has many events, so they are kept in flat arrays.
    """

    def __init__(self, node: Sequence[int], peers: Mapping[int, int]) -> None:
        self.peers = peers
        self.peer_of_slot = [peers.get(owner, -1) for owner in node]
        self._node = node
        self._readings: dict[int, array[float]] = defaultdict(lambda: array("d"))  # by slot
        self._arrivals: dict[int, array[int]] = {followed: array("q") for followed in peers}
        self.verdicts: dict[int, list[tuple[int, bool]]] = {followed: [] for followed in peers}
        """By node: the times at which its peer came to consider it dead (true) or alive."""

    def record_reading(
        self, slot: int, now: int, version: int, values: Sequence[float], is_sample: bool
    ) -> None:
        """Record a sample or a published check. `version` is the node's version before it."""
        self._readings[slot].fromlist([now, version, is_sample, *values])

    def record_arrival(self, now: int, observer: int, slot: int, version: int) -> None:
        """Record that a node now has this version of a generation. Only peers count."""
        if self.peer_of_slot[slot] == observer:
            self._arrivals[self._node[slot]].fromlist([now, slot, version])

    def record_verdict(self, now: int, observer: int, subject: int, dead: bool) -> None:
        """Record that `observer` now considers `subject` dead, or alive again."""
        if self.peers.get(subject) == observer:
            self.verdicts[subject].append((now, dead))

    def record_restart(self, now: int, observer: int) -> None:
        """Record that a node has started again, and knows nothing."""
        for slot, peer in enumerate(self.peer_of_slot):
            if peer == observer:
                self.record_arrival(now, observer, slot, 0)

    def readings(self, slot: int, metrics: int) -> NDArray[np.float64]:
        """Return a generation's readings, as rows of (time, version, is_sample, *values)."""
        return np.array(self._readings[slot], np.float64).reshape(-1, 3 + metrics)

    def arrivals(self, node: int) -> NDArray[np.int64]:
        """Return what a node's peer has received, as rows of (time, slot, version)."""
        return np.array(self._arrivals[node], np.int64).reshape(-1, 3)
