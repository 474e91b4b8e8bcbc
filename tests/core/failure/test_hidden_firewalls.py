"""A start behind two levels of firewalls, where the hubs are the last to learn of them."""

import pytest

from tests.support.watched_fleet import WatchedFleet, group

LEVELS = {
    "core": group(2),
    "hub_east": group(1, reaches=["core", "east"]),
    "hub_west": group(1, reaches=["core", "west"]),
    "east": group(8, reaches="hub_east"),
    "west": group(8, reaches="hub_west"),
}


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_all_nodes_join_and_the_hubs_find_the_firewalls_within_a_minute(seed):
    fleet = WatchedFleet(LEVELS, seed, 60, start="cold", network={"loss": "20%"})
    nodes = fleet.driver.nodes
    assert {node.replica.roster_size for node in nodes} == {len(nodes)}
    assert all(nodes[hub].detection.reach.is_wary() for hub in fleet.members("hub"))
    assert fleet.take_deaths() == set()
