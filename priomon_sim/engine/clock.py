"""Virtual time in integer nanoseconds: a SimPy environment with a second, faster event queue.

Processes, timeouts and conditions work as in any SimPy environment. Datagrams and timers occur by
the million, so they bypass SimPy and go into `EventQueue`, where each costs one object. Both queues
share one order: events at the same time fire in the order in which they were scheduled.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappush
from types import SimpleNamespace
from typing import Any

import simpy
from simpy.events import NORMAL

from priomon_core.state.table import LongRow

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.helpers.arrays import prefetch_item

AFTER_ALL_EVENTS = 1 << 62  # larger than any time or sequence number


class Scheduled:
    """An event that fires at the time `at` (ns). Its sequence `number` breaks ties."""

    def __init__(self) -> None:
        self.at = 0
        self.number = 0

    def fire(self, now: int) -> None:
        """Handle the event. The object may be scheduled again afterwards."""
        raise NotImplementedError


class Call(Scheduled):
    """An event that calls a function and passes itself as the argument."""

    def __init__(self, callback: Callable[[Call], None]) -> None:
        self.callback = callback

    def fire(self, now: int) -> None:
        """Call the function."""
        self.callback(self)


class EventQueue:
    """A priority queue of events. `now` is the time (ns), and `events` counts the events fired.

    The queue is a 4-ary heap. Each entry is three integers: the time, the sequence number, and the
    event's index in `_events`. Comparisons therefore touch only the heap's own memory.
    `_free_indexes` holds the unused indexes of `_events`, from position `_count` on.

    Events that are scheduled in the order of their times can wait in a FIFO queue instead, which
    keeps the heap small; see `append`.
    """

    def __init__(self) -> None:
        self.now = 0
        self.events = 0
        self._number = 0
        self._count = 0
        self._heap = LongRow(0)
        self._free_indexes = LongRow(0)
        self._events: list[Any] = []
        self._fifo: deque[Scheduled] = deque()
        self._front: Scheduled | None = None  # the first event of `_fifo`
        self._fifo_until = 0  # the time of its last event
        self._until = 0  # `run` stops at this time, after the sequence number `_before`
        self._before = 0

    def next_number(self) -> int:
        """Allocate the next sequence number."""
        self._number += 1
        return self._number

    def _grow(self) -> None:
        count = self._count
        extra = max(count, 64)
        self._heap.resize(3 * count, 3 * extra)
        self._free_indexes.resize(count, extra)
        self._events += [None] * extra
        for index in range(count, count + extra):
            self._free_indexes.cells[index] = index

    def put(self, scheduled: Scheduled, at: int) -> None:
        """Schedule an event for the time `at` (ns)."""
        count = self._count
        if count == self._free_indexes.length:
            self._grow()
        number = self.next_number()
        scheduled.at = at
        scheduled.number = number
        index = self._free_indexes.cells[count]
        self._events[index] = scheduled
        self._count = count + 1

        # Sift up. The new event has the highest sequence number, so it loses every tie.
        heap = self._heap.cells
        i = count
        while i > 0:
            parent = (i - 1) >> 2
            if heap[3 * parent] <= at:
                break
            heap[3 * i] = heap[3 * parent]
            heap[3 * i + 1] = heap[3 * parent + 1]
            heap[3 * i + 2] = heap[3 * parent + 2]
            i = parent
        heap[3 * i], heap[3 * i + 1], heap[3 * i + 2] = at, number, index

    def append(self, scheduled: Scheduled, at: int) -> None:
        """Schedule an event like `put`, but faster if `at` never decreases between calls."""
        if at < self._fifo_until:
            self.put(scheduled, at)
            return
        scheduled.at = self._fifo_until = at
        scheduled.number = self.next_number()
        self._fifo.append(scheduled)
        if self._front is None:
            self._front = scheduled

    def _is_fifo_next(self) -> bool:
        """Return whether the next event is in the FIFO queue rather than in the heap."""
        front = self._front
        if front is None or not self._count:
            return front is not None
        at: int = self._heap.cells[0]
        number: int = self._heap.cells[1]
        return front.at < at or (front.at == at and front.number < number)

    def due_by(self, until: int) -> list[Scheduled]:
        """Return the events up to and including the time `until` (ns), in no particular order."""
        events: list[Scheduled] = []
        self._collect(0, until, events)
        for scheduled in self._fifo:
            if scheduled.at > until:
                break
            events.append(scheduled)
        return events

    def _collect(self, entry: int, until: int, events: list[Scheduled]) -> None:
        if entry < self._count and self._heap.cells[3 * entry] <= until:
            events.append(self._events[self._heap.cells[3 * entry + 2]])
            for child in range(4 * entry + 1, 4 * entry + 5):
                self._collect(child, until, events)

    def first(self) -> Scheduled | None:
        """Return the next event without removing it, or None if the queue is empty."""
        if self._is_fifo_next():
            return self._front
        return self._events[self._heap.cells[2]] if self._count else None

    def _pop(self) -> Scheduled:
        """Remove and return the first event of the heap."""
        heap = self._heap.cells
        index = heap[2]
        count = self._count - 1
        first: Scheduled = self._events[index]
        self._events[index] = None
        self._free_indexes.cells[count] = index
        self._count = count

        # Take the last entry and sift it down from the root.
        at, number, last_index = heap[3 * count], heap[3 * count + 1], heap[3 * count + 2]
        i = 0
        child = 1
        while child < count:
            least = child
            earliest = heap[3 * child]
            for sibling in range(child + 1, min(child + 4, count)):
                time = heap[3 * sibling]
                if time == earliest and heap[3 * sibling + 1] < heap[3 * least + 1]:
                    least = sibling
                # This is `if time < earliest: least = sibling` without the branch, which the
                # processor would mispredict half of the time.
                least += (sibling - least) * (time < earliest)
                earliest = min(time, earliest)
            if at < earliest or (at == earliest and number < heap[3 * least + 1]):
                break
            heap[3 * i] = heap[3 * least]
            heap[3 * i + 1] = heap[3 * least + 1]
            heap[3 * i + 2] = heap[3 * least + 2]
            i = least
            child = 4 * i + 1
        heap[3 * i], heap[3 * i + 1], heap[3 * i + 2] = at, number, last_index
        prefetch_item(self._events, heap[2])  # the next event loads while this one fires
        return first

    def run(self, until: int, before: int) -> None:
        """Fire all events up to and including the time `until` (ns).

        An event at exactly `until` fires only if its sequence number is at most `before`.
        """
        self._until = until
        self._before = before
        while self._count or self._front is not None:
            first = self._front if self._is_fifo_next() else None
            if first is None:
                at, number = self._heap.cells[0], self._heap.cells[1]
            else:
                at, number = first.at, first.number
            if at > self._until or (at == self._until and number > self._before):
                return
            if first is None:
                first = self._pop()
            else:
                self._fifo.popleft()
                self._front = self._fifo[0] if self._fifo else None
            self.now = at
            self.events += 1
            first.fire(at)

    def stop_before(self, until: int, before: int) -> None:
        """Make the current `run` call stop earlier, so that a SimPy event can fire in order."""
        if until < self._until or (until == self._until and before < self._before):
            self._until = until
            self._before = before


class Clock(simpy.Environment):
    """A SimPy environment that also runs an `EventQueue`."""

    def __init__(self) -> None:
        self.event_queue = EventQueue()
        self.is_stopped = False
        self.interrupts = 0
        super().__init__(initial_time=0)

    @property
    def _now(self) -> int:
        return self.event_queue.now

    @_now.setter
    def _now(self, now: int) -> None:
        self.event_queue.now = now

    @property
    def events(self) -> int:
        """The number of events fired so far, in both queues."""
        return self.event_queue.events

    def schedule(self, event: simpy.Event, priority: int = NORMAL, delay: int = 0) -> None:  # type: ignore[override]
        """Schedule a SimPy event `delay` ns from now."""
        at = self.event_queue.now + delay
        number = self.event_queue.next_number()
        heappush(self._queue, (at, priority, number, event))  # type: ignore[misc]
        # An urgent SimPy event goes before all other events of the same time.
        self.event_queue.stop_before(at, number if priority == NORMAL else 0)

    def put(self, scheduled: Scheduled, at: int) -> None:
        """Schedule an event in the fast queue for the time `at` (ns)."""
        self.event_queue.put(scheduled, at)

    def call_at(self, at: int, callback: Callable[[Any], None]) -> None:
        """Call `callback(event)` at the time `at` (ns). The callback may `put` the event again."""
        self.event_queue.put(Call(callback), at)

    def stop(self) -> None:
        """Keep `run_to` from advancing any further. The events of this instant still fire."""
        if not self.is_stopped:
            self.is_stopped = True
            self.timeout(0)  # makes the fast queue return to `run_to`

    def interrupt(self) -> None:
        """Make `run_to` raise `KeyboardInterrupt` after the current event. A signal may call it."""
        self.interrupts += 1
        self.event_queue.stop_before(self.event_queue.now, 0)

    def run_to(self, horizon: int) -> None:
        """Fire all events up to and including the time `horizon` (ns), or until `stop`."""
        while not self.interrupts:
            if self.is_stopped:
                horizon = self.event_queue.now
            at, before = self._next_simpy_event()
            self.event_queue.run(min(at, horizon), before if at <= horizon else AFTER_ALL_EVENTS)
            if self.interrupts or self._next_simpy_event() != (at, before):
                # The fast queue has stopped early, such as for a SimPy event that it scheduled.
                continue
            if at > horizon:
                self.event_queue.now = horizon
                return
            self.event_queue.events += 1
            super().step()
        raise KeyboardInterrupt

    def step(self) -> None:
        """Fire the next event of either queue.

        Raises `simpy.core.EmptySchedule` if there is none.
        """
        first = self.event_queue.first()
        if first is not None and (first.at, first.number) < self._next_simpy_event():
            self.event_queue.run(first.at, first.number)
        else:
            self.event_queue.events += 1
            super().step()

    def peek(self) -> int:
        """Return the time (ns) of the next event of either queue."""
        at, _ = self._next_simpy_event()
        first = self.event_queue.first()
        return at if first is None else min(at, first.at)

    def _next_simpy_event(self) -> tuple[int, int]:
        """Return the time and the sequence number of SimPy's next event."""
        if not self._queue:
            return AFTER_ALL_EVENTS, AFTER_ALL_EVENTS
        at, priority, number, _ = self._queue[0]
        return int(at), number if priority == NORMAL else 0
