"""Resolves a scenario's faults against its topology."""

from collections.abc import Sequence
from functools import partial

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import find_node
from priomon_sim.network.conditions import IDEAL_LINK
from priomon_sim.network.topology import Graph, split_at_edge
from priomon_sim.planning.timeline import EdgeEnd, Timeline
from priomon_sim.scenario.faults import NetworkFault
from priomon_sim.scenario.graph_import import vertex_name
from priomon_sim.scenario.model import Scenario


def plan_faults(scenario: Scenario, names: Sequence[str], graph: Graph | None = None) -> Timeline:
    """Return the timeline of a scenario's faults. Raises `TimelineError`.

    Without `graph`, the timeline is only good for checking names and times: no file is read, and
    any two nodes count as neighbours.
    """
    return Timeline(
        scenario.faults,
        names,
        scenario.effective_fault_seed,
        scenario.duration,
        lambda conditions: conditions.change(scenario.locate, names) if graph else IDEAL_LINK,
        partial(_find_edge, scenario, names, graph),
        streams_churn=scenario.level != "replica",
        step=scenario.gossip.step_length if scenario.level == "array" else None,
    )


def _find_edge(
    scenario: Scenario, names: Sequence[str], graph: Graph | None, fault: NetworkFault
) -> tuple[EdgeEnd, EdgeEnd]:
    if fault.site:
        a, b = _find_switch(scenario, fault.site), 0
    else:
        a, b = (_find_node(end, names) for end in fault.edge)
    if graph and b not in graph.neighbours[a]:
        raise SettingError(f"edge: the topology has no edge between {names[a]} and {names[b]}")
    sides = frozenset([a]), frozenset([b])
    if graph and scenario.topology.role == "underlay":
        sides = split_at_edge(graph, a, b)
    return EdgeEnd(a, sides[0]), EdgeEnd(b, sides[1])


def _find_switch(scenario: Scenario, site: int) -> int:
    topology = scenario.topology
    if topology.kind != "sites":
        raise SettingError("site: only applies with topology.kind: sites; name an edge instead")
    if site > len(topology.remote):
        raise SettingError(
            f"site: found {site}, expected a remote site from 1 to {len(topology.remote)}"
        )
    return topology.switch_of(site, scenario.nodes)


def _find_node(end: str | int, names: Sequence[str]) -> int:
    if "*" in str(end) or "?" in str(end):
        raise SettingError(f"edge: found the pattern {end!r}, expected one node")
    return find_node(vertex_name(end), names)
