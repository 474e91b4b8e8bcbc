"""One outage is one alert, in time and within budget, behind firewalls and NAT."""

import numpy as np
import pytest

from priomon_core.budget.data_budget import send_interval
from priomon_core.cluster.goodbyes import prefer_permanent_peers
from priomon_core.config import SECOND
from priomon_core.state.messages import State
from priomon_sim.alerts.recipients import AlertingResult
from priomon_sim.engine.generations import Addresses
from priomon_sim.invariants.alerting import GENERATIONS_PER_NODE, ChaosRun
from priomon_sim.runner.building.replicas import build_simulation
from tests.support.core_cluster import seeds
from tests.support.fleet_alerts import (
    FIREWALL,
    NAT,
    AlertingFleet,
    load_fleet,
    outage,
    star,
    tiers,
)

OUTAGES = {  # the fleet, its victim, and the most kB that a shop may use from 100 s to 340 s
    "a shop behind a firewall": (star(1, 8, "50 MB", **FIREWALL), "shop-3", 25),
    "a shop with two hubs": (star(2, 8, "50 MB", **FIREWALL), "shop-3", 25),
    "a hub behind NAT": (star(2, 8, "50 MB", **NAT), "hub-1", 25),
    "a hub behind a firewall": (star(2, 8, "2 GB", **FIREWALL), "hub-0", 180),
    "three tiers": (tiers(3, 3), "shopa-1", 200),
}


@pytest.mark.parametrize("seed", seeds(4))
@pytest.mark.parametrize("case", OUTAGES)
def test_outage_is_one_alert_and_one_all_clear(case, seed):
    groups, victim, max_kb = OUTAGES[case]
    # Without a seed, a shop with a small budget tries addresses for minutes before it has joined.
    start = "seed" if "hub" in groups else "cold"
    fleet = AlertingFleet(groups, outage(victim, 120), seed=seed, start=start)
    fleet.run_to(100)
    used = fleet.run_to(340)
    assert fleet.list_changes() == [(f"down {victim}", True), (f"down {victim}", False)]
    assert not any(message.sender.startswith("shop-") for message in fleet.alerting.messages)
    assert max(used[i] for i in fleet.shops if fleet.names[i] != victim) <= 1000 * max_kb
    assert not any(agent.alerts.ledger.firing for agent in fleet.alerting.agents.values())


def silence(fleet, name):
    """Let a node replicate but record and send nothing, as a laptop does."""
    fleet.alerting.agents[fleet.names.index(name)].poll = list


@pytest.mark.parametrize("seed", seeds(4))
def test_metered_node_alerts_if_the_only_server_does_not(seed):
    fleet = AlertingFleet(star(1, 5, "2 GB"), outage("shop-2", at=30), seed=seed)
    silence(fleet, "hub-0")
    fleet.run_to(130)
    assert fleet.list_changes() == [("down shop-2", True)]


@pytest.mark.parametrize("seed", seeds(4))
@pytest.mark.parametrize("line", [NAT, FIREWALL], ids=["nat", "firewall"])
def test_device_says_that_it_is_cut_off_when_its_only_server_dies(line, seed):
    fleet = AlertingFleet(star(1, 4, "50 MB", **line), outage("hub-0"), seed=seed)
    fleet.run_to(100 + 360)
    assert {(incident.split()[0], fires) for incident, fires in fleet.list_changes()} == {
        ("cut-off", True)
    }


def time_return(kind, line, seed):
    """Return the seconds until a restarted server has new values of all 20 devices."""
    groups, fault = star(1, 20, "50 MB", **line), outage("hub", 20, kind, at=300)
    fleet = AlertingFleet(groups, fault, seed=seed, has_alerting=False, start="seed")
    driver = fleet.driver
    fleet.run_to(320.001)
    slots = [driver.slots[shop] for shop in fleet.shops]
    at_restart = driver.versions.diagonal()[slots]
    hub = driver.slots[fleet.names.index("hub-0")]
    for waited in range(5, 600, 5):
        fleet.run_to(320 + waited)
        if all(driver.versions[hub, slots] > at_restart):
            return waited
    pytest.fail("the server never got new values of all devices")


@pytest.mark.parametrize("seed", seeds(4))
@pytest.mark.parametrize("line", [NAT, FIREWALL], ids=["nat", "firewall"])
def test_devices_return_after_a_clean_restart_as_soon_as_after_a_crash(line, seed):
    interval = send_interval(50 * 10**6, 21, 20) / SECOND
    assert time_return("leave", line, seed) <= time_return("crash", line, seed) + 2 * interval


def spread_entries(writer, store, seed):
    """Return a shop's mean bytes for each of 20 entries, and the share missing after 30 s."""
    groups = star(2, 12, "50 MB", **FIREWALL)
    fleet = AlertingFleet(groups, seed=seed, has_alerting=False, start="seed")
    fleet.run_to(60)
    for node in fleet.driver.nodes:
        node.stores.start(1)
    fleet.run_to(150)
    readers = fleet.shops if writer == "hub-0" else [fleet.names.index("hub-0")]
    used, missing = 0, []
    for number in range(20):
        text = f"{number:40}"
        if writer:
            getattr(fleet.node(writer).stores, store).put({"run job": text}, fleet.driver.now, None)
            fleet.driver.flush(fleet.names.index(writer))
        used += fleet.run_to(180 + 30 * number)[fleet.shops].mean()
        for reader in readers:
            entry = getattr(fleet.driver.nodes[reader].stores, store).get("run job", 0)
            missing.append(entry is None or entry.text != text)
    return used / 20, np.mean(missing)


@pytest.mark.parametrize(
    ("writer", "store", "max_bytes", "max_missing"),
    [("hub-0", "pings", 350, 0.08), ("shop-0", "pings", 350, 0), ("hub-0", "config", 600, 0.01)],
)
def test_entries_cross_a_firewall_and_cost_a_device_little(writer, store, max_bytes, max_missing):
    cost, missing = spread_entries(writer, store, seed=1)
    assert cost - spread_entries(None, store, seed=1)[0] <= max_bytes
    assert missing <= max_missing


def change_setting_as_parent_dies(line, seed):
    """Return a fleet at 400 s, and the hub that survives and has just changed a setting."""
    groups = star(2, 6, "200 MB", loss="0%", **line)
    fleet = AlertingFleet(groups, seed=seed, gossip={"period": "30 s"})
    fleet.run_to(400)
    driver = fleet.driver
    (parent,) = fleet.node("shop-0").strategy._core_list_neighbours()
    victim, survivor = sorted(["hub-0", "hub-1"], key=lambda h: fleet.node(h).replica.key != parent)
    driver.stop(fleet.names.index(victim))
    fleet.node(survivor).stores.config.put({"setting": "new"}, driver.now, None)
    driver.flush(fleet.names.index(survivor))
    return fleet, fleet.node(survivor)


@pytest.mark.parametrize("seed", seeds(2))
@pytest.mark.parametrize("line", [{}, FIREWALL], ids=["open", "firewall"])
def test_device_gets_a_setting_at_once_although_its_parent_has_died(line, seed):
    fleet, _ = change_setting_as_parent_dies(line, seed)
    fleet.run_to(401)
    shops = [fleet.driver.nodes[shop] for shop in fleet.shops]
    assert all(shop.stores.config.get("setting", fleet.driver.now) for shop in shops)


@pytest.mark.parametrize("seed", seeds(2))
def test_device_behind_nat_fetches_what_it_missed_as_soon_as_it_has_a_new_parent(seed):
    fleet, survivor = change_setting_as_parent_dies(NAT, seed)
    shops, adopted = [fleet.driver.nodes[shop] for shop in fleet.shops], []
    for second in range(405, 650, 5):
        fleet.run_to(second)
        assert all(shop.stores.config.get("setting", fleet.driver.now) for shop in adopted)
        parents = [survivor.replica.key]
        adopted = [shop for shop in shops if shop.strategy._core_list_neighbours() == parents]
    assert adopted == shops


@pytest.mark.parametrize("line", [{}, NAT], ids=["open", "nat"])
def test_guest_says_goodbye_to_its_metered_children(line):
    groups = star(2, 4, "200 MB", loss="0%", **line)
    fleet = AlertingFleet(groups, has_alerting=False, start="seed")
    fleet.run_to(60)
    (key,) = fleet.node("shop-0").strategy._core_list_neighbours()
    (index,) = [i for i, node in enumerate(fleet.driver.nodes) if node.replica.key == key]
    guest = fleet.driver.nodes[index]
    prefer_permanent_peers(guest, Addresses(fleet.driver.generations, guest.replica), {key})
    fleet.driver.stop(index, announced=True)
    fleet.run_to(60.1)
    assert fleet.node("shop-0").detection.membership.state(key) == State.LEFT


@pytest.mark.verify
@pytest.mark.parametrize(
    "groups",
    [
        star(2, 10, **FIREWALL),
        star(2, 10, "2 GB", **FIREWALL),
        star(2, 10, "2 GB", **NAT),
        tiers(2, 4),
    ],
    ids=["star", "budgets", "nat", "tiers"],
)
def test_chaos_on_a_fleet_reports_most_outages_once(groups):
    """An outage is missed if all hubs restart during it; see the failure modes."""
    result = AlertingResult()
    for seed in (1, 2):
        fleet = build_simulation(load_fleet(groups, seed=seed), restarts=GENERATIONS_PER_NODE - 1)
        result.add(ChaosRun(seed, fleet.driver).run())
    reported = len(result.delays) + len(result.outage_delays)
    assert result.counts["lost"] <= reported / 8, result.findings
    assert result.counts["twice"] + result.counts["end twice"] <= 1, result.findings
    assert not result.counts["false"], result.findings


@pytest.mark.parametrize("seed", seeds(2))
def test_metered_shops_report_a_short_outage_of_their_only_hub(seed):
    fleet = AlertingFleet(star(1, 4, "50 MB"), outage("hub", 150), seed=seed)
    fleet.run_to(170)
    assert [change[:2] for change in fleet.list_changes()] == [("down hub-0", True)]
