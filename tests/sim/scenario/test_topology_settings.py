"""What each kind of topology says about its graph beforehand must be true of the graph."""

import numpy as np
import pytest

from priomon_sim.network.topology import MAX_CIRCLE_NODES, layout
from priomon_sim.runner.building.replicas import plan_cluster

KINDS = [
    "complete",
    "random-regular, degree: 6",
    "watts-strogatz, degree: 6",
    "barabasi-albert, attach: 3",
    "grid",
    "grid, rows: 3",
    "grid, columns: 3",
    "random-geometric, radius: 0.4",
    "random-geometric, allow_disconnected: true",
    "star",
    "ring",
]


@pytest.mark.parametrize("nodes", [36, MAX_CIRCLE_NODES + 10])
@pytest.mark.parametrize("kind", KINDS)
def test_graph_matches_its_estimates_and_is_stored_and_laid_out_whole(scenario, kind, nodes):
    loaded = scenario(f"nodes={nodes}", f"topology={{kind: {kind}}}")
    settings = loaded.topology
    graph = settings.graph(nodes, 1, loaded.locate)
    degrees = [len(neighbours) for neighbours in graph.neighbours]
    assert len(degrees) == nodes and sum(degrees) == 2 * graph.edge_count
    assert max(degrees) <= settings.max_neighbours(nodes) < nodes
    if kind.startswith(("complete", "random-regular", "grid", "ring")):
        assert max(degrees) == settings.max_neighbours(nodes)
    if kind.startswith(("random", "watts", "barabasi")):
        assert 0.95 <= settings.estimate_edges(nodes) / graph.edge_count < 1.6

    is_large_clique = kind == "complete" and nodes > MAX_CIRCLE_NODES
    assert len(set(graph.edges())) == (0 if is_large_clique else graph.edge_count)
    positions = np.array(layout(graph, 1))
    assert np.isfinite(positions).all() and len(np.unique(positions, axis=0)) == nodes


@pytest.mark.parametrize(
    ("grid", "corner"), [("grid", [1, 4]), ("grid, rows: 2", [1, 6]), ("grid, columns: 2", [1, 2])]
)
def test_grid_has_the_requested_shape_and_its_edges_have_length_one(scenario, grid, corner):
    graph = plan_cluster(scenario("nodes=12", f"topology={{kind: {grid}}}")).graph
    assert list(graph.neighbours[0]) == corner
    assert {np.hypot(*(graph.positions[a] - graph.positions[b])) for a, b in graph.edges()} == {1}
