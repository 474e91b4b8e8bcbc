"""The mean over the last second, with which CPU and network are checked between samples."""

from __future__ import annotations

import math
from collections import deque

from priomon_core.alarm_checks import CHECK_WINDOW_NS


class SlidingMean:
    """Combines means over consecutive intervals into the mean over the last `CHECK_WINDOW_NS`."""

    def __init__(self) -> None:
        self._intervals: deque[tuple[int, int, float]] = deque()  # start, end and mean
        self._read_at: int | None = None

    def add(self, mean: float, now: int) -> float:
        """Add the mean since the last call. Return NaN until a whole window has values."""
        intervals, start = self._intervals, now - CHECK_WINDOW_NS
        if self._read_at is None or not math.isfinite(mean):
            intervals.clear()
        else:
            intervals.append((self._read_at, now, mean))
        self._read_at = now
        while intervals and intervals[0][1] <= start:
            intervals.popleft()
        if not intervals or intervals[0][0] > start:
            return math.nan
        total = sum((end - max(begin, start)) * value for begin, end, value in intervals)
        return total / CHECK_WINDOW_NS
