"""Networks in which firewalls keep some pairs of nodes apart, but leave the cluster connected."""

from collections.abc import Callable
from itertools import combinations, product

lazy import networkx as nx

from priomon_sim.faults.actions import CutLinks, StopNode
from priomon_sim.network.sparse import is_sparse
from priomon_sim.runner.building.replicas import ClusterPlan

MAX_LOSS = 0.05  # up to this, firewalls must not get a running node declared dead
ZONES = 4  # of a chain; its ends are too far apart for a relay

# Whether the nodes a < b of `size` nodes reach each other.
SHAPES: dict[str, Callable[[int, int, int], bool]] = {
    "hub": lambda a, b, size: a == 0,
    "hubs": lambda a, b, size: a < 2,
    "vlans": lambda a, b, size: a < 2 or a % 2 == b % 2,
    "chain": lambda a, b, size: b * ZONES // size - a * ZONES // size <= 1,
}


def build_paths(shape: str, size: int) -> nx.Graph[int]:
    """Return the graph of the pairs of nodes that reach each other."""
    return nx.Graph((a, b) for a, b in combinations(range(size), 2) if SHAPES[shape](a, b, size))


def find_blocked_pairs(plan: ClusterPlan, with_partitions: bool) -> frozenset[tuple[int, int]]:
    """Return the (source, target) pairs that `reaches` separates, or a partition at any time."""
    cuts = plan.network.list_firewall_cuts()
    if with_partitions:
        cuts += [action for _, action in plan.timeline.actions if isinstance(action, CutLinks)]
    return frozenset((a, b) for cut in cuts for a, b in product(cut.sources, cut.targets) if a != b)


def has_only_firewalls(plan: ClusterPlan, loss: float) -> bool:
    """Return whether a run's only troubles are firewalls and crashes that leave it connected.

    A partition counts as a firewall if it never heals, and blocks both directions.
    """
    actions = [action for _, action in plan.timeline.actions]
    if loss > MAX_LOSS or any(plan.network.nat_groups or ()) or is_sparse(plan.peers):
        return False
    if not all(isinstance(action, CutLinks | StopNode) for action in actions):
        return False
    blocked = find_blocked_pairs(plan, with_partitions=True)
    if not blocked or any((b, a) not in blocked for a, b in blocked):
        return False
    paths: nx.Graph[int] = nx.complete_graph(len(plan.peers))
    paths.remove_edges_from(blocked)
    for action in actions:
        if isinstance(action, StopNode):
            if not nx.is_connected(paths):
                return False
            paths.remove_node(action.node)
    return len(paths) > 0 and nx.is_connected(paths)
