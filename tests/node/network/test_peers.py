"""Tests for the peer list: known nodes, seeds and remembered addresses."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest

from priomon_core.state.identity import Address
from priomon_node.network.peers import MAX_REMEMBERED_ADDRESSES, Peers

OWN, A, B, C = (Address(f"10.0.0.{i}", 7946) for i in range(4))
SEED = Address("cluster.test", 7946)


async def both(seed: Address) -> Sequence[Address]:
    assert seed == SEED
    return [OWN, A, B]


async def nobody(seed: Address) -> Sequence[Address]:
    raise OSError("no such host")


def test_seed_resolves_to_all_its_addresses_except_our_own() -> None:
    peers = Peers([OWN], [SEED])
    assert peers.list == []
    asyncio.run(peers.resolve(both))
    assert (peers.list, peers.unresolved) == ([A, B], [])


@pytest.mark.parametrize("bound", ["0.0.0.0", "::", "127.0.0.1", OWN.host])
@pytest.mark.parametrize(
    ("resolved", "is_other"),
    [
        ([Address("127.0.1.1", 7946)], False),  # the machine's own name, on Debian
        ([Address("::1", 7946), Address("127.0.0.1", 7946)], False),  # localhost
        ([Address("127.0.1.1", 7950)], True),
        ([Address("127.0.1.1", 7946), A], True),
    ],
)
def test_loopback_seed_at_the_own_port_is_no_other_agent(bound, resolved, is_other) -> None:
    async def resolver(seed: Address) -> Sequence[Address]:
        return resolved

    peers = Peers([Address(bound, 7946)], [SEED])
    assert peers.has_seeds
    asyncio.run(peers.resolve(resolver))
    assert peers.has_seeds == is_other


def test_unresolved_seed_is_reported_and_keeps_its_addresses() -> None:
    peers = Peers([OWN], [SEED])
    asyncio.run(peers.resolve(nobody))
    assert (peers.list, peers.unresolved) == ([], [SEED])
    asyncio.run(peers.resolve(both))
    asyncio.run(peers.resolve(nobody))
    assert (peers.list, peers.unresolved) == ([A, B], [SEED])


def test_peer_list_has_known_nodes_first_and_keeps_the_seeds() -> None:
    peers = Peers([OWN], [SEED])
    asyncio.run(peers.resolve(both))
    assert peers.is_alone
    peers.set_known([C, OWN, A])
    assert not peers.is_alone
    assert peers.list == [C, A, B]


def test_remembered_peers_are_used_only_while_no_node_is_known() -> None:
    peers = Peers([OWN], [], [A, B])
    assert peers.list == [A, B]
    peers.set_known([C])
    assert (peers.known, peers.list) == ([C], [C])


def test_slow_lookup_does_not_delay_other_seeds(virtual_loop: Any) -> None:
    quick, slow = Address("quick.test", 7946), Address("slow.test", 7946)

    async def resolver(seed: Address) -> Sequence[Address]:
        await asyncio.sleep(20 if seed == slow else 1)
        return [B if seed == slow else A]

    peers, found = Peers([OWN], [slow, quick]), []
    virtual_loop.run_until_complete(
        peers.resolve(resolver, lambda: found.append((virtual_loop.now, peers.list)))
    )
    assert found == [(1, [A]), (20, [B, A])]


def test_addresses_of_former_peers_are_retried_one_at_a_time() -> None:
    peers = Peers([OWN], [])
    peers.set_known([A, B, C])
    peers.set_known([C])
    assert peers.list == [C]  # a removed node may have moved
    tried = []
    for _ in range(4):
        asyncio.run(peers.resolve(nobody))
        assert peers.list[0] == C
        tried += peers.list[1:]
    assert tried == [B, A, B, A]
    peers.set_known([])
    assert set(peers.list) == {A, B, C}


class Counted(Address):
    """An address that counts equality comparisons."""

    compared = 0

    def __eq__(self, other: object) -> bool:
        Counted.compared += 1
        return tuple(self) == other

    __hash__ = Address.__hash__


def test_updating_peers_takes_linear_time() -> None:
    peers = Peers([OWN], [])
    for first in (0, 1000):
        peers.set_known(Counted("10.0.0.1", 1 + first + number) for number in range(2000))
    assert Counted.compared < 20 * 2000


def test_remembered_addresses_are_bounded() -> None:
    peers = Peers([OWN], [])
    for number in range(2 * MAX_REMEMBERED_ADDRESSES):
        peers.set_known([Address("10.0.0.1", 1 + number)])
    peers.set_known([])
    assert len(peers.list) == MAX_REMEMBERED_ADDRESSES
    assert peers.list[0] == Address("10.0.0.1", 2 * MAX_REMEMBERED_ADDRESSES)
