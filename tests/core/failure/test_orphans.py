"""Somebody watches a leaf, whatever happens to its parent."""

import pytest

from tests.support.watched_fleet import WatchedFleet, shops, site

FLEETS = {
    "budget": shops("2 GB", reaches="office"),
    "small budget": shops("50 MB", reaches="office"),
    "nat": shops(nat="each"),
    "only budgets": shops("200 MB", server_data="2 GB", reaches="office"),
    "metered site": site("2 GB", "200 MB", gateways=2),
}
FAULTS = {
    "crash": lambda fleet, node: fleet.driver.stop(node),
    "leave": lambda fleet, node: fleet.driver.stop(node, True),
    "restart": lambda fleet, node: fleet.restart([node]),
    "stall": lambda fleet, node: fleet.stall([node]),
}


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("name", FLEETS)
def test_crash_of_a_leaf_is_detected_although_its_parent_fails(name, fault):
    fleet = WatchedFleet(FLEETS[name])
    leaf = next(i for i in fleet.members("leaf") if fleet.parent(i) is not None)
    parent = fleet.parent(leaf)
    fleet.driver.stop(leaf)
    FAULTS[fault](fleet, parent)
    assert fleet.time_verdict(leaf) <= 120
    assert fleet.take_deaths() <= {leaf, parent}


@pytest.mark.parametrize("seconds", [2, 8, 30, 200])
@pytest.mark.parametrize("data", [None, "2 GB"])
def test_only_server_detects_a_crash_from_just_before_its_stall(data, seconds):
    fleet = WatchedFleet(shops(data, servers=1, nat="each"))
    leaf = fleet.members("leaf")[0]
    fleet.driver.stop(leaf)
    fleet.stall(fleet.members("office"), seconds)
    assert fleet.time_verdict(leaf) <= 60


@pytest.mark.parametrize("seed", [10, 11, 12])
def test_server_does_not_take_its_own_stalls_for_a_queue_that_delays_verdicts(seed):
    fleet = WatchedFleet(shops("2 GB", servers=1, reaches="office"), seed, seconds=60)
    leaf = fleet.members("leaf")[0]
    fleet.driver.stop(leaf)
    for _ in range(6):
        fleet.stall(fleet.members("office"), 6)
        fleet.run(3)
    assert fleet.time_verdict(leaf) <= 60


def test_server_that_keeps_stalling_detects_the_crash_of_a_metered_leaf():
    fleet = WatchedFleet(shops("2 GB", servers=1, nat="each"), seconds=60)
    leaf, servers = fleet.members("leaf")[0], fleet.members("office")
    fleet.driver.stop(leaf)
    for _ in range(10):
        fleet.stall(servers, 12)
        fleet.run(6)
    assert fleet.is_gone(leaf, servers)
    assert fleet.take_deaths() <= {leaf, *servers}


def test_calm_fleet_owes_no_probes():
    fleet = WatchedFleet(FLEETS["small budget"])
    assert fleet.measure_spending(fleet.members("leaf"), 300) < 0.75
