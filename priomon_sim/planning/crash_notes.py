"""Finds the crashes that have less effect in a simulation than they would have on real machines."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from priomon_sim.faults.actions import CutLinks, DegradeLinks, StopNode, drops_everything
from priomon_sim.planning.network_plan import NetworkPlan
from priomon_sim.planning.timeline import Timeline


def note_forwarding_vertices(network: NetworkPlan, timeline: Timeline) -> Iterator[str]:
    """Note the first vertex of an underlay that forwards traffic while it is down or cut off."""
    if not network.is_underlay:
        return
    cut_off: set[int] = set()
    for _, planned in timeline.actions:
        if isinstance(planned, DegradeLinks) and drops_everything(planned):
            cut_off |= planned.nodes
    # Churn without replicas is not among the actions, but the first node that it stops is known.
    for action in (*(action for _, action in timeline.actions), *timeline.first_actions.values()):
        match action:
            case StopNode(node):
                nodes = frozenset([node])
            case CutLinks(_, sources, targets):
                nodes = min(sources, targets, key=len)
            case _:
                continue
        if nodes <= cut_off or not _joins_neighbours(nodes, network.graph.neighbours):
            continue
        names = network.names
        node = max(sorted(nodes - cut_off), key=lambda each: len(network.graph.neighbours[each]))
        selector = names[node] if names[node].isidentifier() else f"node{node}"
        yield (
            f"{names[node]} still forwards traffic while it is down or cut off; to stop that, add "
            f"a fault with the same times and `kind: degrade, nodes: {selector}, "
            "conditions: {loss: 100%}`"
        )
        return


def _joins_neighbours(nodes: frozenset[int], neighbours: Sequence[Sequence[int]]) -> bool:
    """Return whether these vertices have two outside neighbours that no edge connects."""
    own = {other for node in nodes for other in neighbours[node]} - nodes
    return any(own - {other, *neighbours[other]} for other in own)
