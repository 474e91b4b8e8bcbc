"""What a graph file loses, or means unexpectedly, gets a note or an error with the cause."""

import networkx as nx
import pytest

from priomon_sim.network.topology import TopologyError, check_connected
from priomon_sim.scenario.graph_import import DEFAULT_ATTRIBUTES, read_graph


@pytest.mark.parametrize(
    ("more", "has_note"),
    [("a,b,11,2\nb,a,900,3\n", True), ("b,a,10,2\n", False), ("", False)],
    ids=["log of pings", "both directions", "once"],
)
def test_repeated_pair_gets_a_note_if_a_used_value_is_lost(tmp_path, more, has_note):
    (tmp_path / "pings.csv").write_text(f"from,to,latency,time\na,b,10,1\nb,c,10,1\n{more}")
    notes = read_graph(tmp_path / "pings.csv", 3, {"latency": "latency ms"}).notes
    assert any("repeated with other values (2 times)" in note for note in notes) is has_note
    assert any("repeated" in note for note in notes) is has_note


def draw(tmp_path, graph):
    nx.write_graphml(graph, tmp_path / "drawn.graphml")
    return tmp_path / "drawn.graphml"


def test_error_about_parts_names_the_directions_if_they_are_the_cause(tmp_path):
    path = draw(tmp_path, nx.path_graph(3, nx.DiGraph))
    check_connected(read_graph(path, 3), allow=False)
    with pytest.raises(TopologyError, match=r"directions apply.*edgedefault"):
        check_connected(read_graph(path, 3, DEFAULT_ATTRIBUTES), allow=False)
    with pytest.raises(TopologyError, match="add links, use another seed"):
        apart = draw(tmp_path, nx.DiGraph([(0, 1), (1, 0), (2, 3), (3, 2)]))
        check_connected(read_graph(apart, 4, DEFAULT_ATTRIBUTES), allow=False)


def test_ring_of_arrows_gets_a_note(tmp_path):
    graph = read_graph(draw(tmp_path, nx.cycle_graph(3, nx.DiGraph)), 3, DEFAULT_ATTRIBUTES)
    assert graph.notes == ["the file marks links as directed, so 3 carry datagrams only one way"]


def test_mixed_directions_are_named(tmp_path):
    path = draw(tmp_path, nx.path_graph(3))
    path.write_text(path.read_text().replace("<edge ", '<edge directed="true" ', 1))
    with pytest.raises(TopologyError, match="both directed and undirected"):
        read_graph(path, 3)
