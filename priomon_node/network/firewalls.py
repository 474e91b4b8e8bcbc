"""Tells the rest of the agent what the core has learned about firewalls (failure/reach.py)."""

from __future__ import annotations

from collections.abc import Iterable

from priomon_core.state.identity import Address
from priomon_core.state.nat_addresses import nat_group_of
from priomon_node.network.peers import AgentView


def is_blocked(agent: AgentView, peer: Address) -> bool:
    """Return whether tests have shown that a firewall keeps gossip from a peer. HTTP may pass."""
    detection = agent.node.detection
    return detection is not None and peer in detection.reach.closed


def list_relayed(agent: AgentView) -> list[Address]:
    """Return the peers that are blocked, or that count as blocked until a test shows otherwise."""
    detection = agent.node.detection
    if detection is None or not detection.reach.closed:
        return []
    known = (each.address for each in agent.replica.latest.identities())
    return [*detection.reach.closed, *filter(detection.reach.needs_relay, known)]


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


def name_lost_hubs(agent: AgentView) -> list[str]:
    """Return the names of the hubs of a machine behind a firewall or NAT, if it has none left."""
    detection = agent.node.detection
    if detection is None:
        return []
    reach, own_group = detection.reach, nat_group_of(agent.identity.address.host)
    known = (each.address for each in agent.replica.latest.identities())
    groups = {peer: nat_group_of(peer.host) for peer in known}
    if reach.closed:
        direct, relays = list(reach.open), reach.list_relays()
    elif own_group is not None and set(groups.values()) - {None, own_group}:
        direct = [peer for peer, group in groups.items() if group is None]
        relays = [peer for peer in direct if not _is_spared(agent, peer)]
    else:
        return []
    if any(reach.is_alive(peer) and reach.can_relay(peer) for peer in relays):
        return []
    lost = (peer for peer in direct if reach.can_relay(peer) and not reach.is_alive(peer))
    return _name_peers(agent, (peer for peer in lost if not _is_spared(agent, peer)))


def _is_spared(agent: AgentView, peer: Address) -> bool:
    """Return whether a machine does not relay, because it has a budget and is no gateway."""
    key = agent.replica.key_at(peer)
    return key is not None and agent.replica.has_budget(key) and key not in agent.replica.gateways


def _name_peers(agent: AgentView, peers: Iterable[Address]) -> list[str]:
    keys = set(map(agent.replica.key_at, peers))
    return sorted(each.name for each in agent.replica.latest.identities() if each.key in keys)
