"""The `schedule` filter: the prototype's rule, as a baseline.

It publishes every sample of a critical or high-priority metric, every 5th sample at medium priority
and every 10th at low priority. In between, it publishes a sample that differs from the *previous
sample* by the error bound or more. A slow drift never triggers that rule, so the error between two
scheduled samples is unbounded.
"""

from __future__ import annotations

from math import inf

from priomon_core.filter import Filter
from priomon_core.metrics import Metric, Priority

# By priority, the n for which at least every nth sample is published.
SCHEDULE = {Priority.CRITICAL: 1, Priority.HIGH: 1, Priority.MEDIUM: 5, Priority.LOW: 10}


class Schedule(Filter):
    """A filter that publishes on a fixed schedule, and after sudden changes."""

    def __init__(self, metric: Metric) -> None:
        self._every = SCHEDULE[metric.priority]
        self._skipped = 0  # samples since the last published one
        self._previous = 0.0

    def worth(self, position: float, held: float, now: int) -> bool:
        """Return whether to publish a sample. `position` is its value in error bounds."""
        step = abs(position - self._previous)
        self._previous = position
        self._skipped += 1
        if self._skipped < self._every and step < 1.0 and held != inf:
            return False
        self._skipped = 0
        return True
