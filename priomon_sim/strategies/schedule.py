"""The filter `schedule`, the prototype's rule, to compare with.

It publishes by priority every 1st, 1st, 5th or 10th sample, and in between when the sample differs
by a bound from the *previous sample*. A slow drift never does, so between two scheduled samples its
error has no limit.
"""

from __future__ import annotations

from math import inf

from priomon_core.filter import Filter
from priomon_core.metrics import Metric, Priority

# At the latest every n-th sample.
SCHEDULE = {Priority.CRITICAL: 1, Priority.HIGH: 1, Priority.MEDIUM: 5, Priority.LOW: 10}


class Schedule(Filter):
    """The filter `schedule`."""

    def __init__(self, metric: Metric) -> None:
        self._every = SCHEDULE[metric.priority]
        self._since = 0  # samples since the last one worth publishing
        self._previous = 0.0

    def worth(self, position: float, held: float, now: int) -> bool:
        """See `Filter.worth`."""
        step, self._previous = abs(position - self._previous), position
        self._since += 1
        if self._since < self._every and step < 1.0 and held != inf:
            return False
        self._since = 0
        return True
