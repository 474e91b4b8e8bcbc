"""Decides whether copies of pushes are worth their bytes; see senders/base.py.

Critical pushes are small and rare, so one loss starts their copies. Copies of high-priority pushes
multiply the traffic, so they follow the rate of loss. Copies hide the loss that they overcome: at
the loss rate p, a push with n copies is lost with probability p^(n + 1). A cumulative sum (CUSUM)
counts the losses in excess of that expectation, which works with and without copies.

Copies help only if datagrams are lost independently. A burst of loss or a full queue drops a push
together with its copies. Such a *failure* happens to at most one repeated push in twenty at 20%
random loss, to one in five if that loss comes in bursts, and to every second one behind a full
queue. Too many failures pause the copies. Critical pushes are judged apart, and more leniently,
because their copies are cheap and a lost ack also makes them look lost.

A node decides for all of its links together, because they share its network connection.
"""

from __future__ import annotations

from priomon_core.config import SECOND

ONE_COPY_LOSS_RATE = 0.1  # above this, a high-priority push gets a copy
TWO_COPIES_LOSS_RATE = 0.15
HIGH_FAILURE_RATE = 0.11  # copies of high-priority pushes are worth their bytes up to this rate
CRITICAL_FAILURE_RATE = 0.25
WINDOW = 32  # the moving average covers about this many critical pushes
MIN_EXCESS_LOSSES = 3.0  # this many more than a rate explains show that the rate is exceeded
MAX_EXCESS_LOSSES = 6.0  # so that a long time of loss does not prolong the copies
PAUSE_NS = 120 * SECOND  # then copies get another trial
PROOF_NS = 120 * SECOND  # for this long after a certain loss, doubtful ones count too


class Redundancy:
    """Tells from a node's retransmissions how many copies its lossy links should send."""

    def __init__(self) -> None:
        self._critical_failure_rate = 0.0
        self._critical_paused_until = 0
        self._proven_until = 0
        self.reset()

    def reset(self) -> None:
        """Forget the losses that decide on high-priority copies."""
        self._low_excess = 0.0
        self._high_excess = 0.0
        self._start_trial()

    def _start_trial(self) -> None:
        """Forget whether copies have helped."""
        self._excess_failures = 0.0
        self._paused_until = 0

    def count_high_copies(self, now: int) -> int:
        """Return how many copies a high-priority push should get."""
        if now < self._paused_until:
            return 0
        return (self._low_excess > MIN_EXCESS_LOSSES) + (self._high_excess > MIN_EXCESS_LOSSES)

    def allows_critical_copies(self, now: int) -> bool:
        """Return whether a critical push may be repeated."""
        return now >= self._critical_paused_until

    def note_proof(self, now: int) -> None:
        """Record a loss that jitter cannot explain."""
        self._proven_until = now + PROOF_NS

    def has_proof(self, now: int) -> bool:
        """Return whether the node's network has recently lost a datagram for certain."""
        return now < self._proven_until

    def note_push(self, copies: int, is_resent: bool) -> None:
        """Record a push over a lossy link. A resend stands for the lost push, which was alike."""
        self._low_excess = _add_excess(self._low_excess, ONE_COPY_LOSS_RATE, copies, is_resent)
        self._high_excess = _add_excess(self._high_excess, TWO_COPIES_LOSS_RATE, copies, is_resent)

    def note_high_push(self, is_resent: bool, now: int) -> None:
        """Record a push that is repeated because it has high priority."""
        if 0 < self._paused_until <= now:
            self._start_trial()
        # Successes earn credit. Otherwise chance would soon pause a node that sends many pushes.
        excess = self._excess_failures + (is_resent - HIGH_FAILURE_RATE)
        self._excess_failures = max(excess, -MAX_EXCESS_LOSSES)
        if self._excess_failures > MIN_EXCESS_LOSSES:
            self._paused_until = now + PAUSE_NS

    def note_critical_push(self, is_resent: bool, now: int) -> None:
        """Record a push that is repeated because it is critical."""
        self._critical_failure_rate += (is_resent - self._critical_failure_rate) / WINDOW
        if self._critical_failure_rate > CRITICAL_FAILURE_RATE:
            self._critical_failure_rate = 0.0
            self._critical_paused_until = now + PAUSE_NS


def _add_excess(excess: float, rate: float, copies: int, is_lost: bool) -> float:
    """Return the losses in excess of a loss rate, after one more push."""
    expected = rate
    for _ in range(copies):
        expected *= rate
    return min(max(excess + (is_lost - expected), 0.0), MAX_EXCESS_LOSSES)
