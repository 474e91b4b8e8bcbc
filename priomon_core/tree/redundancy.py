"""Decides whether copies of pushes are worth their bytes; see senders/base.py.

Copies help only if datagrams are lost independently. A full queue or an outage drops a push
together with its copies, which then only keep the queue full.

Critical pushes are small and rare, so one loss starts their copies, which continue unless they
fail. At 20% random loss, about one repeated push in twenty is still retransmitted, and behind a
full queue every second one.

Copies of high-priority pushes multiply the traffic, so they follow the rate of loss. They stop
while congestion control sees a queue.

A node decides for all of its links together, because they share its network connection.
"""

from __future__ import annotations

from priomon_core.config import SECOND

WINDOW = 32  # the moving average covers about this many pushes
MAX_RESENT_SHARE = 0.25
PAUSE_NS = 120 * SECOND

ONE_COPY_LOSS_RATE = 0.1  # above this, a high-priority push gets a copy
TWO_COPIES_LOSS_RATE = 0.15
MIN_EXCESS_LOSSES = 3.0  # this many more than a rate explains show that the rate is exceeded
MAX_EXCESS_LOSSES = 6.0  # so that a long time of loss does not prolong the copies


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


class LossLevel:
    """Tells from a node's retransmissions how many copies its lossy links need.

    Copies hide the loss that they overcome: at the loss rate p, a push with n copies is lost with
    probability p^(n + 1). For each of two rates, a cumulative sum (CUSUM) therefore counts the
    losses in excess of that expectation, which works with and without copies.

    Attributes:
        level: The number of those rates that the loss exceeds.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Forget all losses."""
        self.level = 0
        self._low_excess = 0.0
        self._high_excess = 0.0

    def note_push(self, copies: int, is_resent: bool) -> None:
        """Record a push over a lossy link. A resend stands for the lost push, which was alike."""
        self._low_excess = _add_excess(self._low_excess, ONE_COPY_LOSS_RATE, copies, is_resent)
        self._high_excess = _add_excess(self._high_excess, TWO_COPIES_LOSS_RATE, copies, is_resent)
        self.level = self._low_excess > MIN_EXCESS_LOSSES
        self.level += self._high_excess > MIN_EXCESS_LOSSES


def _add_excess(excess: float, rate: float, copies: int, is_lost: bool) -> float:
    """Return the losses in excess of a loss rate, after one more push."""
    expected = rate
    for _ in range(copies):
        expected *= rate
    return min(max(excess + (is_lost - expected), 0.0), MAX_EXCESS_LOSSES)
