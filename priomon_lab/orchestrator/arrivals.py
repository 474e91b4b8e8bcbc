"""Reconciles the arrival times that agents report with their periodic snapshots."""

from collections.abc import Sequence
from heapq import heappop, heappush

import numpy as np

from priomon_results.measure.intervals import Arrivals, ClusterSnapshot


class ArrivalLog:
    """The times at which nodes received versions of each other's data.

    `slots` has the slot of each node's first generation. The `joiners` start during the run.
    """

    def __init__(self, slots: Sequence[int], joiners: Sequence[int] = ()) -> None:
        self._pending: list[tuple[int, int, int, int]] = []  # a heap
        # The state at the previous snapshot.
        self._slots = np.array(slots)
        self._versions = np.zeros((len(slots), len(slots)), np.int64)
        self._taken_at = 0
        self._is_absent = np.isin(np.arange(len(slots)), joiners)

    def add(self, at: int, observer: int, origin: int, version: int) -> None:
        """Record that one slot received a version of another at the time `at` (ns)."""
        heappush(self._pending, (at, observer, origin, version))

    def take(self, snapshot: ClusterSnapshot) -> Arrivals:
        """Return the arrivals that lead from the previous snapshot to this one.

        Agents take their snapshots slightly late, or skip them. A change that no arrival in the
        interval explains gets the snapshot's time. A generation counts from its first snapshot on.
        Clocks differ slightly too, so an arrival is moved to the update's publication if needed.
        """
        before, after, now = self._versions, snapshot.versions.astype(np.int64), snapshot.now
        restarts = (snapshot.slots != self._slots) | (self._is_absent & snapshot.live)
        self._is_absent &= ~restarts
        after[restarts] = after[:, restarts] = 0
        node_of = {slot: node for node, slot in enumerate(self._slots.tolist())}
        published = snapshot.publications
        due = []
        while self._pending and self._pending[0][0] <= now:
            at, observer, origin, version = heappop(self._pending)
            if at <= self._taken_at or observer not in node_of or origin not in node_of:
                continue
            source = node_of[origin]
            if version <= published.newest[source]:
                earliest = int(published.times[source, version])
                due.append((max(at, earliest), node_of[observer], source, version))
            elif at > self._taken_at + 1:  # it gets one more interval to be published
                self.add(now + 1, observer, origin, version)
        due.sort()
        due += [(now, i, j, after[i, j]) for i, j in np.argwhere(after > before).tolist()]
        rows = []
        for at, node, origin, version in due:
            if before[node, origin] < version <= after[node, origin]:
                rows.append((at, node, origin, before[node, origin], version))
                before[node, origin] = version
        self._slots, self._versions, self._taken_at = snapshot.slots, after, now
        return np.array(rows, np.int64).reshape(-1, 5)
