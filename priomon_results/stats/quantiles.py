"""The one rule for quantiles, the median among them, in summaries, comparisons, sweeps and plots.

Of n sorted values the quantile of a share lies at the place share * (n - 1), counted from 0, and in
proportion between two neighbours: the default of numpy and R. So the median of 1 and 3 is 2. None,
NaN and infinity stand for what has not happened, which comes after all that has; a quantile that
takes in such a value is infinite.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

Values = ArrayLike | Sequence[float | None]
QUARTILES = (0.25, 0.5, 0.75)
PERCENTILES = {"p50": 0.5, "p99": 0.99, "max": 1.0}
MIN_VALUES_FOR_INTERVAL = 6  # numbers for an interval of 95 %


class Estimate(NamedTuple):
    """A median between its quartiles or the ends of its interval; infinite where so many values
    never happened.
    """

    low: float
    median: float
    high: float


def quantiles(
    values: Values, shares: Sequence[float], counts: ArrayLike | None = None
) -> NDArray[np.float64]:
    """The quantiles of `values` [n, ...] along the first axis, [shares, ...]; NaN if there are
    none.

    `counts` [n] says how often each of n numbers counts, not necessarily a whole number of times;
    without it, once.
    """
    values = np.asarray(values, np.float64)
    order = np.argsort(values, axis=0)
    ends = (
        np.arange(1, len(values) + 1)
        if counts is None
        else _whole(np.cumsum(np.asarray(counts, np.float64)[order]))
    )
    if not len(ends) or not ends[-1]:
        return np.full((len(shares), *values.shape[1:]), math.nan)
    ordered = np.take_along_axis(values, order, axis=0)
    places = _whole(np.multiply(shares, ends[-1] - 1.0))
    low, high = (
        ordered[np.searchsorted(ends, place, side="right")]
        for place in (np.floor(places), np.ceil(places))
    )
    part = (places % 1).reshape(-1, *[1] * (values.ndim - 1))
    with np.errstate(invalid="ignore"):
        return np.where(np.isfinite(high), low + part * (high - low), math.inf)


def _whole(numbers: NDArray[np.float64]) -> NDArray[np.float64]:
    """Numbers, exactly whole where they should be: 0.07 * 100 is a little more than 7."""
    nearest = np.rint(numbers)
    return np.where(np.abs(numbers - nearest) <= 1e-9 + 1e-12 * nearest, nearest, numbers)


def quantile(values: Values, share: float, counts: ArrayLike | None = None) -> float:
    """One quantile of n numbers."""
    return float(quantiles(values, [share], counts)[0])


def median(values: Values) -> float:
    """The median of n numbers."""
    return quantile(values, 0.5)


def quartiles(values: Values) -> Estimate:
    """The median of n numbers between their quartiles."""
    return Estimate(*quantiles(values, QUARTILES).tolist())


def percentiles(values: Values, counts: ArrayLike | None = None) -> dict[str, float | None]:
    """What summaries tell of n numbers: `p50`, `p99` and `max`, None for what has not happened."""
    return dict(
        zip(
            PERCENTILES,
            map(finite_or_none, quantiles(values, [*PERCENTILES.values()], counts)),
            strict=True,
        )
    )


def kaplan_meier_weights(
    delays: Values, waited: Values
) -> tuple[NDArray[np.float64], NDArray[np.float64]]:
    """Delays, and how often each counts, where some (None or NaN) are not over yet and have
    `waited` for so long.

    Each of these counts as those that took longer than it has waited, and as infinite only if there
    are none (Kaplan and Meier, Nonparametric Estimation from Incomplete Observations, 1958). So
    what began just before the end is not taken for what never happens.
    """
    values = np.asarray(delays, np.float64)
    is_open = ~np.isfinite(values)
    values = np.where(is_open, np.asarray(waited, np.float64), values)
    order = np.lexsort([is_open, values])
    values, is_over = values[order], ~is_open[order]
    left = np.arange(len(values), 0, -1)
    # The share that takes longer than each.
    longer = np.cumprod(np.where(is_over, 1 - 1 / left, 1.0))
    counts = np.where(is_over, np.concatenate([[1.0], longer[:-1]]) * len(values) / left, 0.0)
    return np.append(values, math.inf), np.append(counts, longer[-1:].sum() * len(values))


def finite_or_none(value: float) -> float | None:
    """A finite number as JSON and databases hold it, None for any other."""
    return float(value) if math.isfinite(value) else None


def median_interval(values: Values) -> tuple[float, float]:
    """A 95 % interval of the median that n numbers were drawn around, whatever their distribution;
    of fewer than `MIN_VALUES_FOR_INTERVAL`, their range.

    It reaches from one of the numbers to another: the median lies outside if all but a few fall on
    one side of it, as coins would.
    """
    ordered = sorted(
        math.inf if value is None or math.isnan(value) else value
        for value in np.asarray(values, np.float64).tolist()
    )
    count, outside, left = len(ordered), 0.5 ** len(ordered), 0
    while 2 * outside <= 0.05 and left < count:
        left += 1
        outside += math.comb(count, left) * 0.5**count
    left = max(left, 1)
    return ordered[left - 1], ordered[count - left]


def interval_name(count: int) -> str:
    """What `median_interval` gives of so many numbers."""
    return "95 % interval" if count >= MIN_VALUES_FOR_INTERVAL else "range"
