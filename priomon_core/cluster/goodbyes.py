"""Directs a guest's goodbye to the machines that stay."""

from __future__ import annotations

from collections.abc import Container

from priomon_core.cluster.live_nodes import live_keys
from priomon_core.node import GossipNode
from priomon_core.state.peers import Directory


def prefer_permanent_peers(node: GossipNode, directory: Directory, guests: Container[int]) -> None:
    """If a node that is about to leave is among the `guests`, drop the others from its peers.

    Guests often stop together. If only they heard a goodbye, the cluster would see a crash.
    """
    if node.replica.key not in guests:
        return
    staying = {
        key for key in live_keys(node) if key not in guests and not node.replica.has_budget(key)
    }
    node.peers = [peer for peer in node.peers if directory.key_at(peer) in staying] or node.peers
