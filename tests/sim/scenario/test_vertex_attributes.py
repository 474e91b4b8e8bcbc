"""Bandwidths on a graph's vertices, and the conditions that the summary states."""

import networkx as nx
import pytest

from priomon import PriomonError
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
def test_bandwidths_of_a_file_apply_on_request(topology, protocol):
    assert delays_of(topology, protocol) == [0.05, 0.05]
    assert delays_of(topology | {"vertex_attributes": True}, protocol) == [0.15, 0.05]


def test_attribute_of_a_networkx_graph_can_have_any_name():
    graph = nx.path_graph(2)
    graph.nodes[0]["speed"] = 80
    assert delays_of({"graph": graph, "vertex_attributes": {"download": "speed kbit/s"}}) == [
        0,
        0.1,
    ]


def test_summary_names_unused_bandwidths_and_the_latency_of_the_edges(topology):
    text = describe(nodes=2, topology=topology)
    assert "and 50 ms of latency (" in text
    assert "vertex attributes were ignored: host_bandwidth_down, host_bandwidth_up" in text
    text = describe(nodes=2, topology=topology | {"vertex_attributes": True})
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
        ({"vertex_attributes": True, "role": "underlay"}, "only applies with role: overlay"),
    ],
)
def test_request_that_cannot_take_effect_is_refused(topology, options, message):
    with pytest.raises(PriomonError, match=message):
        describe(nodes=2, topology=topology | options)
