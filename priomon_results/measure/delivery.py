"""Follows updates to every node, to measure delivery latency and delivery rate by priority.

One *delivery* is one update and one other node that is running when the update is published. It is
complete when that node holds the update or a newer one. It stays *pending* if the run ends, the
node stops or the origin restarts before that. latency.py turns both kinds into a distribution.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import Metric, Priority
from priomon_results.measure.dissemination import Arrivals
from priomon_results.measure.latency import Latencies, LatenciesByPriority
from priomon_results.measure.staleness import Publications, Versions

Integers = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class Batch:
    """Deliveries that are all complete or all pending: when each update was published (ns), its
    priority, and the time taken (s).
    """

    published: Integers
    priority: Integers
    seconds: NDArray[np.float64]
    complete: bool

    def add_to(self, totals: LatenciesByPriority, selected: NDArray[np.bool_]) -> None:
        """Count the selected deliveries in `totals`."""
        priorities, seconds = self.priority[selected], self.seconds[selected]
        for priority in map(Priority, np.flatnonzero(np.bincount(priorities)).tolist()):
            if priority not in totals:
                totals[priority] = Latencies()
            totals[priority].add(seconds[priorities == priority], self.complete)


class DeliveryTracker:
    """Records the deliveries of all updates of some `origins`.

    An update has the priority of its most urgent changed metric.
    """

    def __init__(self, origins: Sequence[int], nodes: int, metrics: Sequence[Metric]) -> None:
        self._origins: Integers = np.array(origins, np.int64)
        self._priorities = np.array([metric.priority for metric in metrics], np.int64)
        # [nodes, origins]: the newest version that needs no delivery, because the node has it or
        # was down when it was published.
        self._settled: Integers = np.zeros((nodes, len(origins)), np.int64)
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
        """Record what happened since the last call.

        The arguments are those of `SpreadTracker.update`.
        """
        held = versions.take(self._origins, axis=1).astype(np.int64)
        if arrivals is None:
            nodes, columns = np.nonzero((held > self._settled) & live[:, None])
            arrivals = np.column_stack([np.full(len(nodes), now), nodes, self._origins[columns]])
            arrivals = np.column_stack(
                [arrivals, self._settled[nodes, columns], held[nodes, columns]]
            )
        self._publications, self._now = publications, now
        self._record_arrivals(arrivals)
        self._settled = np.maximum(self._settled, held)

        stopped = self._live & ~live
        if stopped.any():
            self._batches.append(self._pending(stopped[:, None]))
        self._settled[~(self._live & live)] = publications.newest[self._origins]
        self._live = live

    def drop(self, origin: int) -> None:
        """Stop following an origin that has restarted, because its versions are numbered from one
        again.
        """
        dropped = self._origins == origin
        if dropped.any():
            self._batches.append(self._pending(dropped[None, :]))
            self._origins, self._settled = self._origins[~dropped], self._settled[:, ~dropped]

    def take(self) -> list[Batch]:
        """Return and forget the deliveries that have ended since the last call."""
        batches, self._batches = self._batches, []
        return batches

    def pending(self) -> Batch:
        """Return the deliveries that were still under way at the last update."""
        return self._pending(np.True_)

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
        before = np.maximum(before, self._settled[nodes, columns])
        self._batches.append(self._batch(origins, before, after, times, complete=True))
        np.maximum.at(self._settled, (nodes, columns), after)

    def _pending(self, selected: Any) -> Batch:
        """Return the pending deliveries among the `selected` pairs, a mask that broadcasts to
        [nodes, origins].
        """
        if self._publications is None:
            nothing = np.zeros(0, np.int64)
            return Batch(nothing, nothing, np.zeros(0), complete=False)
        newest = self._publications.newest[self._origins]
        nodes, columns = np.nonzero((self._settled < newest) & selected)
        times = np.full(len(nodes), self._now)
        return self._batch(
            self._origins[columns],
            self._settled[nodes, columns],
            newest[columns],
            times,
            complete=False,
        )

    def _batch(
        self, origins: Integers, before: Integers, after: Integers, times: Integers, complete: bool
    ) -> Batch:
        """Return one delivery for each version in (before, after] of each origin, observed until
        `times`.
        """
        assert self._publications is not None
        counts = np.maximum(after - before, 0)
        versions = np.repeat(after - counts.cumsum(), counts) + np.arange(1, counts.sum() + 1)
        origins = np.repeat(origins, counts)
        published = self._publications.times[origins, versions]
        priority = np.full(len(versions), Priority.LOW, np.int64)
        for index, of_metric in enumerate(self._priorities.tolist()):
            if of_metric < Priority.LOW:
                changed = self._publications.last_change[origins, versions, index] == versions
                priority[changed & (priority > of_metric)] = of_metric
        return Batch(
            published, priority, np.maximum(np.repeat(times, counts) - published, 0) / 1e9, complete
        )
