"""Keeps the time of a run on an agent, whose clock may drift from the orchestrator's."""

import asyncio
from collections.abc import Callable

from priomon_core.config import SECOND

SLEW_RATE = 0.02  # a correction of 1 ms takes 50 ms
MAX_SLOWDOWN = 1000
# A process that stalls for longer counts as down for the whole stall, for example after SIGSTOP.
# The orchestrator waits equally long for an agent that does not respond.
MAX_STALL_NS = 3 * SECOND


class RunClock:
    """The nanoseconds since `start`, which is a time on the clock `monotonic`.

    One second of the run lasts `slowdown` real seconds.
    """

    def __init__(self, monotonic: Callable[[], int], start: int, slowdown: int = 1) -> None:
        self._monotonic = monotonic
        self._slowdown = slowdown
        self._wanted_start = self._previous_start = start
        self._corrected_at = monotonic()

    def now(self) -> int:
        """Return the time of the run, which is negative before its start."""
        now = self._monotonic()
        return (now - self._start_at(now)) // self._slowdown

    def to_real_seconds(self, duration: int) -> float:
        """Return how long `duration` ns of the run really take."""
        return duration * self._slowdown / SECOND

    def call_at(
        self, when: int, callback: Callable[..., None], *arguments: object
    ) -> asyncio.TimerHandle:
        """Make the event loop call a function at a time of the run."""
        delay = self.to_real_seconds(max(0, when - self.now()))
        return asyncio.get_running_loop().call_later(delay, callback, *arguments)

    def correct(self, start: int) -> None:
        """Move the start gradually, so that the time neither jumps nor runs backwards."""
        now = self._monotonic()
        self._previous_start = self._start_at(now)
        self._wanted_start, self._corrected_at = start, now

    def _start_at(self, now: int) -> int:
        limit = int((now - self._corrected_at) * SLEW_RATE)
        change = self._wanted_start - self._previous_start
        return self._previous_start + max(-limit, min(change, limit))
