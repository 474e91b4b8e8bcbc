"""Pairs the action that starts a fault with the action that ends it."""

from collections.abc import Iterable
from dataclasses import dataclass

from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeEdges,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
)

StartingAction = (
    StartNode | StopNode | PauseNode | CutLinks | DegradeLinks | DegradeEdges | SkewClock
)
type _Key = tuple[type, int]  # the class of the starting action, and its node or ID


@dataclass(slots=True)
class FaultInterval:
    """The time span of the fault that `action` started.

    Times are in seconds. `end` is None if the fault has not ended. A join ends when it starts.
    """

    action: StartingAction
    start: float
    end: float | None = None
    is_one_way: bool = False  # set by `distinct_faults`

    @property
    def kind(self) -> str:
        """The kind of fault, as scenarios name it."""
        match self.action:
            case StartNode():
                return "join"
            case StopNode(announced=announced):
                return "leave" if announced else "crash"
            case PauseNode(kind=kind):
                return kind
            case CutLinks() | DegradeEdges(conditions=None):
                return "partition"
            case DegradeLinks() | DegradeEdges():
                return "degrade"
            case SkewClock():
                return "skew"


def fault_intervals(actions: Iterable[TimedAction]) -> list[FaultInterval]:
    """Return the faults that a sequence of actions causes, in order of their start."""
    intervals = []
    active: dict[_Key | None, FaultInterval] = {}
    for when, action in actions:
        ended = active.pop(_key_of_ended_fault(action), None)
        if ended is not None:
            ended.end = when / 1e9
        if isinstance(action, StartNode):
            if action.generation == 1:
                intervals.append(FaultInterval(action, when / 1e9, when / 1e9))
        elif isinstance(action, StartingAction):
            interval = FaultInterval(action, when / 1e9)
            intervals.append(interval)
            active[_key_of_started_fault(action)] = interval
    return intervals


def distinct_faults(actions: Iterable[TimedAction]) -> list[FaultInterval]:
    """Return the faults like `fault_intervals`, but join opposite cuts with equal times."""
    faults: dict[object, FaultInterval] = {}
    for index, fault in enumerate(fault_intervals(actions)):
        match fault.action:
            case CutLinks(_, sources, targets):
                if opposite := faults.get((fault.start, fault.end, targets, sources)):
                    opposite.is_one_way = False
                else:
                    fault.is_one_way = True
                    faults.setdefault((fault.start, fault.end, sources, targets), fault)
            case DegradeEdges(_, edges):
                faults[index] = fault
                fault.is_one_way = len(edges) == 1
            case _:
                faults[index] = fault
    return [*faults.values()]


def _key_of_started_fault(action: StartingAction) -> _Key:
    match action:
        case CutLinks(cut):
            return CutLinks, cut
        case DegradeLinks(change) | DegradeEdges(change):
            return DegradeLinks, change
        case _:
            return type(action), action.node


def _key_of_ended_fault(action: Action) -> _Key | None:
    match action:
        case StartNode(node):
            return StopNode, node
        case ResumeNode(node) | StopNode(node):  # stopping a paused node ends its pause
            return PauseNode, node
        case HealLinks(cut):
            return CutLinks, cut
        case RestoreLinks(change):
            return DegradeLinks, change
        case SkewClock(node):  # a new rate replaces the previous one
            return SkewClock, node
    return None
