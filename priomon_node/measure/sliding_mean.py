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

    def add(self, mean: float, now: int, since: int | None = None) -> None:
        """Add the mean since the last call, or replace the means `since` an earlier call."""
        intervals = self._intervals
        start = self._read_at if since is None else since
        self._read_at = now
        if start is None or not math.isfinite(mean):
            intervals.clear()
            return
        while intervals and intervals[-1][1] > start:
            intervals.pop()
        intervals.append((start, now, mean))
        while intervals[0][1] <= now - CHECK_WINDOW_NS:
            intervals.popleft()

    def read(self) -> float:
        """Return the mean up to the last `add`, or NaN until the whole window has values."""
        intervals, start = self._intervals, (self._read_at or 0) - CHECK_WINDOW_NS
        if not intervals or intervals[0][0] > start:
            return math.nan
        total = sum(max(0, end - max(begin, start)) * value for begin, end, value in intervals)
        return total / CHECK_WINDOW_NS
