"""The lease that lets one node at a time send to a channel.

    IDLE     -> WAITING   there is something to send
    WAITING  -> CLAIMED   it is this node's turn, and no other node has the lease
    CLAIMED  -> WAITING   another node has claimed it too, and its entry has won
    CLAIMED  -> SENDING   after `SETTLE_TIME_NS`, by which time both would know the winner, or a
                          second later if a rival has lost, as it may send before it learns of that
    any      -> IDLE      the attempt has ended, or there is nothing to send

The lease expires within seconds unless it is renewed, so the next node takes over if the sender
dies. There is no elected leader, because consensus needs a majority, and an alert must not. Nor
does each rank simply wait a fixed time, as in Alertmanager: a message that takes longer than that
would be sent twice.
"""

from __future__ import annotations

from enum import Enum, auto

from priomon_core.config import SECOND
from priomon_core.node import GossipNode

LEASE_TIME_NS = 4 * SECOND
SETTLE_TIME_NS = SECOND // 2
LEAF_SETTLE_TIME_NS = 3 * SECOND // 2  # a metered leaf's claim waits behind copies on a slow line


class LeaseState(Enum):
    """The states of `SendLease`."""

    IDLE = auto()
    WAITING = auto()
    CLAIMED = auto()
    SENDING = auto()


class SendLease:
    """The claim of `node` on sending to `channel`. All times are in ns."""

    def __init__(self, node: GossipNode, channel: str) -> None:
        self.state = LeaseState.IDLE
        self._node = node
        self._key = f"sending {channel}"
        self._since = 0  # of the current state

    def yield_to_holder(self, now: int) -> bool:
        """Return whether another node has the lease. The wait for a turn then starts again."""
        lease = self._node.stores.leases.get(self._key, now)
        if lease is None or lease.writer == self._node.replica.key:
            return False
        self._enter(LeaseState.WAITING, now)
        return True

    def acquire(self, delay: int, now: int) -> bool:
        """Claim the lease after waiting for `delay`, and return whether the node may send."""
        if self.yield_to_holder(now):
            return False
        leases = self._node.stores.leases
        is_own = leases.get(self._key, now) is not None
        if self.state is LeaseState.IDLE:
            self._enter(LeaseState.WAITING, now)
        if self.state is LeaseState.CLAIMED and is_own:
            is_leaf = self._node.replica.is_spared(self._node.replica.key)
            settled_at = self._since + (LEAF_SETTLE_TIME_NS if is_leaf else SETTLE_TIME_NS)
            if now >= settled_at:
                self.renew(now)  # for the nodes that have missed the claim
            if now >= settled_at + (SECOND if self._key in leases.contested else 0):
                self._enter(LeaseState.SENDING, now)
        elif is_own or now - self._since >= delay:
            leases.contested.discard(self._key)
            self.renew(now)
            self._enter(LeaseState.CLAIMED, now)
        return self.state is LeaseState.SENDING

    def has_waited(self, delay: int, now: int) -> bool:
        """Return whether the node is waiting, and the lease has been free for `delay`."""
        return self.state is LeaseState.WAITING and now - self._since >= delay

    def renew(self, now: int) -> None:
        """Write the lease."""
        self._node.stores.leases.put({self._key: "claimed"}, now, LEASE_TIME_NS)

    def let_expire(self) -> None:
        """Stop wanting the lease. Until it expires, receipts have time to reach the other nodes."""
        self.state = LeaseState.IDLE

    def release(self, now: int) -> None:
        """Remove the lease, so that another node can take it at once."""
        self._node.stores.leases.remove([self._key], now)
        self.let_expire()

    def _enter(self, state: LeaseState, now: int) -> None:
        self.state, self._since = state, now
