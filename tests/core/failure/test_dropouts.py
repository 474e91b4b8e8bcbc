"""A metered device waits out a loss of its line, and any device notices that it is cut off."""

import networkx as nx
import pytest

from priomon_core.events import Died, Stalled, Suspected
from tests.combinations.cases import Case
from tests.combinations.story import Story, name_nodes
from tests.combinations.test_known_conflicts import membership, start, take_events, time_verdict
from tests.support.firewalls import FirewalledCluster, close_firewalls
from tests.support.long_periods import AlarmCluster

DEVICE = 2


def lose_line(cluster, seconds):
    """Cut the device off while it has an alarm, and return the bytes that it spends meanwhile."""
    before = cluster.driver.traffic.budget_spent(DEVICE)
    cluster.cut_off([DEVICE])
    cluster.raise_alarm(DEVICE)
    cluster.run(seconds)
    cluster.heal()
    return cluster.driver.traffic.budget_spent(DEVICE) - before


def time_delivery(cluster, server):
    versions, slots = cluster.driver.versions, cluster.driver.slots
    own = slots[DEVICE]
    return cluster.seconds_until(lambda: versions[slots[server], own] == versions[own, own])


@pytest.mark.parametrize("behind_nat", [[2, 3], []], ids=["nat", "public"])
def test_dropout_is_cheap_and_accuses_nobody(behind_nat):
    cluster = start(1, size=4, metered=[2, 3], behind_nat=behind_nat)
    assert lose_line(cluster, 90) < 3500
    assert time_delivery(cluster, 0) <= 18
    assert take_events(cluster, Suspected, [DEVICE]) == []


def test_crashed_parent_is_no_dropout():
    cluster = start(1, size=4, metered=[2, 3], behind_nat=[2, 3])
    (parent,) = cluster.driver.nodes[DEVICE].strategy.links
    cluster.driver.stop(parent)
    cluster.raise_alarm(DEVICE)
    assert time_delivery(cluster, 1 - parent) <= 20


@pytest.mark.parametrize("seed", [4, 1])
@pytest.mark.parametrize("spare", range(3))
def test_crashed_parent_is_no_dropout_if_a_new_firewall_leaves_one_witness(spare, seed):
    cluster = start(seed, size=6, metered=[DEVICE, 5])
    (parent,) = cluster.driver.nodes[DEVICE].strategy.links
    server = [node for node in (0, 1, 3, 4) if node != parent][spare]
    paths = nx.complete_graph(6)
    paths.remove_edges_from((DEVICE, node) for node in range(6) if node != server)
    close_firewalls(cluster.driver, paths)
    cluster.driver.stop(parent)
    cluster.raise_alarm(DEVICE)
    assert time_delivery(cluster, server) <= 20


@pytest.mark.parametrize(("behind_nat", "seconds"), [([1, 2], 210), ([], 30)])
def test_crash_of_the_only_server_is_found_sooner_with_a_witness(behind_nat, seconds):
    cluster = start(1, size=3, metered=[1, 2], behind_nat=behind_nat)
    cluster.raise_alarm(DEVICE)
    assert time_verdict(cluster, 0, [DEVICE], 300) <= seconds


def test_device_that_has_given_up_on_many_peers_finds_the_servers_first():
    cluster = start(1, size=12, metered=range(2, 12))
    driver = cluster.driver
    for node in driver.nodes:  # it accuses only the nodes that it has heard
        driver.nodes[DEVICE].detection.note_sender(node.replica.key, driver.now)
    lose_line(cluster, 300)
    departed = membership(cluster, DEVICE).departed
    assert len(departed) == 11
    servers = {cluster.driver.nodes[node].replica.key for node in (0, 1)}
    assert cluster.seconds_until(lambda: servers.isdisjoint(departed)) <= 40


@pytest.mark.parametrize("outage", [400, 435])  # one call apart
def test_servers_that_have_left_do_not_delay_a_return(outage):
    leave = {"kind": "leave", "at": 30, "nodes": "node1, node3"}
    cluster = start(1, size=4, metered=[DEVICE], behind_nat=[DEVICE], faults=[leave])
    lose_line(cluster, outage)
    assert time_delivery(cluster, 0) <= 38


def test_device_finds_the_crash_of_servers_that_it_has_never_heard():
    cluster = start(1, size=5, metered=[DEVICE], behind_nat=[DEVICE])
    device = cluster.driver.nodes[DEVICE]
    for server in (0, 1, 3, 4):
        if server not in device.strategy.links:  # as if it had joined or restarted since
            device.detection.direct.pop(cluster.driver.nodes[server].replica.key, None)
        cluster.driver.stop(server)
    cluster.run(400)
    assert len(membership(cluster, DEVICE).departed) == 4


class Sites(AlarmCluster):
    """Servers, of which the first is down for `outage` seconds from now, and sites behind NAT."""

    def __init__(self, outage, sites, site_size=1, servers=1, period=1, kind="crash", budget=None):
        size = servers + sites * site_size
        self.devices = range(servers, size)
        routers = [name_nodes(range(i, i + site_size)) for i in self.devices[::site_size]]
        settings = {
            "topology": nx.complete_graph([name_nodes([node]) for node in range(size)]),
            "network": {"latency": "30 ms", "loss": 0.03, "routers": routers},
            "faults": [{"kind": kind, "at": 207, "nodes": name_nodes([0]), "back_after": outage}],
        }
        if budget:
            settings["data"] = {"budget": budget, "nodes": name_nodes(self.devices)}
        super().__init__(size, period, rounds=0, is_idle=True, duration=1000, **settings)
        self.driver.on_send = None
        self.run(207)

    def count_departed(self):
        return {len(membership(self, device).departed) for device in self.devices}

    def take_deaths_of_devices(self):
        keys = [self.driver.nodes[device].replica.key for device in self.devices]
        return [event for event in take_events(self, Died, self.graph) if event.key in keys]


@pytest.mark.parametrize(
    ("sites", "site_size", "period", "budget"),
    [
        (2, 1, 1, None),
        (3, 1, 10, None),
        (12, 1, 1, None),
        (3, 2, 1, None),
        (3, 2, 1, "10 MB/month"),
    ],
)
def test_other_sites_are_presumed_dead_until_the_server_returns(sites, site_size, period, budget):
    cluster = Sites(400, sites, site_size, period=period, budget=budget)
    cluster.run(300)
    assert cluster.count_departed() == {1 + (sites - 1) * site_size}
    cluster.run(99)
    cluster.take_deaths_of_devices()
    cluster.run(60)
    assert (cluster.count_departed(), cluster.take_deaths_of_devices()) == ({0}, [])


@pytest.mark.parametrize("seed", [1002, 1006, 1030])
def test_returning_device_learns_that_a_presumed_peer_has_really_died(seed):
    case = Case(
        "partition",
        "device",
        "star",
        10,
        budgets=False,
        nat=True,
        alarms=True,
        unit=True,
        slow=False,
    )
    outcomes = {each.promise: each.value for each in Story(case, seed).run()}
    assert outcomes["views"] < 100  # an unconfirmed suspicion alone lasts 108 s
    assert outcomes["deaths"] == 0


@pytest.mark.parametrize(
    ("outage", "settings"),
    [
        (150, {"kind": "leave"}),
        (150, {}),
        (400, {"servers": 2}),
        (400, {"servers": 2, "budget": "2 MB/month"}),  # a device hears nothing for minutes
    ],
)
def test_no_device_seems_dead_during_a_reboot_or_while_a_relay_is_left(outage, settings):
    cluster = Sites(outage, 6, **settings)
    cluster.run(outage + 60)
    assert cluster.take_deaths_of_devices() == []


def test_goodbye_that_a_neighbour_passes_on_starts_the_wait_for_the_server():
    cluster = Sites(150, 2, 2, kind="leave")
    cluster.run(5)
    device = cluster.driver.nodes[DEVICE].detection
    device.direct.clear()  # as if it had talked only within its own site
    cluster.run(140)
    assert cluster.take_deaths_of_devices() == []


def start_behind_hub():
    cluster = FirewalledCluster(
        "hub",
        5,
        seed=1,
        is_idle=True,
        duration=800,
        start="seed",
        topology=nx.complete_graph([f"node{index}" for index in range(5)]),
        data={"budget": "10 MB/month", "nodes": f"node{DEVICE}"},
    )
    cluster.run(100)
    return cluster


def test_returning_device_revives_the_spokes_that_a_firewall_hides():
    cluster = start_behind_hub()
    lose_line(cluster, 450)
    departed = membership(cluster, DEVICE).departed
    assert len(departed) == 4
    assert cluster.seconds_until(lambda: not departed) <= 38


def test_accusing_a_peer_behind_a_firewall_is_no_stall():
    cluster = start_behind_hub()
    driver = cluster.driver
    for _ in range(2):  # the first probe reveals the firewall, and the second takes the relay
        driver.nodes[DEVICE].detection.probe(driver.nodes[1].replica.key, driver.now)
        cluster.run(30)
    assert cluster.reach(DEVICE).closed
    lose_line(cluster, 350)
    assert not take_events(cluster, Stalled, [DEVICE])
    assert len(membership(cluster, DEVICE).departed) == 4
