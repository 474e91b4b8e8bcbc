"""Merges a run's faults and membership events in time order, to measure failure detection."""

from collections.abc import Callable, Collection, Iterable, Sequence, Set
from functools import partial
from math import log10

from priomon_core.config import DetectionSettings
from priomon_core.events import Died, Event, Left, Refuted, Restarted, Suspected
from priomon_results.measure.detection import DetectionTracker
from priomon_results.recording import Recorder
from priomon_sim.engine.driver import MembershipEvent
from priomon_sim.engine.generations import Generations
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
    drops_everything,
    find_joins,
)
from priomon_sim.faults.intervals import StartingAction, distinct_faults, fault_intervals
from priomon_sim.network.links import FIRST_ROUTER, find_cut_edges
from priomon_sim.network.route_table import Detours
from priomon_sim.network.routes import Pair
from priomon_sim.planning.network_plan import NetworkPlan

MAX_LISTED_NODES = 3  # for more nodes, the fault table shows their number instead of names

type FaultRow = tuple[int, float, float | None, str, str]
"""A fault's number, start (s), end (s, or None if it has not ended), kind and affected nodes."""
type ObserversOf = Callable[[int], Iterable[int]]
"""A function that returns the slots of all observers that know the node in a given slot."""
type PairTest = Callable[[int, int], bool]


class EventDispatcher:
    """A dispatcher that feeds faults and membership events to a `DetectionTracker` in time order.

    The attribute `verdicts` is that tracker.

    `grace` (ns) is how long after a fault a suspicion or a declared death is still attributed to
    that fault. If the attribute `recorder` is set, the recorder also receives the membership
    changes, for the replay.
    """

    def __init__(
        self,
        actions: Sequence[TimedAction],
        generations: Generations,
        grace: int,
        network: NetworkPlan | None = None,
    ) -> None:
        first_slots = [slots[0] for slots in generations.slots]
        self.verdicts = DetectionTracker(generations.node, first_slots, grace)
        self._network = network
        self._table = network.table if network else None
        # By active fault in an underlay: its edges, and the routes by the time of each failure.
        self._failures: dict[int, tuple[Collection[Pair], dict[int, Detours]]] = {}
        self._routers = network.routers if network else {}
        self._nodes = frozenset(range(len(first_slots)))
        for node in find_joins(actions):
            self.verdicts.on_absent(node)
            if node in self._routers:
                self._cut_off(FIRST_ROUTER - node, frozenset([node]), 0)
        self.recorder: Recorder | None = None
        self._actions = actions
        self._next_action = 0
        self._total_losses: set[int] = set()  # the IDs of the changes that drop everything
        self._pending: list[MembershipEvent] = []
        self._generations = generations
        self._slots = {identity.key: slot for slot, identity in enumerate(generations.origins)}

    def dispatch_until(
        self, now: int, events: Iterable[MembershipEvent], observers_of: ObserversOf
    ) -> None:
        """Dispatch all fault actions and membership events up to the time `now` (ns).

        `events` may be in any order. Those later than `now` are kept for the next call.
        """
        self._pending = sorted([*self._pending, *events], key=lambda event: event[0])
        dispatched = 0
        for at, observer, event in self._pending:
            if at > now:
                break
            self._dispatch_actions(at, observers_of)
            self._dispatch_event(at, observer, event)
            dispatched += 1
        del self._pending[:dispatched]
        self._dispatch_actions(now, observers_of)

    @property
    def applied(self) -> Sequence[TimedAction]:
        """The actions that have been dispatched so far."""
        return self._actions[: self._next_action]

    def fault_rows(self) -> list[FaultRow]:
        """Return the `fault` table's rows for the faults that have started so far."""
        return fault_rows(self.applied, self._generations.names)

    def count_faults(self) -> int:
        """Return the number of faults that have started. A two-way partition counts once."""
        return len(distinct_faults(self.applied))

    def _dispatch_actions(self, now: int, observers_of: ObserversOf) -> None:
        while self._next_action < len(self._actions):
            when, action = self._actions[self._next_action]
            if when > now:
                break
            self._dispatch_action(when, action, observers_of)
            self._next_action += 1

    def _dispatch_action(self, when: int, action: Action, observers_of: ObserversOf) -> None:
        verdicts = self.verdicts
        match action:
            case StopNode(node, announced):
                observers = observers_of(verdicts.current_instance(node))
                verdicts.on_stop(node, when, announced=announced, knowing=observers)
                if node in self._routers:
                    self._cut_off(FIRST_ROUTER - node, frozenset([node]), when)
            case StartNode(node, generation):
                verdicts.on_start(self._generations.slots[node][generation - 1], when)
                if node in self._routers:
                    self._heal(FIRST_ROUTER - node, when)
            case PauseNode(node):
                verdicts.on_pause(node)
            case ResumeNode(node):
                verdicts.on_resume(node, when)
            case CutLinks(cut, sources, targets):
                edges = find_cut_edges(self._routers, sources, targets)
                self._part(cut, sources, targets, edges, when, is_partition=True)
            case HealLinks(cut):
                self._heal(cut, when)
            case DegradeLinks(change, nodes) if drops_everything(action):
                self._total_losses.add(change)
                self._cut_off(change, nodes, when)
            case DegradeEdges(change, edges, _, (sources, targets)) if drops_everything(action):
                self._total_losses.add(change)
                self._part(change, sources, targets, edges, when, is_partition=False)
            case RestoreLinks(change) if change in self._total_losses:
                self._heal(change, when)

    def _part(
        self,
        number: int,
        one: frozenset[int],
        other: frozenset[int],
        edges: Set[Pair],
        when: int,
        is_partition: bool,
    ) -> None:
        """Record a partition or a failed edge. In an underlay, the `edges` may block others too."""
        if not (self._table and edges):
            self.verdicts.on_partition(number, one, other, when)
            return
        is_parted = self._fail(number, edges, when, partial(self._table.may_use, edges))

        def blocks(a: int, b: int) -> bool:
            is_across = (a in one and b in other) or (b in one and a in other)
            return (is_partition and is_across) or is_parted(a, b)

        self.verdicts.on_partition(number, one, other, when, blocks)

    def _cut_off(self, number: int, nodes: frozenset[int], when: int) -> None:
        """Record that no traffic passes from, to or through some nodes."""
        blocks = None
        if table := self._table:
            edges = table.list_edges_at(nodes)
            blocks = self._fail(number, edges, when, partial(table.may_cross, nodes))
        self.verdicts.on_partition(number, nodes, self._nodes, when, blocks)

    def _fail(
        self, number: int, edges: Collection[Pair], when: int, is_on_route: PairTest
    ) -> PairTest:
        """Return a test of whether a failure broke a pair's route, while no other remained."""
        assert self._table is not None
        own: dict[int, Detours] = {}
        self._failures[number] = edges, own
        detours = self._table.without([each for each, _ in self._failures.values()])
        for _, states in self._failures.values():
            states[when] = detours
        is_tree = self._table.is_tree
        return lambda a, b: (
            (is_on_route(a, b) or is_on_route(b, a))
            and (is_tree or any(each.separates(a, b) for each in reversed(own.values())))
        )

    def _heal(self, number: int, when: int) -> None:
        self._failures.pop(number, None)
        self.verdicts.on_heal(number, when)

    def _dispatch_event(self, at: int, observer: int, event: Event) -> None:
        subject = self._slots[event.before if isinstance(event, Restarted) else event.key]
        if self.recorder is not None and not isinstance(event, Suspected):
            node = self._generations.node
            is_dead = isinstance(event, Died | Left)
            self.recorder.record_verdict(at, node[observer], node[subject], is_dead)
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
    """Return the longest time (ns) that a suspicion can last in a cluster of this size."""
    return round(settings.suspicion * settings.longest_suspicion * max(1.0, log10(nodes)) * period)


def fault_rows(actions: Sequence[TimedAction], names: Sequence[str]) -> list[FaultRow]:
    """Return the rows of the `fault` table for these actions. `names` are all nodes' names."""
    return [
        (number, fault.start, fault.end, fault.kind, _describe_targets(fault.action, names))
        for number, fault in enumerate(fault_intervals(actions))
    ]


def _describe_targets(action: StartingAction, names: Sequence[str]) -> str:
    match action:
        case CutLinks(_, sources, targets):
            return f"{_format_nodes(sources, names)} to {_format_nodes(targets, names)}"
        case DegradeLinks(_, nodes):
            return _format_nodes(nodes, names)
        case DegradeEdges(_, edges):
            source, target = (names[node] for node in min(edges))
            return f"edge {source} {'to' if len(edges) == 1 else 'to and from'} {target}"
        case SkewClock(node, rate):
            return f"{names[node]} at rate {rate:g}"
        case _:
            return names[action.node]


def _format_nodes(nodes: Collection[int], names: Sequence[str]) -> str:
    if len(nodes) > MAX_LISTED_NODES:
        return f"{len(nodes)} nodes"
    return ", ".join(names[node] for node in sorted(nodes))
