"""Provides the quantile functions that summaries, comparisons, sweeps and plots all use.

The quantile q of n sorted values is at index q * (n - 1), with linear interpolation. That is the
default in numpy and R, and makes the median of 1 and 3 equal 2.

None, NaN and infinity all mean "never happened". Such values sort last, and a quantile that depends
on one is infinite.
"""

import math
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

Values = ArrayLike | Sequence[float | None]
QUARTILES = (0.25, 0.5, 0.75)
PERCENTILES = {"p50": 0.5, "p99": 0.99, "max": 1.0}
MIN_VALUES_FOR_INTERVAL = 6  # fewer values cannot give a 95% interval of the median


class Estimate(NamedTuple):
    """A median, with its quartiles or its confidence interval."""

    low: float
    median: float
    high: float


def quantiles(
    values: Values, shares: Sequence[float], counts: ArrayLike | None = None
) -> NDArray[np.float64]:
    """Return the quantiles of `values` along the first axis, or NaN if there are no values.

    The result has one row per share. `counts` gives optional weights, which need not be integers.
    """
    values = np.asarray(values, np.float64)
    ordered = np.sort(values, axis=0)
    if counts is None:
        cumulative: NDArray[Any] = np.arange(1.0, len(values) + 1)
    else:
        cumulative = _snap_to_integers(np.asarray(counts, np.float64)[values.argsort()].cumsum())
    if not len(cumulative) or not cumulative[-1]:
        return np.full((len(shares), *values.shape[1:]), math.nan)
    ranks = _snap_to_integers(np.multiply(shares, cumulative[-1] - 1.0))
    low = ordered[cumulative.searchsorted(np.floor(ranks), "right")]
    high = ordered[cumulative.searchsorted(np.ceil(ranks), "right")]
    fraction = (ranks % 1).reshape(-1, *[1] * (values.ndim - 1))
    with np.errstate(invalid="ignore"):
        return np.asarray(np.where(np.isfinite(high), low + fraction * (high - low), math.inf))


def quantiles_of_groups(
    ordered: NDArray[np.float64],
    shares: Sequence[float],
    counts: NDArray[np.int64],
    edges: NDArray[np.int64],
) -> NDArray[np.float64]:
    """Return the `quantiles` of many groups of finite values at once, as [groups, shares].

    Group i is `ordered[edges[i]:edges[i + 1]]`, which must be sorted.
    """
    cumulative = counts.cumsum()
    before = np.append(0, cumulative)[edges]
    totals = np.diff(before)
    filled = np.flatnonzero(totals)
    ranks = _snap_to_integers(np.multiply(shares, totals[filled, None] - 1.0))
    low = ordered[cumulative.searchsorted(before[filled, None] + np.floor(ranks), "right")]
    high = ordered[cumulative.searchsorted(before[filled, None] + np.ceil(ranks), "right")]
    results = np.full((len(totals), len(shares)), math.nan)
    results[filled] = low + ranks % 1 * (high - low)
    return results


def _snap_to_integers(numbers: NDArray[np.float64]) -> NDArray[np.float64]:
    """Round numbers that miss an integer only by floating-point error, such as 0.07 * 100."""
    nearest = np.rint(numbers)
    return np.where(np.abs(numbers - nearest) <= 1e-9 + 1e-12 * nearest, nearest, numbers)


def quantile(values: Values, share: float, counts: ArrayLike | None = None) -> float:
    """Return one quantile of some numbers."""
    return float(quantiles(values, [share], counts)[0])


def median(values: Values) -> float:
    """Return the median of some numbers."""
    return quantile(values, 0.5)


def quartiles(values: Values) -> Estimate:
    """Return the lower quartile, the median and the upper quartile."""
    return Estimate(*quantiles(values, QUARTILES).tolist())


def percentiles(values: Values, counts: ArrayLike | None = None) -> dict[str, float | None]:
    """Return the `p50`, `p99` and `max` of the values, with None for non-finite results."""
    results = quantiles(values, list(PERCENTILES.values()), counts)
    return dict(zip(PERCENTILES, map(finite_or_none, results), strict=True))


def kaplan_meier_weights(
    delays: Values, waited: Values
) -> tuple[NDArray[np.float64], NDArray[np.float64]]:
    """Return sorted delays and their Kaplan-Meier weights, which account for censored delays.

    An unfinished delay is None or NaN, and `waited` says how long it has lasted. Its weight moves
    to the delays that are longer than that, or to infinity if there are none (Kaplan and Meier,
    Nonparametric Estimation from Incomplete Observations, 1958). An event that began just before
    the end of a run is therefore not mistaken for one that never completes.
    """
    values = np.asarray(delays, np.float64)
    is_censored = ~np.isfinite(values)
    values = np.where(is_censored, np.asarray(waited, np.float64), values)
    order = np.lexsort([is_censored, values])
    values, is_observed = values[order], ~is_censored[order]
    at_risk = np.arange(len(values), 0, -1)
    # The estimated share of the delays that are longer than each value.
    survival = np.cumprod(np.where(is_observed, 1 - 1 / at_risk, 1.0))
    counts = np.where(
        is_observed, np.concatenate([[1.0], survival[:-1]]) * len(values) / at_risk, 0.0
    )
    return np.append(values, math.inf), np.append(counts, survival[-1:].sum() * len(values))


def finite_or_none(value: float) -> float | None:
    """Return a finite number unchanged, and None otherwise, as JSON and SQLite require."""
    return float(value) if math.isfinite(value) else None


def median_interval(values: Iterable[float | None]) -> tuple[float, float]:
    """Return a distribution-free 95% confidence interval for the median.

    The ends are order statistics. Each value is below the true median with probability 1/2, so the
    binomial distribution gives the confidence. With fewer than `MIN_VALUES_FOR_INTERVAL` values,
    the result is their range.
    """
    ordered = sorted(math.inf if n is None or math.isnan(n) else float(n) for n in values)
    count = len(ordered)
    rank = 0
    # Count the outcomes, of 2**count, with exactly and with at most `rank` values below the median.
    # Their probabilities would be too small for floats.
    exactly = at_most = 1
    while 40 * at_most <= 1 << count:  # 2.5% on each side
        rank += 1
        exactly = exactly * (count - rank + 1) // rank
        at_most += exactly
    rank = max(rank, 1)
    return ordered[rank - 1], ordered[count - rank]


def interval_name(count: int, statistic: str = "median") -> str:
    """Return what the interval of the median or mean of `count` values is, such as "range"."""
    return "range" if statistic == "median" and count < MIN_VALUES_FOR_INTERVAL else "95% interval"
