"""Keeps the identities of a starting cluster from flooding a node's line.

In a start, a node passes on each identity to several neighbours, and anti-entropy fetches many of
them again. This *bulk* fills a slow line long before congestion control has found a rate limit.

A line sends in order, so the answer to an offer (offers.py) *confirms* that all bulk before that
offer has left, whichever peer it was for. That also proves a rate. The *window* is the amount that
the best proven rate sends in a round trip and `QUEUE_NS`. It applies only while answers are late or
overdue, so a fast line does not wait for it to grow.

A late answer may only come from a distant peer. A queue on the node's line would keep the answers
in order, so on a fast line, one that was *overtaken* by a quick answer shows a distance, and
explains all answers that took about as long. On a satellite line, an answer is quick even if it
takes twice as long as the quickest, because the peer may have such a line too.

Bulk that does not fit is left out, and not kept for later. Anti-entropy fetches what a neighbour
still lacks, which by then is much less, and often from a peer whose line is idle.
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD

MIN_WINDOW_BYTES = 4000
AMPLE_WINDOW_BYTES = 24_000  # a line that proves this much needs no window until an answer is late
QUEUE_NS = SECOND // 2  # the queue that a full window builds
LATE_NS = SECOND * 3 // 10  # an answer is late if it takes this much longer than the quickest one
MAX_DISTANCE_NS = SECOND * 7 // 10  # adds a satellite line; more is a queue at the peer
EXPIRY_NS = SECOND * 7 // 10  # once its answer is this late, bulk counts as gone
OFFER_PAUSE_NS = SECOND // 16  # several offers fit into `LATE_NS`, because some get lost
START_NS = 10 * SECOND  # a start lasts this long after the roster has grown quickly


class StartWindow:
    """A limit on the bulk that a node has sent without confirmation. All times are in ns."""

    def __init__(self) -> None:
        self._size = MIN_WINDOW_BYTES
        self._sent: list[tuple[int, int]] = []  # time and bytes of unconfirmed datagrams
        self._unconfirmed = 0  # their bytes
        self._base = 0  # the shortest round trip, or 0 before the first answer
        self._late_after = LATE_NS  # the longest round trip of a quick answer
        self._cleared_at = -NEVER  # when the last offer with a quick answer was sent
        self._distance = 0  # the longest round trip of an answer that was overtaken
        self._longest = 0  # the same for the other late answers during this start
        self._offered_at = -NEVER
        self._ends_at = -NEVER

    def note_start(self, now: int) -> None:
        """Record that the roster has grown quickly."""
        if now >= self._ends_at:
            self._longest = self._distance = 0
        self._ends_at = now + START_NS

    def end(self) -> None:
        """Stop limiting the bulk until the next start."""
        self._ends_at = -NEVER

    def is_starting(self, now: int) -> bool:
        """Return whether the roster has recently grown quickly."""
        return now < self._ends_at

    def is_active(self, now: int) -> bool:
        """Return whether the cluster is starting, and the line may be too slow for that."""
        return now < self._ends_at and (self._has_queue() or self._size < AMPLE_WINDOW_BYTES)

    def _has_queue(self) -> bool:
        """Return whether an answer has been later than any known distance explains."""
        if self._size < AMPLE_WINDOW_BYTES:  # the peers' lines may be slow too, and have queues
            return self._longest + self._distance > 0
        return self._longest > self._distance * 9 // 8

    def has_room(self, now: int) -> bool:
        """Return whether more bulk may be sent."""
        if not self.is_active(now):
            return True
        self._expire(now)
        if self._unconfirmed < self._size:
            return True
        return not self._has_queue() and now - self._sent[0][0] <= self._late_after

    def spend(self, size: int, now: int) -> None:
        """Count a message of `size` bytes of bulk."""
        if self.is_active(now):
            self._expire(now)
            self._sent.append((now, size + DATAGRAM_OVERHEAD))
            self._unconfirmed += size + DATAGRAM_OVERHEAD

    def _expire(self, now: int) -> None:
        while self._sent and now - self._sent[0][0] > self._late_after + EXPIRY_NS:
            self._unconfirmed -= self._sent.pop(0)[1]

    def try_offer(self, now: int) -> bool:
        """Return whether an offer should follow the bulk to confirm it, and if so, count it."""
        if 2 * self._unconfirmed <= self._size or now - self._offered_at < OFFER_PAUSE_NS:
            return False
        if self._sent[-1][0] <= self._offered_at:
            return False
        self._offered_at = now
        return True

    def note_answer(self, round_trip: int, now: int) -> None:
        """Confirm the bulk before an offer that was just answered, and widen the window."""
        self._base = min(self._base or round_trip, round_trip)
        self._late_after = self._base + max(LATE_NS, self._base * 9 // 8)
        if round_trip <= self._late_after:
            self._cleared_at = max(self._cleared_at, now - round_trip)
        elif now - round_trip < self._cleared_at and round_trip <= self._base + MAX_DISTANCE_NS:
            self._distance = max(self._distance, round_trip)
        else:
            self._longest = max(self._longest, round_trip)
        confirmed = []
        while self._sent and self._sent[0][0] <= now - round_trip:
            confirmed.append(self._sent.pop(0))
        total = 0
        for sent_at, size in reversed(confirmed):
            total += size  # all of these bytes have left between `sent_at` and now
            self._size = max(self._size, total * (self._base + QUEUE_NS) // (now - sent_at))
        self._unconfirmed -= total
