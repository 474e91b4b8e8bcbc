"""Searches the local network by broadcast while most of the cluster is unreachable.

This reunites a cluster whose machines all got new addresses, for example from a new router.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import SystemRandom

from priomon_core.config import SECOND
from priomon_core.state.identity import Address
from priomon_node.network.peers import AgentView
from priomon_node.network.udp import BROADCAST_HOST
from priomon_node.settings.values import is_loopback

BROADCAST_INTERVAL_SECONDS = 180.0
# A machine with a new address searches at once, before the others are reported as down.
AFTER_MOVE_INTERVAL_NS = 2 * SECOND
AFTER_MOVE_ATTEMPTS = 5


async def broadcast_while_isolated(
    get_agent: Callable[[], AgentView], sees_majority: Callable[[], bool], has_key: bool
) -> None:
    """Greet the local network from time to time. An agent without a key never broadcasts."""
    while True:
        await asyncio.sleep(BROADCAST_INTERVAL_SECONDS)
        agent = get_agent()
        if has_key and (agent.is_alone or not sees_majority()):
            _broadcast(agent)


class SearchAfterMove:
    """Greets the local network when an agent has a new address, until a peer answers.

    `last_address` is the address that the agent had in its previous run, if that is known.
    """

    def __init__(self, agent: AgentView, last_address: Address | None, has_key: bool) -> None:
        self._has_key = has_key
        self._agent = agent
        self._address = last_address or agent.identity.address
        self._moved_at = self._due = 0
        self._attempts_left = 0

    def poll(self) -> None:
        """Broadcast if that is due. Call this once a second."""
        agent, now = self._agent, self._agent.now_ns()
        if self._has_key and agent.identity.address != self._address:
            self._address, self._moved_at = agent.identity.address, now
            self._attempts_left, self._due = AFTER_MOVE_ATTEMPTS, now + AFTER_MOVE_INTERVAL_NS
        if self._attempts_left and now >= self._due and agent.last_heard <= self._moved_at:
            self._attempts_left -= 1
            self._due = now + AFTER_MOVE_INTERVAL_NS
            _broadcast(agent)


def _broadcast(agent: AgentView) -> None:
    address, peer_count = agent.identity.address, len(agent.peers.list)
    can_broadcast = peer_count and agent.last_round is not None and not is_loopback(address.host)
    # Clusters with other keys log our broadcasts as errors, so each node broadcasts with a
    # probability of 1 / sqrt(peers): about 10 of 100 nodes per interval. A single machine that
    # was off while the others moved then finds them in about half an hour.
    if can_broadcast and SystemRandom().random() ** 2 * peer_count < 1:
        agent.greet(Address(BROADCAST_HOST, address.port))
