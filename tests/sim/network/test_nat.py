"""Nodes behind NAT: which datagrams get through, and how relays keep the cluster connected."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_core.state.messages import DETOUR_BYTES
from priomon_sim.network.latency import CONSTANT
from priomon_sim.network.links import NAT_TIMEOUT_NS, LinkModel, Links
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import Scenario, load
from priomon_sim.scenario.errors import ScenarioError

SERVER, EAST, EAST_TOO, WEST = range(4)


def test_nat_admits_only_replies_until_its_timeout() -> None:
    links = Links(4, 1, LinkModel((CONSTANT, 1)), nat_groups=[0, 1, 1, 2])

    def arrives(source: int, target: int, now: int) -> bool:
        return links.arrivals(source, target, 100, now) != ()

    assert arrives(EAST, EAST_TOO, 0)
    assert not arrives(SERVER, EAST, 0)
    assert not arrives(EAST, WEST, 0)
    assert not arrives(WEST, EAST, 0)  # a blocked datagram does not open the sender's NAT
    assert arrives(EAST, SERVER, 1)
    assert arrives(SERVER, EAST, NAT_TIMEOUT_NS)
    assert not arrives(SERVER, EAST_TOO, NAT_TIMEOUT_NS)
    assert not arrives(SERVER, EAST, NAT_TIMEOUT_NS + 1)
    assert links.lost["unreachable"] == 5


def test_offices_converge_and_a_relay_crash_causes_no_false_deaths() -> None:
    scenario = load(Path("scenarios/offices.yaml"))
    driver = build_simulation(scenario).driver
    driver.clock.run_to(30 * SECOND)
    assert (driver.versions[driver.slots][:, driver.slots] > 0).all()
    driver.clock.run_to(scenario.duration)
    died = {
        event.name for _, _, event in driver.take_membership_events() if isinstance(event, Died)
    }
    assert died == {"node18"}
    known, newest = driver.versions[driver.slots][:, driver.slots], driver.publications.newest
    assert (known >= [max(1, newest[slot] - 5) for slot in driver.slots]).all()


@pytest.mark.parametrize("older", ["1", "50%", "3 of node18, node19, node2*"])
def test_legacy_nodes_are_not_used_as_relays(older: str) -> None:
    """Nodes with wire format 1 cannot relay, or reach nodes behind NAT. Gossip keeps them alive."""
    scenario = load(
        Path("scenarios/offices.yaml"), [("nodes", "24"), ("faults", "[]"), ("older", older)]
    )
    simulation = build_simulation(scenario)
    driver, legacy = simulation.driver, simulation.plan.legacy_nodes
    driver.clock.run_to(scenario.duration)
    assert legacy and not any(
        simulation.plan.network.nat_groups[node]
        for node in legacy
        if simulation.plan.network.nat_groups
    )
    assert (driver.versions[driver.slots][:, driver.slots] > 0).all()
    assert [
        event for _, _, event in driver.take_membership_events() if isinstance(event, Died)
    ] == []


def test_relayed_datagram_is_counted_on_both_hops_with_its_header(
    scenario: Callable[..., Scenario],
) -> None:
    driver = build_simulation(
        scenario("nodes=3", 'network.routers=["node0", "node1"]', "detection.detector=swim")
    ).driver
    names = driver.generations.names
    east, west, server = (names.index(f"node{i}") for i in range(3))
    driver.clock.run_to(5 * SECOND)
    before, received = driver.traffic.bytes_sent, driver.traffic.bytes_received
    detection = driver.nodes[east].detection
    assert detection is not None
    detection.ping(driver.nodes[west].replica.key)
    driver.flush(east)
    ping = driver.traffic.bytes_sent[east] - before[east]
    driver.clock.run_to(driver.now + 3_000_000)  # before any other traffic
    assert driver.traffic.bytes_sent[server] - before[server] >= ping
    assert driver.traffic.bytes_received[west] - received[west] >= ping == 28 + 7 + DETOUR_BYTES


def test_unknown_node_name_in_the_older_or_routers_setting_is_refused(
    scenario: Callable[..., Scenario],
) -> None:
    with pytest.raises(ScenarioError, match=r"older.*nobody"):
        scenario("older=nobody")
    with pytest.raises(ScenarioError, match=r"network\.routers.*nobody"):
        scenario('network.routers=["nobody"]')


def test_node_behind_nat_sends_every_message_of_its_outbox(
    scenario: Callable[..., Scenario],
) -> None:
    driver = build_simulation(
        scenario("nodes=3", 'network.routers=["node0"]', "detection.detector=swim")
    ).driver
    driver.clock.run_to(5 * SECOND)
    before = driver.traffic.datagrams_sent[0]
    for peer in driver.nodes[1:]:
        driver.nodes[0].detection.ping(peer.replica.key)
    driver.flush(0)
    assert driver.traffic.datagrams_sent[0] == before + 2
