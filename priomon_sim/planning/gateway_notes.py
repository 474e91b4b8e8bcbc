"""Finds the groups that have a data budget, but are the only way across a firewall or NAT."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations

from priomon_core.formatting import format_names
from priomon_sim.scenario.groups import are_connected
from priomon_sim.scenario.model import Scenario


def note_metered_gateways(scenario: Scenario, names: Sequence[str]) -> Iterator[str]:
    """Yield a note on each metered group that must carry the traffic of other machines."""
    groups = scenario.groups
    if not any(group.reaches is not None or group.nat != "none" for group in groups.values()):
        return
    budgets = scenario.assign_budgets(names)
    # Two members with a budget and two without stand for a group of any size.
    group_of = {
        node: name
        for name, nodes in scenario.group_members().items()
        for is_metered in (False, True)
        for node in [node for node in nodes if bool(budgets[node]) == is_metered][:2]
    }
    unmetered = [node for node in group_of if not budgets[node]]
    if not unmetered or len(unmetered) == len(group_of):
        return
    import networkx as nx

    routers = scenario.assign_routers(names) or [0] * len(names)
    graph: nx.Graph[int] = nx.empty_graph(group_of)
    for a, b in combinations(group_of, 2):
        are_behind_two_routers = routers[a] and routers[b] and routers[a] != routers[b]
        if are_connected(groups, group_of[a], group_of[b]) and not are_behind_two_routers:
            graph.add_edge(a, b)
    paths = nx.single_source_dijkstra_path(
        graph, unmetered[0], weight=lambda _, node, __: int(budgets[node] > 0)
    )
    beyond: dict[str, dict[str, None]] = {}  # an ordered set of groups, by gateway
    for target, path in paths.items():
        for node in path[1:-1]:
            if budgets[node]:
                beyond.setdefault(group_of[node], {})[group_of[target]] = None
    for gateway, others in beyond.items():
        yield (
            f"{gateway} has a data budget, but is the only way to {format_names(list(others))}, "
            "so it carries that traffic and may exceed its budget; "
            "remove the budget, or add a path through a machine without one"
        )
