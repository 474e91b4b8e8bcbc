"""Tests for agents that all start at once behind slow lines, and join through two seeds."""

from __future__ import annotations

import pytest

from priomon_core.config import SECOND
from priomon_core.events import Died, Suspected
from tests.support.core_cluster import CoreCluster
from tests.support.slow_network import SlowNetwork


@pytest.mark.verify
def test_all_nodes_join_through_overloaded_seeds():
    network = SlowNetwork(size=20, rate=1000, seed=3)
    network.run_until(90)
    assert {node.replica.roster_size for node in network.nodes.values()} == {20}
    assert network.count_events(Died) == 0


@pytest.mark.verify
def test_joining_nodes_rarely_declare_their_overloaded_seed_dead():
    bad_seeds = []
    for seed in range(12):
        network = SlowNetwork(size=20, rate=1000, seed=seed)
        network.run_until(20)
        if network.count_events(Died):
            bad_seeds.append(seed)
    assert len(bad_seeds) <= 1


@pytest.mark.parametrize(("age", "timeout"), [(2, 18), (12, 3)])
def test_node_waits_longer_for_its_only_peer_while_it_joins(age, timeout):
    cluster = CoreCluster(2)
    cluster.run(age)
    cluster.crash("n0")
    cluster.run(25)
    ((_, suspected),), ((_, died),) = cluster.events(Suspected), cluster.events(Died)
    assert died.at - suspected.at == timeout * SECOND


@pytest.mark.parametrize("seed", [2, 9])
def test_small_cluster_behind_16_second_queues_declares_no_node_dead(seed):
    network = SlowNetwork(size=4, rate=250, seed=seed)
    network.run_until(60)
    assert network.count_events(Died) == 0
