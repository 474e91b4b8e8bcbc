"""Judges the broadcasts of `Flood` and its subclasses from the events of a run.

Each message is judged as of its deadline, by the nodes that were up at that moment. The results
therefore do not depend on when the run is probed.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from typing import NamedTuple

QUIET_SHARE = 0.1  # a message is finished if no copy has arrived for this share of its age


class Verdict(NamedTuple):
    """The state of a message at its deadline. It has no redundancy if it reached no other node."""

    reliability: float
    redundancy: float | None


class BroadcastLedger:
    """The copies of all messages. Call `advance` with the time of each event, and then enter it.

    `start`, `interval` and `within` are the parameters of `Flood`, in seconds.
    """

    def __init__(self, nodes: int, start: float, interval: float, within: float) -> None:
        self._start, self._interval, self._within = (
            round(seconds * 1e9) for seconds in (start, interval, within)
        )
        self._now = 0
        self._up_since = dict.fromkeys(range(nodes), 0)  # by running node
        self._first: float = math.inf  # the first message after the warm-up
        self._next = 0  # the first message whose deadline has not come
        self._deadline = self._start + self._within
        self._timely: defaultdict[int, Counter[int]] = defaultdict(Counter)  # by message and node
        self._deliveries: Counter[int] = Counter()  # by message, including the publication
        self._duplicates: Counter[int] = Counter()
        self._last_copy_at: dict[int, int] = {}
        self._judged: list[int] = []
        self._verdicts: list[Verdict] = []

    def advance(self, now: int) -> None:
        """Judge the messages whose deadlines have come by `now` (ns)."""
        self._now = now
        while self._deadline <= now:
            copies = self._timely.pop(self._next, None)
            if copies and self._next >= self._first:
                self._judge(self._next, self._deadline - self._within, copies)
            self._next += 1
            self._deadline += self._interval

    def _judge(self, number: int, published: int, copies: Counter[int]) -> None:
        audience = {node for node, since in self._up_since.items() if since <= published}
        if audience:
            reliability = 100 * len(audience & copies.keys()) / len(audience)
            receivers = len(copies) - 1
            redundancy = (copies.total() - len(copies)) / receivers if receivers else None
            self._verdicts.append(Verdict(reliability, redundancy))
            self._judged.append(number)

    def start_judging(self) -> None:
        """Judge the messages that are due from now on."""
        self._first = self._count_due()

    def stop_node(self, node: int) -> None:
        """Remove a node from the audience of the messages that are under way."""
        self._up_since.pop(node, None)

    def restart_node(self, node: int) -> None:
        """Add a node to the audience of future messages."""
        self._up_since[node] = self._now

    def count_copy(self, node: int, number: int, is_duplicate: bool) -> None:
        """Count a copy of a message that a node has received or published."""
        (self._duplicates if is_duplicate else self._deliveries)[number] += 1
        self._last_copy_at[number] = self._now
        if number >= self._next:
            self._timely[number][node] += 1

    def take_verdicts(self) -> list[Verdict]:
        """Return the verdicts since the previous call."""
        verdicts, self._verdicts = self._verdicts, []
        return verdicts

    def duplicates_per_delivery(self) -> list[float]:
        """Return this ratio for each finished message that reached a node, with its late copies."""
        return [
            self._duplicates[number] / (self._deliveries[number] - 1)
            for number in self._judged
            if self._deliveries[number] > 1 and self._is_finished(number)
        ]

    def count_unfinished(self) -> int:
        """Return the number of judged messages whose copies are still arriving."""
        return sum(not self._is_finished(number) for number in self._judged)

    def _is_finished(self, number: int) -> bool:
        age = self._now - self._start - number * self._interval
        return self._now - self._last_copy_at[number] >= QUIET_SHARE * age

    def count_unjudged(self) -> float:
        """Return the number of messages that were due after the warm-up, but have no verdict."""
        return max(0, self._count_due() - self._first - len(self._judged))

    def _count_due(self) -> int:
        """Return the number of messages that were due to be published before now."""
        return max(0, math.ceil((self._now - self._start) / self._interval))
