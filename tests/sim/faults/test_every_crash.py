"""Connected survivors learn of every crash, on any graph and any line."""

from random import Random

import networkx as nx
import pytest

from benchmarks.failures.crash_networks import CASES, measure
from priomon_core.congestion.echoes import Echo
from priomon_core.metrics import BUILT_IN
from priomon_core.state.messages import Call
from priomon_sim.invariants.check import check_scenario
from priomon_sim.runner.building.replicas import build_simulation
from tests.support.bare import parse_scenario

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


@pytest.mark.parametrize(
    ("case", "others_seconds", "last_seconds"),
    [
        ("24 of 30, one of them at 8 kbit/s", 60, 120),
        ("24 of 30, with round trips of 0.4 s", 25, 25),
        ("one of two linked racks of 8", 45, 45),
        ("10 adjacent nodes of a grid of 36", 45, 45),
        ("3 leaves of a star of 40", 45, 45),
    ],
)
def test_all_survivors_soon_know_of_the_last_crash(case, others_seconds, last_seconds):
    (*others, last), false_deaths = measure(CASES[case], seed=1)
    assert max(others) <= others_seconds and last <= last_seconds
    assert not false_deaths


def test_only_probes_and_echoes_leave_the_edges_of_an_overlay():
    scenario = parse_scenario(draw_regional_crash(0) | {"start": "cold"})
    simulation = build_simulation(scenario)
    driver = simulation.driver
    beyond_edges = set()

    def note_outbox(index, message, now):
        neighbours = simulation.plan.peers[index]
        outbox = driver.nodes[index].outbox
        beyond_edges.update(type(sent) for peer, sent in outbox if peer not in neighbours)

    driver.on_send = note_outbox
    driver.clock.run_to(scenario.duration // 3)
    assert beyond_edges - {Echo} == {Call}
