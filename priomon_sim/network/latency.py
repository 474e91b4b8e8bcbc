"""How long one datagram travels: delay distributions as inverse functions of one uniform number.

A distribution is a row of numbers: its kind, then its parameters. `delay` (rng.py) turns a row and
a uniform number into a delay, so one function serves every link whatever its distribution. Delays
are in nanoseconds and never negative.
"""

from __future__ import annotations

import math
from reprlib import repr as shortened

from priomon_core.errors import SettingError

CONSTANT, UNIFORM, NORMAL, LOGNORMAL, EMPIRICAL = range(5)

Distribution = tuple[float, ...]


def check_distribution(row: Distribution) -> None:
    """Raise `SettingError` for a row that is no distribution."""
    if not _is_sound(row):
        raise SettingError(
            f"latency: found {shortened(list(row))}, expected in ns [{CONSTANT}, value], "
            f"[{UNIFORM}, low, high - low], "
            f"[{NORMAL}, mean, deviation, minimum], [{LOGNORMAL}, ln(median), "
            f"sigma] or [{EMPIRICAL}, delays in ascending order...]"
        )


def _is_sound(row: Distribution) -> bool:
    if not row or not all(0 <= number < 2**63 for number in row):
        return False
    kind, numbers = row[0], [*row[1:]]
    if kind == EMPIRICAL:
        return len(numbers) >= 2 and numbers == sorted(numbers)
    if (
        len(numbers) != {CONSTANT: 1, UNIFORM: 2, NORMAL: 3, LOGNORMAL: 2}.get(int(kind))
        or kind % 1
    ):
        return False
    # At a sigma of 2 the largest of 2**52 draws is e**16 medians; far beyond, delays overflow 64
    # bits and mean nothing.
    return kind != LOGNORMAL or (numbers[0] < math.log(2**63) and numbers[1] <= 2)
