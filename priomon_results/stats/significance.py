"""Significance tests, which tell real differences between runs from random variation."""

import math
from collections.abc import Sequence
from statistics import fmean, variance

SIGNIFICANCE_LEVEL = 0.05
POWER_Z_SCORE = 0.84  # the z-score for a statistical power of 80%
MIN_RELATIVE_DIFFERENCE = 1e-9  # smaller differences are rounding errors


def t_test_p_value(t: float, freedom: int) -> float:
    """Return the two-sided p-value of `t` in Student's t distribution.

    `freedom` is the number of degrees of freedom. The finite series (Abramowitz and Stegun, 26.7.3
    and 26.7.4) is exact to about 1e-15.
    """
    angle = math.atan(abs(t) / math.sqrt(freedom))
    is_odd = freedom % 2
    if freedom == 1:
        term = 0.0
    elif is_odd:
        term = math.cos(angle)
    else:
        term = 1.0
    series = term
    cos_squared = math.cos(angle) ** 2
    for k in range(2 + is_odd, freedom - 1, 2):
        term *= cos_squared * (k - 1) / k
        series += term
    probability_within = math.sin(angle) * series
    if is_odd:
        probability_within = 2 / math.pi * (angle + probability_within)
    return max(0.0, 1 - probability_within)


def welch_p_value(a: Sequence[float], b: Sequence[float]) -> float | None:
    """Return the p-value of Welch's t test, or None if a sample has fewer than two values."""
    if min(len(a), len(b)) < 2:
        return None
    error_a = variance(a) / len(a)  # the squared standard error of the mean
    error_b = variance(b) / len(b)
    error = error_a + error_b
    if not error:
        return float(a[0] == b[0])
    freedom = error**2 / (error_a**2 / (len(a) - 1) + error_b**2 / (len(b) - 1))
    return t_test_p_value((fmean(a) - fmean(b)) / math.sqrt(error), max(int(freedom), 1))


def relative_difference(a: float | None, b: float | None) -> float:
    """Return `b - a` over their mean magnitude, from -2 to 2. None counts as infinite."""
    a, b = (math.inf if value is None else value for value in (a, b))
    if a == b:
        return 0.0
    if math.inf in (a, b):
        return 2.0 if b > a else -2.0
    relative = (b - a) / ((abs(a) + abs(b)) / 2)
    return relative if abs(relative) > MIN_RELATIVE_DIFFERENCE else 0.0


def paired_p_value(
    differences: Sequence[float], pooled_variance: float = 0.0, pooled_weight: int = 0
) -> float | None:
    """Return the p-value of a t test on the differences of pairs, or None if there are too few.

    Their variance is blended with `pooled_variance`, which counts for `pooled_weight` degrees of
    freedom.
    """
    freedom = len(differences) - 1 + pooled_weight
    if freedom < 1:
        return None
    mean = fmean(differences)
    blended = (sum_of_squares(differences) + pooled_weight * pooled_variance) / freedom
    if blended <= 0:  # all pairs differ by the same amount, so any difference is certain
        return float(mean == 0)
    return t_test_p_value(mean / math.sqrt(blended / len(differences)), freedom)


def sum_of_squares(values: Sequence[float]) -> float:
    """Return the sum of the squared deviations from the mean."""
    mean = fmean(values)
    return sum((value - mean) ** 2 for value in values)


def required_sample_size(a: Sequence[float], b: Sequence[float], limit: int) -> int:
    """Return how many values each sample needs for their difference to be significant.

    The estimate assumes the observed means and variances and a power of 80%. It is at most `limit`.
    """
    difference = abs(fmean(a) - fmean(b))
    total_variance = variance(a) + variance(b)
    for size in range(min(len(a), len(b)) + 1, limit):
        t = difference * math.sqrt(size / total_variance) - POWER_Z_SCORE
        if t > 0 and t_test_p_value(t, 2 * size - 2) <= SIGNIFICANCE_LEVEL:
            return size
    return limit


def holm_correction(p_values: Sequence[float]) -> list[float]:
    """Adjust p-values for multiple comparisons with Holm's method (1979).

    The method bounds the probability of any false positive, even if the tests are not independent.
    """
    adjusted = [1.0] * len(p_values)
    running_maximum = 0.0
    for rank, index in enumerate(sorted(range(len(p_values)), key=p_values.__getitem__)):
        running_maximum = max(running_maximum, min(1.0, p_values[index] * (len(p_values) - rank)))
        adjusted[index] = running_maximum
    return adjusted
