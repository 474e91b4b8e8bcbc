"""Topologies: their shape, determinism, hop counts, layouts and error messages."""

from pathlib import Path
from typing import Any

import networkx as nx
import numpy as np
import pytest
from pydantic import TypeAdapter

from priomon_core.errors import SettingError
from priomon_sim.network.conditions import IDEAL_LINK
from priomon_sim.network.route_table import RouteTable
from priomon_sim.network.topology import (
    MAX_CIRCLE_NODES,
    Graph,
    TopologyError,
    check_connected,
    layout,
)
from priomon_sim.scenario.graph_import import read_graph
from priomon_sim.scenario.topology import BaseTopology, Topology

SHAPE: TypeAdapter[BaseTopology] = TypeAdapter(Topology)


def build(kind: str, nodes: int, seed: int, **parameters: Any) -> Graph:
    """Return the graph of a topology, given as in a scenario."""
    return SHAPE.validate_python({"kind": kind, **parameters}).graph(nodes, seed, Path)


GENERATED: list[tuple[str, dict[str, Any]]] = [
    ("complete", {}),
    ("random-regular", {"degree": 4}),
    ("watts-strogatz", {"degree": 4, "rewire": 0.2}),
    ("barabasi-albert", {"attach": 2}),
    ("grid", {}),
    ("random-geometric", {"radius": 0.4}),
    ("star", {}),
    ("ring", {}),
]
SEEDED = ["random-regular", "watts-strogatz", "barabasi-albert", "random-geometric"]


@pytest.mark.parametrize(("kind", "parameters"), GENERATED)
def test_graph_is_symmetric_sorted_and_deterministic(kind: str, parameters: dict[str, Any]) -> None:
    first, again, other = (build(kind, 60, seed, **parameters).neighbours for seed in (1, 1, 2))
    assert len(first) == 60
    assert first == again
    assert (first != other) == (kind in SEEDED)
    assert all(node not in row and [*row] == sorted(row) for node, row in enumerate(first))
    assert all(node in first[other] for node, row in enumerate(first) for other in row)


@pytest.mark.parametrize(("kind", "parameters"), GENERATED)
def test_hop_counts_match_networkx(kind: str, parameters: dict[str, Any]) -> None:
    graph = build(kind, 60, 3, **parameters)
    expected = np.full((60, 60), 65535)
    for source, lengths in nx.all_pairs_shortest_path_length(nx.Graph(graph.edges())):
        for target, length in lengths.items():
            expected[source, target] = length
    hops, nodes = RouteTable(graph.neighbours, IDEAL_LINK, {}).hops, range(len(expected))
    assert np.array_equal([[hops(a, b) for b in nodes] for a in nodes], expected)


@pytest.mark.parametrize(("kind", "parameters"), GENERATED)
def test_layout_is_deterministic_normalised_and_has_no_overlaps(
    kind: str, parameters: dict[str, Any]
) -> None:
    graph = build(kind, 60, 3, **parameters)
    positions = layout(graph, 5)
    assert positions == layout(graph, 5)
    assert np.abs(positions).max() == pytest.approx(1.0)
    assert len(set(positions)) == 60


@pytest.mark.parametrize(("nodes", "degree", "seeds"), [(10, 8, 60), (60, 4, 20), (1000, 16, 2)])
def test_random_regular_graph_matches_networkx(nodes: int, degree: int, seeds: int) -> None:
    for seed in range(seeds):
        expected = nx.random_regular_graph(degree, nodes, seed=seed)
        assert build("random-regular", nodes, seed, degree=degree).neighbours == [
            sorted(expected[node]) for node in range(nodes)
        ]


def test_large_random_graph_is_laid_out_by_distance_from_node_0() -> None:
    graph = build("random-regular", MAX_CIRCLE_NODES + 10, 1, degree=5)
    assert graph.positions is not None
    by_radius = np.argsort(np.hypot(*graph.positions.T)).tolist()
    assert by_radius[0] == 0
    assert sorted(by_radius[1:6]) == graph.neighbours[0]


def test_layout_places_neighbours_close_together() -> None:
    graph = build("watts-strogatz", 200, 1, degree=4, rewire=0.02)
    positions = np.array(layout(graph, 1))
    distances = np.hypot(*(positions[:, None] - positions[None]).T)
    linked = np.array([distances[a, b] for a, b in graph.edges()])
    assert linked.mean() < distances.mean() / 3


def test_layout_separates_nodes_with_identical_neighbours() -> None:
    positions = np.array(
        layout(Graph.from_edges(63, nx.complete_bipartite_graph(3, 60).edges()), 1)
    )
    distances = np.hypot(*(positions[:, None] - positions[None]).T)
    assert distances[np.triu_indices(63, 1)].min() > 0.03


def test_layout_of_a_disconnected_graph_is_finite() -> None:
    graph = Graph.from_edges(34, nx.disjoint_union(nx.path_graph(30), nx.path_graph(4)).edges())
    assert np.isfinite(layout(graph, 1)).all()


def test_large_complete_graph_is_drawn_as_a_disc_without_edges() -> None:
    graph = build("complete", MAX_CIRCLE_NODES + 1, 0)
    distances = np.hypot(
        *(np.array(layout(graph, 0))[:, None] - np.array(layout(graph, 0))[None]).T
    )
    assert distances[np.triu_indices(MAX_CIRCLE_NODES + 1, 1)].min() > 1 / np.sqrt(MAX_CIRCLE_NODES)
    assert [*graph.edges()] == []
    assert graph.edge_count == MAX_CIRCLE_NODES * (MAX_CIRCLE_NODES + 1) // 2


def test_star_layout_centres_the_hub() -> None:
    hub, *rim = layout(build("star", 9, 0), 0)
    assert np.hypot(*hub) < 1e-9
    assert np.allclose(np.hypot(*np.array(rim).T), 1.0)


@pytest.mark.parametrize(
    ("nodes", "sides", "shape"),
    [
        (90, {}, (9, 10)),
        (12, {"rows": 2}, (2, 6)),
        (12, {"columns": 4}, (3, 4)),
        (2, {}, (1, 2)),
    ],
)
def test_grid_has_the_given_sides_or_is_nearly_square(
    nodes: int, sides: dict[str, int], shape: tuple[int, int]
) -> None:
    graph = build("grid", nodes, 0, **sides)
    assert nx.is_isomorphic(nx.Graph(graph.edges()), nx.grid_2d_graph(*shape))
    assert graph.positions is not None
    assert {tuple(place) for place in graph.positions.tolist()} == {
        (c, -r) for r in range(shape[0]) for c in range(shape[1])
    }


def test_geometric_nodes_are_linked_exactly_within_the_radius() -> None:
    graph = build("random-geometric", 40, 2, radius=0.3)
    place = graph.positions
    assert place is not None
    for a in range(40):
        for b in range(a):
            assert (a in graph.neighbours[b]) == (np.hypot(*(place[a] - place[b])) <= 0.3)


@pytest.mark.parametrize(
    ("kind", "nodes", "parameters", "message"),
    [
        (
            "random-regular",
            9,
            {"degree": 3},
            "topology.degree: found 3 for 9 nodes; degree times nodes must be even",
        ),
        ("random-regular", 4, {"degree": 4}, "less than the number of nodes"),
        ("watts-strogatz", 4, {"degree": 4}, "less than the number of nodes"),
        ("barabasi-albert", 9, {"attach": 9}, "less than the number of nodes"),
        ("grid", 997, {}, "use 992 or 999 nodes"),
        ("grid", 10, {"rows": 3}, "expected a divisor of the number of nodes"),
        ("grid", 10, {"rows": 3, "columns": 3}, "product must be the number of nodes"),
    ],
)
def test_parameters_that_conflict_with_the_node_count_are_refused(
    kind: str, nodes: int, parameters: dict[str, Any], message: str
) -> None:
    with pytest.raises(SettingError, match=message):
        build(kind, nodes, 0, **parameters)


def test_disconnected_graph_error_names_the_smallest_component() -> None:
    graph = Graph.from_edges(7, nx.disjoint_union(nx.path_graph(5), nx.path_graph(2)).edges())
    with pytest.raises(TopologyError, match=r"2 disconnected parts, .* only nodes 5, 6;"):
        check_connected(graph, allow=False)
    check_connected(graph, allow=True)
    check_connected(build("ring", 5, 0), allow=False)
    assert RouteTable(graph.neighbours, IDEAL_LINK, {}).hops(0, 6) == 65535


def test_edge_list_accepts_numbers_and_names(tmp_path: Path) -> None:
    path = tmp_path / "links.txt"
    path.write_text("# a comment\n2 0\n\n0 1  # another\n")
    assert read_graph(path, 3).neighbours == [[1, 2], [0], [0]]
    path.write_text("berlin paris\nparis rome\n")
    assert read_graph(path, 3).neighbours == [[1], [0, 2], [1]]


def test_graphml_keeps_edges_and_positions(tmp_path: Path) -> None:
    path = tmp_path / "sites.graphml"
    graph = nx.DiGraph([("a", "b"), ("b", "a"), ("b", "c")])
    for at, name in enumerate(graph):
        graph.nodes[name].update(x=float(at), y=0.5)
    nx.write_graphml(graph, path)
    read = read_graph(path, 3)
    assert read.neighbours == [[1], [0, 2], [1]]
    assert layout(read, 0) == [(-1.0, 0.0), (0.0, 0.0), (1.0, 0.0)]


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        (
            "links.txt",
            b"0 1\n1 2 x\n",
            r"links\.txt:2: found 3 words, expected the names of two nodes",
        ),
        ("links.txt", b"0 1\n", "found 2 nodes, expected 3"),
        ("links.txt", b"0 1\n\x81 2\n", "save the file as UTF-8"),
        ("g.graphml", b"<graphml>\n<graph\n", r"g\.graphml:2: not XML"),
        ("g.graphml", b"<html/>", "not GraphML"),
        (
            "g.graphml",
            b'<graphml xmlns="http://graphml.graphdrawing.org/xmlns"><key id="k" for="node" '
            b'attr.name="x" attr.type="string"/>'
            b'<graph edgedefault="undirected"><node id="n"><data '
            b'key="k">here</data></node></graph></graphml>',
            "node 1 has an x or y that is not a number",
        ),
    ],
)
def test_invalid_graph_file_is_refused_with_its_location(
    tmp_path: Path, name: str, content: bytes, message: str
) -> None:
    (tmp_path / name).write_bytes(content)
    with pytest.raises(TopologyError, match=message):
        read_graph(tmp_path / name, 3)


def test_missing_graph_file_is_named_in_the_error(tmp_path: Path) -> None:
    with pytest.raises(TopologyError, match=r"none\.graphml: cannot be read"):
        read_graph(tmp_path / "none.graphml", 3)
