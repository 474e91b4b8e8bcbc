"""A start behind two levels of firewalls, where the hubs are the last to learn of them."""

from tests.support.watched_fleet import WatchedFleet, group

LEVELS = {
    "core": group(2),
    "hub_east": group(1, reaches=["core", "east"]),
    "hub_west": group(1, reaches=["core", "west"]),
    "east": group(8, reaches="hub_east"),
    "west": group(8, reaches="hub_west"),
}


def list_flaws_of_start(seed):
    """Return what is wrong a minute after a cold start."""
    fleet = WatchedFleet(LEVELS, seed, 60, start="cold", network={"loss": "20%"})
    nodes = fleet.driver.nodes
    checks = {
        "not joined": {node.replica.roster_size for node in nodes} == {len(nodes)},
        "unaware hub": all(nodes[hub].detection.reach.is_wary() for hub in fleet.members("hub")),
        "false death": not fleet.take_deaths(),
    }
    return [flaw for flaw, holds in checks.items() if not holds]


def test_all_nodes_join_and_the_hubs_find_the_firewalls_within_a_minute():
    """At this loss, about one start in twenty has a flaw by chance."""
    flawed = {seed: flaws for seed in range(1, 7) if (flaws := list_flaws_of_start(seed))}
    assert len(flawed) <= 1, flawed
