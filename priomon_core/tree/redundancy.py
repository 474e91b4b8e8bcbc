"""Decides whether copies of pushes are worth their bytes; see senders/base.py.

Copies help only if datagrams are lost independently. A full queue or an outage drops a push
together with its copies, which then only keep the queue full.

Critical pushes are small and rare, so their copies continue unless they fail. At 20% random loss,
about one repeated push in twenty is still retransmitted, and behind a full queue every second one.

Copies of high-priority pushes double the traffic, so they must prove their use. A peer answers both
a push and its copy. Under rare loss both answers arrive, and in a burst of loss neither does.
Exactly one answer shows a loss that repeating has overcome, and earns credit for further copies.

A node decides for all of its links together, because they share its network connection.
"""

from __future__ import annotations

from priomon_core.config import SECOND

WINDOW = 32  # the moving average covers about this many pushes
MAX_RESENT_SHARE = 0.25
PAUSE_NS = 120 * SECOND

CREDIT_BY_ANSWERS = (-2, 3, -1)  # the credit grows between about 8% and 45% of random loss
TRIAL_CREDIT = 20
MAX_CREDIT = 60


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


class CopyCredit:
    """Stops a node's copies of high-priority pushes for a while if they rarely overcome a loss."""

    def __init__(self) -> None:
        self._credit = TRIAL_CREDIT
        self._paused_until = 0

    def note_answers(self, answers: int, now: int) -> None:
        """Record how many acknowledgements a push and its copy received."""
        self._credit = min(self._credit + CREDIT_BY_ANSWERS[min(answers, 2)], MAX_CREDIT)
        if self._credit <= 0:
            self._credit = TRIAL_CREDIT
            self._paused_until = now + PAUSE_NS

    def is_paused(self, now: int) -> bool:
        """Return whether the node must not send copies."""
        return now < self._paused_until
