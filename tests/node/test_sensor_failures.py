"""Tests for how a failing sensor appears on other nodes, in virtual time."""

from __future__ import annotations

import math
from typing import Any

import pytest

from priomon_core.metrics import BUILT_IN
from priomon_node.cluster.views import describe_nodes
from tests.support.virtual_cluster import PERIOD_SECONDS, VirtualCluster

NEWS = 10 * PERIOD_SECONDS  # seconds until everybody has heard
SILENCES = {metric.name: metric.longest_silence for metric in BUILT_IN}


@pytest.fixture
def cluster(virtual_loop: Any) -> VirtualCluster:
    """Return four agents that know each other."""
    agents = VirtualCluster(virtual_loop)
    agents.start(*(f"n{i}" for i in range(4)))
    agents.until(agents.all_alive, 20 * PERIOD_SECONDS)
    return agents


def readings(cluster: VirtualCluster, name: str, metric: str) -> list[Any]:
    """Return each agent's view of one metric of one node."""
    return [describe_nodes(agent, name)[0]["metrics"][metric] for agent in cluster.agents.values()]


def test_all_nodes_know_how_long_a_metric_has_been_missing(cluster: VirtualCluster) -> None:
    cluster.values["n1"] = (math.nan, 40.0, 2e5, 70.0)
    failed = cluster.loop.now
    cluster.wait(100)
    cluster.start("n4")
    cluster.until(cluster.all_alive, 20 * PERIOD_SECONDS)
    for cpu, memory in zip(
        readings(cluster, "n1", "cpu"), readings(cluster, "n1", "memory"), strict=True
    ):
        assert cpu["value"] is cpu["low"] is None
        assert 0 <= cluster.loop.now - failed - cpu["missing_seconds"] <= SILENCES["cpu"] + NEWS
        assert memory["value"] == 40 and memory["missing_seconds"] is None
    del cluster.values["n1"]
    cluster.until(lambda: all(cpu["value"] == 12 for cpu in readings(cluster, "n1", "cpu")), NEWS)


def test_metric_failing_since_startup_is_shown_as_missing_only_if_it_is_expected(
    cluster: VirtualCluster,
) -> None:
    cluster.values["n4"] = (math.inf, 40.0, math.nan, 70.0)
    cluster.start("n4")
    cluster.until(cluster.all_alive, 20 * PERIOD_SECONDS)
    cluster.wait(5 + NEWS)
    for agent in cluster.agents.values():
        (node,) = describe_nodes(agent, "n4")
        assert node["metrics"].keys() == {"cpu", "memory", "storage"}
        assert node["metrics"]["cpu"]["missing_seconds"] >= 5


def test_failed_sample_clears_all_values(cluster: VirtualCluster) -> None:
    cluster.values["n1"] = (-1.0, 40.0, 2e5, 70.0)
    cluster.wait(5 + NEWS)
    for metric in SILENCES:
        assert all(reading["value"] is None for reading in readings(cluster, "n1", metric))


def test_each_value_has_its_own_age(cluster: VirtualCluster) -> None:
    for second in range(100):
        # Only network changes, all the time.
        cluster.values["n1"] = (12.0, 40.0, 2e5 * 4 ** (second % 2), 70.0)
        cluster.wait(1)
    ages = {
        metric: [reading["age_seconds"] for reading in readings(cluster, "n1", metric)]
        for metric in SILENCES
    }
    assert all(max(ages[metric]) <= silence + NEWS for metric, silence in SILENCES.items())
    assert max(ages["network"]) <= 1 + NEWS
    assert max(*ages["memory"], *ages["storage"]) > 10
