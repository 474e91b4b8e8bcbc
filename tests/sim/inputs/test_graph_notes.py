"""What a graph file loses, or means unexpectedly, gets a note or an error with the cause."""

import networkx as nx
import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_sim.network.topology import TopologyError, check_connected
from priomon_sim.planning.plan import create_plan
from priomon_sim.scenario.graph_import import DEFAULT_ATTRIBUTES, read_graph


def plan_latencies(tmp_path, rows, header="latency", attributes=None, **settings):
    """Return the latencies (ms) from a to b and back."""
    (tmp_path / "edges.csv").write_text("\n".join([f"source,target,{header}", *rows]))
    topology = {"kind": "file", "path": tmp_path / "edges.csv"}
    topology |= {} if attributes is None else {"edge_attributes": attributes}
    plan = create_plan(sim.load(nodes=2, duration=1, topology=topology, **settings))
    a, b = map(plan.names.index, "ab")
    return [plan.network.model(pair).latency[1] / 1e6 for pair in ((a, b), (b, a))]


@pytest.mark.parametrize(
    ("rows", "latencies"),
    [
        (["a,b,200 ms"], [200, 200]),
        (["b,a,200 ms", "a,b,"], [200, 200]),
        (["a,b,10 ms", "b,a,300 ms"], [10, 300]),
        (["a,b,10 ms", "a,b,0.01"], [10, 10]),
    ],
)
def test_values_apply_in_any_order_of_the_rows(tmp_path, rows, latencies):
    assert plan_latencies(tmp_path, rows) == plan_latencies(tmp_path, rows[::-1]) == latencies
    assert plan_latencies(tmp_path, rows, attributes=False) == [1, 1]


@pytest.mark.parametrize(
    ("header", "rows", "message", "as_stored"),
    [
        ("latency", ["a,b,10 ms", "a,b,900 ms"], "edge from a to b: found it more than", 900),
        ("latency", ["a,b,2"], "found 2 without a unit.*latency: latency UNIT", 2000),
        ("loss", ["a,b,1"], "found 1 without a unit", 1),
        ("Delay (ms)", ["a,b,20"], r"latency: delay \(ms\) ms", 1),
    ],
)
def test_doubtful_values_are_refused_unless_stored(tmp_path, header, rows, message, as_stored):
    with pytest.raises(PriomonError, match=message):
        plan_latencies(tmp_path, rows, header)
    assert plan_latencies(tmp_path, rows, header, stored_format=1) == [as_stored] * 2


@pytest.mark.parametrize("header", ["latency_ms", "Latency (ms)", "latency [ms]"])
def test_unit_in_the_name_of_an_attribute_applies_unless_stored(tmp_path, header):
    assert plan_latencies(tmp_path, ["a,b,20"], header) == [20, 20]
    assert plan_latencies(tmp_path, ["a,b,20"], header, stored_format=1) == [1, 1]


def test_advice_on_a_unit_works(tmp_path):
    attributes = {"latency": "delay (ms) ms"}
    assert plan_latencies(tmp_path, ["a,b,20"], "Delay (ms)", attributes) == [20, 20]


def test_parallel_edges_must_agree(tmp_path):
    graph = nx.MultiGraph([("a", "b", {"latency": "5 ms"}), ("b", "a", {"latency": "600 ms"})])
    with pytest.raises(TopologyError, match=r"from a to b.*different values of latency"):
        read_graph(draw(tmp_path, graph), 2, DEFAULT_ATTRIBUTES)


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
