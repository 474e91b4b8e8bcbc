"""Provides a histogram with log bins, which gives quantiles with a bounded relative error."""

import math
from collections.abc import Iterator, Sequence
from itertools import pairwise

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import quantiles, quantiles_of_groups

BIN_RATIO = 1.02  # a bin's upper edge divided by its lower edge, so quantiles are within 2%
MIN_VALUE = 1e-6  # smaller values count as 0
BIN_COUNT = 2400  # covers values up to 4e14
_LOG_RATIO = math.log(BIN_RATIO)
_EDGES = np.array([MIN_VALUE * math.exp(index * _LOG_RATIO) for index in range(BIN_COUNT + 1)])
_UPPER_EDGES = np.concatenate([[0.0], _EDGES[1:-1], [math.inf]])
_NO_COUNTS, _NO_BINS = np.zeros(0, np.int64), np.zeros(0, np.int16)


class Histogram:
    """A weighted histogram of non-negative values, with bins 2% wide and an exact maximum.

    Zero has its own bin, because a lag of 0 means "up to date", not "slightly behind".
    """

    def __init__(self) -> None:
        self._counts: NDArray[np.int64] = _NO_COUNTS
        # While compacted, `_counts` covers only the bins with these indexes.
        self._bins: NDArray[np.int16] | None = _NO_BINS
        self.maximum = math.nan

    @classmethod
    def of_rows(cls, values: NDArray[np.float64], weights: NDArray[np.int64]) -> list[Histogram]:
        """Return a compacted histogram of each row. This costs little more than one histogram."""
        present = weights > 0
        # Each row has its own range of cells, so one pass counts them all.
        starts = np.arange(len(values) + 1) * (BIN_COUNT + 1)
        cells = starts[:-1].repeat(present.sum(axis=1)) + bin_indexes(values[present])
        sums = np.bincount(cells, weights[present])
        filled = np.flatnonzero(sums > 0)
        counts, bins = sums[filled].astype(np.int64), (filled % (BIN_COUNT + 1)).astype(np.int16)
        maxima = values.max(axis=1, where=present, initial=-math.inf).tolist()
        histograms = []
        for row, (first, end) in enumerate(pairwise(filled.searchsorted(starts).tolist())):
            histogram = cls()
            histogram._counts, histogram._bins = counts[first:end], bins[first:end]
            histogram.maximum = maxima[row] if first < end else math.nan
            histograms.append(histogram)
        return histograms

    @property
    def counts(self) -> NDArray[np.int64]:
        """The count in every bin."""
        if self._bins is not None:
            counts = np.zeros(BIN_COUNT + 1, np.int64)
            counts[self._bins] = self._counts
            self.counts = counts
        return self._counts

    @counts.setter
    def counts(self, counts: NDArray[np.int64]) -> None:
        self._counts, self._bins = counts, None

    def compact(self) -> None:
        """Free the memory of the empty bins, until `counts` is used again."""
        if self._bins is None:
            bins, counts = self._filled()
            self._counts, self._bins = counts, bins.astype(np.int16)

    def _filled(self) -> tuple[NDArray[np.integer], NDArray[np.int64]]:
        """Return the indexes and the counts of the non-empty bins."""
        if self._bins is not None:
            return self._bins, self._counts
        bins = (self._counts != 0).nonzero()[0]  # much faster on booleans
        return bins, self._counts[bins]

    def add(self, values: NDArray[np.float64], weights: NDArray[np.int64]) -> None:
        """Add values with their weights. Both arrays must have the same shape."""
        present = weights > 0
        values, weights = values[present], weights[present]
        if len(values):
            counts = np.bincount(bin_indexes(values), weights).astype(np.int64)
            self.counts[: len(counts)] += counts
            self._raise_maximum(values.max())

    def _raise_maximum(self, value: float) -> None:
        if math.isnan(self.maximum) or value > self.maximum:
            self.maximum = float(value)

    def add_spans(
        self, ends: NDArray[np.float64], counts: NDArray[np.float64], whole: float
    ) -> None:
        """Add spans of steadily growing values, weighted by the time spent in each bin.

        In a span, a value such as a lag grows by one second per second. `counts[i]` spans end at
        the value `ends[i]`, or begin there if the count is negative. Each microsecond above 0 adds
        one count. The rest of `whole`, the total observed time in seconds, counts as the value 0.
        """
        if whole <= 0:
            return
        present = np.flatnonzero((ends > 0) & (counts != 0))
        ends, counts = ends[present], counts[present]
        bins = bin_indexes(ends)
        # The time that the spans spend below an edge is the sum of `counts * min(ends, edge)`.
        below = np.bincount(bins, counts * ends, 1).cumsum(dtype=np.float64)
        above = counts.sum() - np.bincount(bins, counts, 1).cumsum()
        below[:-1] += above[:-1] * _UPPER_EDGES[: len(below) - 1]
        # Rounding must not make a count negative.
        spent = np.maximum.accumulate(np.rint(1e6 * below).astype(np.int64))
        self.counts[1 : len(spent)] += spent[1:] - spent[:-1]
        self.counts[0] += max(0, round(1e6 * whole) - int(spent[-1] - spent[0]))
        self._raise_maximum(ends.max(initial=0.0))

    def representatives(self) -> tuple[NDArray[np.float64], NDArray[np.int64]]:
        """Return a value from each non-empty bin and its count, which give this histogram again."""
        filled, counts = self._filled()
        values = _UPPER_EDGES[filled] / math.sqrt(BIN_RATIO)
        values[-1:] = self.maximum * (filled[-1:] > 0)
        return values, counts

    def merge(self, other: Histogram) -> None:
        """Merge the counts of another histogram into this one."""
        if math.isnan(other.maximum):
            # `other` is empty. Adding its zeros would make the OS allocate pages for our counts.
            return
        if self._bins is _NO_BINS and other._bins is not None:  # compacted arrays never change
            self._counts, self._bins, self.maximum = other._counts, other._bins, other.maximum
            return
        bins = slice(None) if other._bins is None else other._bins.astype(np.intp)
        self.counts[bins] += other._counts
        self._raise_maximum(other.maximum)

    def scale(self, factor: float) -> None:
        """Multiply all counts."""
        self._counts = round_counts(self._counts * factor)

    @property
    def total(self) -> int:
        """The total weight of all values."""
        return int(self._counts.sum())

    def quantile(self, share: float) -> float:
        """Return a quantile (up to 2% too high, capped at the maximum), or NaN if empty."""
        return self.quantiles(share)[0]

    def quantiles(self, *shares: float) -> list[float]:
        """Return several quantiles in one pass."""
        filled, counts = self._filled()
        return [*quantiles(np.fmin(_UPPER_EDGES[filled], self.maximum), shares, counts).tolist()]

    def bins(self) -> Iterator[tuple[float, float, int]]:
        """Yield the lower edge, upper edge and count of each non-empty bin. Zeros are in (0, 0)."""
        filled, counts = self._filled()
        lows, highs = _EDGES[filled - 1] * (filled > 0), _EDGES[filled] * (filled > 0)
        yield from zip(lows.tolist(), highs.tolist(), counts.tolist(), strict=True)


def round_counts(counts: NDArray[np.floating]) -> NDArray[np.int64]:
    """Round counts in such a way that the errors do not add up."""
    return np.asarray(np.diff(np.rint(counts.cumsum()), prepend=0), np.int64)


def histogram_quantiles(
    values: NDArray[np.float64],
    weights: NDArray[np.int64],
    groups: NDArray[np.int64],
    group_count: int,
    shares: Sequence[float],
) -> NDArray[np.float64]:
    """Return the quantiles that a `Histogram` of each group would give, as [groups, shares]."""
    present = weights > 0
    groups = np.broadcast_to(groups, values.shape)[present]
    values, weights = values[present], weights[present]
    maxima = np.full(group_count, -math.inf)
    np.maximum.at(maxima, groups, values)
    bins = bin_indexes(values)
    order = np.argsort(groups * (BIN_COUNT + 1) + bins)
    rounded = np.minimum(_UPPER_EDGES[bins], maxima[groups])
    edges = groups[order].searchsorted(np.arange(group_count + 1))
    return quantiles_of_groups(rounded[order], shares, weights[order], edges)


def bin_indexes(values: NDArray[np.float64]) -> NDArray[np.int64]:
    """Return the bin of each value."""
    positions = np.maximum(values, MIN_VALUE)
    positions *= 1 / MIN_VALUE  # in place, as millions of deliveries pass through here
    np.log(positions, out=positions)
    positions *= 1 / _LOG_RATIO
    bins: NDArray[np.int64] = np.minimum(positions, BIN_COUNT - 1, out=positions).astype(np.int64)
    bins += values >= MIN_VALUE
    return bins
