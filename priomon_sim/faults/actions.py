"""The actions that faults consist of, for simulated nodes and real agents alike.

The orchestrator sends actions to agents as JSON. `json_type` and the field names are part of that
format, and must not change.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import ClassVar, Literal

from priomon_sim.network.conditions import LinkChange
from priomon_sim.network.links import LinkModel, Links, Loss
from priomon_sim.network.routes import ActiveFault


@dataclass(frozen=True, slots=True)
class StopNode:
    """Stop a node, which loses its state. If `announced`, it leaves gracefully."""

    json_type: ClassVar[str] = "Stops"
    node: int
    announced: bool = False


@dataclass(frozen=True, slots=True)
class StartNode:
    """Start a stopped node as the given generation. Generation 1 joins the cluster."""

    json_type: ClassVar[str] = "Starts"
    node: int
    generation: int


@dataclass(frozen=True, slots=True)
class PauseNode:
    """Pause a node. `kind` is the kind of fault that causes the pause."""

    json_type: ClassVar[str] = "Freezes"
    node: int
    kind: Literal["pause", "starve"] = "pause"


@dataclass(frozen=True, slots=True)
class ResumeNode:
    """Resume a paused node."""

    json_type: ClassVar[str] = "Thaws"
    node: int


@dataclass(frozen=True, slots=True)
class CutLinks:
    """Drop all traffic from `sources` to `targets` until a `HealLinks` with the ID `cut`."""

    json_type: ClassVar[str] = "Cuts"
    cut: int
    sources: frozenset[int]
    targets: frozenset[int]


@dataclass(frozen=True, slots=True)
class HealLinks:
    """Undo the `CutLinks` with this ID."""

    json_type: ClassVar[str] = "Mends"
    cut: int


@dataclass(frozen=True, slots=True)
class DegradeLinks:
    """Apply `model` to the links of `nodes` until a `RestoreLinks` with the ID `change`."""

    json_type: ClassVar[str] = "Alters"
    change: int
    nodes: frozenset[int]
    model: LinkModel | LinkChange

    @property
    def fault(self) -> ActiveFault:
        """The change, in the form that routes use."""
        return ActiveFault(self.nodes, frozenset(), LinkChange.of(self.model))


@dataclass(frozen=True, slots=True)
class DegradeEdges:
    """Change one or both directions of an edge until a `RestoreLinks` with the ID `change`.

    If `conditions` is None, the edge drops everything. The two `sides` have the nodes that are
    nearer to each end, and a single direction leads from the first side to the second.
    """

    change: int
    edges: frozenset[tuple[int, int]]
    conditions: LinkChange | None
    sides: tuple[frozenset[int], frozenset[int]]

    @property
    def nodes(self) -> frozenset[int]:
        """The nodes on the smaller side."""
        return min(self.sides, key=len)

    @property
    def fault(self) -> ActiveFault:
        """The change, in the form that routes use."""
        return ActiveFault(frozenset(), self.edges, self.conditions)


@dataclass(frozen=True, slots=True)
class RestoreLinks:
    """Undo the `DegradeLinks` or `DegradeEdges` with this ID."""

    json_type: ClassVar[str] = "Restores"
    change: int


@dataclass(frozen=True, slots=True)
class SkewClock:
    """Make a node's clock run `rate` times as fast as real time."""

    json_type: ClassVar[str] = "Skews"
    node: int
    rate: float


Action = (
    StopNode
    | StartNode
    | PauseNode
    | ResumeNode
    | CutLinks
    | HealLinks
    | DegradeLinks
    | DegradeEdges
    | RestoreLinks
    | SkewClock
)
TimedAction = tuple[int, Action]  # the time is in ns


def find_joins(actions: Iterable[TimedAction]) -> dict[int, int]:
    """Return the time (ns) at which each node joins, for the nodes that are absent at first."""
    return {
        action.node: at
        for at, action in actions
        if isinstance(action, StartNode) and action.generation == 1
    }


def drops_everything(action: DegradeLinks | DegradeEdges) -> bool:
    """Return whether no datagram passes the links that an action changes."""
    change = action.fault.change
    return change is None or ("loss" in change.keys and change.values.loss == Loss(1.0))


def change_links(links: Links, action: Action) -> None:
    """Apply an action to the links. Actions on nodes are ignored."""
    match action:
        case CutLinks(cut, sources, targets):
            links.cut(cut, sources, targets)
        case HealLinks(cut):
            links.heal(cut)
        case DegradeLinks(change, nodes, model):
            links.degrade(change, nodes, model)
        case DegradeEdges(change, edges, conditions):
            links.degrade_edges(change, edges, conditions)
        case RestoreLinks(change):
            links.restore(change)


def announce_changes(links: Links, actions: Iterable[TimedAction]) -> None:
    """Tell the links about planned actions, so that these also affect packets in a queue."""
    for at, action in actions:
        if isinstance(action, DegradeLinks | DegradeEdges):
            links.routes.plan_fault(at, action.change, action.fault)
        elif isinstance(action, RestoreLinks):
            links.routes.plan_fault(at, action.change, None)
