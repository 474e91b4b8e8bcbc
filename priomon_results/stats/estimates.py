"""Estimates the mean of several seeds, which tables and plots offer in place of the median."""

import math
from functools import cache
from typing import Literal

import numpy as np

from priomon_results.stats.quantiles import Estimate, Values
from priomon_results.stats.significance import SIGNIFICANCE_LEVEL, t_test_p_value

Statistic = Literal["median", "mean"]


def estimate_mean(values: Values) -> Estimate:
    """Return the mean with Student's 95% interval. One value of "never" makes all infinite."""
    numbers = np.asarray(values, np.float64)
    if not (len(numbers) and np.isfinite(numbers).all()):
        return Estimate(math.inf, math.inf, math.inf)
    mean, count = float(numbers.mean()), len(numbers)
    half = _find_t(count - 1) * float(numbers.std(ddof=1)) / math.sqrt(count) if count > 1 else 0.0
    return Estimate(mean - half, mean, mean + half)


@cache
def _find_t(freedom: int) -> float:
    """Return the half-width of the 95% interval of Student's t distribution, by bisection."""
    low, high = 0.0, 16.0
    while high - low > 1e-9:
        middle = (low + high) / 2
        is_inside = t_test_p_value(middle, freedom) > SIGNIFICANCE_LEVEL
        low, high = (middle, high) if is_inside else (low, middle)
    return high
