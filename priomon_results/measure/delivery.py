"""Times the deliveries of updates, which gives latencies, reaction times and the delivery rate.

A *delivery* is a pair of an update and a receiving node that is running when the update is
published. The delivery is *complete* when that node holds the update or a newer one. It stays
*pending* if the run ends, the node stops or the origin restarts first. latency.py combines both
kinds into one distribution.

The same delivery is timed from several starts, and each of them has its own distributions.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from enum import Enum, auto
from itertools import compress, product

import numpy as np

from priomon_core.config import NEVER
from priomon_core.metrics import Priority
from priomon_results.measure.arrays import Floats, Integers, Records, expand_ranges
from priomon_results.measure.changes import PublishedChanges
from priomon_results.measure.dissemination import Deliveries, priorities_of, update_keys
from priomon_results.measure.fleet import Fleet
from priomon_results.measure.latency import Latencies
from priomon_results.measure.warmup import Windows
from priomon_results.measure.windowed import WindowedHistogram, WindowedSums
from priomon_results.schema import Run

MIN_UPDATES_PER_PRIORITY = 10  # with fewer, the overview and the plots give no time for it


class Start(Enum):
    """The event from which a delivery is timed."""

    PUBLICATION = auto()  # by priority
    SAMPLE = auto()  # by priority: the first sample that saw a change
    CHANGE = auto()  # by metric: the true value left its bound
    ALARM = auto()  # by metric: the true value crossed its threshold


Timing = tuple[Start, int]  # with a priority, or the index of a metric


class DeliveryTracker:
    """Collects the durations of deliveries for each of its `timings`, by the origin's group.

    `on_end`, if set, is called with the deliveries that have ended.
    """

    def __init__(self, fleet: Fleet, windows: Windows) -> None:
        self.on_end: Callable[[Deliveries], None] | None = None
        self._fleet = fleet
        self._metrics = metrics = fleet.metrics
        self.timings: list[Timing] = [
            *((Start.PUBLICATION, priority) for priority in priorities_of(fleet.used_metrics)),
            *((Start.SAMPLE, priority) for priority in priorities_of(fleet.used_metrics)),
            *((Start.CHANGE, index) for index in range(len(metrics))),
            *((Start.ALARM, i) for i, metric in enumerate(metrics) if metric.alarm is not None),
        ]
        keys = [*product(self.timings, range(len(fleet.groups)))]
        self._complete = {key: WindowedHistogram(windows) for key in keys}
        self._abandoned = {key: WindowedHistogram(windows) for key in keys}
        self._updates = WindowedSums(windows, len(Priority))
        self._shared_updates = WindowedSums(windows, len(Priority))

    def begin(
        self, updates: Records, sampled: PublishedChanges, true: PublishedChanges, alarms: Integers
    ) -> Integers:
        """Count new updates, and return their starts (ns) as [updates, timings].

        A start is `NEVER` if the timing does not apply. `alarms` is [updates, metrics] likewise.
        """
        published_at = np.where(updates["is_tracked"], updates["published_at"], NEVER)
        has_priority = updates["priority"][:, None] == np.arange(len(Priority))

        # A sample that crosses an alarm threshold is critical, and is published at once.
        sampled_at = np.full(has_priority.shape, NEVER)
        sampled_at[:, Priority.CRITICAL] = np.where(updates["is_alarm"], published_at, NEVER)
        by_metric = np.where(alarms == NEVER, self._by_update(sampled, updates), NEVER)
        nodes: Integers = updates["node"]  # mypy takes minutes for the nested expression
        groups: Integers = self._fleet.group_of[nodes]
        priorities: Integers = self._fleet.priorities[groups]
        np.minimum.at(sampled_at, (np.arange(len(updates))[:, None], priorities), by_metric)

        has_change, times = sampled_at != NEVER, updates["published_at"].copy()
        self._updates.add(times, has_change)
        self._shared_updates.add(times, has_change & (has_change.cumsum(axis=1) > 1))
        starts = {
            Start.PUBLICATION: np.where(has_priority, published_at[:, None], NEVER),
            Start.SAMPLE: sampled_at,
            Start.CHANGE: self._by_update(true, updates),
            Start.ALARM: alarms,
        }
        return np.column_stack([starts[start][:, column] for start, column in self.timings])

    def _by_update(self, changes: PublishedChanges, updates: Records) -> Integers:
        """Return the times at which the changes of `updates` began, as [updates, metrics]."""
        keys = np.append(update_keys(updates["node"], updates["version"]), NEVER)
        wanted = update_keys(changes.nodes, changes.versions)
        rows = keys.searchsorted(wanted)
        found = keys[rows] == wanted  # a real agent can publish while it counts as down
        began = np.full((len(updates), len(self._metrics)), NEVER)
        began[rows[found], changes.metrics[found]] = changes.began[found]
        return began

    def add(self, completed: Deliveries, abandoned: Deliveries) -> None:
        """Add the deliveries that have ended in an interval."""
        for deliveries, histograms in ((completed, self._complete), (abandoned, self._abandoned)):
            if len(deliveries.indexes):
                if self.on_end is not None:
                    self.on_end(deliveries)
                groups = self._fleet.group_of[deliveries.updates["node"]]
                for group in range(len(self._fleet.groups)):
                    is_used = (deliveries.starts[groups == group] != NEVER).any(axis=0)
                    for timing in compress(self.timings, is_used):
                        histograms[timing, group].add(*self._time(deliveries, timing, group))

    def _time(
        self, deliveries: Deliveries, timing: Timing, group: int
    ) -> tuple[Integers, Floats, Integers]:
        """Return the dates (ns), durations (s) and counts of a group's deliveries with a timing.

        The date decides whether a delivery belongs to the warm-up.
        """
        starts = deliveries.starts[:, self.timings.index(timing)]
        groups = self._fleet.group_of[deliveries.updates["node"]]
        updates = np.flatnonzero((starts != NEVER) & (groups == group))
        first, end = deliveries.indexes.searchsorted([updates, updates + 1])
        _, selected = expand_ranges(first, end)
        dates = deliveries.updates["published_at"] if timing[0] is Start.SAMPLE else starts
        seconds = (
            np.maximum(deliveries.times[selected] - starts[updates].repeat(end - first), 0) / 1e9
        )
        counts = deliveries.counts[selected]
        if timing[0] is Start.ALARM and timing[1] in deliveries.is_overtaken:
            counts = counts * ~deliveries.is_overtaken[timing[1]][selected]
        return dates[updates].repeat(end - first), seconds, counts

    def latencies(self, timing: Timing, group: int, since: int, pending: Deliveries) -> Latencies:
        """Return the distribution from `since` (ns) on, with the deliveries that are `pending`."""
        result = Latencies(
            self._complete[timing, group].between(since),
            self._abandoned[timing, group].between(since),
        )
        dates, seconds, counts = self._time(pending, timing, group)
        result.pending.add(seconds, counts * (dates >= since))
        return result

    def count_updates(self, priority: Priority, since: int) -> tuple[int, int]:
        """Count the updates with a change of a priority, and those with a more urgent one too."""
        updates, shared = self._updates.since(since), self._shared_updates.since(since)
        return int(updates[priority]), int(shared[priority])


def comparable_priorities(runs: Sequence[Run]) -> list[str]:
    """Return the priorities whose latency rests on enough updates, in all of the runs together.

    The deliveries of one update share their delays near its origin, so a thousand deliveries of one
    update still count as one observation.
    """
    updates: dict[str, float] = defaultdict(float)
    for run in runs:
        for name, latencies in (run.summary.get("delivery") or {}).get("by_priority", {}).items():
            updates[name] += latencies["count"] / max(run.nodes - 1, 1)
    return [name for name, count in updates.items() if count >= MIN_UPDATES_PER_PRIORITY]


def reacting_priorities(runs: Sequence[Run]) -> list[str]:
    """Return the priorities that have enough changes, missed or not, in all runs together."""
    updates: dict[str, int] = defaultdict(int)
    for run in runs:
        for name, results in run.summary.get("priorities", {}).items():
            true = run.summary.get("truth", {}).get("priorities", {}).get(name)
            updates[name] += true["changes"] if true else results["updates"]
    return [name for name, count in updates.items() if count >= MIN_UPDATES_PER_PRIORITY]
