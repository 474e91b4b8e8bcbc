"""The representation of latency distributions.

A distribution is a tuple of numbers: its kind, followed by its parameters. `delay_quantile` in
rng.py turns such a tuple and a uniform random number into a delay, so one function serves every
link. Delays are in nanoseconds and are never negative.
"""

import math
from reprlib import repr as shortened

from priomon_core.errors import SettingError

CONSTANT, UNIFORM, NORMAL, LOGNORMAL, EMPIRICAL = range(5)

Distribution = tuple[float, ...]

_PARAMETER_COUNTS: dict[float, int] = {CONSTANT: 1, UNIFORM: 2, NORMAL: 3, LOGNORMAL: 2}
# With a sigma of 2, the largest of 2**52 draws is e**16 times the median. With a much larger sigma,
# delays would overflow 64 bits.
_MAX_SIGMA = 2


def with_jitter(mean: int, jitter: float) -> Distribution:
    """Return lognormal delays whose standard deviation is the fraction `jitter` of their mean."""
    if not jitter or mean <= 1:
        return CONSTANT, mean
    variance = math.log1p(jitter**2)
    return LOGNORMAL, math.log(mean) - variance / 2, math.sqrt(variance)


def add_delay(distribution: Distribution, delay: int) -> Distribution:
    """Return a distribution whose delays are all `delay` ns longer. It cannot be lognormal."""
    if not delay:
        return distribution
    kind, *parameters = distribution
    assert kind != LOGNORMAL
    shifted = [parameter + delay for parameter in parameters]
    if kind in (UNIFORM, NORMAL):
        shifted[1] = parameters[1]  # the width or the deviation
    return kind, *shifted


def check_distribution(distribution: Distribution) -> None:
    """Raise `SettingError` unless the tuple describes a valid latency distribution."""
    if not _is_valid(distribution):
        raise SettingError(
            f"latency: found {shortened(list(distribution))}, expected in ns [{CONSTANT}, value], "
            f"[{UNIFORM}, low, high - low], [{NORMAL}, mean, deviation, minimum], "
            f"[{LOGNORMAL}, ln(median), sigma] or [{EMPIRICAL}, delays in ascending order...]"
        )


def _is_valid(distribution: Distribution) -> bool:
    if not distribution or not all(0 <= number < 2**63 for number in distribution):
        return False
    kind, *parameters = distribution
    if kind == EMPIRICAL:
        return len(parameters) >= 2 and parameters == sorted(parameters)
    if len(parameters) != _PARAMETER_COUNTS.get(kind):
        return False
    if kind == LOGNORMAL:
        log_median, sigma = parameters
        return log_median < math.log(2**63) and sigma <= _MAX_SIGMA
    return True
