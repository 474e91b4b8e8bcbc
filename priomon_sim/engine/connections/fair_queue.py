"""Shares each line equally among its streams, by self-clocked fair queueing.

Only one of their pieces is in the line's transmit queue at a time, so streams never crowd out
datagrams.
"""

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count

from priomon_sim.engine.clock import Clock
from priomon_sim.network.routes import Pair

type Turn = Callable[
    [], int
]  # transmits a piece, and returns the time when the line is free again (ns)


class FairQueue:
    """The turns that wait for a line, in an order that gives each pair the same bandwidth."""

    def __init__(self) -> None:
        self._heap: list[tuple[int, int, Turn]] = []
        self._order = count()
        self._served = 0  # the virtual time: the bytes that a pair has got if it was always waiting
        self._finish: dict[Pair, int] = {}  # the virtual time of each pair's last turn

    def push(self, pair: Pair, size: int, turn: Turn) -> None:
        """Add a turn that sends `size` bytes."""
        finish = self._finish[pair] = max(self._served, self._finish.get(pair, 0)) + size
        heappush(self._heap, (finish, next(self._order), turn))

    def pop(self) -> Turn | None:
        """Remove and return the next turn, or return None if none is waiting."""
        if not self._heap:
            return None
        self._served, _, turn = heappop(self._heap)
        return turn


class SharedLines:
    """The fair queues of all lines that are busy."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._busy: dict[int, FairQueue] = {}

    def request(self, line: int, pair: Pair, size: int, turn: Turn) -> None:
        """Call `turn` when a pair may send `size` bytes on a line, which may be at once."""
        is_idle = line not in self._busy
        if is_idle:
            self._busy[line] = FairQueue()
        self._busy[line].push(pair, size, turn)
        if is_idle:
            self._serve(line)

    def _serve(self, line: int) -> None:
        while turn := self._busy[line].pop():
            if (free_at := turn()) > self._clock.event_queue.now:
                self._clock.call_at(free_at, lambda _: self._serve(line))
                return
        del self._busy[line]
