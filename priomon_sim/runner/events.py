"""Tells a run's story: to its verdicts what happens and what nodes notice, in the order of time; to
its store the faults.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import takewhile
from math import log10
from typing import Any

from priomon_core.config import DetectionSettings
from priomon_core.liveness import Died, Event, Left, Refuted, Restarted, Suspected
from priomon_results.measure.detection import DetectionTracker
from priomon_results.recording import Recorder
from priomon_sim.engine.driver import MembershipEvent
from priomon_sim.engine.generations import Generations
from priomon_sim.faults.actions import (
    Action,
    CutLinks,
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

MAX_LISTED_NODES = 3  # nodes that a row names one by one

FaultRow = tuple[int, float, float | None, str, str]
"""Number, begin and end (s; None if it has not ended), kind, and who was struck."""
ObserversOf = Callable[[int], Iterable[int]]  # from a life to the lives that know it


class EventDispatcher:
    """The story of a run with these `actions` of a timeline; `lately` (ns) is as in
    `DetectionTracker`.

    A `recorder` is told verdicts too.
    """

    def __init__(self, actions: Sequence[TimedAction], lives: Generations, lately: int) -> None:
        self.verdicts = DetectionTracker(lives.node, [slots[0] for slots in lives.slots], lately)
        self._actions = actions
        self._told = 0
        self._pending: list[MembershipEvent] = []
        self._lives = lives
        self._slots = {identity.key: slot for slot, identity in enumerate(lives.origins)}
        self.recorder: Recorder | None = None

    def dispatch_until(
        self, now: int, noticed: Iterable[MembershipEvent], knowing: ObserversOf
    ) -> None:
        """Go on up to `now` (ns) with what was noticed, in any order; what is noticed later waits."""
        self._pending = sorted([*self._pending, *noticed], key=lambda one: one[0])
        told = 0
        for at, observer, event in takewhile(lambda one: one[0] <= now, self._pending):
            self._happen(at, knowing)
            self._notice(at, observer, event)
            told += 1
        del self._pending[:told]
        self._happen(now, knowing)

    def fault_rows(self) -> list[FaultRow]:
        """What has gone wrong so far."""
        return fault_rows(self._actions[: self._told], self._lives.names)

    def _happen(self, now: int, knowing: ObserversOf) -> None:
        while self._told < len(self._actions) and self._actions[self._told][0] <= now:
            self._act(*self._actions[self._told], knowing)
            self._told += 1

    def _act(self, when: int, action: Action, knowing: ObserversOf) -> None:
        verdicts = self.verdicts
        match action:
            case StopNode(node, announced):
                verdicts.on_stop(
                    node,
                    when,
                    announced=announced,
                    knowing=knowing(verdicts.current_instance(node)),
                )
            case StartNode(node, generation):
                verdicts.on_start(self._lives.slots[node][generation - 1], when)
            case PauseNode(node):
                verdicts.on_pause(node)
            case ResumeNode(node):
                verdicts.on_resume(node, when)
            case CutLinks(cut, sources, targets):
                verdicts.on_partition(cut, sources, targets)
            case HealLinks(cut):
                verdicts.on_heal(cut, when)

    def _notice(self, at: int, observer: int, event: Event) -> None:
        subject = self._slots[event.before if isinstance(event, Restarted) else event.key]
        if self.recorder is not None and not isinstance(event, Suspected):
            self.recorder.record_verdict(
                at,
                self._lives.node[observer],
                self._lives.node[subject],
                isinstance(event, Died | Left),
            )
        match event:
            case Suspected():
                self.verdicts.on_suspicion(at, observer, subject)
            case Died() | Left():
                self.verdicts.on_declared_dead(at, observer, subject)
            case Refuted():
                self.verdicts.on_declared_alive(observer, subject)
            case Restarted():
                self.verdicts.on_newer_generation(observer, subject)


def max_suspicion_time(settings: DetectionSettings, nodes: int, period: int) -> int:
    """For how long (ns) a node may be suspected, and old news of that be under way, in a cluster of
    so many.
    """
    return round(settings.suspicion * settings.longest_suspicion * max(1.0, log10(nodes)) * period)


def fault_rows(actions: Sequence[TimedAction], names: Sequence[str]) -> list[FaultRow]:
    """The faults that these actions make, in their order; `names` are those of all nodes."""
    rows: list[list[Any]] = []
    going_on: dict[tuple[str, int], list[Any]] = {}  # rows without an end
    for when, action in actions:
        ends: tuple[str, int] | None = None
        begins: tuple[str, int, str, str] | None = None
        match action:
            case StopNode(node, announced):
                ends, begins = (
                    ("still", node),
                    ("down", node, "leave" if announced else "crash", names[node]),
                )
            case StartNode(node):
                ends = "down", node
            case PauseNode(node, kind):
                begins = "still", node, kind, names[node]
            case ResumeNode(node):
                ends = "still", node
            case CutLinks(number, sources, targets):
                begins = (
                    "cut",
                    number,
                    "partition",
                    f"{_listed(sources, names)} to {_listed(targets, names)}",
                )
            case HealLinks(number):
                ends = "cut", number
            case DegradeLinks(number, nodes):
                begins = "change", number, "degrade", _listed(nodes, names)
            case RestoreLinks(number):
                ends = "change", number
            case SkewClock(node, rate):
                ends, begins = (
                    ("skew", node),
                    ("skew", node, "skew", f"{names[node]} at rate {rate:g}"),
                )
        if ends in going_on:
            going_on.pop(ends)[2] = when / 1e9
        if begins:
            rows.append([len(rows), when / 1e9, None, *begins[2:]])
            going_on[begins[:2]] = rows[-1]
    return [(*row,) for row in rows]


def _listed(nodes: Collection[int], names: Sequence[str]) -> str:
    return (
        ", ".join(names[node] for node in sorted(nodes))
        if len(nodes) <= MAX_LISTED_NODES
        else f"{len(nodes)} nodes"
    )
