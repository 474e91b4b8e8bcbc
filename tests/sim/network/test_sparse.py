"""The generators of large graphs, compared with networkx."""

import networkx as nx
import numpy as np
import pytest

import priomon_sim as sim
from examples.epidemics import PushPull
from priomon import PriomonError
from priomon_sim.network import sparse

NODES = 2000


def as_networkx(edges):
    graph = sparse.SparseGraph.from_edges(NODES, *edges)
    return nx.Graph({node: graph[node] for node in range(NODES)})


def degrees(graph):
    return np.array([degree for _, degree in graph.degree])


@pytest.mark.parametrize("degree", [3, 8])
def test_random_regular_graph_has_its_degree_at_nearly_every_node(degree):
    found = degrees(
        as_networkx(sparse.random_regular_edges(NODES, degree, np.random.default_rng(1)))
    )
    assert found.max() == degree and (found < degree).sum() < degree**2


def test_small_world_has_the_clustering_of_networkx():
    ours = as_networkx(sparse.small_world_edges(NODES, 6, 0.2, np.random.default_rng(1)))
    theirs = nx.watts_strogatz_graph(NODES, 6, 0.2, seed=1)
    assert nx.transitivity(ours) == pytest.approx(nx.transitivity(theirs), abs=0.03)


def test_preferential_attachment_has_the_degrees_of_networkx():
    ours = degrees(as_networkx(sparse.preferential_edges(NODES, 3, np.random.default_rng(1))))
    theirs = degrees(nx.barabasi_albert_graph(NODES, 3, seed=1))
    assert ours.sum() == theirs.sum() and ours.max() > 60
    for limit in (3, 5, 10):
        assert (ours <= limit).mean() == pytest.approx((theirs <= limit).mean(), abs=0.03)


@pytest.mark.parametrize("edges", [500, 1500, 12_000])
def test_components_are_counted(edges):
    a, b = np.random.default_rng(1).integers(NODES, size=(2, edges))
    expected = nx.number_connected_components(as_networkx((a, b)))
    assert sparse.SparseGraph.from_edges(NODES, a, b).count_components() == expected


def test_large_graph_is_generated_and_must_be_connected():
    settings = {"nodes": 20_000, "duration": "30 s", "quiet": True}
    settings["gossip"] = {"strategy": PushPull, "step": "250 ms"}
    run = sim.run(**settings, topology={"kind": "random-regular", "degree": 8})
    assert run.custom_measures["informed"]["max"] == 100
    with pytest.raises(PriomonError, match="10,000 disconnected parts"):
        sim.run(**settings, topology={"kind": "random-regular", "degree": 1})
