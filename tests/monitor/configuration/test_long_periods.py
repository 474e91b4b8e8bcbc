"""An agent accepts changes soon after a start, however long its gossip period is."""

import pytest

from tests.support.programs import Cluster


def apply(host, metric):
    """Set a metric's bound, and return how many seconds that took."""
    began = host.cluster.loop.time()
    host.expect("POST", "/v1/configuration", {"configuration": {"metrics": {metric: {"bound": 1}}}})
    return host.cluster.loop.time() - began


def export(host):
    return set(host.expect("GET", "/v1/configuration")["configuration"]["metrics"])


@pytest.mark.parametrize("period", [60, 10])
def test_newcomer_has_the_configuration_within_seconds_although_a_peer_crashes(period):
    with Cluster(period=period) as cluster:
        cluster.start("a", "b", "c")
        assert apply(cluster["a"], "cpu") < 15
        cluster.crash("c")
        cluster.start("new")
        assert apply(cluster["new"], "memory") < 15
        assert export(cluster["new"]) == {"cpu", "memory"}


def test_newcomer_whose_first_datagram_is_lost_tries_again():
    with Cluster(period=60) as cluster:
        cluster.start("a")
        apply(cluster["a"], "cpu")
        cluster.isolate("new")
        cluster.start("new")
        cluster.wait(2)
        cluster.isolate()
        assert export(cluster["new"]) == {"cpu"}


def test_first_machine_after_a_power_cut_is_ready_soon_after_the_others():
    with Cluster(period=60) as cluster:
        cluster.start("a", "b", "c")
        cluster.wait(15)
        cluster.stop("a")
        apply(cluster["b"], "cpu")
        cluster.power_cycle("a")
        cluster.wait(45)
        cluster.start("b", "c")
        assert apply(cluster["a"], "memory") < 15
        assert export(cluster["a"]) == {"cpu", "memory"}
