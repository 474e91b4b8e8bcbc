"""Cuts a run into intervals, in which the same generations of the same nodes are live.

The measures work on a whole interval at a time, because numpy is slow on small arrays. An interval
ends when a node starts, stops, pauses or resumes, or when it has grown large. No result depends on
where it ends.

Samples and arrivals are logged for some of the nodes, the *tracked origins*. The position of a node
among them is its *track*.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from priomon_results.measure.arrays import Booleans, Integers, are_identical, stable_order
from priomon_results.measure.staleness import Publications, Versions

MAX_ARRIVALS = 30_000
MAX_VALUE_ROWS = 2_000  # samples and rows of the workload

Arrivals = Integers
"""Rows of (time in ns, observer, origin, old version, new version).

The rows of the tracked origins are in time order, and so are those of each other origin. When a
node restarts, its versions and the other nodes' versions of it become 0 without a row.
"""

TIME, OBSERVER, ORIGIN, OLD_VERSION, NEW_VERSION = range(5)  # the columns of `Arrivals`
# The columns of the simulator's `DeliveryLog`, from which arrivals and recordings are made.
LOG_TIME, LOG_OBSERVER, LOG_SOURCE, LOG_VERSION, LOG_TRACK, LOG_OLD_VERSION = range(6)
NO_ARRIVALS: Arrivals = np.zeros((0, 5), np.int64)

type Sample = tuple[int, int, int, Sequence[float]]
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
        self._is_absent: Booleans = np.zeros(nodes, np.bool_)  # the nodes that have never run
        self._held: Versions = np.zeros((nodes, len(origins)), np.uint32)
        self._held_at_start: Versions = self._held.copy()
        self._arrivals: list[Arrivals] = []
        self._arrival_count = 0
        # The time, the tracked versions and the arrivals of each snapshot that awaits `_reconcile`.
        self._waiting: list[tuple[int, Versions, Arrivals]] = []
        self._most_waiting = 0  # the number of arrivals that those snapshots can add
        self._samples: list[Sample] = []
        self._latest: ClusterSnapshot | None = None

    def mark_absent(self, nodes: list[int]) -> None:
        """Record, before the run, that these nodes will join later."""
        self._is_absent[nodes] = True

    def add(
        self, snapshot: ClusterSnapshot, arrivals: Arrivals | None, samples: Sequence[Sample]
    ) -> bool:
        """Add the events up to a snapshot, and return whether the interval must end with it.

        A new version that no arrival explains gets the time of the snapshot.
        """
        if self._slots is None:
            self._slots = snapshot.slots
            # What nodes know at time 0 needed no delivery.
            self._live[:] = ~self._is_absent & (snapshot.now > 0 or not snapshot.versions.any())
        self._latest = snapshot
        self._samples += [sample for sample in samples if sample[1] in self._tracked]
        arrivals = NO_ARRIVALS if arrivals is None else arrivals
        versions = snapshot.versions.take(self._origins, axis=1)
        self._waiting.append((snapshot.now, versions, arrivals))
        self._most_waiting += len(arrivals) + versions.size
        if self._arrival_count + self._most_waiting > MAX_ARRIVALS:
            self._reconcile(self._find_starts(snapshot))

        rows = len(self._samples) + len(self._origins) * (snapshot.now - self._start) // self._step
        return (
            rows > MAX_VALUE_ROWS
            or self._arrival_count > MAX_ARRIVALS
            or not are_identical(snapshot.live, self._live)
            or not are_identical(snapshot.slots, self._slots)
        )

    def _find_starts(self, snapshot: ClusterSnapshot) -> Booleans:
        """Return whether each node has restarted or joined since the interval began."""
        starts: Booleans = (snapshot.slots != self._slots) | (self._is_absent & snapshot.live)
        return starts

    def _reconcile(self, restarts: Booleans) -> None:
        """Add the waiting snapshots' arrivals, and one for each version that they do not explain.

        `restarts` are the nodes that have a new generation in the last of those snapshots.
        """
        if not self._waiting:
            return
        times, versions, parts = zip(*self._waiting, strict=True)
        arrivals = parts[0] if len(parts) == 1 else np.concatenate(parts)
        snapshots = np.arange(len(parts)).repeat([*map(len, parts)])  # of each arrival
        is_remote = arrivals[:, OBSERVER] != arrivals[:, ORIGIN]
        arrivals, snapshots = arrivals.compress(is_remote, axis=0), snapshots[is_remote]

        # Apply the arrivals of each snapshot to the versions of the one before.
        actual, expected = np.array(versions), np.array([self._held, *versions[:-1]])
        tracks = self._tracks[arrivals[:, ORIGIN]]
        cells = snapshots * self._held.size + arrivals[:, OBSERVER] * len(self._origins) + tracks
        expected.put(cells[tracks >= 0], arrivals[:, NEW_VERSION][tracks >= 0])
        differs = (actual != expected) & self._is_pair
        differs[-1, restarts] = differs[-1, :, restarts[self._origins]] = False
        if differs.any():
            found_in, nodes, tracks = np.nonzero(differs)
            pairs = np.take(times, found_in), nodes, self._origins[tracks]
            unexplained = np.column_stack([*pairs, expected[differs], actual[differs]])
            order = stable_order(np.concatenate([snapshots, found_in]))
            arrivals = np.concatenate([arrivals, unexplained])[order]
        self._held, self._waiting, self._most_waiting = versions[-1], [], 0
        self._arrivals.append(arrivals)
        self._arrival_count += len(arrivals)

    def take(self) -> Interval | None:
        """End the interval at the latest snapshot, and return it, or None if it has no snapshot."""
        snapshot, self._latest = self._latest, None
        if snapshot is None or self._slots is None:
            return None
        restarts = self._find_starts(snapshot)
        self._is_absent &= ~restarts
        self._reconcile(restarts)
        arrivals = np.empty((self._arrival_count, 5), np.int64, order="F")  # measures read columns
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
            restarts=restarts,
        )
        self._start, self._live, self._slots = snapshot.now, snapshot.live, snapshot.slots
        self._held[interval.restarts] = self._held[:, interval.restarts[self._origins]] = 0
        self._held_at_start = self._held.copy()
        self._arrivals, self._arrival_count, self._samples = [], 0, []
        return interval
