"""Relays and placeholder addresses for nodes behind NAT."""

from __future__ import annotations

import pytest

from priomon_core.metrics import BUILT_IN
from priomon_core.relays import KEEPALIVE_INTERVAL_NS, NAT_TIMEOUT_NS, RELAYS_PER_NODE, Relays
from priomon_core.state.description import UNKNOWN_RELEASE, format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import (
    describe_router,
    hashed_address,
    local_address_of,
    nat_address,
    nat_group_of,
)
from priomon_core.state.replica import AgentReplica
from tests.support.datagrams import introduce

OPEN = [
    Identity(f"open{i}", 1, Address(f"203.0.113.{i + 1}", 7946), format_description(BUILT_IN))
    for i in range(5)
]


def behind(router: str, host: str, name: str) -> Identity:
    address = nat_address(router, Address(host, 7946))
    assert address is not None
    return Identity(name, 1, address, format_description(BUILT_IN))


EAST, EAST_TOO, WEST = (
    behind("203.0.113.77", "192.168.1.1", "east"),
    behind("203.0.113.77", "192.168.1.2", "east too"),
    behind("203.0.113.78", "192.168.1.1", "west"),
)
ALL = [*OPEN, EAST, EAST_TOO, WEST]


def relays_for(own: Identity, others: list[Identity] = ALL) -> tuple[AgentReplica, Relays]:
    replica = AgentReplica(own, BUILT_IN)
    replica.publish([(0, 1)], 0)
    for other in others:
        introduce(replica, other, 1)
    return replica, Relays(replica, replica)


def following(key: int) -> list[int]:
    """Return the reachable nodes in the order in which they become relays for `key`."""
    return sorted((node.key for node in OPEN), key=lambda other: (other < key, other))


def test_all_nodes_choose_the_same_relays_and_replace_a_dead_one() -> None:
    for own in ALL:
        replica, relays = relays_for(own)
        expected = following(EAST.key)
        assert relays.relays_of(EAST.key) == expected[:RELAYS_PER_NODE]
        if expected[0] != own.key:
            replica.withhold(expected[0], departed=True)
            assert relays.relays_of(EAST.key) == expected[1 : 1 + RELAYS_PER_NODE]


def test_datagrams_alternate_between_relays_unless_they_can_go_directly() -> None:
    _, relays = relays_for(WEST)
    first, second = (
        next(node.address for node in OPEN if node.key == key)
        for key in following(EAST.key)[:RELAYS_PER_NODE]
    )
    assert {relays.choose_relay(EAST.address), relays.choose_relay(EAST.address)} == {first, second}
    assert (
        relays.choose_relay(OPEN[0].address)
        is relays.choose_relay(Address("198.51.100.1", 1))
        is None
    )
    assert relays_for(EAST_TOO)[1].choose_relay(EAST.address) is None


def test_node_behind_nat_is_reached_directly_while_its_mapping_is_open() -> None:
    _, relays = relays_for(OPEN[0])
    relays.note_direct(EAST.key, 0)
    relays.note_direct(OPEN[1].key, 0)
    assert (relays.needs_relay(EAST.key), relays.needs_relay(WEST.key), relays.client_groups()) == (
        False,
        True,
        1,
    )
    relays.due_keepalives(NAT_TIMEOUT_NS - 1)
    assert not relays.needs_relay(EAST.key)
    relays.due_keepalives(NAT_TIMEOUT_NS)
    assert (relays.needs_relay(EAST.key), relays.client_groups()) == (True, 0)


def test_only_nodes_behind_nat_send_keepalives() -> None:
    _, relays = relays_for(EAST)
    assert [
        sorted(relays.due_keepalives(at))
        for at in (0, KEEPALIVE_INTERVAL_NS - 1, KEEPALIVE_INTERVAL_NS)
    ] == [sorted(relays.relays_of(EAST.key)), [], sorted(relays.relays_of(EAST.key))]
    # One keepalive falls within the lifetime of a mapping, with time to spare.
    assert 2 * KEEPALIVE_INTERVAL_NS > NAT_TIMEOUT_NS > KEEPALIVE_INTERVAL_NS
    assert relays_for(OPEN[0])[1].due_keepalives(0) == []


def test_nodes_of_older_releases_are_not_relays() -> None:
    older = [
        Identity(node.name, 1, node.address, format_description(BUILT_IN, None, UNKNOWN_RELEASE))
        for node in OPEN
    ]
    _, relays = relays_for(WEST, [*older[:4], OPEN[4], EAST])
    assert relays.relays_of(EAST.key) == [OPEN[4].key]


def test_nat_placeholder_address_encodes_the_router_and_the_private_address() -> None:
    machine = Address("192.168.1.1", 7946)
    assert (local_address_of(EAST.address), describe_router(EAST.address)) == (
        machine,
        "203.0.113.77",
    )
    assert (
        nat_group_of(EAST.address.host)
        == nat_group_of(EAST_TOO.address.host)
        != nat_group_of(WEST.address.host)
        != nat_group_of(machine.host)
        is None
    )
    assert (local_address_of(machine), describe_router(machine)) == (machine, None)
    blocked = nat_address("198.51.100.1", Address("198.51.100.1", 7946))
    assert blocked is not None
    assert describe_router(blocked) == describe_router(hashed_address("one", 1)) == "a firewall"
    assert nat_group_of(hashed_address("one", 1).host) != nat_group_of(
        hashed_address("two", 1).host
    )


@pytest.mark.parametrize(
    ("router", "machine"), [("2001:db8::1", "192.168.1.1"), ("203.0.113.7", "fd00::1")]
)
def test_nat_placeholder_address_requires_ipv4(router: str, machine: str) -> None:
    assert nat_address(router, Address(machine, 1)) is None
