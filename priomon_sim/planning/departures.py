"""Counts the departures that churn causes, and compares them with its long-run rate."""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import NamedTuple

from priomon_sim.faults.actions import Action, StopNode
from priomon_sim.planning.array_churn import ChurnBatch
from priomon_sim.scenario.faults import Churn


class ChurnStart(NamedTuple):
    """A churn fault, the number of its nodes, and how many of them were down from its start."""

    fault: Churn
    nodes: int
    down: int


class Departures:
    """The nodes that each fault of a timeline stops. Faults are identified by their index."""

    def __init__(self, starts: Mapping[int, ChurnStart]) -> None:
        self._starts = starts
        self._planned: dict[int, list[int]] = defaultdict(list)  # the times of the stops (ns)
        self._streamed: Counter[int] = Counter()

    def add_planned(self, fault: int, action: Action, at: int) -> None:
        """Count an action that is stored before the run, which may end before the time `at`."""
        if isinstance(action, StopNode):
            self._planned[fault].append(at)

    def begin_stream(self) -> None:
        """Forget any earlier pass through the streamed churn."""
        self._streamed.clear()

    def add_streamed(self, fault: int, action: Action | ChurnBatch) -> None:
        """Count a streamed action that has been applied."""
        if isinstance(action, ChurnBatch):
            self._streamed[fault] += len(action.stopped)
        elif isinstance(action, StopNode):
            self._streamed[fault] += 1

    def summarise(self, now: int) -> list[dict[str, float]]:
        """Return the entry `churn` of the summary of a run that has reached `now` (ns)."""
        results = []
        for index, (fault, nodes, down) in self._starts.items():
            elapsed = min(now - fault.at, fault.lasts or now)
            if elapsed > 0:
                found = self._streamed[index] + bisect_right(self._planned[index], now) - down
                minutes = elapsed / 60e9
                results.append(
                    {
                        "fault": index,
                        "departures": found,
                        "per_minute": found / minutes,
                        "steady_per_minute": fault.steady_rate(nodes) * elapsed / minutes,
                    }
                )
        return results
