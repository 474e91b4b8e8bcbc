"""Counts of values over many orders of magnitude, from which quantiles are read with a known
precision.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import quantiles

BIN_RATIO = 1.02  # a bin's upper edge over its lower edge: quantiles are known to 2 %
MIN_VALUE = 1e-6  # what is smaller counts as 0
BIN_COUNT = 2400  # up to 4e14
_LOG_RATIO = math.log(BIN_RATIO)


class Histogram:
    """A weighted histogram of non-negative values, in logarithmic bins of 2 %, with the exact
    maximum.

    Exact zeros have a bin of their own: a lag of 0 is not a small lag, it is none.
    """

    def __init__(self) -> None:
        self._counts: NDArray[np.int64] = np.zeros(BIN_COUNT + 1, np.int64)
        # After `compact`, the bins that `_counts` belong to.
        self._bins: NDArray[np.int16] | None = None
        self.maximum = math.nan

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
            self._bins = np.flatnonzero(self._counts).astype(np.int16)
            self._counts = self._counts[self._bins]

    def add(self, values: NDArray[np.float64], weights: NDArray[np.int64]) -> None:
        """Count each of `values` as often as its weight says; both of one shape."""
        present = weights > 0
        if not present.any():
            return
        values, weights = values[present], weights[present]
        bins = 1 + np.minimum(
            np.log(np.maximum(values, MIN_VALUE) / MIN_VALUE) / _LOG_RATIO, BIN_COUNT - 1
        ).astype(np.int64)
        bins[values < MIN_VALUE] = 0
        self.counts += np.bincount(bins, weights, BIN_COUNT + 1).astype(np.int64)
        self.maximum = float(np.fmax(self.maximum, values.max()))

    def add_spans(self, low: NDArray[np.float64], high: NDArray[np.float64], whole: float) -> None:
        """Count values that grow with the time from `low` to `high` (s), once a microsecond, and
        zeros for the rest of `whole` seconds.
        """

        def below(ends: NDArray[np.float64]) -> NDArray[np.float64]:
            """The sums of all `ends`, each cut off at the upper edge of every bin; the last bin has
            none.
            """
            ends = np.sort(ends)
            edges, sums = _HIGHEST[1:-1], np.concatenate([[0.0], np.cumsum(ends)])
            places = np.searchsorted(ends, edges)
            return np.append(sums[places] + edges * (len(ends) - places), sums[-1])

        if len(high):
            spent = np.rint(1e6 * (below(high) - below(low))).astype(np.int64)
            spent = np.maximum.accumulate(spent)  # rounding must not make a count negative
            self.counts[1:] += np.diff(spent, prepend=0)
            self.counts[0] += max(0, round(1e6 * whole) - int(spent[-1]))
            self.maximum = float(np.fmax(self.maximum, high.max()))
        elif whole > 0:
            self.counts[0] += round(1e6 * whole)
            self.maximum = float(np.fmax(self.maximum, 0.0))

    def merge(self, other: Histogram) -> None:
        """Count all that `other` has counted."""
        if math.isnan(other.maximum):
            # It is empty, and adding its zeros would make the system allocate pages for ours.
            return
        self.counts[slice(None) if other._bins is None else other._bins] += other._counts
        self.maximum = float(np.fmax(self.maximum, other.maximum))

    @property
    def total(self) -> int:
        return int(self.counts.sum())

    @property
    def mean(self) -> float:
        """The mean of what was counted, up to 2 % too high; nan if nothing was."""
        filled = np.flatnonzero(self.counts)
        return (
            float(np.average(np.fmin(_HIGHEST[filled], self.maximum), weights=self.counts[filled]))
            if len(filled)
            else math.nan
        )

    def quantile(self, share: float) -> float:
        """A quantile of what was counted, up to 2 % too high but never above the maximum; nan if
        nothing was counted.
        """
        return self.quantiles(share)[0]

    def quantiles(self, *shares: float) -> list[float]:
        """Several quantiles in the time of one."""
        filled = np.flatnonzero(self.counts)
        found: list[float] = quantiles(
            np.fmin(_HIGHEST[filled], self.maximum), shares, self.counts[filled]
        ).tolist()
        return found

    def bins(self) -> Iterator[tuple[float, float, int]]:
        """(Lower edge, upper edge, count) of every bin that is not empty; zeros lie in (0, 0)."""
        for index in np.nonzero(self.counts)[0].tolist():
            low, high = (0.0, 0.0) if index == 0 else (_edge(index - 1), _edge(index))
            yield low, high, int(self.counts[index])


def _edge(index: int) -> float:
    return MIN_VALUE * math.exp(index * _LOG_RATIO)


# The largest value of each bin.
_HIGHEST = np.array([0.0, *map(_edge, range(1, BIN_COUNT)), math.inf])
