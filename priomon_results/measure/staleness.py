"""Computes coverage, lag, age and error from snapshots of all nodes.

See docs/reference/measures.md.

All four follow from one count: how many observers have each version of each origin. The lag, age
and error of an (observer, origin) pair depend only on the origin and the version, so they are
computed once per version and weighted by the count. A million pairs cost one counting pass.
A small cluster's probes are measured many at a time, because numpy is slow on small arrays.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric, Priority
from priomon_results.measure.arrays import CappedCells, Floats, Integers, SelectedRows
from priomon_results.stats.histogram import Histogram, histogram_quantiles

type Versions = NDArray[np.unsignedinteger | np.int64]
CHUNK_PAIRS = 1 << 17  # pairs per counting step, sized to fit the processor's caches
CHUNK_OBSERVERS = 128  # rows of versions that are copied at a time
MIN_COUNTED_NODES = 64  # the pairs of fewer nodes are sorted, for all probes at once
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
    times: NDArray[np.int64] | SelectedRows | CappedCells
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
        ages = now - self.times[origins, versions + is_old]
        lags = np.maximum(ages, 0)
        return np.where(is_old, lags, 0)

    def find_next_changes(self, origins: Integers, versions: Integers, until: Integers) -> Integers:
        """Return the first later version that changes each metric, as [metrics, versions].

        The result is 0 if there is none up to the version `until`. This is a binary search, because
        a node beyond a partition can be hours behind.
        """
        found: Integers = self.last_change[origins, until].T.astype(np.int64)
        found[found <= versions] = 0
        metrics, rows = np.nonzero(found > versions + 1)
        origins, versions = origins[rows], versions[rows]
        low, high = versions, found[metrics, rows]
        while (high - low > 1).any():
            middle = (low + high) // 2
            has_changed = self.last_change[origins, middle, metrics] > versions
            low, high = np.where(has_changed, low, middle), np.where(has_changed, middle, high)
        found[metrics, rows] = high
        return found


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
    """

    lag: Histogram = field(default_factory=Histogram)
    lag_by_priority: dict[Priority, Histogram] = field(default_factory=dict)
    age: Histogram = field(default_factory=Histogram)
    error_in_bounds: list[Histogram] = field(default_factory=list)
    settled_error: list[Histogram] = field(default_factory=list)
    error_in_units: list[Histogram] = field(default_factory=list)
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

    @property
    def _errors(self) -> list[Histogram]:
        return self.error_in_bounds + self.settled_error + self.error_in_units

    def compact(self) -> None:
        """Free the memory of empty bins; see `Histogram.compact`."""
        for histogram in (self.lag, self.age, *self.lag_by_priority.values(), *self._errors):
            histogram.compact()

    def include_maxima(self, maxima: Floats) -> None:
        """Raise the maxima of the lags and errors, without changing any count."""
        histograms = [self.lag, *(self.lag_by_priority.get(each, Histogram()) for each in Priority)]
        for histogram, maximum in zip(histograms + self._errors, maxima, strict=True):
            if maximum > histogram.maximum:
                histogram.maximum = float(maximum)

    def add(self, later: Distributions) -> None:
        """Merge the distributions of a `later` interval into this object."""
        self.lag.merge(later.lag)
        for priority, lag in later.lag_by_priority.items():
            self.lag_by_priority.setdefault(priority, Histogram()).merge(lag)
        self.age.merge(later.age)
        for histogram, later_histogram in zip(self._errors, later._errors, strict=True):
            histogram.merge(later_histogram)
        for index, count in enumerate(later.within_bound):
            self.within_bound[index] += count
        self.beyond_by_filter += later.beyond_by_filter


def count_known(versions: Versions) -> NDArray[np.int64]:
    """Return, for each node (row of `versions`), how many nodes it has data from."""
    # Most observers know every origin, and checking that is faster than counting.
    known = np.full(len(versions), versions.shape[1])
    incomplete = np.flatnonzero(versions.min(axis=1, initial=1) == 0)
    for first in range(0, len(incomplete), CHUNK_OBSERVERS):
        observers = incomplete[first : first + CHUNK_OBSERVERS]
        known[observers] = (versions[observers] > 0).sum(axis=1, dtype=np.int32)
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


class Views(NamedTuple):
    """The state of the same nodes at several probes."""

    times: Integers  # [probes], in ns
    versions: Versions  # [probes, observers, origins]
    newest: Integers  # [probes, origins]
    samples: Floats  # [probes, origins, metrics]: the latest ones, or NaN


class _Groups(NamedTuple):
    """At `probes[i]`, `pairs[i]` observers have `versions[i]` of `origins[i]`. Sorted by probe."""

    probes: Integers
    origins: Integers
    versions: Integers
    pairs: Integers


def _count_pairs(views: Views, publications: Publications) -> tuple[_Groups, Floats]:
    """Return the same as `_group_pairs`, by counting the holders at each probe."""
    groups, mean_lags = [], []
    for probe, (now, versions, newest, _) in enumerate(zip(*views, strict=True)):
        holders, lags = count_holders(versions, replace(publications, newest=newest), now)
        origins, behind = np.nonzero(holders)
        probes = np.full_like(origins, probe)
        groups.append(_Groups(probes, origins, newest[origins] - behind, holders[origins, behind]))
        mean_lags.append(lags)
    return _Groups(*map(np.concatenate, zip(*groups, strict=True))), np.array(mean_lags)


def _group_pairs(views: Views, publications: Publications) -> tuple[_Groups, Floats]:
    """Group the pairs by version, and return each observer's mean lag (s) at each probe too."""
    count, nodes = views.newest.shape
    # Counting is faster than sorting for a large cluster, but needs a cell per missing version.
    is_large = nodes >= MIN_COUNTED_NODES or (count == 1 and nodes > 0)
    if is_large and (views.newest - views.versions.min(axis=1)).max() < nodes:
        return _count_pairs(views, publications)

    others = max(nodes - 1, 0)
    by_origin = views.versions.transpose(0, 2, 1)[:, ~np.eye(nodes, dtype=np.bool_)]
    held = np.sort(by_origin.reshape(count, nodes, others)).astype(np.int64)
    starts = np.flatnonzero(np.diff(held, prepend=-1) != 0)
    probes, origins = np.divmod(starts // others, nodes)
    groups = _Groups(probes, origins, held.take(starts), np.diff(starts, append=held.size))
    lags = publications.lags(np.arange(nodes), views.versions, views.times[:, None, None])
    return groups, lags.sum(axis=2) / 1e9 / max(others, 1)


class _Weighted(NamedTuple):
    """Values, and the number of pairs that have each. The last axis is that of `_Groups`."""

    values: Floats
    weights: Integers


class Staleness:
    """Measures how complete, stale and inaccurate `views` are, given the last probe's history.

    If a node has no data from a peer, the lag counts from the peer's first update, and there is no
    age or error. A metric that the peer does not measure has no age or error either.
    `priorities` is [origins, metrics].

    Attributes:
        coverage: By probe, the share of the pairs that know each other.
        longest_lag: By probe, in seconds, or NaN if there are no pairs.
        lag_by_observer: [probes, observers], the mean lag in seconds.
        lag_by_origin: [probes, origins], likewise.
    """

    def __init__(
        self,
        views: Views,
        publications: Publications,
        metrics: Sequence[Metric],
        priorities: Integers,
    ) -> None:
        self._count, self._nodes = views.newest.shape
        self._metrics = metrics
        groups, self.lag_by_observer = _group_pairs(views, publications)
        probes, origins, versions, pairs = groups
        self._probes = probes
        now, newest = views.times[probes], views.newest[probes, origins]
        pairs = pairs * (newest > 0)  # an origin that has published nothing has no pairs
        known = np.bincount(probes, pairs * (versions > 0), self._count)
        self.coverage = known / max(self._nodes * (self._nodes - 1), 1)
        self._lag = _Weighted(publications.lags(origins, versions, now) / 1e9, pairs)
        self.longest_lag = np.full(self._count, np.nan)
        np.fmax.at(self.longest_lag, probes[pairs > 0], self._lag.values[pairs > 0])
        self.lag_by_origin = np.zeros(views.newest.shape)
        shares = pairs / max(self._nodes - 1, 1)
        np.add.at(self.lag_by_origin, (probes, origins), self._lag.values * shares)

        # From here on, the arrays have a row per metric. Pairs without a value get the weight 0.
        missing = publications.find_next_changes(origins, versions, newest)
        lags = np.where(missing, now - publications.times[origins, missing], 0) / 1e9
        self._lag_by_priority = {
            priority: _Weighted((lags * has_it).max(axis=0), pairs * has_it.any(axis=0))
            for priority in Priority
            if (has_it := np.equal(priorities.T, int(priority)).take(origins, axis=1)).any()
        }
        changed_in = publications.last_change[origins, versions].T
        levels = publications.levels[origins, versions].T
        is_known = (changed_in > 0) & (levels < ABSENT)
        ages = (now - publications.times[origins, changed_in]) / 1e9
        self._age = _Weighted(ages, pairs * is_known)

        samples = views.samples[probes, origins].T
        weights = pairs * (is_known & np.isfinite(samples))
        sampled = np.array([*map(to_positions, metrics, samples, strict=True)])
        published = publications.levels[origins, newest].T / STEPS_PER_BOUND
        seen = levels * is_known / STEPS_PER_BOUND
        errors = np.abs(sampled - seen)
        self._in_bounds = _Weighted(errors, weights)
        self._settled = _Weighted(errors, weights * (versions == newest))
        self._in_units = _Weighted(
            np.abs(samples - [*map(to_values, metrics, seen, strict=True)]), weights
        )
        self._within_bound = weights * (errors <= 1)
        self._beyond_by_filter = weights * ((errors > 1) & (np.abs(sampled - published) > 1))

    def lag_quantiles(self, *shares: float) -> Floats:
        """Return quantiles of the lag (s), as [probes, shares]."""
        return histogram_quantiles(*self._lag, self._probes, self._count, shares)

    def age_quantiles(self, *shares: float) -> Floats:
        """Return quantiles of the age (s), as [probes, shares]."""
        return histogram_quantiles(*self._age, self._probes, self._count, shares)

    def error_quantiles(self, *shares: float) -> Floats:
        """Return quantiles of the error in bounds, as [probes, metrics, shares]."""
        metrics = len(self._metrics)
        groups = self._probes * metrics + np.arange(metrics)[:, None]
        results = histogram_quantiles(*self._in_bounds, groups, self._count * metrics, shares)
        return results.reshape(self._count, metrics, len(shares))

    def find_maxima(self) -> Floats:
        """Return the largest values at each probe, or 0; see `Distributions.include_maxima`."""
        unused = _Weighted(self._lag.values, 0 * self._lag.weights)
        measures = [self._lag, *(self._lag_by_priority.get(each, unused) for each in Priority)]
        measures += self._in_bounds, self._settled, self._in_units
        values = np.vstack([np.where(each.weights > 0, each.values, 0.0) for each in measures])
        if self._nodes < 2:
            return np.zeros((self._count, len(values)))
        return np.maximum.reduceat(values, self._probes.searchsorted(range(self._count)), 1).T

    def combine(self, first: int, end: int) -> Distributions:
        """Return the distributions of the probes from `first` to before `end` together."""
        if self._nodes < 2:
            return Distributions.empty(len(self._metrics))
        part = np.s_[..., slice(*self._probes.searchsorted([first, end]))]
        measures = [self._in_bounds, self._settled, self._in_units, self._lag]
        measures += self._lag_by_priority.values()
        values = np.vstack([measure.values[part] for measure in measures])
        weights = np.vstack([measure.weights[part] for measure in measures])
        histograms = iter(Histogram.of_rows(values, weights))
        result = Distributions(
            error_in_bounds=[next(histograms) for _ in self._metrics],
            settled_error=[next(histograms) for _ in self._metrics],
            error_in_units=[next(histograms) for _ in self._metrics],
            lag=next(histograms),
            lag_by_priority=dict(zip(self._lag_by_priority, histograms, strict=True)),
            within_bound=self._within_bound[part].sum(axis=1).tolist(),
            beyond_by_filter=int(self._beyond_by_filter[part].sum()),
        )
        result.age.add(self._age.values[part], self._age.weights[part])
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
