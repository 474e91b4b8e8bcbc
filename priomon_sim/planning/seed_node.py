"""Chooses the one node whose address all others know, for `start: seed`."""

from collections.abc import Sequence

from priomon_core.errors import SettingError
from priomon_sim.planning.plan import Plan


def choose_seed_node(plan: Plan, budgets: Sequence[int]) -> int:
    """Return the first node that runs from the start, and that all others can contact.

    Nodes without a data budget are preferred. Raises `SettingError` if there is no such node.
    """
    network, nodes = plan.network, range(len(plan.names))
    groups = list(plan.groups.values()) or [sorted(nodes, key=plan.names.__getitem__)]
    hubs = [node for each in groups for node in each if len(plan.peers[node]) == len(nodes) - 1]
    if not hubs:
        raise SettingError(
            "start: found seed, but no node of this overlay is a neighbour of all others; "
            "use `topology: {kind: complete}`, as agents do, or set topology.role to underlay"
        )
    routers = network.nat_groups or [0] * len(nodes)
    for seed in sorted(hubs, key=lambda node: budgets[node] > 0):
        if seed not in plan.timeline.joins and all(
            network.allows(node, seed) and routers[seed] in (0, routers[node])
            for node in nodes
            if node != seed
        ):
            return seed
    raise SettingError(
        "start: found seed, but no node that runs from the start can be contacted by all others; "
        "let all groups reach one group that is not behind NAT, or set start to cold"
    )
