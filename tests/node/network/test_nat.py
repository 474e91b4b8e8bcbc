"""Tests for address changes and NAT detection, in virtual time."""

from __future__ import annotations

from typing import Any

import pytest

from priomon_core.cluster.conflicts import RENEWAL_BURST, RENEWAL_INTERVAL_NS
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import describe_router, local_address_of
from priomon_node.cluster.views import describe_nodes
from priomon_node.network.nat import (
    FORMAT,
    MAX_HINTED_NODES,
    QUESTION_LENGTH,
    TRIAL_TO_ANNOUNCED,
    TRIAL_TO_SOURCE,
    WANTS_TRIALS,
    NatProbe,
    NatProbes,
)
from priomon_node.network.peers import find_local_address
from tests.support.moving_cluster import MovingCluster
from tests.support.virtual_cluster import NatRouter, VirtualCluster

SOON = 10.0  # seconds until all others know a new address
PUBLIC = Address("203.0.113.7", 7946)


@pytest.fixture
def machines(virtual_loop: Any) -> MovingCluster:
    return MovingCluster(virtual_loop, 6)


def test_peers_learn_a_new_address_within_seconds_and_declare_no_node_dead(
    machines: MovingCluster,
) -> None:
    for name, host in (("n2", "10.0.0.77"), ("n0", "10.0.0.78")):  # n0 is the seed of all
        machines.move(**{name: host})
        took = machines.until(lambda: machines.known_at(name, Address(host, 7946)), SOON)  # noqa: B023
        print(f"{name} was known again after {took:.1f} s")
        machines.wait(30)
    assert not machines.find_reports("node died")
    assert [fields["before"] for _, fields in machines.find_reports("address changed")] == [
        "10.0.0.3:7946",
        "10.0.0.1:7946",
    ]
    # The moves are logged as renewals, not as restarts.
    assert (
        len(machines.find_reports("node renewed")),
        machines.find_reports("node restarted"),
    ) == (10, [])


def test_two_machines_can_swap_addresses(machines: MovingCluster) -> None:
    one, other = machines.address_of("n2"), machines.address_of("n3")
    machines.move(n2=other.host, n3=one.host)
    machines.until(lambda: machines.known_at("n2", other) and machines.known_at("n3", one), SOON)
    machines.wait(60)
    assert machines.all_alive()
    assert not machines.find_reports("node died")


def test_machine_behind_nat_learns_its_public_address(machines: MovingCluster) -> None:
    machines.behind["n2"] = machines.address_of("n2")
    for host in ("203.0.113.7", "203.0.113.8"):
        machines.move(n2=host)
        machines.until(lambda: machines.known_at("n2", Address(host, 7946)), SOON)  # noqa: B023
        machines.wait(70)  # hints to one address pause for a minute
        assert machines.known_at("n2", Address(host, 7946))
    machines.behind.clear()  # the machine moves again
    machines.move(n2="10.0.0.3")
    machines.until(lambda: machines.known_at("n2", Address("10.0.0.3", 7946)), SOON)
    assert not machines.find_reports("node died")


def test_node_with_an_unroutable_address_is_answered_at_its_source_address(
    virtual_loop: Any,
) -> None:
    # As if some nodes had only IPv6, and none could change its address.
    cluster = VirtualCluster(virtual_loop, DetectionSettings(), GossipSettings())
    cluster.start(*(f"n{i}" for i in range(5)))
    cluster.until(cluster.all_alive, 20)
    cluster.unroutable.add(cluster.address_of("n2"))
    cluster.move(n2=PUBLIC.host)
    cluster.wait(120)
    assert cluster.all_alive()
    assert len(cluster.find_reports("node suspected")) <= 4  # before it spoke to them


@pytest.mark.verify
def test_flapping_address_causes_little_traffic_and_loses_no_updates(
    machines: MovingCluster,
) -> None:
    began, minutes = machines.loop.now, 5
    for turn in range(minutes * 20):
        machines.move(n2=f"10.0.0.{77 + turn % 2}")
        machines.values["n2"] = (20.0 + turn % 50, 40.0, 2e5, 70.0)
        machines.wait(3)
    changes = machines.find_reports("address changed")
    assert len(changes) <= RENEWAL_BURST + (machines.loop.now - began) / (
        RENEWAL_INTERVAL_NS / SECOND
    )
    assert not machines.find_reports("node died")
    assert machines.find_reports("address changes too often")
    machines.values["n2"] = (99.0, 40.0, 2e5, 70.0)

    def arrived() -> bool:
        seen = [node for other in machines.agents.values() for node in describe_nodes(other, "n2")]
        return all(
            node["metrics"] and node["metrics"]["cpu"]["value"] == pytest.approx(99, abs=5)
            for node in seen
        )

    machines.until(arrived, SOON)
    machines.until(
        lambda: machines.known_at("n2", machines.address_of("n2")),
        RENEWAL_INTERVAL_NS / SECOND + SOON,
    )


def test_one_lying_peer_cannot_change_an_address(machines: MovingCluster) -> None:
    machines.lie("n5", PUBLIC)
    for name in ("n0", "n1", "n2"):
        machines.agents[name].nat_probes.hinted = True
    machines.wait(120)
    assert not machines.find_reports("address changed")


def test_node_misled_by_its_only_peer_recovers_when_others_join(
    virtual_loop: Any,
) -> None:
    machines = MovingCluster(virtual_loop, 2)
    machines.lie("n1", PUBLIC)
    machines.agents["n0"].nat_probes.hinted = True
    machines.until(lambda: machines.agents["n0"].identity.address == PUBLIC, SOON)
    machines.join("n2")
    machines.until(lambda: machines.agents["n0"].identity.address == machines.address_of("n0"), 90)
    ((by, fields),) = machines.find_reports("others reach this node at different addresses")
    assert (by, fields["addresses"]) == ("n0", f"{machines.address_of('n0')}, {PUBLIC}")


def test_forbidden_address_is_refused_and_reported_once(machines: MovingCluster) -> None:
    machines.forbidden.add(PUBLIC)
    machines.behind["n2"] = machines.address_of("n2")
    machines.move(n2=PUBLIC.host)
    machines.wait(130)
    assert not machines.find_reports("address changed")
    assert machines.find_reports("own address not found") == [
        ("n2", {"reason": "make a key first"})
    ]


def test_ipv6_machine_behind_its_own_firewall_is_known_at_its_address(virtual_loop: Any) -> None:
    machines, nas = MovingCluster(virtual_loop, 0), Address("fd00:0:0:1::2", 7946)
    machines.seed = Address("fd00::1", 7946)
    machines.cut = lambda source, target: target == nas and source.port != nas.port
    machines.join("n0", network="fd00::")
    machines.join("n1", network="fd00:0:0:1::")
    machines.until(lambda: machines.known_at("n1", nas), SOON)
    assert describe_router(machines.agents["n1"].identity.address) == "a firewall"
    assert find_local_address(machines.agents["n1"]) == nas


@pytest.mark.verify
def test_machines_behind_nat_and_public_machines_see_each_other(virtual_loop: Any) -> None:
    machines = MovingCluster(virtual_loop, 1)
    machines.routers = [
        NatRouter("203.0.113.7", "192.168.1."),
        NatRouter("203.0.113.8", "192.168.2."),
    ]
    began = virtual_loop.now
    machines.join("n1", "n2", "n3", "n4", "n5", network="192.168.1.")
    machines.join("n6", "n7", "n8", "n9", "n10", network="192.168.2.")
    print(
        f"all knew all after {virtual_loop.now - began:.1f} s, "
        "in which one machine after the other started"
    )
    assert virtual_loop.now - began <= 30
    machines.wait(60)
    for name, agent in machines.agents.items():
        behind = {"10.0.0.": None, "192.168.1.": "203.0.113.7", "192.168.2.": "203.0.113.8"}[
            machines.address_of(name).host.rpartition(".")[0] + "."
        ]
        assert (
            local_address_of(agent.identity.address),
            describe_router(agent.identity.address),
        ) == (machines.address_of(name), behind)
    for value in (99.0, 10.0):
        machines.values["n2"] = (value, 40.0, 2e5, 70.0)

        def arrived() -> bool:
            seen = [
                node for other in machines.agents.values() for node in describe_nodes(other, "n2")
            ]
            return all(
                node["metrics"]["cpu"]["value"] == pytest.approx(value, abs=5)  # noqa: B023
                for node in seen
            )

        machines.until(arrived, SOON)
    machines.wait(600)
    assert machines.all_alive()
    assert machines.find_reports("node suspected") == machines.find_reports("node died") == []


@pytest.mark.parametrize(
    "garbage",
    [b"", b"x", FORMAT * 2, FORMAT * QUESTION_LENGTH + b"12345", FORMAT + b"n" * 12 + b"1234\0\0"],
)
def test_malformed_probe_datagram_is_ignored(garbage: bytes) -> None:
    probes = NatProbes(lambda key: None, lambda peer, said: None)
    probes.build_questions([PUBLIC], 7)
    assert (probes.receive(garbage, PUBLIC), probes.answers, probes.hinted) == (
        [],
        [],
        False,
    )


def test_nat_probe_counts_one_answer_per_peer_and_records_which_addresses_are_reachable() -> None:
    home, elsewhere, others = (
        Address("10.0.0.1", 7946),
        Address("fd00::1", 7947),
        [Address("10.0.0.2", 7946), Address("10.0.0.3", 7946)],
    )
    trials: list[tuple[Address, bytes]] = []
    asking = NatProbes(lambda key: None, lambda peer, said: None)
    asked = NatProbes({7: home}.get, lambda peer, said: trials.append((peer, said)))
    first, second = (
        question.removesuffix(WANTS_TRIALS)
        for question in asking.build_questions(others, 7).values()
    )
    # Nodes of format 1 do not ask for trials.
    assert asked.receive(first, elsewhere) == asked.receive(first + WANTS_TRIALS, elsewhere)
    assert trials == 2 * [(elsewhere, first + TRIAL_TO_SOURCE), (home, first + TRIAL_TO_ANNOUNCED)]
    asked.receive(second, home)
    assert trials[4:] == [(home, second + TRIAL_TO_SOURCE)]
    asking.receive(first + TRIAL_TO_SOURCE, others[0])
    assert asking.answers == []
    for source in (elsewhere, home):
        ((to, seen),) = asked.receive(first, source)
        assert to == source
        asking.receive(seen, others[0])
    assert asking.answers == [
        NatProbe(others[0], elsewhere, reached_announced=False, reached_source=True)
    ]


def test_nat_hints_are_rate_limited_and_use_bounded_memory() -> None:
    announced = Address("10.0.0.1", 1)
    probes = NatProbes(lambda _: None, lambda peer, said: None)
    assert [probes.should_send_hint(1, announced, now * SECOND) for now in (0, 59, 60, 61)] == [
        True,
        False,
        True,
        False,
    ]
    for key in range(1, MAX_HINTED_NODES + 2):
        probes.should_send_hint(key, announced, 61 * SECOND)
    assert probes.should_send_hint(1, announced, 61 * SECOND)
