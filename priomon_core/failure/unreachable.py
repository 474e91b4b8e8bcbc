"""The nodes that a strategy should route around, without waiting for their death."""

from __future__ import annotations

from priomon_core.failure.liveness import Membership


class Unreachable:
    """A live view of the keys of departed nodes, and of the suspects that have probably failed.

    Another node's word alone is not enough, because a node that cannot receive accuses all others.
    Neither is this node's own if its helpers were silent too: every route may cross one slow line.
    A suspect that gets extra time for a slow path is left out too: new links add to the queue.
    """

    def __init__(self, membership: Membership) -> None:
        self._membership = membership

    def __contains__(self, key: object) -> bool:
        membership = self._membership
        if not membership.is_active or not isinstance(key, int):
            return False
        if key in membership.departed:
            return True
        peer = membership.peer_state(key)
        if peer is None or peer.suspicion is None or peer.suspicion.factor > 1:
            return False
        return peer.suspicion.is_convincing
