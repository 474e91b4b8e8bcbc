"""Clusters in which firewalls keep some pairs of nodes apart."""

from itertools import product

import networkx as nx
import pytest

from priomon_core.config import SECOND
from priomon_core.events import Suspected
from priomon_core.reads import Level
from priomon_sim.invariants.firewalls import SHAPES
from tests.support.firewalls import FirewalledCluster, close_firewalls
from tests.support.long_periods import AlarmCluster

SIZE = 12
WITH_READS = {"queries": {"level": "majority", "after": 600}}  # the tests start their own


def settle(shape, size=SIZE, **settings):
    cluster = FirewalledCluster(shape, size, **settings)
    cluster.run(60 + 20 * settings.get("period", 1))
    return cluster


def count_links(cluster, node):
    return len(cluster.driver.nodes[node].strategy.links)


def read_majority(cluster, reader):
    driver = cluster.driver
    node = driver.nodes[reader]
    node.query(driver.nodes[0].replica.key, Level("majority"), SECOND, driver.now)
    for _ in range(5):
        driver.flush(reader)
        cluster.run(0.25)
        node.read(driver.now)
    (outcome,) = node.ended_reads()
    return outcome.met


def list_firewall_cases():
    """Yield all combinations. The first is essential: no other quick test opens a firewall."""
    for index, case in enumerate(product(SHAPES, [0, 20], [1, 10])):
        shape, rounds, period = case
        name = f"{shape}-{'closing later' if rounds else 'from the start'}-{period}"
        yield pytest.param(*case, id=name, marks=[] if index else pytest.mark.essential)


@pytest.mark.parametrize(("shape", "rounds", "period"), list(list_firewall_cases()))
def test_nodes_learn_the_firewalls_and_keep_their_promises(shape, rounds, period):
    cluster = settle(shape, rounds=rounds, period=period)
    for node in cluster.paths:
        assert set(cluster.reach(node).closed) == set(nx.non_neighbors(cluster.paths, node))
    assert cluster.take_verdicts() == []
    behind_firewalls = cluster.measure_traffic(100 * period)
    assert cluster.time_alarm(SIZE - 1) <= 1
    assert cluster.take_verdicts(Suspected) == []
    assert cluster.time_crash(SIZE - 2) <= 15 * period

    cluster.open_firewalls()
    cluster.run(130 * period)
    assert not any(cluster.reach(node).is_active for node in cluster.awake())
    assert max(count_links(cluster, node) for node in cluster.awake()) <= 3
    assert behind_firewalls <= 1.4 * cluster.measure_traffic(100 * period)


def test_majority_read_from_a_spoke_succeeds_until_the_spoke_is_cut_off():
    cluster = settle("hubs", **WITH_READS)
    assert read_majority(cluster, 5)
    cluster.cut_off([5])
    assert not read_majority(cluster, 5)


@pytest.mark.parametrize("hub", [0, 1])
def test_other_hub_takes_over(hub):
    cluster = settle("hubs", **WITH_READS)
    assert cluster.time_crash(hub) <= 15
    cluster.run(5)
    assert cluster.time_alarm(5) <= 1
    assert read_majority(cluster, 5)
    cluster.run(40)
    assert {node for _, _, node in cluster.take_verdicts()} == {hub}


def test_spokes_give_up_on_each_other_without_their_hub_and_return_with_it():
    cluster = settle("hub", 6)
    cluster.cut_off([0])
    assert cluster.seconds_until(lambda: cluster.is_dead(4, [1, 2, 3]), 200) < 200
    cluster.heal()
    views = [node.detection.membership for node in cluster.driver.nodes]
    assert cluster.seconds_until(lambda: not any(view.departed for view in views)) < 30
    cluster.run(15)
    assert cluster.time_alarm(5) <= 1


def test_crash_of_the_far_half_of_a_long_chain_becomes_known():
    cluster = FirewalledCluster("chain", 8)
    close_firewalls(cluster.driver, nx.path_graph(8))
    cluster.run(150)
    assert cluster.time_alarm(7) <= 1
    assert cluster.take_verdicts() == []
    for node in (5, 6, 7):
        cluster.driver.stop(node)
    assert cluster.seconds_until(lambda: all(map(cluster.is_dead, (5, 6, 7))), 120) < 120
    assert {node for _, _, node in cluster.take_verdicts()} == {5, 6, 7}


@pytest.mark.parametrize("nodes", [[0], [3], [0, 1, 2]], ids=str)
def test_long_chain_heals_after_a_partition(nodes):
    cluster = FirewalledCluster("chain", 8)
    close_firewalls(cluster.driver, nx.path_graph(8))
    cluster.run(40)
    cluster.cut_off(nodes)
    assert cluster.seconds_until(lambda: cluster.is_dead(7, [0]), 300) < 300
    cluster.run(60)
    cluster.heal()
    views = [node.detection.membership for node in cluster.driver.nodes]
    assert cluster.seconds_until(lambda: all(view.is_calm() for view in views), 120) < 120


@pytest.mark.parametrize(
    "fault",
    [
        {"kind": "degrade", "nodes": "all", "conditions": {"loss": "30%"}},
        {"kind": "degrade", "conditions": {"bandwidth": "4 kbit/s", "queue": "8 kB"}},
        {"kind": "partition"},
        {"kind": "starve", "blocked": 3, "running": 1},
    ],
    ids=["loss", "slow line", "partition", "stalls"],
)
def test_other_trouble_is_not_taken_for_a_firewall(fault):
    cluster = AlarmCluster(SIZE, 1, faults=[{"at": 15, "lasts": 80, "nodes": "30%"} | fault])
    tables = [node.detection.reach.closed for node in cluster.driver.nodes]
    assert cluster.seconds_until(lambda: any(tables), 120) == 120


def test_hub_with_a_data_budget_is_no_relay():
    topology = nx.complete_graph([f"node{node}" for node in range(6)])
    cluster = settle("hubs", 6, topology=topology, data={"budget": "1 GB/month", "nodes": "node0"})
    assert [cluster.reach(node).list_relays() for node in range(2, 6)] == [[1]] * 4


@pytest.mark.parametrize("detector", ["swim", "none"])
@pytest.mark.parametrize("period", [1, 10])
def test_hub_of_an_overlay_accepts_all_leaves(period, detector):
    cluster = AlarmCluster(nx.star_graph(SIZE), period, rounds=30, detection={"detector": detector})
    assert count_links(cluster, 0) == SIZE
