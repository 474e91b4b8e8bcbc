"""Reads durations as people type them and as PrioMon prints them, and writes them for files."""

from __future__ import annotations

import math
import re

from priomon_core.errors import SettingError
from priomon_core.helpers.units import SECONDS_BY_UNIT, read_seconds

_CALENDAR_UNIT = re.compile(r"\d\s*(mo|months?|y|years?)(?![a-z])", re.IGNORECASE)


def read_duration(text: str) -> float:
    """Return the seconds in a text such as 90, 500ms, 5 min, 1h30m or 2 days.

    Raises `SettingError`.
    """
    seconds = read_seconds(text)
    if seconds is not None and 0 <= float(seconds) < math.inf:
        return round(abs(float(seconds)), 9)
    if _CALENDAR_UNIT.search(text):
        raise SettingError(
            f"months and years vary in length; write {text!r} in days, such as 31d or 366d"
        )
    raise SettingError(f"expected a time such as 90s, 10m, 2h or 1d, found {text!r}")


def write_duration(seconds: float) -> str:
    """Format a time in the largest unit that gives a whole number, such as 90s, 5m or 1d."""
    for unit in "dhms":
        length = int(SECONDS_BY_UNIT[unit])
        if seconds and seconds % length == 0:
            return f"{seconds / length:.0f}{unit}"
    return f"{seconds * 1000:f}".rstrip("0").rstrip(".") + "ms" if seconds else "0s"
