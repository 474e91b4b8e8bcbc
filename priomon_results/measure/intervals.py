"""Cuts a run into intervals, in which the same generations of the same nodes are live.

The measures work on a whole interval at a time, because numpy is slow on small arrays. An interval
ends when a node starts, stops, pauses or resumes, or when it has grown large. No result depends on
where it ends.

Samples and arrivals are logged for some of the nodes, the *tracked origins*. The position of a node
among them is its *track*.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from priomon_results.measure.arrays import Booleans, Integers, are_identical
from priomon_results.measure.staleness import Publications, Versions

MAX_ARRIVALS = 30_000
MAX_VALUE_ROWS = 2_000  # samples and rows of the workload

Arrivals = Integers
"""Rows of (time in ns, observer, origin, old version, new version).

The rows of the tracked origins are in time order, and so are those of each other origin. When a
node restarts, its versions and the other nodes' versions of it become 0 without a row.
"""

Sample = tuple[int, int, int, Sequence[float]]
"""The time (ns), the node, its newest version before the sample, and one value per metric."""


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """The state of all nodes at the time `now` (ns).

    - `versions[i, j]`: the version that node i has of node j's data. Both axes list the nodes
      in the same order, and no version exceeds `publications.newest`.
    - `live[i]`: whether node i is running and not paused.
    - `instances[i]`: the index (slot) of node i's generation. None if no node ever restarts.
    - `believed_alive[i]`: how many nodes node i considers alive; None without a detector.
    - `history`: the publications of all generations, by slot. It is needed with `instances`.
    """

    now: int
    versions: Versions
    publications: Publications
    live: Booleans
    instances: Integers | None = None
    believed_alive: Integers | None = None
    history: Publications | None = None

    @property
    def slots(self) -> Integers:
        """The slot of each node's generation."""
        return np.arange(len(self.live)) if self.instances is None else self.instances

    def has_same_nodes(self, other: ClusterSnapshot) -> bool:
        """Return whether the same generations of the same nodes are live in both snapshots."""
        return are_identical(self.live, other.live) and (
            self.instances is other.instances or are_identical(self.slots, other.slots)
        )

    def live_only(self) -> ClusterSnapshot:
        """Return the snapshot without the nodes that are down."""
        if self.live.all():
            return self  # avoid copying up to millions of pairs
        among = np.flatnonzero(self.live)
        return ClusterSnapshot(
            self.now,
            self.versions[np.ix_(among, among)],
            self.publications.select(among),
            self.live[among],
        )


@dataclass(frozen=True, kw_only=True)
class Interval:
    """The events from `start` to `end` (ns)."""

    start: int
    end: int
    origins: Integers  # by track: the node
    tracks: Integers  # by node: the track, or -1
    live: Booleans  # by node
    slots: Integers  # by node
    held: Versions  # [nodes, tracks]: the versions at the start
    arrivals: Arrivals
    samples: Sequence[Sample]
    publications: Publications  # by slot
    live_next: Booleans  # by node: whether it is live after the end
    restarts: Booleans  # by node: whether it starts a new generation at the end

    @cached_property
    def newest(self) -> Integers:
        """The newest version of each node at the end."""
        return self.publications.newest[self.slots]


class IntervalBuffer:
    """Collects the events of the current interval, given the tracked `origins`.

    `step` is the duration (ns) of a row of the workload.
    """

    def __init__(self, origins: Sequence[int], nodes: int, step: int) -> None:
        self._origins: Integers = np.array(origins, np.int64)
        self._tracks: Integers = np.full(nodes, -1)
        self._tracks[self._origins] = np.arange(len(origins))
        self._tracked = set(origins)
        self._is_pair = np.arange(nodes)[:, None] != self._origins
        self._step = step
        self._start = 0
        self._live: Booleans = np.ones(nodes, np.bool_)
        self._slots: Integers | None = None
        # The track -1 of the other origins lands in a spare column, which saves filtering them out.
        self._cells = np.zeros((nodes, len(origins) + 1), np.uint32)
        self._held: Versions = self._cells[:, :-1]
        self._held_at_start: Versions = self._held.copy()
        self._arrivals: list[Arrivals] = []
        self._arrival_count = 0
        self._samples: list[Sample] = []
        self._latest: ClusterSnapshot | None = None

    def add(
        self, snapshot: ClusterSnapshot, arrivals: Arrivals | None, samples: Sequence[Sample]
    ) -> bool:
        """Add the events up to a snapshot, and return whether the interval must end with it.

        A new version that no arrival explains gets the time of the snapshot.
        """
        if self._slots is None:
            self._slots = snapshot.slots
            self._live[:] = snapshot.now > 0  # what nodes know at time 0 needed no delivery
        self._latest = snapshot
        self._samples += [sample for sample in samples if sample[1] in self._tracked]
        if arrivals is not None and len(arrivals):
            self._add_arrivals(arrivals)

        has_restarts = not are_identical(snapshot.slots, self._slots)
        versions = snapshot.versions.take(self._origins, axis=1)
        differs = (versions != self._held) & self._is_pair
        if has_restarts:
            restarts = snapshot.slots != self._slots
            differs[restarts] = differs[:, restarts[self._origins]] = False
        if np.count_nonzero(differs):
            nodes, tracks = np.nonzero(differs)
            times = np.full(len(nodes), snapshot.now)
            columns = times, nodes, self._origins[tracks], self._held[differs], versions[differs]
            self._add_arrivals(np.column_stack(columns))

        rows = len(self._samples) + len(self._origins) * (snapshot.now - self._start) // self._step
        is_large = rows > MAX_VALUE_ROWS or self._arrival_count > MAX_ARRIVALS
        return is_large or has_restarts or not are_identical(snapshot.live, self._live)

    def _add_arrivals(self, arrivals: Arrivals) -> None:
        arrivals = arrivals.compress(arrivals[:, 1] != arrivals[:, 2], axis=0)
        self._arrivals.append(arrivals)
        self._arrival_count += len(arrivals)
        cells = arrivals[:, 1] * self._cells.shape[1] + self._tracks[arrivals[:, 2]]
        self._cells.put(cells, arrivals[:, 4])

    def take(self) -> Interval | None:
        """End the interval at the latest snapshot, and return it, or None if it has no snapshot."""
        snapshot, self._latest = self._latest, None
        if snapshot is None or self._slots is None:
            return None
        arrivals = np.empty((self._arrival_count, 5), np.int64, order="F")  # measures read columns
        if self._arrivals:
            np.concatenate(self._arrivals, out=arrivals)
        interval = Interval(
            start=self._start,
            end=snapshot.now,
            origins=self._origins,
            tracks=self._tracks,
            live=self._live,
            slots=self._slots,
            held=self._held_at_start,
            arrivals=arrivals,
            samples=self._samples,
            publications=snapshot.history or snapshot.publications,
            live_next=snapshot.live,
            restarts=snapshot.slots != self._slots,
        )
        self._start, self._live, self._slots = snapshot.now, snapshot.live, snapshot.slots
        self._held[interval.restarts] = self._held[:, interval.restarts[self._origins]] = 0
        self._held_at_start = self._held.copy()
        self._arrivals, self._arrival_count, self._samples = [], 0, []
        return interval
