"""A circuit breaker for the copies of critical pushes; see sender.py.

Copies help only if datagrams are lost independently. At 20% random loss, about one repeated push in
twenty is still retransmitted. A full queue or an outage drops a push together with its copies, so
about every second one is. The copies are then useless, and they keep the queue full.

A node has one breaker for all of its links, because they share its network connection.
"""

from __future__ import annotations

from priomon_core.config import SECOND

WINDOW = 32  # the moving average covers about this many pushes
MAX_RESENT_SHARE = 0.25
PAUSE_NS = 120 * SECOND


class Redundancy:
    """Stops a node's copies for a while if too many of its critical pushes are retransmissions."""

    def __init__(self) -> None:
        self._resent_share = 0.0
        self._paused_until = 0

    def note_push(self, is_resent: bool, now: int) -> None:
        """Record a critical push over a link that has recently lost datagrams."""
        if self.is_paused(now):
            return  # without copies, retransmissions say nothing about their use
        self._resent_share += (is_resent - self._resent_share) / WINDOW
        if self._resent_share > MAX_RESENT_SHARE:
            self._resent_share = 0.0
            self._paused_until = now + PAUSE_NS

    def is_paused(self, now: int) -> bool:
        """Return whether the node must not send copies."""
        return now < self._paused_until
