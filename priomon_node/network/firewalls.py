"""Tells the rest of the agent what the core has learned about firewalls (failure/reach.py)."""

from __future__ import annotations

from collections.abc import Iterable

from priomon_core.state.identity import Address
from priomon_node.network.peers import AgentView


def is_blocked(agent: AgentView, peer: Address) -> bool:
    """Return whether tests have shown that a firewall keeps gossip from a peer. HTTP may pass."""
    detection = agent.node.detection
    return detection is not None and peer in detection.reach.closed


def name_blocked(agent: AgentView) -> list[str]:
    """Return the names of the running machines that a firewall keeps this agent from."""
    detection = agent.node.detection
    if detection is None:
        return []
    return _name_peers(agent, filter(detection.reach.is_present, detection.reach.closed))


def name_relays(agent: AgentView) -> list[str]:
    """Return the names of the machines through which this agent reaches the blocked ones."""
    detection = agent.node.detection
    return [] if detection is None else _name_peers(agent, detection.reach.list_relays())


def _name_peers(agent: AgentView, peers: Iterable[Address]) -> list[str]:
    keys = set(map(agent.replica.key_at, peers))
    return sorted(each.name for each in agent.replica.latest.identities() if each.key in keys)
