"""A node that overspends its data budget saves, and nobody takes it for dead."""

import pytest

from priomon_core.config import SECOND
from priomon_core.shared.registry import ALERT_STORES, PING_STORE
from tests.support.watched_fleet import WatchedFleet, group, shops, site

DAY_BYTES = 20_000_000 // 31


def overspend(fleet, nodes, days):
    for node in nodes:
        fleet.driver.traffic.count_stream_bytes(node, round(days * DAY_BYTES))


def list_paces(fleet, node):
    """Return the send interval of a node in seconds, as each server sees it."""
    replicas = [fleet.driver.nodes[i].replica for i in fleet.members("office")]
    return [round(replica.pace(fleet.key(node)) / SECOND) for replica in replicas]


def test_store_numbers_are_those_of_the_wire():
    stores = WatchedFleet({"office": group(2)}, seconds=0).driver.nodes[0].stores
    assert [stores.all[i] for i in ALERT_STORES] == [stores.config, stores.leases, stores.incidents]
    assert stores.all[PING_STORE] is stores.pings


@pytest.mark.parametrize("nat", ["none", "each"])
def test_leaf_slows_down_only_while_it_saves(nat):
    fleet = WatchedFleet(shops("20 MB", nat=nat))
    leaves = fleet.members("leaf")
    (usual, *_) = list_paces(fleet, leaves[0])
    overspend(fleet, leaves, 0.8)
    fleet.run(600)
    assert list_paces(fleet, leaves[0]) == 3 * [pytest.approx(4 * usual, abs=2)]
    assert fleet.measure_spending(leaves, 600) < 0.5
    overspend(fleet, leaves, -0.8)
    fleet.run(200)
    assert list_paces(fleet, leaves[0]) == 3 * [usual]
    assert fleet.take_deaths() == set()


def test_crash_of_a_saving_leaf_is_noticed_within_three_intervals():
    fleet = WatchedFleet(shops("20 MB"))
    leaf = fleet.members("leaf")[0]
    overspend(fleet, [leaf], 0.6)
    fleet.run(200)
    limit = 3 * list_paces(fleet, leaf)[0]
    fleet.driver.stop(leaf)
    assert fleet.seconds_until(lambda: fleet.is_gone(leaf, fleet.members("office")), limit) < limit


def test_saving_leaf_that_restarts_joins_at_once():
    fleet = WatchedFleet(shops("20 MB", servers=1, nat="each"))
    leaf, (server,) = fleet.members("leaf")[0], fleet.members("office")
    overspend(fleet, [leaf], 0.9)
    fleet.run(300)
    fleet.restart([leaf])
    assert fleet.seconds_until(lambda: not fleet.is_gone(leaf, [server]), 20) < 20
    assert fleet.seconds_until(lambda: fleet.parent(leaf) == server, 20) < 20


def test_leaf_without_its_servers_saves_its_calls():
    fleet = WatchedFleet(shops("20 MB", servers=1, reaches="office"))
    overspend(fleet, fleet.members("leaf"), 0.9)
    fleet.driver.stop(fleet.members("office")[0])
    fleet.run(1000)
    assert fleet.measure_spending(fleet.members("leaf"), 2000) < 0.5


@pytest.mark.parametrize("seed", [1, 2])
def test_calm_gateway_spends_at_most_three_times_its_rate(seed):
    far = group(3, reaches=["gateway", "far"])
    groups = {"office": group(2), "gateway": group(1, "20 MB"), "far": far}
    fleet = WatchedFleet(groups, seed, seconds=600)
    assert fleet.measure_spending(fleet.members("gateway"), 600) <= 3
    assert fleet.take_deaths() == set()


@pytest.mark.verify
@pytest.mark.parametrize("seed", [1, 2])
def test_gateway_that_saves_from_the_start_joins_its_sites(seed):
    fleet = WatchedFleet(site("20 MB"), seed, seconds=0)
    overspend(fleet, fleet.members("gateway"), 0.8)
    fleet.run(1200)
    assert {node.replica.roster_size for node in fleet.driver.nodes} == {7}
    fleet.run(1200)
    assert fleet.driver.nodes[fleet.members("gateway")[0]].account.balance > 0
    assert fleet.take_deaths() == set()
