"""Notes the effects of a scenario's settings that its author may not expect."""

import math
from collections.abc import Iterator, Sequence
from itertools import combinations

lazy import networkx as nx

from priomon_core.helpers.formatting import format_names
from priomon_sim.scenario.agent_defaults import find_undelayed_metrics
from priomon_sim.scenario.groups import are_connected
from priomon_sim.scenario.model import Scenario

PROBE_SETTINGS = ("duration", "gossip.period", "measure")  # the note depends on these
MANY_PROBES = 2000  # fewer take only a few seconds
MANY_PROBES_PER_ROUND = 10
SUGGESTED_PERIODS = 0.9  # out of step with the rounds, like the default
MANY_NODES = 1000  # a smaller cluster starts within seconds anyway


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


def note_undelayed_metrics(scenario: Scenario) -> list[str]:
    """Return a note for each low priority that the user set, and that an agent's filter weakens."""
    if scenario.defaults != "agent":
        return []
    return [
        f"`priority: low` does not delay {name}, because agents keep what an alert rule watches "
        f"within its bound; to delay it, set `metrics.{name}.filter: weighted`"
        for name in find_undelayed_metrics(scenario.source().data)
        if scenario.metrics[name].enabled
    ]


def note_frequent_probes(scenarios: Sequence[Scenario]) -> list[str]:
    """Return a note for the first of the scenarios that will mostly probe, if any."""
    for scenario in scenarios:
        every, period = scenario.measure.every, scenario.gossip.period
        probes = scenario.duration // every
        is_frequent = period >= MANY_PROBES_PER_ROUND * every
        if scenario.level == "replica" and is_frequent and probes >= MANY_PROBES:
            return [
                f"with a period of {period / 1e9:g} s, most of a run's time goes into its "
                f"{probes:,} probes; `measure.every: {SUGGESTED_PERIODS * period / 1e9:g} s` is "
                "faster, but gives coarser plots and recovery times"
            ]
    return []


def describe_cold_start(scenario: Scenario) -> list[str]:
    """Return a note if introducing the nodes to each other costs more than the rest of the run."""
    # Under packet loss, that costs as much as about 17 rounds of 1,000 nodes, or 28 of 3,000.
    cost_in_rounds = math.sqrt(scenario.nodes) / 2
    rounds = scenario.duration / scenario.gossip.period
    if scenario.start == "known" or scenario.nodes < MANY_NODES or rounds > cost_in_rounds:
        return []
    return [
        f"introducing {scenario.nodes:,} nodes to each other can take most of this run's processor "
        "time; unless you need the convergence time, set `start: known`"
    ]
