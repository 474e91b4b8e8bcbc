"""The types with which the core addresses other nodes."""

from __future__ import annotations

from typing import Any, Protocol

from priomon_core.state.messages import Message

Peer = Any  # a destination as the driver understands it: a simulated node's index, or an address
Outbox = list[tuple[Peer, Message]]


class Directory(Protocol):
    """Maps between node keys and peer addresses. `AgentReplica` implements it."""

    def key_at(self, peer: Peer) -> int | None:
        """Return the key of the node at a peer address, or None if none is known."""

    def peer_of(self, key: int) -> Peer | None:
        """Return the peer address of a node, or None if it is unknown."""

    def home(self, key: int) -> object:
        """Return the ID of the NAT that a node is behind, or None if it is directly reachable."""
