"""A node that overspends its data budget saves, and nobody takes it for dead."""

from unittest.mock import Mock

import pytest

from priomon_core.budget.account import ALERTS, REPAIR
from priomon_core.config import SECOND
from priomon_core.events import Suspected
from priomon_core.shared.registry import ALERT_STORES, PING_STORE
from priomon_core.state.dense import UNKNOWN_ROSTER
from priomon_core.state.messages import Call, Delta, Push
from priomon_node.cluster.saving import describe_saving
from tests.support.watched_fleet import WatchedFleet, group, shops, site

DAY_BYTES = 20_000_000 // 31
MEMORY = 1  # the metric's index
KEEPALIVE_SECONDS = 117  # in which half of the budget pays for five keepalives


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
    overspend(fleet, leaves, 0.72)
    fleet.run(600)
    assert list_paces(fleet, leaves[0]) == 3 * [pytest.approx(4 * usual, abs=2)]
    assert fleet.measure_spending(leaves, 600) < 0.5
    overspend(fleet, leaves, -0.72)
    fleet.run(200)
    assert list_paces(fleet, leaves[0]) == 3 * [usual]
    assert fleet.take_deaths() == set()


@pytest.mark.verify
def test_saving_leaf_shares_its_receipt_after_comparisons_have_used_up_its_tokens():
    fleet = WatchedFleet(shops("20 MB"))
    leaf, server = fleet.members("leaf")[0], fleet.members("office")[0]
    overspend(fleet, [leaf], 0.72)
    fleet.run(200)
    node = fleet.driver.nodes[leaf]
    while node.account._take(node.replica.key, ALERTS, 1, 0, fleet.driver.now):
        pass
    node.stores.incidents.put({"sent:down a\tmail": "1 critical 0"}, fleet.driver.now, None)
    node.ration(fleet.driver.now)
    assert server in [peer for peer, _ in node.outbox]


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


SITE = {
    "office": group(2),
    "shop": group(1, "20 MB"),
    "far": group(3, reaches=["shop", "far"]),
}
BEHIND_NAT = {"shop": group(1, "20 MB"), "far": group(5, nat="each")}
ONE_BEHIND_NAT = {"shop": group(1, "20 MB"), "far": group(1, nat="each")}
LONE_SERVER = {"office": group(1), "shop": group(1, "20 MB")}
MEMORY_ALARM = {
    "metrics": {"memory": {"alarm": 80}},
    "workload": {"kind": "synthetic", "memory": {"model": "constant", "value": 50}},
}


def keep_crashing(node, seconds, every=15):
    times = range(200, seconds, every)
    return [{"kind": "crash", "at": at, "nodes": node, "back_after": 5} for at in times]


@pytest.mark.verify
@pytest.mark.parametrize(
    ("groups", "victim"),
    [
        (SITE, "office-0"),
        (SITE, "far-0"),
        (BEHIND_NAT, "far-0"),
        (LONE_SERVER, "office-0"),
        (LONE_SERVER, "shop-0"),
    ],
)
def test_crash_loop_stays_within_the_reserve(groups, victim):
    fleet = WatchedFleet(groups, faults=keep_crashing(victim, 1800))
    (shop,) = fleet.members("shop")
    overspend(fleet, [shop], 0.88)
    fleet.run(1700)
    assert fleet.driver.traffic.budget_spent(shop) < DAY_BYTES * (1 + 1800 / 86400)
    assert fleet.take_deaths() <= set(fleet.members(victim))


@pytest.mark.verify
def test_node_that_has_stopped_crashing_joins_again():
    fleet = WatchedFleet(LONE_SERVER, faults=keep_crashing("shop-0", 400))
    (shop,) = fleet.members("shop")
    overspend(fleet, [shop], 0.8)
    fleet.run(300)
    assert fleet.parent(shop) is None
    assert fleet.seconds_until(lambda: fleet.parent(shop) is not None, 30) < 30


@pytest.mark.verify
def test_relay_for_nat_starts_and_stops_saving_without_a_false_death():
    fleet = WatchedFleet(BEHIND_NAT)
    shop = fleet.members("shop")
    overspend(fleet, shop, 0.9)
    fleet.run(900)
    assert fleet.measure_spending(shop, 1500) < 1
    reason = describe_saving(fleet.driver.nodes[shop[0]], 20_000_000)
    assert "Alarms reach the machines behind NAT up to 2 min later." in reason
    overspend(fleet, shop, -1.1)
    fleet.run(1500)
    assert fleet.take_deaths() == set()


@pytest.mark.parametrize("number", [0, 1])
def test_saving_relay_notices_a_crash_behind_nat(number):
    fleet = WatchedFleet(BEHIND_NAT)
    (shop,), victim = fleet.members("shop"), fleet.members("far")[number]
    overspend(fleet, [shop], 0.55)
    fleet.run(600)
    fleet.driver.stop(victim)
    pace = fleet.driver.nodes[shop].replica.pace(fleet.key(shop)) / SECOND
    limit = round(1.5 * pace + 3.75 * KEEPALIVE_SECONDS + pace)  # silence, suspicion, and a poll
    assert fleet.time_verdict(victim, limit) < limit
    assert fleet.take_deaths() == {victim}


@pytest.mark.verify
def test_node_that_was_heard_only_through_a_saving_gateway_is_probed_through_it():
    shop = group(1, "20 MB", latency="80 ms", loss="10%")
    fleet = WatchedFleet(SITE | {"shop": shop}, seed=3, seconds=70, **MEMORY_ALARM)
    assert min(node.replica.roster_size for node in fleet.driver.nodes) < 6
    overspend(fleet, fleet.members("shop"), 0.8)
    fleet.run(200)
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


def time_alarm(fleet, origin, value, observers, most=30):
    """Move a node's memory across its threshold, and return the seconds until others know."""
    driver, slot = fleet.driver, fleet.driver.slots[origin]
    driver.workload.spikes_of(origin).set_value(MEMORY, value, driver.now)
    driver.nodes[origin].sample(driver.workload.sample(origin, driver.now), driver.now)
    driver.flush(origin)
    version = driver.versions[slot, slot]
    slots = [driver.slots[node] for node in observers]
    return fleet.seconds_until(lambda: min(driver.versions[slots, slot]) >= version, most)


@pytest.mark.verify
@pytest.mark.parametrize(
    ("groups", "victim", "origin"),
    [
        (BEHIND_NAT, "far-0", "far-1"),
        (SITE, "far-0", "office-1"),
        (SITE, "far-0", "shop-0"),
        (SITE, "far-0", "far-0"),
        (SITE, "shop-0", "office-1"),
        (SITE, "shop-0", "shop-0"),
        (LONE_SERVER, "shop-0", "shop-0"),
        (LONE_SERVER, "office-0", "shop-0"),
    ],
)
def test_saving_beside_a_crash_loop_delays_no_alarm(groups, victim, origin):
    fleet = WatchedFleet(groups, 61, faults=keep_crashing(victim, 2400, 120), **MEMORY_ALARM)
    overspend(fleet, fleet.members("shop"), 0.93)
    observers = fleet.members("shop") if groups is BEHIND_NAT else fleet.awake()
    for number in range(6):
        fleet.run(730 + 240 * number - fleet.driver.now / SECOND)  # 45 s after a restart
        value = 50 if number % 2 else 95
        assert time_alarm(fleet, *fleet.members(origin), value, observers) <= 3
    assert fleet.take_deaths() <= set(fleet.members(victim))


def cut_off(fleet, *nodes):
    inside, outside = frozenset(nodes), frozenset(fleet.awake()) - set(nodes)
    fleet.driver.links.cut(0, inside, outside)
    fleet.driver.links.cut(1, outside, inside)


def get_version(fleet, node):
    return fleet.driver.versions[fleet.driver.slots[node], fleet.driver.slots[node]]


def time_healing(fleet, origin, version, observers, most):
    """End the outage, and return the seconds until others have a version of the origin."""
    driver = fleet.driver
    driver.links.heal(0)
    driver.links.heal(1)
    own, slots = driver.slots[origin], [driver.slots[node] for node in observers]
    return fleet.seconds_until(lambda: min(driver.versions[slots, own]) >= version, most)


@pytest.mark.verify
@pytest.mark.parametrize("is_announced", [True, False])
def test_undelivered_alarm_does_not_use_up_the_last_of_the_reserve(is_announced):
    fleet = WatchedFleet(shops("20 MB"), **MEMORY_ALARM)
    leaf = fleet.members("leaf")[0]
    if not is_announced:
        cut_off(fleet, leaf)
        fleet.run(600)
    overspend(fleet, [leaf], 0.86)
    fleet.run(400)
    cut_off(fleet, leaf)
    time_alarm(fleet, leaf, 95, [leaf])
    assert fleet.measure_spending([leaf], 6000) < 1


@pytest.mark.verify
@pytest.mark.parametrize("outage", [3000, 3060, 3120])
def test_alarm_from_an_outage_leaves_a_saving_leaf_with_its_next_call(outage):
    leaves = group(5, "20 MB", latency="80 ms")  # a lossy line could drop that call
    fleet = WatchedFleet({"office": group(3), "leaf": leaves}, **MEMORY_ALARM)
    leaf, servers = fleet.members("leaf")[0], fleet.members("office")
    overspend(fleet, [leaf], 0.72)
    fleet.run(200)
    cut_off(fleet, leaf)
    fleet.run(600)
    time_alarm(fleet, leaf, 95, servers)
    assert fleet.measure_spending([leaf], outage - 600) < 1
    assert time_healing(fleet, leaf, get_version(fleet, leaf), servers, 45) < 45


@pytest.mark.verify
@pytest.mark.parametrize("origin", ["shop-0", "far-0", "office-0"])
@pytest.mark.parametrize("side", ["office", "far"])
@pytest.mark.parametrize(("outage", "days"), [(30, 0.62), (30, 0.93), (600, 0.8)])
def test_alarm_from_an_outage_crosses_a_saving_gateway(outage, days, side, origin):
    fleet = WatchedFleet(SITE, **MEMORY_ALARM)
    (origin,) = fleet.members(origin)
    overspend(fleet, fleet.members("shop"), days)
    fleet.run(400)
    cut_off(fleet, *fleet.members(side))
    time_alarm(fleet, origin, 95, [origin])
    version = get_version(fleet, origin)
    fleet.run(outage)
    assert time_healing(fleet, origin, version, fleet.awake(), outage) <= outage / 2


@pytest.mark.verify
@pytest.mark.parametrize(("far", "seed"), [(3, 1), (3, 4), (6, 1)])
def test_gateway_keeps_its_reserve_with_an_alarm_in_each_outage(far, seed):
    fleet = WatchedFleet(SITE | {"far": group(far, reaches=["shop", "far"])}, seed, **MEMORY_ALARM)
    (gateway,) = fleet.members("shop")
    overspend(fleet, [gateway], 0.8)
    fleet.run(400)
    for value in 10 * [95, 50]:
        cut_off(fleet, *fleet.members("far"))
        time_alarm(fleet, gateway, value, [gateway])
        fleet.run(300)
        fleet.driver.links.heal(0)
        fleet.driver.links.heal(1)
        fleet.run(300)
        assert fleet.driver.nodes[gateway].account.balance > 0


@pytest.mark.verify
def test_resends_that_a_peer_cannot_read_do_not_use_up_the_reserve(monkeypatch):
    fleet = WatchedFleet(SITE, **MEMORY_ALARM)
    (gateway,) = fleet.members("shop")
    overspend(fleet, [gateway], 0.8)
    fleet.run(400)
    account = fleet.driver.nodes[gateway].account
    ration = account.ration

    def spoil_pushes(outbox, now):
        ration(outbox, now)
        for _, message in outbox:
            if isinstance(message, Push) and message.entries.count:
                message.checksum = UNKNOWN_ROSTER

    monkeypatch.setattr(account, "ration", spoil_pushes)
    time_alarm(fleet, gateway, 95, [gateway])
    fleet.run(3000)
    assert account.balance > 0


@pytest.mark.verify
@pytest.mark.parametrize("origin", ["shop-0", "far-0"])
@pytest.mark.parametrize(
    ("groups", "limit"), [(ONE_BEHIND_NAT, 3), (BEHIND_NAT, KEEPALIVE_SECONDS)]
)
def test_alarms_and_pings_pass_a_saving_relay_with_the_next_keepalive(groups, limit, origin):
    fleet = WatchedFleet(groups, **MEMORY_ALARM)
    driver, (origin,) = fleet.driver, fleet.members(origin)
    overspend(fleet, fleet.members("shop"), 0.9)
    fleet.run(300)
    stores = [node.stores.pings for node in driver.nodes]
    for number, value in enumerate([95, 50, 95]):
        fleet.run(130)
        assert time_alarm(fleet, origin, value, fleet.awake(), limit + 1) <= limit
        stores[origin].put({f"end {number}": "ok"}, driver.now, None)
        driver.flush(origin)
        fleet.run(limit)
        assert all(store.get(f"end {number}", driver.now) for store in stores)


def test_gateway_that_an_alarm_wakes_calls_both_sides():
    fleet = WatchedFleet(SITE, faults=keep_crashing("shop-0", 800, 120), **MEMORY_ALARM)
    (shop,) = fleet.members("shop")
    overspend(fleet, [shop], 0.93)
    fleet.run(640)
    gateway = fleet.driver.nodes[shop]
    gateway.account.ignores(Mock(Delta), *fleet.members("far-1"), fleet.driver.now)
    gateway.ration(fleet.driver.now)
    called = {peer for peer, message in gateway.outbox if isinstance(message, Call)}
    assert called == set(fleet.awake()) - {shop}  # an offer alone may lead to no introduction


def test_saving_gateway_gets_to_know_a_newcomer_without_tokens():
    fleet = WatchedFleet(SITE)
    (shop,), driver = fleet.members("shop"), fleet.driver
    overspend(fleet, [shop], 0.9)
    fleet.run(300)
    driver.nodes[shop].account._take(fleet.key(shop), REPAIR, 100, -100, driver.now)
    fleet.restart(fleet.members("far-0"))
    driver.take_membership_events()
    fleet.run(100)
    assert not any(isinstance(event, Suspected) for *_, event in driver.take_membership_events())


def test_pings_of_many_jobs_wait_at_a_saving_relay():
    fleet = WatchedFleet(BEHIND_NAT)
    driver, (origin,) = fleet.driver, fleet.members("far-0")
    overspend(fleet, fleet.members("shop"), 0.9)
    fleet.run(430)
    for number in range(60):
        driver.nodes[origin].stores.pings.put({f"end {number}": "ok"}, driver.now, None)
        driver.flush(origin)
    fleet.run(KEEPALIVE_SECONDS)
    assert [len(node.stores.pings.dump(driver.now)) for node in driver.nodes] == 6 * [60]


def test_nobody_waits_for_keepalives_after_the_saving_relay_has_been_replaced():
    fleet = WatchedFleet(BEHIND_NAT | {"office": group(1)})
    driver, (shop,), (office,) = fleet.driver, fleet.members("shop"), fleet.members("office")
    driver.stop(office, True)
    overspend(fleet, [shop], 0.55)
    fleet.run(400)
    assert all(driver.nodes[i].detection.budgets.sleep for i in fleet.awake())
    driver.start(office, 2)
    fleet.run(200)
    driver.stop(shop, True)
    fleet.run(1200)
    assert not any(driver.nodes[i].detection.budgets.sleep for i in fleet.awake())
