"""What a look at all nodes says: coverage, lag, age and error, as docs/validation.md defines them.

All of it follows from one count: how many observers hold which version of each origin. Lag, age and
error of a pair depend on (origin, version) alone, so they are worked out once per version and
weighted by the count; a million pairs cost one pass of counting. The simulator and live runs use
this same code.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric, Priority
from priomon_results.measure.latency import Latencies, LatenciesByPriority
from priomon_results.stats.histogram import Histogram

Versions = NDArray[np.unsignedinteger | np.int64]
CHUNK_PAIRS = 1 << 17  # pairs counted at once: as many as fit the processor's caches
SAMPLED_OBSERVERS = 9  # observers that say which version of an origin is the usual one


@dataclass(frozen=True, slots=True)
class Publications:
    """What origins have published: `times` int64 [origins, depth] (ns), `last_change` and `levels`
    [origins, depth, metrics].

    `newest` int64 [origins] is each origin's newest version; version 0 means nothing, and lines
    past the newest mean nothing either.
    """

    newest: NDArray[np.int64]
    times: NDArray[np.int64]
    last_change: NDArray[np.unsignedinteger | np.int64]
    levels: NDArray[np.int64]

    def select(self, origins: NDArray[np.int64]) -> Publications:
        """Those of some origins, given by their indexes."""
        return Publications(
            self.newest[origins],
            self.times[origins],
            self.last_change[origins],
            self.levels[origins],
        )


@dataclass(slots=True)
class Distributions:
    """Distributions over pairs of different nodes: lag and age in seconds, and per metric the error
    in bounds and in its unit.

    `classes` are the lags again, counting only updates of one priority class each, from the most
    urgent on that the metrics have. `settled` is the error in bounds of the pairs that lack no
    publication: what the filter alone costs, without what is under way. `within_bound` counts, per
    metric, the pairs whose error is at most one bound. `deliveries` are those of the updates that
    were published in the same period. `by_observer` is the mean lag of each observer, in a single
    look only.
    """

    coverage: float = 0.0
    lag: Histogram = field(default_factory=Histogram)
    lag_by_priority: dict[Priority, Histogram] = field(default_factory=dict)
    age: Histogram = field(default_factory=Histogram)
    error_in_bounds: list[Histogram] = field(default_factory=list)
    settled_error: list[Histogram] = field(default_factory=list)
    error_in_units: list[Histogram] = field(default_factory=list)
    lag_by_observer: NDArray[np.float64] | float = 0.0
    within_bound: list[int] = field(default_factory=list)
    deliveries: LatenciesByPriority = field(default_factory=dict)

    @staticmethod
    def empty(metrics: int) -> Distributions:
        """Distributions of nothing, to which looks can be added."""
        bounds, settled, units = ([Histogram() for _ in range(metrics)] for _ in range(3))
        return Distributions(
            error_in_bounds=bounds,
            settled_error=settled,
            error_in_units=units,
            within_bound=[0] * metrics,
        )

    def compact(self) -> None:
        """Free the memory of empty bins; see `Histogram.compact`."""
        for histogram in (
            self.lag,
            self.age,
            *self.lag_by_priority.values(),
            *self.error_in_bounds,
            *self.settled_error,
            *self.error_in_units,
        ):
            histogram.compact()
        for latencies in self.deliveries.values():
            latencies.complete.compact()
            latencies.pending.compact()

    def add(self, look: Distributions) -> None:
        """Add another look's distributions; coverage becomes that look's."""
        self.coverage = look.coverage
        self.lag.merge(look.lag)
        for priority, lag in look.lag_by_priority.items():
            self.lag_by_priority.setdefault(priority, Histogram()).merge(lag)
        self.age.merge(look.age)
        for mine, theirs in zip(
            self.error_in_bounds + self.settled_error + self.error_in_units,
            look.error_in_bounds + look.settled_error + look.error_in_units,
            strict=True,
        ):
            mine.merge(theirs)
        for index, count in enumerate(look.within_bound):
            self.within_bound[index] += count
        for priority, latencies in look.deliveries.items():
            self.deliveries.setdefault(priority, Latencies()).merge(latencies)


def count_known(versions: Versions) -> NDArray[np.int64]:
    """How many origins each observer knows.

    Most know all, which is quicker to find out than to count.
    """
    known = np.full(len(versions), versions.shape[1])
    unaware = versions.min(axis=1, initial=1) == 0
    known[unaware] = [
        np.count_nonzero(versions[observer]) for observer in np.flatnonzero(unaware).tolist()
    ]
    return known


def count_holders(
    versions: Versions, publications: Publications, now: int
) -> tuple[NDArray[np.int64], NDArray[np.float64]]:
    """How many observers other than the origin are how many versions behind, int64 [origins, most +
    1], and the mean lag in seconds of what each observer holds of the others, float64 [observers].

    Observers and origins of `versions` are the same nodes in the same order. Most observers hold
    the same version of an origin. So all are counted as if they held the usual one, and only the
    exceptions are looked at one by one.
    """
    newest, nodes = publications.newest, len(versions)
    width = int((newest - versions.min(axis=0)).max()) + 1
    lacked = np.maximum(newest[:, None] + 1 - np.arange(1, width), 0)
    # Ns since the first publication that each holder lacks.
    waits = np.zeros((nodes, width), np.int64)
    waits[:, 1:] = now - np.take_along_axis(publications.times, lacked, axis=1)
    sample = np.sort(versions[:: max(1, nodes // SAMPLED_OBSERVERS)], axis=0)
    usual = sample[len(sample) // 2]
    cells = np.arange(nodes) * width + newest  # less a version, its cell in `waits` and `counts`
    usual_waits = waits.take(cells - usual)
    waits -= usual_waits[:, None]
    counts, sums = np.zeros(nodes * width, np.int64), np.full(nodes, usual_waits.sum())
    rows = max(1, CHUNK_PAIRS // nodes)
    for first in range(0, nodes, rows):
        chunk = versions[first : first + rows]
        pairs = np.flatnonzero(chunk != usual)
        observers = pairs // nodes
        held = cells.take(pairs - observers * nodes) - chunk.take(pairs)
        np.add.at(counts, held, 1)
        np.add.at(sums[first:], observers, waits.take(held))
    counts[cells - usual] = nodes - counts.reshape(nodes, width).sum(axis=1)
    counts[cells - np.diagonal(versions)] -= 1
    return counts.reshape(nodes, width), sums / 1e9 / max(nodes - 1, 1)


def measure_staleness(
    versions: Versions,
    publications: Publications,
    truth: NDArray[np.float64],
    metrics: Sequence[Metric],
    now: int,
) -> Distributions:
    """One look at `now` (ns). `truth` float64 [nodes, metrics] holds the newest samples, nan where
    there is none.

    A pair without knowledge has no age and no error; its lag runs from the origin's first
    publication. Nor has one that knows a metric as not measured. Fewer than two nodes are no pair,
    and nothing is counted.
    """
    look = Distributions.empty(len(metrics))
    nodes = len(versions)
    if nodes < 2:
        return look
    holders, look.lag_by_observer = count_holders(versions, publications, now)
    holders[publications.newest == 0] = 0  # nobody lacks what does not exist
    origins, behind = np.nonzero(holders)  # only a few versions of each origin are held at a time
    pairs, held = holders[origins, behind], publications.newest[origins] - behind
    look.coverage = float(pairs[held > 0].sum() / (nodes * (nodes - 1)))

    # Versions, the newest first.
    recent = np.maximum(publications.newest[:, None] - np.arange(holders.shape[1]), 0)
    times, last_change = (
        table[np.arange(nodes)[:, None], recent]
        for table in (publications.times, publications.last_change)
    )
    changed = (last_change == recent[:, :, None]) & (recent > 0)[:, :, None]

    def lag(relevant: NDArray[np.bool_]) -> NDArray[np.float64]:
        """Seconds since the oldest of the `relevant` publications after each version held, 0 if
        there is none.
        """
        oldest = np.full(recent.shape, now)
        oldest[:, 1:] = np.minimum.accumulate(np.where(relevant, times, now), axis=1)[:, :-1]
        return np.asarray((now - oldest[origins, behind]) / 1e9)

    look.lag.add(lag(recent > 0), pairs)
    for priority in sorted({metric.priority for metric in metrics}):
        of_class = [index for index, metric in enumerate(metrics) if metric.priority == priority]
        look.lag_by_priority[priority] = Histogram()
        look.lag_by_priority[priority].add(lag(changed[:, :, of_class].any(axis=2)), pairs)
    for index, metric in enumerate(metrics):
        since, levels = (
            last_change[origins, behind, index],
            publications.levels[origins, held, index],
        )
        known = (since > 0) & (levels < ABSENT)
        look.age.add((now - publications.times[origins, since])[known] / 1e9, pairs[known])
        known &= np.isfinite(truth[origins, index])
        true, levels, weights = truth[origins, index][known], levels[known], pairs[known]
        errors = np.abs(_positions(metric, true) - levels / STEPS_PER_BOUND)
        look.error_in_bounds[index].add(errors, weights)
        look.within_bound[index] = int(weights[errors <= 1].sum())
        look.settled_error[index].add(errors, np.where(behind[known], 0, weights))
        look.error_in_units[index].add(np.abs(true - _values(metric, levels)), weights)
    return look


def _positions(metric: Metric, values: NDArray[np.float64]) -> NDArray[np.float64]:
    """`Metric.position` of many values."""
    if metric.scale == "log":
        return np.asarray(
            np.log(np.maximum(values, metric.floor) / metric.floor) / np.log(metric.bound)
        )
    return values / metric.bound


def _values(metric: Metric, levels: NDArray[np.int64]) -> NDArray[np.float64]:
    """`Metric.value` of many levels, but "at most the floor" counts as the floor."""
    positions = levels / STEPS_PER_BOUND
    return np.asarray(
        metric.floor * metric.bound**positions
        if metric.scale == "log"
        else positions * metric.bound
    )
