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

COPY_LOSS_RATES = (0.1, 0.15)  # above each of these, a high-priority push gets one more copy
MIN_EXCESS_LOSSES = 3.0  # this many more than a rate explains show that the rate is exceeded
MAX_EXCESS_LOSSES = 6.0  # so that the copies end soon after the loss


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
    probability p^(n + 1). For each of `COPY_LOSS_RATES`, a cumulative sum (CUSUM) therefore counts
    the losses in excess of that expectation, which works with and without copies.

    Attributes:
        level: The number of `COPY_LOSS_RATES` that the loss exceeds.
    """

    def __init__(self) -> None:
        self.level = 0
        self._excess = dict.fromkeys(COPY_LOSS_RATES, 0.0)

    def note_push(self, copies: int, is_resent: bool) -> None:
        """Record a push over a link that has recently lost datagrams."""
        self.level = 0
        for rate, excess in self._excess.items():
            excess += is_resent - rate ** (copies + 1)
            self._excess[rate] = min(max(excess, 0.0), MAX_EXCESS_LOSSES)
            self.level += excess > MIN_EXCESS_LOSSES
