"""Virtual time in integer nanoseconds: SimPy's environment, with an agenda of its own for datagrams
and timers.

Processes, timeouts and conditions work as in any SimPy environment. Events that occur by the
million wait in the agenda, where each is one object that is compared and called without SimPy. Both
share one order: of events at the same time, the one scheduled first happens first.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappush
from typing import Any

import simpy
from simpy.events import NORMAL

from priomon_core.table import LongRow

AFTER_ALL_EVENTS = 1 << 62  # comes after every number of an event


class Scheduled:
    """Something that happens `at` a time (ns); `number` says when it was put on the agenda."""

    def __init__(self) -> None:
        self.at = 0
        self.number = 0

    def fire(self, now: int) -> None:
        """Called when the time has come. The object may be put on the agenda again."""
        raise NotImplementedError


class Call(Scheduled):
    """Calls a function with itself."""

    def __init__(self, callback: Callable[[Call], None]) -> None:
        self.callback = callback

    def fire(self, now: int) -> None:
        """See `Scheduled.fire`."""
        self.callback(self)


class EventQueue:
    """What is scheduled. `now` is the time (ns), and `events` counts what has happened.

    It is a heap in which every entry has up to four below it. An entry is three numbers: the time,
    the number of the event, and its place in `_waiting`. So comparisons touch no other memory.
    `_places` lists first the places that are taken, then those that are free.
    """

    def __init__(self) -> None:
        self.now = 0
        self.events = 0
        self._number = 0
        self._count = 0
        self._heap = LongRow(0)
        self._places = LongRow(0)
        self._waiting: list[Any] = []
        self._until = 0  # `run` stops before event number `_before` at this time
        self._before = 0

    def next_number(self) -> int:
        """A number for one more event."""
        self._number += 1
        return self._number

    def _grow(self) -> None:
        count = self._count
        more = max(count, 64)
        self._heap.resize(3 * count, 3 * more)
        self._places.resize(count, more)
        self._waiting += [None] * more
        for place in range(count, count + more):
            self._places.cells[place] = place

    def put(self, scheduled: Scheduled, at: int) -> None:
        """Schedule something."""
        count = self._count
        if count == self._places.length:
            self._grow()
        number = self.next_number()
        scheduled.at = at
        scheduled.number = number
        heap, place = self._heap.cells, self._places.cells[count]
        self._waiting[place] = scheduled
        self._count = count + 1
        i = count
        while i > 0:
            up = (i - 1) >> 2
            if heap[3 * up] <= at:  # the number of this event is the highest
                break
            heap[3 * i], heap[3 * i + 1], heap[3 * i + 2] = (
                heap[3 * up],
                heap[3 * up + 1],
                heap[3 * up + 2],
            )
            i = up
        heap[3 * i], heap[3 * i + 1], heap[3 * i + 2] = at, number, place

    def first(self) -> Scheduled | None:
        """What happens next."""
        return self._waiting[self._heap.cells[2]] if self._count else None

    def _pop(self) -> Scheduled:
        heap = self._heap.cells
        place, count = heap[2], self._count - 1
        first: Scheduled = self._waiting[place]
        self._waiting[place] = None
        self._places.cells[count] = place
        self._count = count
        at, number, last = heap[3 * count], heap[3 * count + 1], heap[3 * count + 2]
        i = 0
        child = 1
        while child < count:
            least, earliest = child, heap[3 * child]
            for other in range(child + 1, min(child + 4, count)):
                time = heap[3 * other]
                if time == earliest and heap[3 * other + 1] < heap[3 * least + 1]:
                    least = other
                # No branch: the processor would guess it wrong half of the time.
                least += (other - least) * (time < earliest)
                earliest = min(time, earliest)
            if at < earliest or (at == earliest and number < heap[3 * least + 1]):
                break
            heap[3 * i], heap[3 * i + 1], heap[3 * i + 2] = (
                heap[3 * least],
                heap[3 * least + 1],
                heap[3 * least + 2],
            )
            i = least
            child = 4 * i + 1
        heap[3 * i], heap[3 * i + 1], heap[3 * i + 2] = at, number, last
        return first

    def run(self, until: int, before: int) -> None:
        """Let everything happen that comes before event number `before` at the time `until`."""
        self._until = until
        self._before = before
        while self._count:
            at = self._heap.cells[0]
            if at > self._until or (at == self._until and self._heap.cells[1] > self._before):
                return
            first = self._pop()
            self.now = at
            self.events += 1
            first.fire(at)

    def stop_before(self, until: int, before: int) -> None:
        """Let `run` end earlier, because SimPy has an event at that time."""
        if until < self._until or (until == self._until and before < self._before):
            self._until = until
            self._before = before


class Clock(simpy.Environment):
    """A SimPy environment with an `event_queue`."""

    def __init__(self) -> None:
        self.event_queue = EventQueue()
        super().__init__(initial_time=0)

    @property
    def _now(self) -> int:
        return self.event_queue.now

    @_now.setter
    def _now(self, now: int) -> None:
        self.event_queue.now = now

    @property
    def events(self) -> int:
        """How many events have happened."""
        return self.event_queue.events

    def schedule(self, event: simpy.Event, priority: int = NORMAL, delay: int = 0) -> None:  # type: ignore[override]
        """See `simpy.Environment.schedule`."""
        at, number = self.event_queue.now + delay, self.event_queue.next_number()
        heappush(self._queue, (at, priority, number, event))  # type: ignore[misc]
        self.event_queue.stop_before(at, number if priority == NORMAL else 0)

    def put(self, scheduled: Scheduled, at: int) -> None:
        """Put something on the agenda."""
        self.event_queue.put(scheduled, at)

    def call_at(self, at: int, callback: Callable[[Any], None]) -> None:
        """Call a function at a time, with an object that it may `put` again."""
        self.event_queue.put(Call(callback), at)

    def run_to(self, horizon: int) -> None:
        """Let all events up to and including `horizon` (ns) happen."""
        while True:
            at, before = self._next()
            self.event_queue.run(min(at, horizon), before if at <= horizon else AFTER_ALL_EVENTS)
            if self._next() != (at, before):  # an earlier event of SimPy was scheduled meanwhile
                continue
            if at > horizon:
                break
            self.event_queue.events += 1
            super().step()
        self.event_queue.now = horizon

    def step(self) -> None:
        """Let the next event happen; `run` of `simpy.Environment` needs this.

        Raises `simpy.core.EmptySchedule`.
        """
        first = self.event_queue.first()
        if first is not None and (first.at, first.number) < self._next():
            self.event_queue.run(first.at, first.number)
        else:
            self.event_queue.events += 1
            super().step()

    def peek(self) -> int:
        """See `simpy.Environment.peek`."""
        first = self.event_queue.first()
        return min(self._next()[0], AFTER_ALL_EVENTS if first is None else first.at)

    def _next(self) -> tuple[int, int]:
        """The time of SimPy's next event, and the number before which it comes."""
        if not self._queue:
            return AFTER_ALL_EVENTS, AFTER_ALL_EVENTS
        at, priority, number, _ = self._queue[0]
        return int(at), number if priority == NORMAL else 0
