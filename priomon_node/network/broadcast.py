"""Searches the local network by broadcast while most of the cluster is unreachable.

This reunites a cluster whose machines all got new addresses, for example from a new router.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import SystemRandom
from typing import Protocol

from priomon_core.state.identity import Address
from priomon_node.network.peers import AgentView
from priomon_node.network.udp import BROADCAST_HOST
from priomon_node.settings.values import is_loopback

BROADCAST_INTERVAL_SECONDS = 180.0


class BroadcastingAgent(AgentView, Protocol):
    """The part of `Agent` that the search uses."""

    last_round: int | None

    def greet(self, address: Address) -> None: ...


async def broadcast_while_isolated(
    get_agent: Callable[[], BroadcastingAgent], sees_majority: Callable[[], bool], has_key: bool
) -> None:
    """Greet the local network from time to time. An agent without a key never broadcasts."""
    while True:
        await asyncio.sleep(BROADCAST_INTERVAL_SECONDS)
        agent = get_agent()
        address, peer_count = agent.identity.address, len(agent.peers.list)
        is_isolated = peer_count > 0 and (agent.is_alone or not sees_majority())
        can_broadcast = has_key and agent.last_round is not None and not is_loopback(address.host)
        # Clusters with other keys log our broadcasts as errors, so each node broadcasts with a
        # probability of 1 / sqrt(peers): about 10 of 100 nodes per interval. A single machine that
        # was off while the others moved then finds them in about half an hour.
        if is_isolated and can_broadcast and SystemRandom().random() ** 2 * peer_count < 1:
            agent.greet(Address(BROADCAST_HOST, address.port))
