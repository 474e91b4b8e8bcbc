"""Recognizes the peers that have no other parent than this node, however full it is.

A node without a parent asks all of its peers in turn, and the leaves of a tree always have room. So
a peer that keeps coming back reaches no such leaf. It becomes *exempt* from the limit on links.
Being a hub therefore needs no setting, and works with peers of any release.
"""

from __future__ import annotations

from priomon_core.config import TICK_NS
from priomon_core.strategy import Peer

REFUSALS = 3  # a peer that asks this often becomes exempt
MIN_PAUSE_NS = TICK_NS * 3 // 4  # between requests that count, so that the peer has tried others
MAX_PAUSE_PERIODS = 20  # a later request belongs to another search
MAX_PEERS = 16384  # the oldest are forgotten first


class ExemptPeers:
    """A container of the peers that a full node accepts all the same. All times are in ns."""

    __slots__ = ("_max_pause", "_refusals")

    def __init__(self, period: int) -> None:
        self._max_pause = MAX_PAUSE_PERIODS * period
        self._refusals: dict[Peer, tuple[int, int]] = {}  # their number, and the time of the last

    def __contains__(self, peer: Peer) -> bool:
        return peer in self._refusals and self._refusals[peer][0] >= REFUSALS

    def note_refusal(self, peer: Peer, now: int) -> None:
        """Record that a peer outside the tree has found no free link at this node."""
        count, last_at = self._refusals.get(peer, (0, now - MIN_PAUSE_NS))
        if count >= REFUSALS or now - last_at < MIN_PAUSE_NS:
            return
        self._refusals[peer] = (count + 1 if now - last_at <= self._max_pause else 1, now)
        if len(self._refusals) > MAX_PEERS:
            del self._refusals[next(iter(self._refusals))]

    def clear(self) -> None:
        """Forget all peers."""
        self._refusals.clear()
