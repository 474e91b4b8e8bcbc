"""Reads a source that may block, shortly before the sample that needs its value.

A sample never waits, and a value's age counts from its sample. So a reading starts as late as it
can: the time that recent readings took, plus a margin, before the sample is due.

If a source suddenly answers slowly, one sample repeats the previous value.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable

from priomon_core.config import SECOND
from priomon_node.runtime.concurrency import now_ns

READ_AHEAD_NS = 3 * SECOND // 2  # a poll comes every second, which leaves at least 0.5 s
JITTER_NS = SECOND // 10  # a timer that is this early does not skip a reading
REMEMBERED_READINGS = 4


class BackgroundReader:
    """Runs `read(now)` once for each sample, but one at a time, and `min_interval` ns apart."""

    def __init__(self, read: Callable[[int], Awaitable[None]]) -> None:
        self.task: asyncio.Task[None] | None = None
        self.min_interval = 0
        self._next_start = 0
        self._read = read
        self._durations = deque([0], REMEMBERED_READINGS)
        self._has_read_ahead = False

    def poll(self, now: int, until_sample: int) -> None:
        """Start the reading for a sample that is due in `until_sample` ns, if it is time."""
        if not self._has_read_ahead and until_sample <= READ_AHEAD_NS + max(self._durations):
            self._has_read_ahead = self.task is None
            self._start(now)

    def note_sample(self, now: int) -> None:
        """Start a reading if this sample had none, as at the start or at a short interval."""
        if not self._has_read_ahead:
            self._start(now)
        self._has_read_ahead = False

    def _start(self, now: int) -> None:
        if self.task is None and now + JITTER_NS >= self._next_start:
            self._next_start = now + self.min_interval
            self.task = asyncio.get_running_loop().create_task(self._run(now))

    async def _run(self, now: int) -> None:
        started = now_ns()
        try:
            await self._read(now)
        finally:
            self._durations.append(now_ns() - started)
            self.task = None
