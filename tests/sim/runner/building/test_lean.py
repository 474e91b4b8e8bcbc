"""The memory that a run without replicas is expected to need."""

import pytest

import priomon_sim as sim
from priomon_sim.runner.building.lean import estimate_memory

ARRAY = "gossip.strategy=examples.epidemics:Push"
CRASH = "faults=[{kind: crash, at: 1 s, nodes: node1}]"


@pytest.mark.parametrize(
    ("setting", "bytes_per_node"),
    [
        ("gossip.fanout=2", 50),  # one more message in flight
        (CRASH, 300),
    ],
)
def test_estimate_grows_with_the_features_of_the_scenario(scenario, setting, bytes_per_node):
    base = ARRAY, "nodes=1000", "network.latency=1 ms"
    extra = estimate_memory(scenario(*base, setting)) - estimate_memory(scenario(*base))
    assert extra / 1000 == pytest.approx(bytes_per_node, rel=0.01)


class Lean(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        for peer in peers if self.now == 0 else ():
            self.send(peer, None, size=1)
        self.record_value("cpu", self.measured["cpu"])

    def received(self, peer, message):
        self.record_value("delay", self.now / 1e6)


def estimate(nodes=1000, **settings):
    """Return the bytes per node of a run of ten rounds with a `Protocol` without replicas."""
    defaults = {"gossip": {"strategy": Lean}, "network": {"latency": "0 s"}}
    return estimate_memory(sim.load(nodes=nodes, duration="10 s", **defaults | settings)) / nodes


REGULAR = {"kind": "random-regular", "degree": 4}
LIMITED = {"latency": "0 s", "bandwidth": "1 Mbit/s"}


@pytest.mark.parametrize(
    ("settings", "bytes_per_node"),
    [
        ({"network": {"latency": "3 s"}}, 3 * 300),  # three more rounds in flight
        ({"topology": REGULAR}, 2 * 1000),
        ({"topology": REGULAR, "nodes": 10_000}, 2 * 1000),
        ({"topology": REGULAR, "nodes": 10_001}, 2 * 100),  # generated without networkx
        ({"topology": REGULAR | {"role": "underlay"}}, 2 * 1000 + 2 * 1000),  # a row of hop counts
        ({"network": LIMITED}, 10 * 96),  # a link for each message
        ({"network": LIMITED, "topology": REGULAR}, 2 * 1000 + 4 * 96),
    ],
)
def test_estimate_counts_messages_edges_and_links(settings, bytes_per_node):
    assert estimate(**settings) - estimate() == pytest.approx(bytes_per_node, abs=0.5)


def test_nodes_of_an_underlay_gossip_with_all_others_over_several_hops():
    run = sim.run(
        nodes=5,
        duration="2 s",
        gossip={"strategy": Lean, "fanout": 4, "sealed": True},
        topology={"kind": "ring", "role": "underlay"},
        network={"latency": "10 ms"},
        quiet=True,
    )
    assert [run.custom_measures["delay"][key] for key in ("count", "min", "max")] == [20, 10, 20]
    assert run.bytes_per_node_per_second == 4 * (1 + 28 + 33) / 2
    assert 0 <= run.custom_measures["cpu"]["min"] < run.custom_measures["cpu"]["max"] <= 100
