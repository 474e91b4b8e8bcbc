"""What can happen to nodes and links in a run: the steps that faults are made of, in a simulation
and to real agents.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Literal

from priomon_sim.network.links import LinkModel, Links


@dataclass(frozen=True, slots=True)
class StopNode:
    """The node stops and loses what it knows, without a word or `announced` by a goodbye."""

    json_type: ClassVar[str] = "Stops"
    node: int
    announced: bool = False


@dataclass(frozen=True, slots=True)
class StartNode:
    """The node starts again, as this generation."""

    json_type: ClassVar[str] = "Starts"
    node: int
    generation: int


@dataclass(frozen=True, slots=True)
class PauseNode:
    """The node stands still, by a fault of this kind."""

    json_type: ClassVar[str] = "Freezes"
    node: int
    kind: Literal["pause", "starve"] = "pause"


@dataclass(frozen=True, slots=True)
class ResumeNode:
    """The node goes on."""

    json_type: ClassVar[str] = "Thaws"
    node: int


@dataclass(frozen=True, slots=True)
class CutLinks:
    """No datagram passes from `sources` to `targets` any more."""

    json_type: ClassVar[str] = "Cuts"
    cut: int
    sources: frozenset[int]
    targets: frozenset[int]


@dataclass(frozen=True, slots=True)
class HealLinks:
    """The cut of this number is over."""

    json_type: ClassVar[str] = "Mends"
    cut: int


@dataclass(frozen=True, slots=True)
class DegradeLinks:
    """Links that begin or end at `nodes` get this model."""

    json_type: ClassVar[str] = "Alters"
    change: int
    nodes: frozenset[int]
    model: LinkModel


@dataclass(frozen=True, slots=True)
class RestoreLinks:
    """The change of this number is over."""

    json_type: ClassVar[str] = "Restores"
    change: int


@dataclass(frozen=True, slots=True)
class SkewClock:
    """The node's clock runs at this rate from now on."""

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
    | RestoreLinks
    | SkewClock
)
TimedAction = tuple[int, Action]  # when (ns), what


def change_links(links: Links, action: Action) -> None:
    """Let an action change the links; one that strikes a node leaves them as they are."""
    match action:
        case CutLinks(cut, sources, targets):
            links.cut(cut, sources, targets)
        case HealLinks(cut):
            links.heal(cut)
        case DegradeLinks(change, nodes, model):
            links.degrade(change, nodes, model)
        case RestoreLinks(change):
            links.restore(change)
