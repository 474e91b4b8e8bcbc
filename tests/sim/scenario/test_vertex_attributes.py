"""Bandwidths on a graph's vertices, and the conditions that the summary states."""

import networkx as nx
import pytest

import priomon_sim as sim
from priomon import PriomonError
from priomon_sim.planning.plan import create_plan
from tests.support import bare
from tests.support.probing import Probe, ReplicaProbe, Send, measure_delays

SHADOW = """graph [
  node [ id 0 host_bandwidth_up "80 Kbit" host_bandwidth_down "1 Gbit" ]
  node [ id 1 host_bandwidth_up "1 Gibit" host_bandwidth_down "1 Gbit" ]
  edge [ source 0 target 1 latency "50 ms" ]
]"""


@pytest.fixture
def topology(tmp_path):
    (tmp_path / "it.gml").write_text(SHADOW)
    return {"kind": "file", "path": str(tmp_path / "it.gml"), "edge_attributes": True}


def describe(**settings):
    return repr(bare.run(duration=1, quiet=True, **settings))


def delays_of(topology, protocol=Probe):
    sends = [Send(1, 0, 1, 1000), Send(2, 1, 0, 1000)]
    return pytest.approx(measure_delays(sends, protocol, nodes=2, topology=topology), abs=0.005)


@pytest.mark.parametrize("protocol", [Probe, ReplicaProbe])
def test_bandwidths_of_a_file_apply_by_default(topology, protocol):
    assert delays_of(topology, protocol) == [0.15, 0.05]
    assert delays_of(topology | {"vertex_attributes": False}, protocol) == [0.05, 0.05]


@pytest.mark.parametrize("stored_format", [1, 2])
def test_stored_scenario_uses_them_only_on_request(topology, stored_format):
    for options, lines in (({}, 0), ({"vertex_attributes": True}, 4)):
        scenario = sim.load(
            nodes=2, duration=1, topology=topology | options, stored_format=stored_format
        )
        assert len(create_plan(scenario).network.lines) == lines


def test_graph_without_bandwidths_is_not_said_to_have_them():
    assert "bandwidths by node" not in describe(topology=nx.path_graph(2))


def test_bandwidth_without_a_unit_gets_advice_that_works():
    graph = nx.path_graph(2)
    graph.nodes[0]["upload"] = 80
    with pytest.raises(PriomonError, match=r"`vertex_attributes: \{upload: upload UNIT\}`"):
        describe(topology=graph)
    assert delays_of({"graph": graph, "vertex_attributes": {"upload": "upload kbit/s"}}) == [0.1, 0]


def test_attribute_of_a_networkx_graph_can_have_any_name():
    graph = nx.path_graph(2)
    graph.nodes[0]["speed"] = 80
    assert delays_of({"graph": graph, "vertex_attributes": {"download": "speed kbit/s"}}) == [
        0,
        0.1,
    ]


def test_summary_names_unused_bandwidths_and_the_latency_of_the_edges(topology):
    text = describe(nodes=2, topology=topology | {"vertex_attributes": False})
    assert "and 50 ms of latency (" in text
    assert "vertex attributes were ignored: host_bandwidth_down, host_bandwidth_up" in text
    text = describe(nodes=2, topology=topology)
    assert "bandwidths by node" in text and "ignored" not in text


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"topology": {"kind": "ring", "role": "underlay", "hop_latency": "7 ms"}}, "7 ms"),
        (
            {"topology": {"kind": "sites", "remote": [{"nodes": 2, "latency": 0.3}]}},
            "1 ms to 300 ms",
        ),
        ({"network": {"links": [{"from": "*", "to": "*", "latency": "9 ms"}]}}, "9 ms"),
    ],
)
def test_summary_states_the_latency_that_was_used(settings, expected):
    assert f"and {expected} of latency" in describe(nodes=4, **settings)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"vertex_attributes": {"upload": "up"}}, "no vertex has the attribute 'up'"),
        ({"role": "underlay"}, "only applies with role: overlay"),
    ],
)
def test_request_that_cannot_take_effect_is_refused(topology, options, message):
    with pytest.raises(PriomonError, match=message):
        describe(nodes=2, topology=topology | options)
