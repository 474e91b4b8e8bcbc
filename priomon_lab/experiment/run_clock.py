"""Keeps the time of a run on an agent, whose clock may drift from the orchestrator's."""

from __future__ import annotations

from collections.abc import Callable

SLEW_RATE = 0.02  # a correction of 1 ms takes 50 ms


class RunClock:
    """The nanoseconds since `start`, which is a time on the clock `monotonic`."""

    def __init__(self, monotonic: Callable[[], int], start: int) -> None:
        self._monotonic = monotonic
        self._wanted_start = self._previous_start = start
        self._corrected_at = monotonic()

    def now(self) -> int:
        """Return the time of the run, which is negative before its start."""
        now = self._monotonic()
        return now - self._start_at(now)

    def correct(self, start: int) -> None:
        """Move the start gradually, so that the time neither jumps nor runs backwards."""
        now = self._monotonic()
        self._previous_start = self._start_at(now)
        self._wanted_start, self._corrected_at = start, now

    def _start_at(self, now: int) -> int:
        limit = int((now - self._corrected_at) * SLEW_RATE)
        change = self._wanted_start - self._previous_start
        return self._previous_start + max(-limit, min(change, limit))
