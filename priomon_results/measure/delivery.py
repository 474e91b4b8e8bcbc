"""Tracks updates to every node, to measure delivery latency and delivery rate by priority.

A *delivery* is a pair of an update and a receiving node that is running when the update is
published. The delivery is *complete* when that node holds the update or a newer one. It stays
*pending* if the run ends, the node stops or the origin restarts first. latency.py combines both
kinds into a latency distribution.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import Metric, Priority
from priomon_results.measure.dissemination import Arrivals, Integers, priorities_of_updates
from priomon_results.measure.latency import add_latencies
from priomon_results.measure.staleness import Distributions, Publications, Versions
from priomon_results.measure.waiting import WaitTracker, expand_versions
from priomon_results.schema import Run

MIN_UPDATES_PER_PRIORITY = 10  # with fewer, the overview and the plots give no time for it


@dataclass(frozen=True, slots=True)
class Batch:
    """A batch of update deliveries that are either all complete or all pending.

    The arrays give each delivery's publication time (ns), priority and duration (s). `waits` has
    the seconds that the update's changes had waited before that; see `WaitTracker.waits`.
    """

    published: Integers
    priority: Integers
    seconds: NDArray[np.float64]
    complete: bool
    waits: Mapping[Priority, NDArray[np.float64]]

    def add_to(self, totals: Distributions, selected: NDArray[np.bool_]) -> None:
        """Add the latencies and the reaction times of the `selected` deliveries to `totals`."""
        priorities, seconds = self.priority[selected], self.seconds[selected]
        for priority in map(Priority, np.flatnonzero(np.bincount(priorities)).tolist()):
            latencies = seconds[priorities == priority]
            add_latencies(totals.deliveries, priority, latencies, self.complete)
        for priority, waits in self.waits.items():
            reactions = seconds + waits[selected]
            add_latencies(
                totals.reactions, priority, reactions[~np.isnan(reactions)], self.complete
            )


class DeliveryTracker:
    """Records how long each update from the nodes in `origins` takes to reach each other node."""

    def __init__(
        self, origins: Sequence[int], nodes: int, metrics: Sequence[Metric], waits: WaitTracker
    ) -> None:
        self._waits = waits
        self._origins: Integers = np.array(origins, np.int64)
        self._metrics = metrics
        # [nodes, origins]: the newest version that needs no delivery, because the node has it or
        # was down when it was published.
        self._accounted_for: Integers = np.zeros((nodes, len(origins)), np.int64)
        self._live: NDArray[np.bool_] = np.ones(nodes, np.bool_)
        self._publications: Publications | None = None
        self._now = 0
        self._batches: list[Batch] = []

    def update(
        self,
        versions: Versions,
        publications: Publications,
        live: NDArray[np.bool_],
        now: int,
        arrivals: Arrivals | None,
    ) -> None:
        """Record which updates have reached which nodes since the last call.

        The arguments are as for `DisseminationTracker.update`.
        """
        current = versions.take(self._origins, axis=1).astype(np.int64)
        if arrivals is None:
            # Without exact arrival times, assume that every new version arrived just now.
            nodes, columns = np.nonzero((current > self._accounted_for) & live[:, None])
            before = self._accounted_for[nodes, columns]
            after = current[nodes, columns]
            times = np.full(len(nodes), now)
            arrivals = np.column_stack([times, nodes, self._origins[columns], before, after])
        self._publications = publications
        self._now = now
        self._record_arrivals(arrivals)
        self._accounted_for = np.maximum(self._accounted_for, current)

        stopped = self._live & ~live
        if stopped.any():
            self._batches.append(self._pending_batch(stopped[:, None]))
        # Expect no delivery of earlier updates to a node that is down or has just restarted.
        self._accounted_for[~(self._live & live)] = publications.newest[self._origins]
        self._live = live

    def drop(self, origin: int) -> None:
        """Stop tracking the updates of a restarted node, whose versions start at 1 again."""
        dropped = self._origins == origin
        if dropped.any():
            self._batches.append(self._pending_batch(dropped[None, :]))
            self._origins = self._origins[~dropped]
            self._accounted_for = self._accounted_for[:, ~dropped]

    def take(self) -> list[Batch]:
        """Return and clear the deliveries that completed or were abandoned since the last call."""
        batches, self._batches = self._batches, []
        return batches

    def add_pending(self, totals: Distributions, since: int) -> None:
        """Add the deliveries that were still incomplete at the last call to `update` to `totals`.

        Updates from before `since` (ns) are left out. A change that still waits to be published
        has a pending reaction time at every other node.
        """
        if self._publications is None:
            return
        batch = self._pending_batch(np.True_)
        batch.add_to(totals, batch.published >= since)
        receivers = max(int(self._live.sum()) - 1, 0)
        for priority, waited in self._waits.unpublished(self._publications, self._live, self._now):
            add_latencies(totals.reactions, priority, waited.repeat(receivers), complete=False)

    def _record_arrivals(self, arrivals: Arrivals) -> None:
        column_of = np.full(len(self._live), -1)
        column_of[self._origins] = np.arange(len(self._origins))
        relevant = (
            (column_of[arrivals[:, 2]] >= 0)
            & self._live[arrivals[:, 1]]
            & (arrivals[:, 1] != arrivals[:, 2])
        )
        times, nodes, origins, before, after = arrivals.compress(relevant, axis=0).T
        columns = column_of[origins]
        before = np.maximum(before, self._accounted_for[nodes, columns])
        self._batches.append(self._make_batch(origins, before, after, times, complete=True))
        np.maximum.at(self._accounted_for, (nodes, columns), after)

    def _pending_batch(self, selected: Any) -> Batch:
        """Return the updates that have not arrived yet, for some (node, origin) pairs.

        `selected` marks the pairs, with a row per receiving node and a column per origin
        (publishing node).
        """
        if self._publications is None:
            empty = np.zeros(0, np.int64)
            return Batch(empty, empty, np.zeros(0), complete=False, waits={})
        newest = self._publications.newest[self._origins]
        nodes, columns = np.nonzero((self._accounted_for < newest) & selected)
        times = np.full(len(nodes), self._now)
        return self._make_batch(
            self._origins[columns],
            self._accounted_for[nodes, columns],
            newest[columns],
            times,
            complete=False,
        )

    def _make_batch(
        self, origins: Integers, before: Integers, after: Integers, times: Integers, complete: bool
    ) -> Batch:
        """Return a batch with one delivery for each version above `before` and up to `after`.

        Each delivery's duration runs from its publication until the matching entry of `times`.
        """
        assert self._publications is not None
        indexes, versions = expand_versions(before, after)
        origins = origins[indexes]
        published = self._publications.times[origins, versions]
        priority = priorities_of_updates(self._publications, self._metrics, origins, versions)
        seconds = np.maximum(times[indexes] - published, 0) / 1e9
        return Batch(published, priority, seconds, complete, self._waits.waits(origins, versions))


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
    """Return the priorities whose reaction time rests on enough updates, in all runs together."""
    updates: dict[str, int] = defaultdict(int)
    for run in runs:
        for name, results in run.summary.get("priorities", {}).items():
            updates[name] += results["updates"]
    return [name for name, count in updates.items() if count >= MIN_UPDATES_PER_PRIORITY]
