"""Tests for agents that all start at once behind slow lines, and join through two seeds."""

from __future__ import annotations

import pytest

from priomon_core.events import Died
from tests.support.slow_network import SlowNetwork


@pytest.mark.verify
def test_all_nodes_join_through_overloaded_seeds():
    network = SlowNetwork(size=20, rate=1000, seed=3)
    network.run_until(90)
    assert {node.replica.roster_size for node in network.nodes.values()} == {20}
    assert network.count_events(Died) == 0


KNOWS_ONLY_ITS_SEED = pytest.mark.xfail(
    strict=True, reason="a node with one peer waits only 3 s for it; see congestion.md's limits"
)


@pytest.mark.parametrize("seed", [2, 3, 19, pytest.param(6, marks=KNOWS_ONLY_ITS_SEED)])
def test_joining_node_does_not_declare_its_overloaded_seed_dead(seed):
    network = SlowNetwork(size=20, rate=1000, seed=seed)
    network.run_until(20)
    assert network.count_events(Died) == 0


@pytest.mark.parametrize("seed", [2, 9])
def test_small_cluster_behind_16_second_queues_declares_no_node_dead(seed):
    network = SlowNetwork(size=4, rate=250, seed=seed)
    network.run_until(60)
    assert network.count_events(Died) == 0
