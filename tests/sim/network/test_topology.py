"""Graphs: their shape, their determinism, their distances and what bad ones are told."""

from pathlib import Path
from typing import Any

import networkx as nx
import numpy as np
import pytest
from pydantic import TypeAdapter

from priomon_core.errors import SettingError
from priomon_sim.network.topology import (
    MAX_CIRCLE_NODES,
    Graph,
    TopologyError,
    check_connected,
    hop_counts,
    layout,
    read_graph,
)
from priomon_sim.scenario.topology import BaseTopology, Topology

SHAPE: TypeAdapter[BaseTopology] = TypeAdapter(Topology)


def build(kind: str, nodes: int, seed: int, **parameters: Any) -> Graph:
    """The graph of a topology as it stands in a scenario."""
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
def test_a_graph_is_a_function_of_kind_parameters_and_seed(
    kind: str, parameters: dict[str, Any]
) -> None:
    first, again, other = (build(kind, 60, seed, **parameters).neighbours for seed in (1, 1, 2))
    assert len(first) == 60
    assert first == again
    assert (first != other) == (kind in SEEDED)
    assert all(node not in row and [*row] == sorted(row) for node, row in enumerate(first))
    assert all(node in first[other] for node, row in enumerate(first) for other in row)


@pytest.mark.parametrize(("kind", "parameters"), GENERATED)
def test_hops_are_the_shortest_paths(kind: str, parameters: dict[str, Any]) -> None:
    graph = build(kind, 60, 3, **parameters)
    expected = np.full((60, 60), 65535)
    for source, lengths in nx.all_pairs_shortest_path_length(nx.Graph(graph.edges())):
        for target, length in lengths.items():
            expected[source, target] = length
    assert hop_counts(graph).dtype == np.uint16
    assert np.array_equal(hop_counts(graph), expected)


@pytest.mark.parametrize(("kind", "parameters"), GENERATED)
def test_a_layout_is_repeatable_fits_and_keeps_nodes_apart(
    kind: str, parameters: dict[str, Any]
) -> None:
    graph = build(kind, 60, 3, **parameters)
    places = layout(graph, 5)
    assert places == layout(graph, 5)
    assert np.abs(places).max() == pytest.approx(1.0)
    assert len(set(places)) == 60


@pytest.mark.parametrize(("nodes", "degree", "seeds"), [(10, 8, 60), (60, 4, 20), (1000, 16, 2)])
def test_random_regular_graphs_are_those_of_networkx(nodes: int, degree: int, seeds: int) -> None:
    for seed in range(seeds):
        expected = nx.random_regular_graph(degree, nodes, seed=seed)
        assert build("random-regular", nodes, seed, degree=degree).neighbours == [
            sorted(expected[node]) for node in range(nodes)
        ]


def test_a_large_random_graph_is_a_disc_with_node_0_in_the_middle_and_its_neighbours_around_it() -> (
    None
):
    graph = build("random-regular", MAX_CIRCLE_NODES + 10, 1, degree=5)
    assert graph.positions is not None
    from_the_middle = np.argsort(np.hypot(*graph.positions.T)).tolist()
    assert from_the_middle[0] == 0
    assert sorted(from_the_middle[1:6]) == graph.neighbours[0]


def test_a_layout_puts_linked_nodes_nearer_than_others() -> None:
    graph = build("watts-strogatz", 200, 1, degree=4, rewire=0.02)
    places = np.array(layout(graph, 1))
    apart = np.hypot(*(places[:, None] - places[None]).T)
    linked = np.array([apart[a, b] for a, b in graph.edges()])
    assert linked.mean() < apart.mean() / 3


def test_a_layout_parts_nodes_that_have_the_same_neighbours() -> None:
    places = np.array(layout(Graph.from_edges(63, nx.complete_bipartite_graph(3, 60).edges()), 1))
    apart = np.hypot(*(places[:, None] - places[None]).T)
    assert apart[np.triu_indices(63, 1)].min() > 0.03


def test_a_layout_of_a_graph_in_parts_is_finite() -> None:
    graph = Graph.from_edges(34, nx.disjoint_union(nx.path_graph(30), nx.path_graph(4)).edges())
    assert np.isfinite(layout(graph, 1)).all()


def test_a_large_complete_graph_is_a_disc_of_nodes_without_edges() -> None:
    graph = build("complete", MAX_CIRCLE_NODES + 1, 0)
    apart = np.hypot(*(np.array(layout(graph, 0))[:, None] - np.array(layout(graph, 0))[None]).T)
    assert apart[np.triu_indices(MAX_CIRCLE_NODES + 1, 1)].min() > 1 / np.sqrt(MAX_CIRCLE_NODES)
    assert [*graph.edges()] == []
    assert graph.edge_count == MAX_CIRCLE_NODES * (MAX_CIRCLE_NODES + 1) // 2


def test_the_star_has_its_hub_in_the_middle_of_its_picture() -> None:
    hub, *rim = layout(build("star", 9, 0), 0)
    assert np.hypot(*hub) < 1e-9
    assert np.allclose(np.hypot(*np.array(rim).T), 1.0)


@pytest.mark.parametrize(
    ("nodes", "sides", "shape"),
    [
        (1000, {}, (25, 40)),
        (12, {"rows": 2}, (2, 6)),
        (12, {"columns": 4}, (3, 4)),
        (2, {}, (1, 2)),
    ],
)
def test_grid_has_the_sides_asked_for_or_the_most_square_ones(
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
    ("kind", "nodes", "parameters", "said"),
    [
        (
            "random-regular",
            9,
            {"degree": 3},
            "topology.degree: found 3 for 9 nodes, expected an even product",
        ),
        ("random-regular", 4, {"degree": 4}, "fewer neighbours than the 4 nodes"),
        ("watts-strogatz", 4, {"degree": 4}, "fewer neighbours than the 4 nodes"),
        ("barabasi-albert", 9, {"attach": 9}, "fewer links than the 9 nodes"),
        ("grid", 997, {}, "992 or 999 would"),
        ("grid", 10, {"rows": 3}, "expected a divisor of 10"),
        ("grid", 10, {"rows": 3, "columns": 3}, "expected a product of 10"),
    ],
)
def test_parameters_that_do_not_fit_are_refused(
    kind: str, nodes: int, parameters: dict[str, Any], said: str
) -> None:
    with pytest.raises(SettingError, match=said):
        build(kind, nodes, 0, **parameters)


def test_a_graph_in_parts_is_refused_unless_allowed() -> None:
    graph = Graph.from_edges(7, nx.disjoint_union(nx.path_graph(5), nx.path_graph(2)).edges())
    with pytest.raises(TopologyError, match="2 parts, one of them only nodes 5, 6;"):
        check_connected(graph, allow=False)
    check_connected(graph, allow=True)
    check_connected(build("ring", 5, 0), allow=False)
    assert hop_counts(graph)[0, 6] == 65535


def test_an_edge_list_keeps_numbers_and_numbers_names(tmp_path: Path) -> None:
    path = tmp_path / "links.txt"
    path.write_text("# a comment\n2 0\n\n0 1  # another\n")
    assert read_graph(path, 3).neighbours == [[1, 2], [0], [0]]
    path.write_text("berlin paris\nparis rome\n")
    assert read_graph(path, 3).neighbours == [[1], [0, 2], [1]]


def test_graphml_keeps_links_and_places(tmp_path: Path) -> None:
    path = tmp_path / "sites.graphml"
    graph = nx.DiGraph([("a", "b"), ("b", "a"), ("b", "c")])
    for at, name in enumerate(graph):
        graph.nodes[name].update(x=float(at), y=0.5)
    nx.write_graphml(graph, path)
    read = read_graph(path, 3)
    assert read.neighbours == [[1], [0, 2], [1]]
    assert layout(read, 0) == [(-1.0, 0.0), (0.0, 0.0), (1.0, 0.0)]


@pytest.mark.parametrize(
    ("name", "content", "said"),
    [
        (
            "links.txt",
            b"0 1\n1 2 x\n",
            r"links\.txt:2: found 3 words, expected the names of two nodes",
        ),
        ("links.txt", b"0 1\n", "found 2 nodes, expected 3"),
        ("links.txt", b"0 1\n\xff 2\n", "byte 4 is not UTF-8"),
        ("g.graphml", b"<graphml>\n<graph\n", r"g\.graphml:2: not XML"),
        ("g.graphml", b"<html/>", "not GraphML"),
        (
            "g.graphml",
            b'<graphml xmlns="http://graphml.graphdrawing.org/xmlns"><key id="k" for="node" '
            b'attr.name="x" attr.type="string"/>'
            b'<graph edgedefault="undirected"><node id="n"><data '
            b'key="k">here</data></node></graph></graphml>',
            "node 1 has a place that is no number",
        ),
    ],
)
def test_a_bad_file_is_refused_with_its_place(
    tmp_path: Path, name: str, content: bytes, said: str
) -> None:
    (tmp_path / name).write_bytes(content)
    with pytest.raises(TopologyError, match=said):
        read_graph(tmp_path / name, 3)


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(TopologyError, match=r"none\.graphml: cannot be read"):
        read_graph(tmp_path / "none.graphml", 3)
