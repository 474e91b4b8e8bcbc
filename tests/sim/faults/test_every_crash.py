"""Connected survivors learn of every crash, on any graph and any line."""

from random import Random

import networkx as nx
import pytest

from priomon_core.metrics import BUILT_IN
from priomon_sim.invariants.check import check_scenario
from priomon_sim.invariants.fuzz import parse_scenario

IDLE = {metric.name: {"model": "constant", "value": 10} for metric in BUILT_IN}
GRAPHS = [
    lambda size, seed: nx.cycle_graph(size),
    lambda size, seed: nx.star_graph(size - 1),
    lambda size, seed: nx.barbell_graph(size // 2, 0),
    lambda size, seed: nx.convert_node_labels_to_integers(nx.grid_2d_graph(3, size // 3)),
    lambda size, seed: nx.barabasi_albert_graph(size, 1, seed),  # a tree with hubs
]


def crash(nodes, at):
    return [{"kind": "crash", "at": at, "nodes": ", ".join(f"node{node:02}" for node in nodes)}]


def draw_regional_crash(seed):
    """Return a scenario in which all nodes crash, except for a random connected region."""
    random = Random(seed)
    graph = GRAPHS[seed % len(GRAPHS)](random.randint(12, 20), seed)
    survivors = {random.randrange(len(graph))}
    for _ in range(random.randrange(len(graph) - 3)):
        survivors.add(random.choice(sorted(nx.node_boundary(graph, survivors))))
    period = random.choice([1, 1, 10, 60])
    return {
        "seed": seed,
        "nodes": len(graph),
        "start": "known",
        "duration": 250 * period,
        "topology": {"kind": "graph", "edges": [list(edge) for edge in graph.edges]},
        "network": {"latency": random.choice([0.002, 0.2]), "loss": random.choice([0, 0.02, 0.2])},
        "gossip": {"period": period, "strategy": random.choice(["tree", "tree", "scuttlebutt"])},
        "workload": {"kind": "synthetic", "every": period, **random.choice([{}, IDLE])},
        "detection": {"detector": "swim"},
        "measure": {"every": 2 * period},
        "faults": crash(sorted(set(graph) - survivors), random.randint(3, 30) * period),
    }


@pytest.mark.parametrize("seed", range(10))
def test_connected_survivors_learn_of_every_crash_on_random_graphs(seed):
    result = check_scenario(parse_scenario(draw_regional_crash(seed)))
    assert result.finding is None
    assert result.converged_after is not None
