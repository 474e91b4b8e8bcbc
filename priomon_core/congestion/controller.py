"""The congestion controller, which detects a queue and sets the node's rate limit.

The signal is queueing delay, as in LEDBAT (RFC 6817). Packet loss alone is not a signal: a radio
link loses datagrams at any sending rate, and sending less would only make the values more stale. A
full queue, however, delays every datagram that it does not drop. The node measures the round trip
to random peers (see echoes.py). One late answer may be the peer's fault, but if several peers in a
row answer late, the queue is at the node's own network link (`line` in identifiers).

    State     Event                                           Next state
    OPEN      a datagram is lost or an answer is late         CHECKING
    CHECKING  an echo returns in time, or nothing arrives     OPEN
    CHECKING  three late echoes that do not look like jitter  LIMITED
    LIMITED   three late echoes in a row                      LIMITED, at a lower rate
    LIMITED   an echo returns in time, and the rate is used   LIMITED, at a higher rate
    LIMITED   lower rates do not shorten the delay            OPEN: the peers are just far away
    LIMITED   no queue and no delayed updates for minutes     OPEN

An OPEN node has no rate limit and does not count its traffic, so on fast networks the protocol runs
as if this module did not exist.

Probing for the limit by delay alone would keep a queue in front of critical updates. So the node
also estimates its link's capacity with the packet-pair method: two datagrams that arrive back to
back are separated by the transmission time of the second one. The limit does not rise above that
capacity. Traffic shapers that allow bursts make the estimate too high, and then only delay limits
the rate.

One rate applies to both directions, because a round trip does not show which one has the queue.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from statistics import median_low
from typing import Any

from priomon_core.activity import Activity
from priomon_core.config import NEVER, SECOND
from priomon_core.congestion.line_reports import (
    HEARSAY,
    MAX_RATE,
    LineReport,
    LineReports,
    LineStatus,
)
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD, IDLE, WINDOW_NS, Meter
from priomon_core.congestion.paths import Paths
from priomon_core.congestion.sharing import MAX_BACKLOG_NS, RateSharing
from priomon_core.state.replica import Replica

TYPICAL_DATAGRAM = 200  # bytes; waiting behind one of these is not a sign of congestion

# Detecting a queue
TARGET_DELAY_NS = SECOND // 4  # more queueing delay than this means congestion
INITIAL_BASE_DELAY_NS = SECOND * 2 // 5  # assumed base round trip, until a shorter one is seen
MAX_BASE_DELAY_NS = SECOND  # the longest plausible base round trip (geostationary: 0.6 s)
MAX_JITTER_NS = SECOND * 5 // 4  # the longest round trip that varying latency can explain
LATE_ECHOES = 3  # this many late echoes in a row prove a queue at the node's own network link
STEADY_ECHOES = 4  # this many late echoes with similar round trips prove a short queue
BLOCKED_ECHOES = 4  # after this many unanswered echoes in a row, a node sends only essentials
MAX_UNCONFIRMED = 32  # late or unanswered echoes that a node remembers
MAX_SILENCE_NS = 15 * SECOND  # after this long without messages, a node is cut off, not congested
MAX_CHECK_NS = 30 * SECOND  # an unanswered check ends after this long; a limit would not help
MIN_CHECK_PAUSE_NS = SECOND  # the pause between two checks
CHECK_PAUSE_GROWTH = 8  # the pause grows by this factor whenever a check finds nothing
MAX_CHECK_PAUSE_NS = 64 * SECOND
SUSPICION_CHECK_PAUSE_NS = 2 * SECOND  # the pause between checks while a node is suspected

# Adjusting the rate
MIN_RATE = 150  # bytes per second
START_FACTOR = 0.7  # the first rate limit, as a fraction of the incoming throughput
MAX_CAPACITY_RATIO = 10  # a capacity above this multiple of the throughput is not trusted
MIN_DECREASE_FACTOR = 0.5  # for a long queue
MAX_DECREASE_FACTOR = 0.85  # for a short queue
MIN_INCREASE = 0.04  # per echo; the step grows with each timely echo in a row
MAX_INCREASE = 0.25
CAPACITY_SHARE = 0.95  # the rate limit does not rise above this share of the measured capacity
DRAIN_NS = 30 * SECOND  # other nodes' queues may cause delays this long after limiting starts
# A rate limit ends after going unneeded this long; the time grows on each recurrence.
MIN_HOLD_NS = 120 * SECOND
MAX_HOLD_NS = 1920 * SECOND

# Measurements for timeouts.py
ROUND_TRIP_TTL_NS = 60 * SECOND
SLOW_JOIN_NS = SECOND  # a join that takes longer suggests an overloaded seed

# The status that users see
STATUS_MEMORY_NS = 35 * SECOND  # how long a backlog stays in the status
CRITICAL_DEADLINE_NS = 5 * SECOND  # a link is overloaded if a critical update waits longer


class State(Enum):
    """The states of congestion control. The module docstring lists the transitions."""

    OPEN = "open"
    CHECKING = "checking"
    LIMITED = "limited"


def _measure_nothing(key: int, now: int) -> None:
    """Do nothing. This is `Congestion.measure_path` until the node replaces it."""


class Congestion(Activity):
    """The congestion controller of one node. All times are in ns.

    Attributes:
        reports: The latest reports from rate-limited nodes.
        paths: The round trips to individual peers.
        measure_path: Sends an echo to the node with a key, to update `paths`. `GossipNode` sets it.
        sharing: Divides the rate limits among the node's messages.
        is_active: False while there is no limit, check or report, so callers can skip the object.
    """

    def __init__(self, replica: Replica) -> None:
        super().__init__()
        self.state = State.OPEN
        self.is_enabled = False
        self.reports = LineReports()
        self.paths = Paths()
        self.measure_path: Callable[[int, int], None] = _measure_nothing
        self.sharing = RateSharing(replica, self.reports)
        self._replica = replica

        # Checks
        self._checked_at = -NEVER
        self._check_pause = MIN_CHECK_PAUSE_NS

        # Delay
        self._shortest_round_trip = INITIAL_BASE_DELAY_NS
        self._distance = 0  # a long round trip that is due to distance, not queueing
        self._round_trips: list[int] = []  # the last three
        self._measured_at = 0
        self._late: list[int] = []  # the round trips of the late echoes since the last decision
        # The send times of the echoes since the last decision that have not returned in time.
        self._unconfirmed: list[int] = []
        self._decided_at = 0  # echoes sent before this time are ignored
        self._stalled_at = 0
        self._received_at = 0
        self._join_began_at = NEVER
        self._slow_join_at = -NEVER
        self._clear_at = -NEVER  # when an echo last returned in time

        # Rate
        # The round trips that caused the decreases since the last timely echo.
        self._decreases: list[int] = []
        self._echoes_in_time = 0
        self._capacity = 0  # the highest rate at which two datagrams have arrived back to back
        # The network link is known to sustain this rate, so the limit rises quickly up to it.
        self._fast_below = 0.0
        self._needed_at = 0  # when the limit last had an effect, or a queue was seen
        self._hold_time = MIN_HOLD_NS

        # Status
        self._held_back_at = -NEVER
        self._overloaded_at = -NEVER
        # By neighbour: how long updates had waited, and when that was recorded.
        self._backlogs: dict[int, tuple[int, int]] = {}

    @property
    def rate(self) -> int:
        """The limit in bytes per second, or 0 unless `state` is LIMITED."""
        return self.sharing.rate

    # Inputs

    def note_trouble(self, now: int, is_serious: bool = False) -> None:
        """Start a congestion check after a lost or late datagram, unless one has just ended.

        Set `is_serious` if a node is suspected. This shortens the minimum pause between checks.
        """
        if self.state is not State.OPEN or not self.is_enabled:
            return
        if self._replica.pace(self._replica.key):
            return  # a node with a data budget sends little anyway, and cannot afford echoes
        pause = SUSPICION_CHECK_PAUSE_NS if is_serious else self._check_pause
        if now - self._checked_at >= pause:
            self.state = State.CHECKING
            self.is_active = True
            self._checked_at = now
            self._reset_meters(now)
            self._forget_echoes(now)

    def _reset_meters(self, now: int) -> None:
        self.sharing.sent = Meter(now)
        self.sharing.received = Meter(now)

    def note_joining(self, now: int) -> None:
        """Record that a message arrived while this node knew no other node.

        A join takes two round trips. If the join takes much longer, the seed node's network link is
        probably overloaded. The joining node cannot measure that yet, because round trips are
        measured only to known nodes.
        """
        self._join_began_at = min(self._join_began_at, now)
        if now - self._join_began_at > SLOW_JOIN_NS:
            self._slow_join_at = now

    @property
    def unanswered(self) -> int:
        """The number of consecutive round-trip probes that are late, lost or still in flight."""
        return len(self._unconfirmed)

    def needs_counting(self) -> bool:
        """Return whether the node must count the bytes that it sends and receives.

        Most congestion checks end with their first echo, and need no throughput measurement.
        """
        if self.rate or self.reports.limited:
            return True
        return self.state is State.CHECKING and len(self._unconfirmed) > 1

    def is_clear(self, now: int) -> bool:
        """Return whether the node has no rate limit, and a recent echo returned without delay."""
        return not self.rate and now - self._clear_at < WINDOW_NS

    def note_echo(self, now: int) -> None:
        """Record that an echo was sent to measure the round-trip time."""
        self._unconfirmed = [*self._unconfirmed[-MAX_UNCONFIRMED:], now]
        if self.state is State.CHECKING and len(self._unconfirmed) == 2:  # see `needs_counting`
            self._reset_meters(now)

    def note_round_trip(self, sent_at: int, now: int) -> int:
        """Record an echo reply, and return how many more echoes to send to confirm a delay."""
        round_trip = now - sent_at
        if sent_at < self._stalled_at:
            return 0
        self._round_trips = [*self._round_trips[-2:], round_trip]
        self._measured_at = now
        self._shortest_round_trip = min(self._shortest_round_trip, round_trip)
        is_late = self._is_late(round_trip)
        if self.state is State.OPEN and is_late:
            self.note_trouble(now, True)
        if self.state is State.OPEN or sent_at < self._decided_at:
            return 0
        if not is_late:
            self._clear_at = now
            self._forget_echoes(sent_at)
            if self.state is State.CHECKING:
                self._open(now)
            else:
                self._increase(now)
            return 0
        self._late.append(round_trip)
        self._react_to_late_echoes(now)
        if not self._late:
            return 0
        return max(LATE_ECHOES - len(self._unconfirmed), 0)

    def note_stall(self, now: int) -> None:
        """Ignore the echoes in flight, because this node's own process was paused."""
        self._stalled_at = now
        self._forget_echoes(now)

    def count_sent(self, size: int, now: int) -> None:
        """Count a message of `size` bytes that the node sends."""
        if self.state is not State.OPEN:
            self.sharing.sent.count(size + DATAGRAM_OVERHEAD, self.rate, now)

    def count_received(self, size: int, now: int) -> None:
        """Count a received message of `size` bytes, and update the link capacity estimate."""
        if self.state is State.OPEN:
            return
        size += DATAGRAM_OVERHEAD
        gap = now - self._received_at
        if gap > 0:
            self._capacity = max(self._capacity, size * SECOND // gap)
        self._received_at = now
        self.sharing.received.count(size, self.rate, now)

    def note_backlog(self, key: int, waited: int, now: int, critical_waited: int = 0) -> None:
        """Record how long the oldest update to or from the node `key` has waited; 0 if none has."""
        self._backlogs[key] = waited, now
        if self.state is State.LIMITED and waited:
            self._held_back_at = self._needed_at = now
            if critical_waited > CRITICAL_DEADLINE_NS:
                self._overloaded_at = now

    def expire(self, now: int) -> None:
        """Drop stale data and lift an unneeded rate limit. Called each round while `is_active`."""
        self._react_to_late_echoes(now)
        has_timed_out = self.state is State.CHECKING and now - self._checked_at > MAX_CHECK_NS
        if has_timed_out and not self.is_blocked(now):
            self._open(now)
        if self.state is State.LIMITED and now - self._needed_at > self._hold_time:
            self._hold_time = min(4 * self._hold_time, MAX_HOLD_NS)
            self._open(now)
        self.reports.expire(now)
        self.sharing.expire(now)
        for key, (_, noted_at) in list(self._backlogs.items()):
            if now - noted_at >= STATUS_MEMORY_NS:
                del self._backlogs[key]
        self.is_active = self.state is not State.OPEN or bool(self.reports)

    def add_report(self, report: LineReport, now: int) -> bool:
        """Store a known node's report about its network link, and return whether it is new."""
        if self._replica.known(report.key) is None:
            return False
        self.is_active = True
        return self.reports.add(report, now)

    # Transitions

    def _queueing_delay(self, round_trip: int) -> int:
        return round_trip - max(self._shortest_round_trip, self._distance)

    def _is_late(self, round_trip: int) -> bool:
        target = TARGET_DELAY_NS
        if self.rate:
            target += min(2 * TYPICAL_DATAGRAM * SECOND // self.rate, 2 * TARGET_DELAY_NS)
        return self._queueing_delay(round_trip) > target

    def _count_overdue(self, now: int) -> int:
        """Return how many echoes (round-trip probes) in a row are late or lost."""
        return sum(self._is_late(now - sent_at) for sent_at in self._unconfirmed)

    def _react_to_late_echoes(self, now: int) -> None:
        """Lower the rate limit if enough echoes (round-trip probes) came back late.

        A full queue also drops echoes, so lost echoes count too, but only if at least one echo came
        back late.
        """
        if not self._late or self._count_overdue(now) < LATE_ECHOES:
            return
        if self.state is State.CHECKING and self._exceeds_jitter():
            self._limit(now)
        elif self.state is State.LIMITED:
            self._decrease(now)

    def _exceeds_jitter(self) -> bool:
        """Return whether the echo delays are too long or too steady to be jitter."""
        if max(self._late) > MAX_JITTER_NS:
            return True
        recent = self._late[-STEADY_ECHOES:]
        return len(recent) == STEADY_ECHOES and 4 * min(recent) > 3 * max(recent)

    def _forget_echoes(self, until: int) -> None:
        self._late.clear()
        self._unconfirmed = [sent_at for sent_at in self._unconfirmed if sent_at > until]

    def _open(self, now: int) -> None:
        self.state = State.OPEN
        self.sharing.rate = 0
        self.is_active = bool(self.reports)
        self.sharing.sent = self.sharing.received = IDLE
        self._checked_at = now
        self._check_pause = min(CHECK_PAUSE_GROWTH * self._check_pause, MAX_CHECK_PAUSE_NS)

    def _limit(self, now: int) -> None:
        """Enter the LIMITED state, and set the initial rate limit.

        The limit is based on the incoming throughput, which the link has evidently carried. The
        outgoing traffic may be many times the link's capacity.
        """
        self.state = State.LIMITED
        self.sharing.note_limited(now)
        self._check_pause = MIN_CHECK_PAUSE_NS
        self._decreases.clear()
        arrived = self.sharing.received.throughput(now)
        rate = START_FACTOR * arrived
        if max(self._late) <= MAX_JITTER_NS and self._capacity < MAX_CAPACITY_RATIO * arrived:
            # A short delay may come from the peers' queues while this link is mostly idle. A limit
            # based on its low throughput would then delay the whole subtree for half a minute.
            rate = max(rate, self._capacity / 2)
        self._set_lower_rate(rate, now)
        self._fast_below = max(arrived, self.sharing.sent.throughput(now) / 2)
        self._echoes_in_time = 0

    def _decrease(self, now: int) -> None:
        """Lower the rate after late echoes, or end the limit if distance explains the delay."""
        round_trip = min(self._late)
        if self._is_distance(round_trip):
            self._distance = round_trip
            self._open(now)
            return
        if self.rate == MIN_RATE:
            self._overloaded_at = now
        factor = MAX_DECREASE_FACTOR - self._queueing_delay(round_trip) / (8 * SECOND)
        factor = max(factor, MIN_DECREASE_FACTOR)
        if self._decreases and round_trip < self._decreases[-1] * 3 // 4:
            factor = 1.0  # the queue is already draining
        rate = factor * self.rate
        # The delay may come from the peers' queues, so lower the rate only a little.
        if now - self.sharing.limited_at < DRAIN_NS:
            rate = max(rate, min(self._fast_below * 3 / 4, self.rate))
        elif not self._decreases:
            self._fast_below = MAX_DECREASE_FACTOR * self.rate
        self._set_lower_rate(rate, now)
        self._echoes_in_time = 0

    def _is_distance(self, round_trip: int) -> bool:
        """Return whether the delay is due to distance: several rate cuts have not reduced it."""
        round_trips = [*self._decreases[-3:], round_trip]
        is_steady = max(round_trips) - min(round_trips) < TARGET_DELAY_NS // 2
        return len(round_trips) > 3 and is_steady and round_trip <= MAX_BASE_DELAY_NS

    def _set_lower_rate(self, rate: float, now: int) -> None:
        self.sharing.rate = max(int(rate), MIN_RATE)
        self._decreases = [*self._decreases[-2:], min(self._late)]
        self._forget_echoes(now)
        self._decided_at = self._needed_at = now

    def _increase(self, now: int) -> None:
        """Raise the rate limit if the node is using enough of it.

        An unused rate is untested, and must not grow (RFC 7661).
        """
        self._decreases.clear()
        throughput = max(self.sharing.sent.throughput(now), self.sharing.received.throughput(now))
        was_held_back = now - self._held_back_at < WINDOW_NS
        if throughput <= self.rate / (4 if was_held_back else 2):
            return
        self._echoes_in_time += 1
        step = MAX_INCREASE
        if self.rate >= self._fast_below:
            step = min(MIN_INCREASE * self._echoes_in_time, MAX_INCREASE)
        ceiling = max(self.rate, int(CAPACITY_SHARE * self._capacity))
        self.sharing.rate = min(int(self.rate * (1 + step)), ceiling, MAX_RATE)

    # The state of the node's network link

    def has_room(self, peer: Any, now: int) -> bool:
        """Return whether there is spare bandwidth for a deferrable exchange like anti-entropy.

        Without a `peer`, only this node's own network link is considered.
        """
        if not self.is_active:
            return True
        return self.sharing.bulk_backlog(peer, now) < MAX_BACKLOG_NS // 4 and not self.is_blocked(
            now
        )

    def is_blocked(self, now: int) -> bool:
        """Return whether the node receives messages while its echoes go unanswered.

        That happens behind a long, full queue, where the first answer may take many seconds. Until
        that answer confirms or rules out congestion, the node sends only what is necessary.
        """
        if self.state is State.OPEN or not self._unconfirmed:
            return False
        if self._received_at < max(self._unconfirmed[0] + SECOND, now - MAX_SILENCE_NS):
            return False  # the node is cut off altogether
        needed = 2 * BLOCKED_ECHOES if self._was_clear(now) else BLOCKED_ECHOES
        return self._count_overdue(now) >= needed

    def _was_clear(self, now: int) -> bool:
        """Return whether a congestion check is running, and a recent check found no delay."""
        return self.state is State.CHECKING and now - self._clear_at < 3 * MAX_CHECK_PAUSE_NS

    def is_loss_likely(self, now: int) -> bool:
        """Return whether random packet loss is still the best explanation for missing echoes."""
        return self._was_clear(now) and not self._late and self.unanswered < LATE_ECHOES

    def has_joined_slowly(self, now: int) -> bool:
        """Return whether the node's join was recent and slow, and no timely echo has followed."""
        return self._clear_at < self._slow_join_at and now - self._slow_join_at < ROUND_TRIP_TTL_NS

    def round_trip(self, now: int) -> int:
        """Return the typical round trip to other nodes, or 0 if none was measured recently."""
        if not self._round_trips or now - self._measured_at > ROUND_TRIP_TTL_NS:
            return 0
        return median_low(self._round_trips)

    # The status that users see

    def backlog_of(self, key: int) -> int:
        """Return how long the oldest update to or from a node had waited, when last recorded."""
        return self._backlogs.get(key, (0, 0))[0]

    def status(self, now: int) -> LineStatus:
        """Return the status of this node's network link."""
        if self.state is not State.LIMITED:
            return LineStatus()
        is_overloaded = now - self._overloaded_at < STATUS_MEMORY_NS
        is_bottleneck = is_overloaded or now - self._held_back_at < STATUS_MEMORY_NS
        behind = max((waited for waited, _ in self._backlogs.values()), default=0)
        return LineStatus(self.rate, is_bottleneck, is_overloaded, behind)

    def slow_lines(self, now: int) -> dict[int, LineStatus]:
        """Return the link status of every rate-limited node, including this one, by node key."""
        lines = {}
        for key, report in self.reports.limited.items():
            is_confirmed = report.number != HEARSAY and key != self._replica.key
            if is_confirmed and self._replica.known(key) is not None:
                lines[key] = report.status
        if self.rate:
            lines[self._replica.key] = self.status(now)
        return lines
