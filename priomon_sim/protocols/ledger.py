"""Judges the broadcasts of `Flood` and its subclasses from the events of a run.

Each message is judged as of its deadline, by the nodes that were up at that moment. The results
therefore do not depend on when the run is probed.

The nodes' reports have the last word on what arrived in time, because subclasses can change them.
Events add what no report has: late copies, and those of a node that stopped before a probe.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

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
        self._audiences: dict[int, set[int]] = {}  # of the messages that await their verdict
        self._unreported: defaultdict[int, list[int]] = defaultdict(list)  # timely copies, by node
        # By node, the start of its life as it happened, and as it was reported (ns).
        self._reported_starts: dict[int, tuple[int, float]] = {}

    def advance(self, now: int) -> None:
        """Fix the audience of the messages whose deadlines have come by `now` (ns)."""
        self._now = now
        while self._deadline <= now:
            published = self._deadline - self._within
            audience = {node for node, since in self._up_since.items() if since <= published}
            self._audiences[self._next] = audience if self._next >= self._first else set()
            self._next += 1
            self._deadline += self._interval

    def accept_reports(self, reports: Mapping[int, Any]) -> None:
        """Correct the entries since the last probe by what `Flood.measure` has reported."""
        for node, since in self._up_since.items():
            entered = self._unreported.pop(node, [])
            match reports.get(node, (math.inf, [])):
                case (int() | float() as started, [*arrivals]):  # not a subclass's own kind
                    self._reported_starts[node] = since, round(started * 1e9, 0)
                    if arrivals != entered and all(type(each) is int for each in arrivals):
                        self._correct(node, entered, arrivals)

    def _correct(self, node: int, entered: Sequence[int], reported: Sequence[int]) -> None:
        differences = Counter(reported)
        differences.subtract(entered)
        for number, difference in differences.items():
            copies = self._timely[number]
            before = copies.pop(node, 0)
            if after := max(0, before + difference):
                copies[node] = after
            deliveries = bool(after) - bool(before)
            self._deliveries[number] += deliveries
            self._duplicates[number] += after - before - deliveries
            self._last_copy_at.setdefault(number, self._start + number * self._interval)

    def take_verdicts(self) -> list[Verdict]:
        """Return the verdicts on the messages whose deadlines have come since the previous call."""
        verdicts = []
        for number, audience in self._audiences.items():
            published = self._start + number * self._interval
            for node, (since, reported) in self._reported_starts.items():
                if since <= published < reported:
                    audience.discard(node)
            if (copies := self._timely.pop(number, None)) and audience:
                reliability = 100 * len(audience & copies.keys()) / len(audience)
                receivers = len(copies) - 1
                redundancy = (copies.total() - len(copies)) / receivers if receivers else None
                verdicts.append(Verdict(reliability, redundancy))
                self._judged.append(number)
        self._audiences.clear()
        return verdicts

    def start_judging(self) -> None:
        """Judge the messages that are due from now on."""
        self._first = self._count_due()

    def stop_node(self, node: int) -> None:
        """Remove a node from the audience of the messages that are under way."""
        self._up_since.pop(node, None)
        self._unreported.pop(node, None)

    def restart_node(self, node: int) -> None:
        """Add a node to the audience of future messages."""
        self._up_since[node] = self._now

    def count_copy(self, node: int, number: int, is_duplicate: bool, is_timely: bool) -> None:
        """Count a copy of a message that a node has received or published."""
        (self._duplicates if is_duplicate else self._deliveries)[number] += 1
        self._last_copy_at[number] = self._now
        if is_timely:
            self._unreported[node].append(number)
        if number >= self._next:
            self._timely[number][node] += 1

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
