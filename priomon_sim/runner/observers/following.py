"""Chooses the nodes whose values a run stores, and for each the peer whose view it stores.

The choice depends on the workload and the faults, but not on the protocol's settings, so runs that
compare those settings follow the same nodes.

One peer is enough for a real example, and the measures cover all observers. The views of all nodes
would multiply the stored values by the cluster's size, and their median is a value that no node
had.
"""

from collections import Counter
from collections.abc import Sequence

import numpy as np

from priomon_results.values.stages import Fault, find_downtime
from priomon_sim.faults.spikes import Spike
from priomon_sim.runner.building.replicas import ClusterPlan
from priomon_sim.scenario.document import Scenario

MIN_FOLLOWED_NODES = 3
MAX_SPIKED_NODES = 8
MAX_CANDIDATES = 100  # among which a typical node is chosen


def choose_followed(
    scenario: Scenario,
    plan: ClusterPlan,
    faults: Sequence[Fault],
    spikes: Sequence[tuple[int, Spike]],
) -> list[int]:
    """Return the nodes to follow, starting with the one that the scenario is about.

    Every group has a member among them.
    """
    by_name = sorted(range(scenario.nodes), key=plan.names.__getitem__)
    named = list_named(scenario, plan, spikes)

    affected = {node for fault in faults for node in fault["nodes"]}
    healthy = [node for node in by_name if node not in affected]
    others = [_find_typical(plan, healthy or by_name)]
    if local := [fault for fault in faults if 0 < len(fault["nodes"]) < scenario.nodes]:
        others.insert(0, _find_typical(plan, local[0]["nodes"]))
        if _is_mostly_down(others[0], faults, scenario.duration / 1e9):  # it has little to show
            others.reverse()
    chosen = [*dict.fromkeys([*named, *others])][: max(len(named), MIN_FOLLOWED_NODES)]
    for members in plan.groups.values():
        if members and set(chosen).isdisjoint(members):
            chosen.append(_find_typical(plan, [n for n in members if n not in affected] or members))
    return [*dict.fromkeys([*chosen, *by_name])][: max(len(chosen), MIN_FOLLOWED_NODES)]


def list_named(
    scenario: Scenario, plan: ClusterPlan, spikes: Sequence[tuple[int, Spike]]
) -> list[int]:
    """Return the nodes in `measure.follow`, and then those that have the first spikes."""
    in_order = sorted(spikes, key=lambda each: (each[1].start, plan.names[each[0]]))
    spiked = [*dict.fromkeys(node for node, _ in in_order)][:MAX_SPIKED_NODES]
    return [*dict.fromkeys([*scenario.followed_nodes(plan.names), *spiked])]


def _is_mostly_down(node: int, faults: Sequence[Fault], seconds: float) -> bool:
    return (
        sum(min(end, seconds) - start for start, end in find_downtime(faults, node)) > seconds / 2
    )


def _find_typical(plan: ClusterPlan, nodes: Sequence[int]) -> int:
    """Return the node whose metrics are the closest to the median in how much they move."""
    if plan.series is None or plan.phases is None:  # real agents and their simulation must agree
        return nodes[0]
    candidates = nodes[:: 1 + len(nodes) // MAX_CANDIDATES]
    moves = [np.nansum(np.abs(np.diff(plan.series[node], axis=0)), axis=0) for node in candidates]
    totals = np.array(moves)  # [candidates, metrics]
    imbalance = np.sign(totals[:, None] - totals).sum(axis=1)  # calmer nodes minus busier nodes
    return candidates[int(np.square(imbalance).sum(axis=1).argmin())]


def choose_peer(node: int, nodes: int, faults: Sequence[Fault]) -> int:
    """Return another node: if possible beyond the first partition, and without other faults."""
    side = next((set(fault["nodes"]) for fault in faults if fault["kind"] == "partition"), set())
    affected = Counter(
        each for fault in faults if fault["kind"] != "partition" for each in fault["nodes"]
    )
    opposite = (node + nodes // 2) % nodes

    def rank(peer: int) -> tuple[int, ...]:
        is_root = peer == 0  # the root of a tree learns sooner than a typical node
        return (peer in side) == (node in side), affected[peer], is_root, abs(peer - opposite)

    return min((peer for peer in range(nodes) if peer != node), key=rank)
