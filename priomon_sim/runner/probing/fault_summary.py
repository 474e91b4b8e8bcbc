"""Summarises the faults of a simulated or live run: what happened, and how it ended."""

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence, Set
from typing import Any

from priomon_core.helpers.formatting import format_count, format_names
from priomon_results.measure.detection import StopOutcome
from priomon_results.measure.joins import JoinTracker
from priomon_results.measure.observer import Observer
from priomon_sim.faults.actions import (
    CutLinks,
    DegradeEdges,
    DegradeLinks,
    PauseNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
)
from priomon_sim.faults.intervals import FaultInterval, distinct_faults
from priomon_sim.faults.splits import summarise_splits
from priomon_sim.faults.targets import MemberNames
from priomon_sim.planning.plan import Plan
from priomon_sim.runner.probing.aftermath import explain_aftermath
from priomon_sim.scenario.model import Scenario

MAX_GROUPS = 3  # beyond this, all faults of a kind form one group
MAX_NAMES = 2  # on one side of a cut


def summarise_faults(
    scenario: Scenario, plan: Plan, actions: Sequence[TimedAction], observer: Observer, now: int
) -> dict[str, Any]:
    """Return the summary's entries about the `actions` that have been applied by `now` (ns)."""
    if not (faults := distinct_faults(actions)):
        return {"fault_groups": [], "overlay_split": None, "agreement": None, "aftermath": None}
    verdicts = observer.detection if scenario.detection.detector != "none" else None
    split = None
    if scenario.topology.role != "underlay":
        split = summarise_splits(plan.graph.neighbours, faults, now / 1e9)

    last_at, last = actions[-1]
    lasting = [fault.action for fault in faults if fault.end is None]
    down = {action.node for action in lasting if isinstance(action, StopNode | PauseNode)}
    live = set(range(scenario.nodes)) - down
    is_divided = (split and not split["healed"]) or any(
        isinstance(action, CutLinks) and _divides(action, live) for action in lasting
    )
    seconds = None if is_divided else observer.views.seconds_to_agree(last_at)
    # A lasting condition has no "afterwards", and only a detector can learn that a node is down.
    is_meaningless = isinstance(last, CutLinks | DegradeLinks | DegradeEdges | SkewClock) or (
        verdicts is None and bool(down)
    )
    agreement = None
    if live and (seconds is None or not is_meaningless):
        agreement = {"since": last_at / 1e9, "seconds": seconds}
    stays_cut = is_divided and any(each.kind == "partition" and not each.end for each in faults)
    aftermath = explain_aftermath(scenario, faults, observer, agreement, stays_cut, now)
    outcomes = verdicts.outcomes() if verdicts else ()
    recent = now - aftermath["grace_seconds"] * 1e9
    return {
        "fault_groups": group_faults(faults, plan.names, outcomes, recent, observer.joins),
        "overlay_split": split,
        "agreement": agreement,
        "aftermath": aftermath,
    }


def _divides(cut: CutLinks, live: set[int]) -> bool:
    """Return whether a cut has live nodes on both sides, and none that could relay between them."""
    return bool(live & cut.sources and live & cut.targets) and live <= cut.sources | cut.targets


def group_faults(
    faults: Sequence[FaultInterval],
    names: Sequence[str],
    outcomes: Sequence[StopOutcome] = (),
    recent: float = math.inf,
    joins: JoinTracker | None = None,
) -> list[dict[str, Any]]:
    """Return the summary's `fault_groups`. A stop after `recent` (ns) may be too new to be known.

    Faults are grouped by kind. If that gives few groups, also by start, and partitions also by
    sides and by end.
    """
    keys = []
    for fault in faults:
        cut = _describe_cut(fault, names)
        keys.append((fault.kind, fault.start, cut, fault.end if cut else None))
    depth = next((n for n in (4, 3, 2) if len({key[:n] for key in keys}) <= MAX_GROUPS), 1)
    groups = defaultdict(list)
    for key, fault in zip(keys, faults, strict=True):
        groups[key[:depth]].append(fault)
    by_stop = {(outcome.at / 1e9, outcome.node): outcome for outcome in outcomes}
    return [
        _describe_group(group, names)
        | {"detection": _describe_detection(group, by_stop, recent)}
        | _describe_joins(group, joins)
        for group in groups.values()
    ]


def _describe_joins(faults: Sequence[FaultInterval], joins: JoinTracker | None) -> dict[str, Any]:
    nodes = [fault.action.node for fault in faults if isinstance(fault.action, StartNode)]
    return {"join_seconds": joins.summarise(nodes)} if joins and nodes else {}


def _describe_group(faults: Sequence[FaultInterval], names: Sequence[str]) -> dict[str, Any]:
    lengths = [round(fault.end - fault.start, 9) for fault in faults if fault.end is not None]
    cuts = {_describe_cut(fault, names) for fault in faults}
    return {
        "kind": faults[0].kind,
        "who": _describe_targets(faults, names),
        "cut": cuts.pop() if len(cuts) == 1 else None,
        "count": len(faults),
        "at": faults[0].start,
        "last_at": faults[-1].start,
        "ended": len(lengths),
        "lasted_seconds": {"min": min(lengths), "max": max(lengths)} if lengths else None,
    }


def _describe_cut(fault: FaultInterval, names: Sequence[str]) -> str | None:
    """Say what a partition did, with both sides and the direction. Return None for other faults."""

    def describe(side: frozenset[int], other: frozenset[int]) -> str:
        if len(side) <= MAX_NAMES:
            return format_names(sorted(names[node] for node in side))
        is_rest = len(side) > len(other) and len(side) + len(other) == len(names)
        return "all others" if is_rest else _describe_nodes(side, names)

    match fault.action:
        case CutLinks(_, sources, targets):
            if not fault.is_one_way and len(sources) + len(targets) == len(names):
                few, many = sorted([sources, targets], key=len)
                return f"cut off {describe(few, many)} from the other {len(many):,}"
            what, a, b = "blocked traffic", describe(sources, targets), describe(targets, sources)
        case DegradeEdges(_, edges, None):
            what, (a, b) = "cut the edge", (names[node] for node in min(edges))
        case _:
            return None
    return f"{what} from {a} to {b}" + (" (one way)" if fault.is_one_way else " and back")


def _describe_targets(faults: Sequence[FaultInterval], names: Sequence[str]) -> str:
    """Name or count the nodes and edges. A partition affects the nodes on its smaller side."""
    nodes: set[int] = set()
    edges: set[tuple[int, int]] = set()
    for fault in faults:
        match action := fault.action:
            case CutLinks():
                nodes |= min(action.sources, action.targets, key=len)
            case DegradeLinks():
                nodes |= action.nodes
            case DegradeEdges():
                edges.update((min(edge), max(edge)) for edge in action.edges)
            case _:
                nodes.add(action.node)
    parts = []
    if nodes:
        parts.append(_describe_nodes(nodes, names))
    if edges:
        a, b = (names[node] for node in min(edges))
        one = f"the edge between {a} and {b}"
        parts.append(one if len(edges) == 1 else format_count(len(edges), "edge"))
    is_one_way = all(fault.is_one_way for fault in faults)
    return format_names(parts) + (" in one direction" if is_one_way else "")


def _describe_nodes(nodes: Set[int], names: Sequence[str]) -> str:
    """Name one node, or count several, with their group if they are all in one."""
    if len(nodes) == 1:
        return names[min(nodes)]
    groups = names.groups if isinstance(names, MemberNames) else {}
    suffix = "".join(f" of {group}" for group, members in groups.items() if nodes <= {*members})
    return format_count(len(nodes), "node") + suffix


def _describe_detection(
    faults: Sequence[FaultInterval], by_stop: Mapping[tuple[float, int], StopOutcome], recent: float
) -> dict[str, Any] | None:
    if not by_stop:
        return None
    stops = [
        by_stop[fault.start, fault.action.node]
        for fault in faults
        if isinstance(fault.action, StopNode)
    ]
    if not stops:
        return None
    incomplete = sum(stop.is_incomplete for stop in stops)
    times = [stop.seconds for stop in stops if stop.seconds is not None]
    return {
        "declared": sum(stop.noticed > 0 for stop in stops),
        "peers": sum(stop.peers for stop in stops),
        "noticed": sum(stop.noticed for stop in stops),
        "incomplete": incomplete,
        "pending": incomplete > 0 and all(stop.at > recent for stop in stops if stop.is_incomplete),
        "parted": any(stop.is_parted for stop in stops),
        "seconds": None if incomplete else max(times, default=None),
    }
