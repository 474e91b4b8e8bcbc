"""Measures the queue that a flood of alarms builds on a link, from the acks that come anyway.

Such a flood fills a slow line within seconds, whereas congestion control needs several rounds to
find a rate limit. Until then, the tree forwards less often, sends no copies, and waits longer for
acks, so that it does not lengthen the queue.

A neighbour may acknowledge a push long after it has arrived, so one ack gives only two bounds. The
round trip is at most the age of the newest push that the ack covers. It is at least the age of the
oldest push that the ack does not cover, unless that push was lost. The lower bound therefore counts
only when the push has arrived after all, and before any retransmission of it (as in RFC 5682).
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND

MIN_DELAY_NS = SECOND // 4  # a shorter delay may be jitter
MAX_BASE_NS = 3 * SECOND // 4  # enough for a geostationary satellite
DELAY_TTL_NS = 10 * SECOND
FULL_NS = 30 * SECOND  # a line counts as nearly full for this long after it had a queue
MAX_TIMED = 64  # pushes per link


class QueueGauge:
    """The queueing delay of one link, in both directions together. All times are in ns."""

    def __init__(self) -> None:
        self._timed: list[tuple[int, int]] = []  # number and time of each unacknowledged alarm
        self._oldest = self._oldest_at = NEVER  # the first of these, which every ack looks at
        self._waited = 0  # its age at the last ack
        self._resent: list[int] = []  # the numbers of the unacknowledged retransmissions
        self._base = MAX_BASE_NS  # the round trip without a queue
        self._delay = 0
        self._queued_at = -NEVER

    def note_alarm(self, number: int, now: int) -> None:
        """Start to time a push."""
        if self._oldest == NEVER:
            self._oldest, self._oldest_at = number, now
        if len(self._timed) < MAX_TIMED:
            self._timed.append((number, now))

    def note_resend(self, number: int) -> None:
        """Record that the pushes up to `number` were sent again."""
        if len(self._resent) == MAX_TIMED:
            self._timed, self._resent = [], []
            self._oldest = NEVER
        if self._oldest != NEVER:
            self._resent.append(number)

    def note_ack(self, acked: int, round_trip: int, now: int) -> bool:
        """Record that the peer has all pushes up to `acked`, and return whether they were queued.

        `round_trip` is any earlier upper bound.
        """
        if self._oldest == NEVER:
            return False
        is_queued = False
        if self._oldest <= acked:
            while self._timed and self._oldest <= acked:
                _, sent_at = self._timed.pop(0)
                self._oldest, self._oldest_at = self._timed[0] if self._timed else (NEVER, NEVER)
            self._base = min(self._base, round_trip, now - sent_at)
            is_original = not self._resent or acked < min(self._resent)
            if self._resent:
                self._resent = [number for number in self._resent if number > acked]
            is_queued = is_original and self._waited - self._base > MIN_DELAY_NS
            if is_queued:
                self._delay, self._queued_at = self._waited - self._base, now
            self._delay = min(self._delay, now - sent_at - self._base)
        self._waited = max(0, now - self._oldest_at)
        return is_queued

    def delay(self, now: int) -> int:
        """Return how much longer than usual a round trip takes, or 0 if no queue is known."""
        return self._delay if now - self._queued_at < DELAY_TTL_NS else 0

    def is_nearly_full(self, now: int) -> bool:
        """Return whether the link has recently had a queue."""
        return now - self._queued_at < FULL_NS
