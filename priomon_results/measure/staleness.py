"""Computes coverage, lag, age and error from one snapshot of all nodes.

See docs/reference/measures.md.

All four follow from one count: how many observers have each version of each origin. The lag, age
and error of an (observer, origin) pair depend only on the origin and the version, so they are
computed once per version and weighted by the count. A million pairs cost one counting pass.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric, Priority
from priomon_results.measure.arrays import Integers, SelectedRows
from priomon_results.stats.histogram import Histogram

Versions = NDArray[np.unsignedinteger | np.int64]
CHUNK_PAIRS = 1 << 17  # pairs per counting step, sized to fit the processor's caches
SAMPLED_OBSERVERS = 9  # observers sampled to guess the most common version of an origin


@dataclass(frozen=True, slots=True)
class Publications:
    """The history of all published updates, indexed by origin node and version.

    - `newest[node]`: the newest version that the node has published.
    - `times[node, version]`: the publication time (ns).
    - `last_change[node, version, metric]`: the version in which the metric last changed.
    - `levels[node, version, metric]`: the metric's quantized value.

    Version 0 means "nothing published". Entries beyond an origin's newest version are undefined.
    """

    newest: NDArray[np.int64]
    times: NDArray[np.int64] | SelectedRows
    last_change: NDArray[np.unsignedinteger | np.int64] | SelectedRows
    levels: NDArray[np.int64] | SelectedRows

    def select(self, origins: NDArray[np.int64]) -> Publications:
        """Return the history of only the nodes with the given indexes, without copying it."""
        return Publications(
            self.newest[origins],
            SelectedRows(self.times, origins),
            SelectedRows(self.last_change, origins),
            SelectedRows(self.levels, origins),
        )

    def lags(self, origins: Integers, versions: Versions, now: int | Integers) -> Integers:
        """Return for how long (ns) some versions have been out of date at `now`, or 0."""
        is_old = versions < self.newest[origins]
        return np.where(is_old, np.maximum(now - self.times[origins, versions + is_old], 0), 0)


@dataclass(slots=True)
class Distributions:
    """The distributions of lag, age (seconds) and error in the nodes' views of each other.

    Each pair of an observing node and an observed node contributes one value. The fields include:

    - `lag_by_priority`: the lag if only the updates of one priority count.
    - `settled_error`: the error of up-to-date pairs, as a multiple of the error bound. Only the
      filter causes this error.
    - `within_bound`: the number of pairs whose error is within the metric's error bound.
    - `beyond_by_filter`: the number of values that are beyond their bound, and would be even if
      every update had arrived.
    - `lag_by_observer`: each observer's mean lag. It is valid only for a single snapshot.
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
    beyond_by_filter: int = 0

    @staticmethod
    def empty(metrics: int) -> Distributions:
        """Return empty distributions for this many metrics."""
        return Distributions(
            error_in_bounds=[Histogram() for _ in range(metrics)],
            settled_error=[Histogram() for _ in range(metrics)],
            error_in_units=[Histogram() for _ in range(metrics)],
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

    def add(self, later: Distributions) -> None:
        """Merge the distributions of a `later` interval into this object.

        The coverage (the share of node pairs that know each other) is replaced, not merged.
        """
        self.coverage = later.coverage
        self.lag.merge(later.lag)
        for priority, lag in later.lag_by_priority.items():
            self.lag_by_priority.setdefault(priority, Histogram()).merge(lag)
        self.age.merge(later.age)
        for histogram, later_histogram in zip(
            self.error_in_bounds + self.settled_error + self.error_in_units,
            later.error_in_bounds + later.settled_error + later.error_in_units,
            strict=True,
        ):
            histogram.merge(later_histogram)
        for index, count in enumerate(later.within_bound):
            self.within_bound[index] += count
        self.beyond_by_filter += later.beyond_by_filter


def count_known(versions: Versions) -> NDArray[np.int64]:
    """Return, for each node (row of `versions`), how many nodes it has data from."""
    # Most observers know every origin, and checking that is faster than counting.
    known = np.full(len(versions), versions.shape[1])
    incomplete = versions.min(axis=1, initial=1) == 0
    known[incomplete] = [
        np.count_nonzero(versions[observer]) for observer in np.flatnonzero(incomplete).tolist()
    ]
    return known


def count_holders(
    versions: Versions, publications: Publications, now: int
) -> tuple[NDArray[np.int64], NDArray[np.float64]]:
    """Count how many versions behind the nodes are, and compute each node's mean lag.

    An origin is a node that publishes data, and an observer is a node that stores a copy. In the
    first array returned, element [o, n] counts the observers that are n versions behind origin o.
    The second has each observer's mean lag in seconds. Both axes of `versions` must list the same
    nodes in the same order.

    Most observers have the same version of an origin. All pairs are therefore counted as having
    that typical version, and only the exceptions are then corrected individually.
    """
    newest = publications.newest
    nodes = len(versions)
    width = int((newest - versions.min(axis=0)).max()) + 1
    # lags[o, n] is the lag (ns) of an observer that is n versions behind origin o.
    oldest_missing = np.maximum(newest[:, None] + 1 - np.arange(1, width), 0)
    lags = np.zeros((nodes, width), np.int64)
    lags[:, 1:] = now - publications.times[np.arange(nodes)[:, None], oldest_missing]

    sample = np.sort(versions[:: max(1, nodes // SAMPLED_OBSERVERS)], axis=0)
    typical = sample[len(sample) // 2]
    # `cell_base[o] - version` is the flat index of that version in `lags` and `counts`.
    cell_base = np.arange(nodes) * width + newest
    typical_lags = lags.take(cell_base - typical)
    lags -= typical_lags[:, None]  # now relative to the lag of the typical version
    counts = np.zeros(nodes * width, np.int64)
    lag_sums = np.full(nodes, typical_lags.sum())

    rows_per_chunk = max(1, CHUNK_PAIRS // nodes)
    for first in range(0, nodes, rows_per_chunk):
        chunk = versions[first : first + rows_per_chunk]
        exceptions = np.flatnonzero(chunk != typical)
        observers = exceptions // nodes
        cells = cell_base.take(exceptions - observers * nodes) - chunk.take(exceptions)
        np.add.at(counts, cells, 1)
        np.add.at(lag_sums[first:], observers, lags.take(cells))
    counts[cell_base - typical] = nodes - counts.reshape(nodes, width).sum(axis=1)
    counts[cell_base - np.diagonal(versions)] -= 1  # an origin does not observe itself
    return counts.reshape(nodes, width), lag_sums / 1e9 / max(nodes - 1, 1)


def measure_staleness(
    versions: Versions,
    publications: Publications,
    truth: NDArray[np.float64],
    metrics: Sequence[Metric],
    now: int,
) -> Distributions:
    """Measure how complete, stale and inaccurate the nodes' views of each other are at `now` (ns).

    `truth` has the latest samples, with a row per node, a column per metric, and NaN for a missing
    sample. If a node has no data from a peer, the lag counts from the peer's first update, and
    there is no age or error. A metric that the peer does not measure has no age or error either.
    With fewer than two nodes, the distributions are empty.
    """
    nodes = len(versions)
    if nodes < 2:
        return Distributions.empty(len(metrics))
    result = Distributions()
    holders, result.lag_by_observer = count_holders(versions, publications, now)
    holders[publications.newest == 0] = 0  # an origin that has published nothing has no pairs
    # From here on, each array element stands for all pairs with the same origin and version.
    origins, behind = np.nonzero(holders)
    pairs = holders[origins, behind]
    their_versions = publications.newest[origins] - behind
    result.coverage = float(pairs[their_versions > 0].sum() / (nodes * (nodes - 1)))

    # recent[o, n] is the version that is n behind the newest of origin o.
    recent = np.maximum(publications.newest[:, None] - np.arange(holders.shape[1]), 0)
    times = publications.times[np.arange(nodes)[:, None], recent]
    last_change = publications.last_change[np.arange(nodes)[:, None], recent]
    changed = (last_change == recent[:, :, None]) & (recent > 0)[:, :, None]

    def lag_of(relevant: NDArray[np.bool_]) -> NDArray[np.float64]:
        """Return the seconds since the oldest missing update that is `relevant`, or 0."""
        oldest = np.full(recent.shape, now)
        oldest[:, 1:] = np.minimum.accumulate(np.where(relevant, times, now), axis=1)[:, :-1]
        return np.asarray((now - oldest[origins, behind]) / 1e9)

    lags = [lag_of(recent > 0)]
    priorities = sorted({metric.priority for metric in metrics})
    for priority in priorities:
        columns = [index for index, metric in enumerate(metrics) if metric.priority == priority]
        lags.append(lag_of(changed[:, :, columns].any(axis=2)))

    # From here on, the arrays have a row for each metric. Pairs without a value get the weight 0.
    changed_in = last_change[origins, behind].T
    levels = publications.levels[origins, their_versions].T
    is_known = (changed_in > 0) & (levels < ABSENT)
    result.age.add((now - publications.times[origins, changed_in]) / 1e9, pairs * is_known)
    samples = truth[origins].T
    weights = pairs * (is_known & np.isfinite(samples))
    positions = np.array([*map(to_positions, metrics, samples)])
    views = levels * is_known / STEPS_PER_BOUND
    newest = publications.levels[origins, publications.newest[origins]].T / STEPS_PER_BOUND
    errors = np.abs(positions - views)
    result.beyond_by_filter = int(weights[(errors > 1) & (np.abs(positions - newest) > 1)].sum())
    result.within_bound = (weights * (errors <= 1)).sum(axis=1).tolist()
    in_units = np.abs(samples - np.array([*map(to_values, metrics, views)]))
    histograms = iter(
        Histogram.of_rows(
            np.vstack([errors, errors, in_units, *lags]),
            np.vstack([weights, weights * (behind == 0), weights, *[pairs] * len(lags)]),
        )
    )
    result.error_in_bounds = [next(histograms) for _ in metrics]
    result.settled_error = [next(histograms) for _ in metrics]
    result.error_in_units = [next(histograms) for _ in metrics]
    result.lag = next(histograms)
    result.lag_by_priority = dict(zip(priorities, histograms, strict=True))
    return result


def to_positions(metric: Metric, values: NDArray[np.float64]) -> NDArray[np.float64]:
    """Convert values to multiples of the error bound, like a vectorized `Metric.position`."""
    if metric.scale == "log":
        return np.asarray(
            np.log(np.maximum(values, metric.floor) / metric.floor) / np.log(metric.bound)
        )
    return values / metric.bound


def to_values(metric: Metric, positions: NDArray[np.float64]) -> NDArray[np.float64]:
    """Convert multiples of the error bound back to the metric's unit. 0 stays 0 on a log scale."""
    if metric.scale == "log":
        return np.where(positions > 0, metric.floor * metric.bound**positions, 0.0)
    return np.asarray(positions * metric.bound)
