"""Stops an agent from calling the machines that are no longer members.

Such a machine calls the cluster itself if it returns. There are two exceptions: seeds (see
network/peers.py), and guests that have only fallen silent (see failure/reconnect.py in the core).
"""

from __future__ import annotations

from priomon_core.cluster.former_members import Departure
from priomon_core.cluster.members import is_guest
from priomon_core.failure.liveness import Membership
from priomon_core.state.identity import Identity
from priomon_core.state.messages import State
from priomon_node.agent import Agent


class Removals:
    """Passes the registry's former members on to the peer list and to failure detection."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._inputs: object = None

    def poll(self) -> None:
        """Apply any changes. Call this after each update of the registry."""
        agent, registry = self._agent, self._agent.registry
        if agent.detection is None:
            return
        membership = agent.detection.membership
        inputs = (
            registry.former.changes,
            len(registry.members),
            agent.replica.roster,
            membership.changed_at,
            agent.peers.list,
        )
        if inputs == self._inputs:
            return
        self._inputs = inputs
        in_use = {member.address for member in registry.members.values()}
        former = {at: why for at, why in registry.former.by_address.items() if at not in in_use}
        removed = {at for at, why in former.items() if why != Departure.LAPSED}
        agent.peers.set_removed(removed, has_members=not agent.is_alone)
        agent.refresh_peers()
        self._sort_departed(membership, in_use)
        # The address of a guest that has left soon belongs to a newcomer.
        self._excuse({at for at, why in former.items() if why != Departure.LEFT})

    def _sort_departed(self, membership: Membership, in_use: set[str]) -> None:
        """Tell failure detection which of the departed nodes were removed, or have lapsed."""
        agent = self._agent
        seeds = set(map(str, agent.peers.list_seed_addresses())) - in_use
        removed: set[int] = set()
        lapsed: set[int] = set()
        for node in agent.replica.latest.identities():
            is_former = node.key in membership.departed and node.name not in agent.registry.members
            if is_former and str(node.address) not in seeds:
                (lapsed if self._has_lapsed(node, membership) else removed).add(node.key)
        membership.removed, membership.lapsed = removed, lapsed

    def _has_lapsed(self, node: Identity, membership: Membership) -> bool:
        """Return whether a former member is a guest that has neither left nor been removed."""
        if not is_guest(node) or membership.state(node.key) != State.DEAD:
            return False
        return self._agent.registry.former.by_address.get(str(node.address)) != Departure.REMOVED

    def _excuse(self, addresses: set[str]) -> None:
        """Blame the former members at these addresses for their unreadable datagrams.

        An agent that reaches none of the other members may itself have the wrong key.
        """
        agent = self._agent
        if agent.is_alone and len(agent.registry.members) > 1:
            addresses = set()
        known = [address for address in agent.peers.known if str(address) in addresses]
        sources = filter(None, map(agent.routes.paths.current, known))  # they differ behind NAT
        agent.datagram_errors.set_former_members({*addresses, *map(str, sources)})
