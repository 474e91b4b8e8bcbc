"""Measures the rate of a counter that may advance in steps.

Some network cards update their counters only every 1 or 2 s. Readings in between find no traffic,
and the next one finds too much. So an advance after a pause is spread over that step, and its rate
holds until the next one is overdue.

A counter that has ever advanced in two readings in a row is probably an ordinary one. Its advances
count at once, so that the alarm for a flood does not wait, unless it has paused twice in a row for
the same time. Real bursts that are 1 or 2 s apart look the same, and are shown as their mean.
"""

from __future__ import annotations

from priomon_core.config import SECOND
from priomon_node.measure.sliding_mean import SlidingMean

STEP_TOLERANCE_NS = 6 * SECOND // 10  # each advance is seen up to one check late
LONG_STEP_NS = 2 * SECOND
MAX_STEP_NS = LONG_STEP_NS + STEP_TOLERANCE_NS
SMOOTHED_STEPS = 4  # the length of a step is averaged, for the same reason
STRAY_DIVISOR = 16  # an early advance below 1/16 of the rate does not end the steps


class SteppedCounter:
    """The rate of one counter, which was first read at `start`. `mean` is for alarm checks."""

    def __init__(self, start: int) -> None:
        self.mean = SlidingMean()
        self._start = self._read_at = self._advanced_at = start
        self._is_ordinary = False
        self._step = 0  # the time between the last advances, if that may be a step
        self._held_rate = 0.0

    def correct(self, rate: float, now: int) -> float:
        """Return the present rate, given the counter's `rate` since its previous reading."""
        since, self._read_at = self._read_at, now
        pause = now - self._advanced_at
        if pause < self._step - STEP_TOLERANCE_NS and STRAY_DIVISOR * rate < self._held_rate:
            rate += self._held_rate
        elif rate:
            has_paused = self._advanced_at < since
            may_be_step = has_paused and pause <= MAX_STEP_NS
            self._is_ordinary |= self._start < self._advanced_at == since
            is_step = has_paused and not self._is_ordinary and now - since < LONG_STEP_NS
            if may_be_step and self._step and abs(pause - self._step) <= STEP_TOLERANCE_NS:
                self._step += (pause - self._step) // SMOOTHED_STEPS
                is_step = True
            elif is_step:
                self._step = min(pause, LONG_STEP_NS) if self._step else LONG_STEP_NS
            if is_step:
                rate = self._held_rate = rate * (now - since) / self._step
                since = self._advanced_at
            elif self._held_rate:  # keep the step once, because a reading may have been late
                self._held_rate = 0.0
            else:
                self._step = pause if may_be_step else 0
            self._advanced_at = now
        elif pause <= self._step + STEP_TOLERANCE_NS:
            rate = self._held_rate
        self.mean.add(rate, now, since)
        return rate
