"""Measures failure detection in a run whose faults are not all known in advance."""

from collections.abc import Iterable, Sequence

from priomon_node.runtime.types import Json
from priomon_results.measure.detection import DetectionTracker, FalsePositive
from priomon_sim.engine.driver import MembershipEvent
from priomon_sim.engine.generations import Generations
from priomon_sim.faults.actions import TimedAction
from priomon_sim.planning.network_plan import NetworkPlan
from priomon_sim.runner.building.events import EventDispatcher, ObserversOf

MAX_DESCRIBED_STOPS = 5


class RevisableDispatcher(EventDispatcher):
    """A dispatcher that keeps the membership events, to judge them again when the faults change.

    Even the past can change: an agent that seemed to have crashed may respond again.
    """

    def __init__(
        self,
        actions: Sequence[TimedAction],
        generations: Generations,
        grace: int,
        network: NetworkPlan | None = None,
    ) -> None:
        super().__init__(list(actions), generations, grace, network)
        self._grace = grace
        self._now = -1
        self._events: list[MembershipEvent] = []
        self._find_observers: ObserversOf = lambda slot: ()
        self._observers: dict[int, list[int]] = {}  # of each stopped slot, when it stopped
        self._reported: set[FalsePositive] = set()

    def dispatch_until(
        self, now: int, events: Iterable[MembershipEvent], observers_of: ObserversOf
    ) -> None:
        events = list(events)
        self._events += events
        self._now, self._find_observers = now, observers_of
        super().dispatch_until(now, events, self._observers_at_stop)
        self._reported.update(self.verdicts.false_positives)

    def revise(self, actions: Sequence[TimedAction]) -> None:
        """Switch to these actions. If they differ, `verdicts` becomes a new tracker."""
        if actions == self._actions:
            return
        recorder = self.recorder  # it must not get the events twice
        super().__init__(list(actions), self._generations, self._grace, self._network)
        super().dispatch_until(self._now, self._events, self._observers_at_stop)
        self.recorder = recorder
        found = self.verdicts.false_positives
        found[:] = [each for each in found if each not in self._reported]

    def _observers_at_stop(self, slot: int) -> list[int]:
        return self._observers.setdefault(slot, list(self._find_observers(slot)))


def describe_stops(verdicts: DetectionTracker, names: Sequence[str]) -> list[Json]:
    """Describe the latest crashes and leaves, for the summary's key `stops`.

    `noticed` of the node's `peers` declared it dead, within `seconds`.
    """
    return [
        stop.describe(names) | {"is_back": verdicts.started_at.get(stop.node, 0) > stop.at}
        for stop in verdicts.outcomes()[-MAX_DESCRIBED_STOPS:]
    ]
