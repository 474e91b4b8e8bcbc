"""The memory that a run without replicas is expected to need."""

import pytest

from priomon_sim.runner.lean_build import estimate_memory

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
