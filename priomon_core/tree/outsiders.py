"""Remembers the peers that the tree cannot reach, so that ticks can bring them alarms.

Around the hub of a sparse overlay, some nodes find no free link. They get their routine updates by
anti-entropy in every round. After an alarm, that runs on ticks until the hashes match.
"""

from __future__ import annotations

from collections.abc import Container

from priomon_core.config import TICK_NS
from priomon_core.strategy import Peer
from priomon_core.tree.intervals import LinkIntervals

MAX_OUTSIDERS = 1024  # further ones get their alarms with the round
OWED_NS = 15 * TICK_NS  # a repair takes up to four datagrams, so loss can foil several in a row


class Outsiders:
    """The peers in other trees that cannot link to this node. All times are in ns.

    Attributes:
        keys: The key of each outsider.
        owed: Until when to repair with each outsider that may lack an alarm.
    """

    def __init__(self, intervals: LinkIntervals) -> None:
        self._intervals = intervals
        self.keys: dict[Peer, int] = {}
        self.owed: dict[Peer, int] = {}

    def add(self, peer: Peer, key: int) -> bool:
        """Remember an outsider, and return whether it is new."""
        is_new = self.keys.pop(peer, None) != key
        self.keys[peer] = key
        if len(self.keys) > MAX_OUTSIDERS:
            self.remove(next(iter(self.keys)))
        return is_new

    def remove(self, peer: Peer) -> None:
        """Forget a peer, if it is an outsider."""
        self.keys.pop(peer, None)
        self.settle(peer)

    def owe(self, peer: Peer, now: int) -> None:
        """Record that an outsider may lack an alarm."""
        self.owed[peer] = now + OWED_NS

    def settle(self, peer: Peer) -> None:
        """Record that a peer has every update."""
        self.owed.pop(peer, None)

    def choose_due(self, departed: Container[int], now: int) -> list[Peer]:
        """Return the outsiders to repair with in this tick."""
        for peer, until in list(self.owed.items()):
            key = self.keys[peer]
            if key in departed or self._intervals.is_costly(key):  # the cost may be learned late
                self.remove(peer)
            elif now >= until:
                self.settle(peer)
        return list(self.owed)
