"""Applies a kernel network's faults and reads its counters on time, in background threads."""

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Event, Lock

from priomon_core.config import SECOND
from priomon_lab.kernel.network import Counters, KernelNetwork
from priomon_sim.faults.actions import TimedAction

type Actions = tuple[TimedAction, ...]


class Schedule:
    """The work on `network` for a run that begins at `start`, in monotonic seconds.

    Counters are read every `interval` ns, and at the end of the run's `duration`.
    """

    def __init__(self, network: KernelNetwork, start: float, interval: int, duration: int) -> None:
        self._network = network
        self._start = start
        self._closed = Event()
        self._lock = Lock()
        self._now = 0  # the time of the latest step
        self._threads: list[ThreadPoolExecutor] = []
        self._steps: list[tuple[int, Future[Counters | None]]] = []
        self._add_steps({*network.layout.timeline, *range(0, duration, interval), duration})

    def replace_actions(self, change: Callable[[Actions], Actions]) -> None:
        """Change the faults that are still to come. `change` takes and returns all actions."""
        layout = self._network.layout
        with self._lock:
            layout.plan_timeline(change(layout.actions))
        self._add_steps(layout.timeline.keys() - {when for when, _ in self._steps})

    def counters_at(self, now: int) -> Counters:
        """Return the last reading up to `now` (ns). Raises `KernelError` if a step has failed."""
        readings = [step.result() for when, step in self._steps if when <= now]
        return next(filter(None, reversed(readings)), Counters({}, {}))

    def close(self) -> None:
        """Skip the steps that are not due yet."""
        self._closed.set()
        for thread in self._threads:
            thread.shutdown()

    def _add_steps(self, times: set[int]) -> None:
        self._threads.append(thread := ThreadPoolExecutor(1))
        added = [(when, thread.submit(self._step, when)) for when in sorted(times)]
        self._steps = sorted([*self._steps, *added], key=lambda step: step[0])

    def _step(self, when: int) -> Counters | None:
        remaining = self._start + when / SECOND * self._network.slowdown - time.monotonic()
        if remaining > 0 and self._closed.wait(remaining):
            return None
        with self._lock:
            self._now = max(self._now, when)  # a late step must not undo a later one
            timeline = self._network.layout.timeline
            self._network.apply(timeline[max(at for at in timeline if at <= self._now)])
            return self._network.read_counters()
