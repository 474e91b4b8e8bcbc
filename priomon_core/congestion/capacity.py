"""Estimates the capacity of a node's network link with the packet-pair method (Keshav, 1991).

Two datagrams that cross a link back to back leave it separated by the transmission time of the
second one. Arriving datagrams show the capacity of the downlink for free. For the uplink, the node
sends a *train* of three echoes: to one peer, to another, and to the first again. The gap between
the first peer's answers is the time that the uplink needed for the last two. That peer's own link
carries only two of the three, so it does not widen the gap unless it is less than half as fast.

Other traffic can only widen a gap on the downlink, so the highest estimate is the best one. Queues
on the way back can also narrow a train's gap, so the median is used there.

A token bucket, such as `tc tbf`, lets a burst pass at the speed of the wire, so pairs overestimate
it by far. Its queue still drains at exactly the shaped rate. Datagrams of different sizes that
arrive in a row at the same rate reveal that rate, and so do two trains that wait in the uplink's
queue. A much faster pair after that means either a burst or a link that has become faster. If a
queue then forms again, it was a burst.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median_high

from priomon_core.config import NEVER, NO_LIMIT, SECOND

MIN_TRAINS = 2  # before the uplink's estimate is used
MAX_TRAINS = 5  # that it is based on
MIN_ASYMMETRY = 1.5  # otherwise the downlink's estimate, which is more exact, serves for both
CONFIRMING_PAIRS = 4  # see `is_confirmed`
AMPLE_RATIO = 8
TRAIN_INTERVAL_NS = 20 * SECOND
STEADY_GAPS = 4  # this many gaps in a row with the same rate show a draining queue
STEADY_SPREAD = 1.1  # rates within this factor count as the same
TRAIN_SPREAD = 1.02  # the same for two trains, which jitter must not make agree by chance
MIN_STEADY_GAP_NS = SECOND // 500  # shorter gaps may show the speed of the processor instead
SHAPER_TTL_NS = 600 * SECOND  # after this long without a queue, the shaper may be gone
MIN_BURST_RATIO = 2  # a pair that is this much faster than the steady rate may be a burst


class Capacity:
    """The capacity of a node's network link. Rates are in bytes per second, and times in ns."""

    def __init__(self) -> None:
        self.received_at = 0
        self._fastest_pairs = [0] * CONFIRMING_PAIRS  # their rates, in rising order
        self._recent_pairs: list[tuple[int, int]] = []  # rates and sizes
        self._steady_rate = 0
        self._has_faster_pair = False  # since the steady rate was found
        self._shaped_until = 0
        self._uplink_samples: list[int] = []
        self._needs_equal_trains = False  # after a fast train, slow ones may be due to jitter
        self._train_sent_at = -NEVER
        self._train_bytes = 0
        self._answered_at: dict[int, int] = {}  # for the train's first and last echo, by number

    @property
    def rate(self) -> int:
        """The capacity of the slower direction, or 0 if it is unknown."""
        return min(self._downlink, self.uplink)

    @property
    def uplink(self) -> int:
        """The capacity of the uplink if it is clearly the slower direction, or else `NO_LIMIT`."""
        if len(self._uplink_samples) < MIN_TRAINS or not self._may_be_asymmetric():
            return NO_LIMIT
        if self._needs_equal_trains and not self._do_trains_agree():
            return NO_LIMIT
        return median_high(self._uplink_samples)

    @property
    def _downlink(self) -> int:
        is_shaped = self.received_at < self._shaped_until
        return self._steady_rate if is_shaped else self._fastest_pairs[-1]

    @property
    def is_confirmed(self) -> bool:
        """Whether the fastest pairs agree. On an idle link, their gaps are a matter of chance."""
        return _are_similar(self._fastest_pairs)

    def is_ample(self, throughput: float) -> bool:
        """Return whether the link can absorb bursts on top of this throughput, without a limit."""
        return max([self.rate, *self._uplink_samples[-1:]]) > AMPLE_RATIO * throughput

    def _do_trains_agree(self) -> bool:
        return _are_similar(self._uplink_samples[-2:], TRAIN_SPREAD)

    def _may_be_asymmetric(self) -> bool:
        return max(self._uplink_samples, default=0) * MIN_ASYMMETRY < self._downlink

    def note_arrival(self, size: int, now: int) -> None:
        """Record that a datagram of `size` bytes has arrived."""
        gap = now - self.received_at
        self.received_at = now
        rate = size * SECOND // max(gap, 1)
        self._fastest_pairs = sorted([*self._fastest_pairs, rate])[1:]
        self._recent_pairs = [*self._recent_pairs[1 - STEADY_GAPS :], (rate, size)]
        if gap > MIN_STEADY_GAP_NS and self._is_draining():
            if rate > STEADY_SPREAD * self._steady_rate:  # lower rates come from slower peers
                self._steady_rate = rate
                self._has_faster_pair = False
        elif 0 < MIN_BURST_RATIO * self._steady_rate < rate:
            self._has_faster_pair = True

    def _is_draining(self) -> bool:
        """Return whether the recent gaps follow the sizes, unlike those of a periodic sender."""
        rates, sizes = zip(*self._recent_pairs, strict=True)
        return len(rates) == STEADY_GAPS and _are_similar(rates) and not _are_similar(sizes)

    def note_queue(self, now: int) -> None:
        """Record that datagrams have queued at the link."""
        if self._has_faster_pair:
            self._shaped_until = now + SHAPER_TTL_NS

    def doubt_trains(self, throughput: float) -> None:
        """Measure the uplink again if it looks ample, although this throughput has filled it."""
        if self.is_ample(throughput) and not self._may_be_asymmetric():
            self._uplink_samples = []
            self._needs_equal_trains = True

    def needs_train(self, now: int) -> bool:
        """Return whether it is time to measure the uplink."""
        interval = TRAIN_INTERVAL_NS
        if not self._may_be_asymmetric():
            interval *= 8
        elif len(self._uplink_samples) < MAX_TRAINS:
            interval //= 4
        return now - self._train_sent_at >= interval

    def note_train(self, first: int, last: int, size: int, now: int) -> None:
        """Record the numbers of a train's outer echoes, and its `size` without the first echo."""
        self._train_sent_at = now
        self._train_bytes = size
        self._answered_at = {first: NEVER, last: NEVER}

    def note_answer(self, number: int, now: int) -> None:
        """Record the answer to an echo, which may complete a train."""
        if number not in self._answered_at:
            return
        self._answered_at[number] = now
        first, last = self._answered_at.values()
        if NEVER not in (first, last):
            sample = self._train_bytes * SECOND // max(last - first, 1)
            self._uplink_samples = [*self._uplink_samples[1 - MAX_TRAINS :], sample]
            self._answered_at = {}
            if self.uplink < NO_LIMIT and self._do_trains_agree():
                self._steady_rate = self._steady_rate or sample


def _are_similar(numbers: Sequence[int], spread: float = STEADY_SPREAD) -> bool:
    return max(numbers) < spread * min(numbers)
