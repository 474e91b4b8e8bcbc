"""Starts a node's quorum reads at their planned times, and traces their outcomes."""

import asyncio
from collections import deque
from collections.abc import Callable

from priomon_lab.experiment.assignment import PlannedReads
from priomon_lab.experiment.run_clock import MAX_STALL_NS, RunClock
from priomon_lab.experiment.traced_agent import TracedAgent


class Reader:
    """Carries out the `planned` reads. `find_agent` returns None while the node is stopped."""

    def __init__(
        self, planned: PlannedReads, clock: RunClock, find_agent: Callable[[], TracedAgent | None]
    ) -> None:
        self._planned = planned
        self._clock = clock
        self._find_agent = find_agent
        self._waiting = deque(planned.starts)
        self._tasks: set[asyncio.Task[None]] = set()  # the event loop keeps only weak references
        self._timer: asyncio.TimerHandle | None = None
        self._schedule()

    def close(self) -> None:
        """Start no further reads."""
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self) -> None:
        if self._waiting:
            self._timer = self._clock.call_at(self._waiting[0][0], self._start_next)

    def _start_next(self) -> None:
        due, target = self._waiting.popleft()
        now, agent = self._clock.now(), self._find_agent()
        if now - due > MAX_STALL_NS:  # as in the simulator, a paused node does not catch up
            self._waiting = deque(each for each in self._waiting if each[0] >= now)
        elif agent is not None:
            read = agent.read(target, self._planned.level, self._planned.deadline)
            task = asyncio.create_task(read)
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        self._schedule()
