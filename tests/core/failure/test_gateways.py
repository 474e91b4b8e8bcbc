"""A node with a data budget does a gateway's work while it is the only path, and only then."""

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.failure.strangers import MAX_REPEATS, Strangers
from priomon_core.repair import Scuttlebutt
from priomon_core.state.identity import Address
from tests.combinations.fleets import FleetCase, FleetStory
from tests.support.lone_node import Prober
from tests.support.watched_fleet import WatchedFleet, group, shops, site


def list_gateways(fleet):
    """Return the nodes that any running node does not spare although they have a budget."""
    keys = {key for i in fleet.awake() for key in fleet.driver.nodes[i].replica.gateways}
    return [node for node in fleet.awake() if fleet.key(node) in keys]


def count_roots(fleet):
    return sum(fleet.parent(node) is None for node in fleet.awake())


@pytest.mark.parametrize("leaf_data", [None, "2 GB", "50 MB"])
@pytest.mark.parametrize("data", ["2 GB", "200 MB"])
def test_only_path_joins_the_fleet_although_it_has_a_budget(data, leaf_data):
    fleet = WatchedFleet(site(data, leaf_data), seconds=300)
    assert fleet.take_deaths() == set()
    assert count_roots(fleet) == 1
    (gateway,) = fleet.members("gateway")
    assert list_gateways(fleet) == [gateway]
    assert fleet.key(gateway) in fleet.driver.nodes[gateway].replica.gateways


@pytest.mark.parametrize("data", ["2 GB", "200 MB"])
def test_only_public_machine_joins_those_behind_nat_although_it_has_a_budget(data):
    fleet = WatchedFleet({"hub": group(1, data), "leaf": group(4, nat="each")})
    assert (list_gateways(fleet), count_roots(fleet)) == (fleet.members("hub"), 1)
    leaf = fleet.members("leaf")[0]
    fleet.driver.stop(leaf)
    assert fleet.time_verdict(leaf) <= 60
    assert fleet.take_deaths() == {leaf}


@pytest.mark.parametrize("seed", [2, 3])
def test_gateway_is_found_among_shops_with_larger_budgets(seed):
    fleet = WatchedFleet(site("200 MB") | {"shop": group(6, "2 GB", reaches="office")}, seed)
    assert fleet.take_deaths() == set()
    assert list_gateways(fleet) == fleet.members("gateway")


@pytest.mark.parametrize("leaf_data", [None, "200 MB"])
def test_gateway_is_spared_again_while_another_path_works(leaf_data):
    groups = site("200 MB", leaf_data) | {"wired": group(1)}
    groups["leaf"]["reaches"].append("wired")
    fleet = WatchedFleet(groups)
    (gateway,), (wired,) = fleet.members("gateway"), fleet.members("wired")
    assert fleet.seconds_until(lambda: not list_gateways(fleet), 400) < 400

    fleet.driver.stop(wired)
    fleet.run(200)
    assert (list_gateways(fleet), count_roots(fleet)) == ([gateway], 1)

    fleet.driver.start(wired, 2)
    assert fleet.seconds_until(lambda: not list_gateways(fleet), 900) < 900
    fleet.run(60)
    assert fleet.measure_spending([gateway], 300) <= 1
    assert count_roots(fleet) == 1
    assert fleet.take_deaths() == {wired}


def test_shops_behind_a_firewall_are_no_gateways():
    fleet = WatchedFleet(shops("200 MB", reaches="office"))
    fleet.driver.stop(fleet.members("office")[0])
    fleet.run(60)
    assert list_gateways(fleet) == []


@pytest.mark.parametrize(
    ("layout", "seed"),
    [("site", 32), ("site", 59), ("levels", 15), ("levels", 35), ("levels", 198), ("levels", 243)],
)
def test_site_with_larger_budgets_than_its_gateways_joins_under_heavy_loss(layout, seed):
    case = FleetCase(layout, "parent", "restart", "tight", "ample", 1, 20, False)
    fleet = FleetStory(case, seed).fleet
    fleet.run(60)
    nodes = fleet.driver.nodes
    assert {node.replica.roster_size for node in nodes} == {len(nodes)}


def test_leaves_behind_a_relay_do_not_take_the_turn_of_a_gateway_as_the_last_resort():
    case = FleetCase("levels", "root", "restart", "tight", "ample", 1, 3, True)
    assert [str(outcome) for outcome in FleetStory(case, 41).run() if outcome.is_broken] == []


def test_servers_learn_of_a_site_from_the_probes_that_its_gateway_passes_on():
    fleet = WatchedFleet(site("200 MB"), seed=10, seconds=30)
    assert {node.replica.roster_size for node in fleet.driver.nodes} == {7}


def test_tree_beyond_a_gateway_waits_for_its_rare_pulses():
    fleet = WatchedFleet(site("200 MB"), seconds=60)
    assert fleet.seconds_until(lambda: count_roots(fleet) > 1, 600) == 600


def test_one_shop_is_enough_to_join_servers_that_cannot_reach_each_other():
    fleet = WatchedFleet(shops("50 MB", servers=4, reaches="office"), seed=2, seconds=200)
    office = fleet.members("office")
    sides = frozenset(office[:2]), frozenset(office[2:])
    fleet.driver.links.cut(0, *sides)
    fleet.driver.links.cut(1, *sides[::-1])
    fleet.run(100)
    assert len(list_gateways(fleet)) > 1
    assert fleet.seconds_until(lambda: len(list_gateways(fleet)) == 1, 600) < 600
    assert not any(fleet.is_gone(node, office) for node in fleet.awake())


@pytest.mark.parametrize(("budget", "greetings"), [(0, 1), (200_000_000, 1 + MAX_REPEATS)])
def test_node_with_a_budget_repeats_a_lost_greeting_as_the_stranger_spares_it(budget, greetings):
    node = Prober(budget=budget)
    strategy = Scuttlebutt(node.replica, GossipSettings())
    strangers = Strangers(node.membership, strategy, node.replica)
    strangers.greet(Address("10.9.9.9", 7946), 0)
    for second in range(60):
        strangers.repeat(second * SECOND)
    assert len(strategy.outbox) == greetings
