"""Congestion control: how many bytes per second a node may send and receive.

The signal is queueing delay, as in LEDBAT (RFC 6817). Loss alone says nothing: a radio link loses
datagrams at any rate, and sending less would only make the values older. A full queue, however,
delays every datagram that it does not drop. The node measures the round trip to random peers (see
echoes.py). One late answer may be the peer's fault, but if several peers answer late in a row, the
queue is in front of the node's own line.

    State      Event                                              Next state
    OPEN       a datagram is lost or an answer is late            CHECKING
    CHECKING   an echo returns in time, or nothing arrives at all OPEN
    CHECKING   three echoes in a row return late                  LIMITED, unless the delays look like jitter
    LIMITED    three echoes in a row return late                  LIMITED, at a lower rate
    LIMITED    an echo returns in time, and the rate was in use   LIMITED, at a higher rate
    LIMITED    lower rates do not shorten the delay               OPEN: the peers are just far away
    LIMITED    no queue and nothing held back for minutes         OPEN

An OPEN node has no limit and counts nothing, so on fast lines the protocol runs as if this module
did not exist.

A node keeps no queue of datagrams. Updates wait in the replica, where a newer one replaces an older
one, and a datagram is built only when there is room for it. Everything that is sent counts against
the rate, in this order of precedence:

1. Probes, acknowledgements, reads, leases and incidents are never held back.
2. The links of the tree share most of the rate, and spend it by priority (see throttle.py).
3. Comparisons and other bulk messages get what is left: see `has_room` and `room_for`.

One rate serves for both directions, because a round trip does not tell which of them has the queue.
The node publishes the rate (see line_reports.py), and its neighbours keep to their share of it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from enum import Enum
from statistics import median_low
from typing import Any

from priomon_core.activity import Activity
from priomon_core.config import NEVER, NO_LIMIT, SEAL_OVERHEAD, SECOND, UDP_IPV4_HEADERS
from priomon_core.line_reports import HEARSAY, MAX_RATE, LineReport, LineReports, LineStatus
from priomon_core.messages import decode_age, encode_age
from priomon_core.replica import Replica

DATAGRAM_OVERHEAD = UDP_IPV4_HEADERS + SEAL_OVERHEAD  # bytes that are counted beside each message
TYPICAL_DATAGRAM = 200  # bytes; waiting behind one of these is no sign of congestion

TARGET_DELAY_NS = SECOND // 4  # more queueing delay than this means congestion
# The round trip without queues, until a shorter one was measured.
FIRST_DISTANCE_NS = SECOND * 2 // 5
# The longest round trip that distance can explain; a geostationary satellite takes 0.6 s.
MAX_DISTANCE_NS = SECOND
LATE_ECHOES = 3  # in a row, that prove a queue in front of the node's own line
MAX_JITTER_NS = SECOND * 5 // 4  # the longest round trip that varying latency explains
STEADY_ECHOES = 4  # late ones with about the same round trip, which prove a short queue
BLOCKED_ECHOES = 4  # in a row without an answer, after which a node holds back even without proof
PEER_SAMPLE = 5  # answers from which a node judges whether slow lines are common
MIN_PEER_SAMPLE = 3
# After the first limit, until a node has found its rate and heard of other slow lines.
SETTLE_NS = 15 * SECOND
MAX_UNCONFIRMED = 32  # echoes without an answer in time that are remembered
# Without any message, after which a node is cut off rather than blocked.
MAX_SILENCE_NS = 15 * SECOND
# If no echo returns for so long, the node is cut off or alone, and a limit would not help.
MAX_CHECK_NS = 30 * SECOND
# Between two checks; the pause grows fourfold while they find nothing.
MIN_REST_NS, MAX_REST_NS = 4 * SECOND, 64 * SECOND
SERIOUS_REST_NS = 2 * SECOND  # the same while a node is suspected
# Calm time that ends a limit; it grows whenever the limit comes back.
MIN_HOLD_NS, MAX_HOLD_NS = 120 * SECOND, 1920 * SECOND

# After the first limit, in which the queues of other nodes still cause delays, so that it falls
# only a little.
DRAIN_NS = 30 * SECOND
MIN_RATE = 150  # bytes per second
START_FACTOR = 0.7  # the first limit, as a share of the rate that was arriving
MIN_DECREASE_FACTOR, MAX_DECREASE_FACTOR = 0.5, 0.85  # the longer the queue, the smaller the factor
# Per echo; the step grows with every echo in a row that returns in time.
MIN_INCREASE, MAX_INCREASE = 0.04, 0.25
CAPACITY_SHARE = 0.95  # of the measured capacity, above which the limit does not rise
LINK_SHARE = 0.8  # of the rate, for the links of the tree together
BULK_SHARE = 0.3  # of a slow peer's rate, for the bulk messages of any one node

MAX_BACKLOG_NS = SECOND  # a node that is further ahead of its rate sends only what cannot wait
MAX_DEBT_NS = 3 * SECOND  # it is never counted as further ahead than this
WINDOW_NS = 5 * SECOND  # over which throughput is measured
MEMORY_NS = 35 * SECOND  # for which a backlog counts in the status
ROUND_TRIP_TTL_NS = 60 * SECOND
MAX_ANSWER_TIME_NS = 4 * SECOND
MAX_SUSPICION_FACTOR = 6.0
MAX_BLOCKED_SUSPICION_FACTOR = 15.0
SLOW_JOIN_NS = SECOND
CRITICAL_DEADLINE_NS = 5 * SECOND  # a line on which a critical update waits longer is overloaded


class State(Enum):
    """The states of a node's congestion control; the top of this file has the transitions."""

    OPEN = "open"
    CHECKING = "checking"
    LIMITED = "limited"


class Meter:
    """Counts the bytes that cross a line in one direction. All times are in ns."""

    def __init__(self, now: int) -> None:
        self._started_at = now
        # When a line of exactly the allowed rate would have carried everything.
        self.busy_until = now
        self._recent: deque[tuple[int, int]] = deque()

    def count(self, size: int, rate: float, now: int) -> None:
        """Count a datagram against a rate in bytes per second (0: no limit)."""
        self._recent.append((now, size))
        while now - self._recent[0][0] > WINDOW_NS:
            self._recent.popleft()
        if rate:
            self.busy_until = min(
                max(self.busy_until, now) + int(size * SECOND / rate), now + MAX_DEBT_NS
            )

    def backlog(self, now: int) -> int:
        """Return how far the traffic is ahead of the rate."""
        return max(0, self.busy_until - now)

    def throughput(self, now: int) -> float:
        """Return the bytes per second of the last few seconds."""
        window = min(max(now - self._started_at, SECOND), WINDOW_NS)
        return sum(size for at, size in self._recent if now - at <= window) * SECOND / window


def _senders(links: int) -> float:
    """Return into how many shares a rate is divided.

    The link to the parent carries only the news from below, so it counts half.
    """
    return max(links - 0.5, 1)


def _unknown(peer: Any) -> int | None:
    return None


class Congestion(Activity):
    """The rate of the node that owns `replica`, and what follows from it and from the rates of
    other nodes. All times are in ns.

    `rate` is in bytes per second, and 0 unless the `state` is LIMITED. `reports` are those of all
    slow lines. `neighbours` are the keys of the nodes that share the rate; the strategy sets them.
    `key_at` returns the key of the node at a peer; the node sets it. Unless the object `is_active`,
    there is neither a limit nor a check nor a report, and callers can skip it.
    """

    def __init__(self, replica: Replica) -> None:
        self.state = State.OPEN
        self.rate = 0
        self.is_enabled = False
        self.is_active = False
        self.reports = LineReports()
        self.neighbours: list[int] = []
        self.key_at: Callable[[Any], int | None] = _unknown
        self.limited_at = 0
        self._replica = replica
        self._sent = self._received = _IDLE
        self._reserved_until = 0
        self._bulk_sent = Meter(0)
        self._bulk_to: dict[int, Meter] = {}
        self._peers_limited: list[bool] = []

        # Checks
        self._checked_at = -NEVER
        self._rest = MIN_REST_NS // 4

        # Delay
        self._shortest_round_trip = FIRST_DISTANCE_NS
        self._distance = 0  # a round trip that turned out to be no queue
        self._round_trips: list[int] = []  # the last three
        self._measured_at = 0
        self._late: list[int] = []  # the round trips of the late echoes since the last decision
        # When the echoes since then were sent; none of them has returned in time.
        self._unconfirmed: list[int] = []
        self._decided_at = 0  # an echo that was sent earlier says nothing new
        self._stalled_at = 0
        self._heard_at = 0
        self._join_began_at = NEVER
        self._slow_join_at = -NEVER
        self._clear_at = -NEVER  # when an echo last returned in time

        # Rate
        # The round trips that caused the decreases since the last echo in time.
        self._decreases: list[int] = []
        self._echoes_in_time = 0
        self._capacity = 0  # the highest rate at which two datagrams have arrived back to back
        # Up to this rate the line is known to cope, so the limit rises quickly.
        self._fast_below = 0.0
        self._needed_at = 0  # when the limit last had an effect, or a queue was seen
        self._hold = MIN_HOLD_NS

        # Status
        self._held_back_at = -NEVER
        self._overloaded_at = -NEVER
        # By neighbour: how long updates had waited, and when that was noted.
        self._backlogs: dict[int, tuple[int, int]] = {}

    # Inputs

    def note_trouble(self, now: int, is_serious: bool = False) -> None:
        """Start a check because a datagram was lost or late, unless one has just found nothing.

        A suspicion `is_serious`.
        """
        if self.state is not State.OPEN or not self.is_enabled:
            return
        if self._replica.pace(self._replica.key):
            return  # a node with a data budget sends little anyway, and cannot afford echoes
        if now - self._checked_at >= (SERIOUS_REST_NS if is_serious else self._rest):
            self.state, self.is_active = State.CHECKING, True
            self._sent, self._received = Meter(now), Meter(now)
            self._checked_at = now
            self._forget_evidence(now)

    def note_joining(self, now: int) -> None:
        """Record that a message arrived while this node knew no other node.

        A join takes two round trips. If it drags on, the seed's line is probably overloaded, and
        the node cannot measure that yet, because it sends echoes only to known nodes.
        """
        self._join_began_at = min(self._join_began_at, now)
        if now - self._join_began_at > SLOW_JOIN_NS:
            self._slow_join_at = now

    @property
    def unanswered(self) -> int:
        """The number of echoes in a row that have not returned in time, or not yet."""
        return len(self._unconfirmed)

    def needs_counting(self) -> bool:
        """Return whether the node has to count its messages.

        Most checks end with their first echo, and need no throughput.
        """
        return bool(self.rate or self.reports.limited) or (
            self.state is State.CHECKING and len(self._unconfirmed) > 1
        )

    def is_clear(self, now: int) -> bool:
        """Return whether the node has no limit, and an echo has just shown that its line has no
        queue.
        """
        return not self.rate and now - self._clear_at < WINDOW_NS

    def note_echo(self, now: int) -> None:
        """Note that a measuring echo was sent."""
        self._unconfirmed = [*self._unconfirmed[-MAX_UNCONFIRMED:], now]
        if self.state is State.CHECKING and len(self._unconfirmed) == 2:  # see `needs_counting`
            self._sent, self._received = Meter(now), Meter(now)

    def note_round_trip(self, sent_at: int, now: int) -> int:
        """Take the measurement of an echo that has returned.

        Returns how many more echoes should confirm it at once.
        """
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
            self._forget_evidence(sent_at)
            if self.state is State.CHECKING:
                self._open(now)
            else:
                self._increase(now)
            return 0
        self._late.append(round_trip)
        self._weigh_evidence(now)
        if not self._late:
            return 0
        return max(LATE_ECHOES - len(self._unconfirmed), 0)

    def note_stall(self, now: int) -> None:
        """Disregard the echoes that are under way, because this node itself did not run for a
        while.
        """
        self._stalled_at = now
        self._forget_evidence(now)

    def count_sent(self, size: int, now: int) -> None:
        """Count a message of `size` bytes that the node sends."""
        if self.state is not State.OPEN:
            self._sent.count(size + DATAGRAM_OVERHEAD, self.rate, now)

    def count_received(self, size: int, now: int) -> None:
        """Count a message of `size` bytes that has arrived."""
        if self.state is not State.OPEN:
            if now > self._heard_at:
                self._capacity = max(
                    self._capacity, (size + DATAGRAM_OVERHEAD) * SECOND // (now - self._heard_at)
                )
            self._heard_at = now
            self._received.count(size + DATAGRAM_OVERHEAD, self.rate, now)

    def note_backlog(self, key: int, waited: int, now: int, critical_waited: int = 0) -> None:
        """Note how long the oldest update to or from the node `key` has been waiting for a rate; 0
        if none is waiting.
        """
        self._backlogs[key] = waited, now
        if self.state is State.LIMITED and waited:
            self._held_back_at = self._needed_at = now
            if critical_waited > CRITICAL_DEADLINE_NS:
                self._overloaded_at = now

    def expire(self, now: int) -> None:
        """Drop what is out of date, and end a limit that is no longer needed.

        Called once a round while `is_active`.
        """
        self._weigh_evidence(now)
        if (
            self.state is State.CHECKING
            and now - self._checked_at > MAX_CHECK_NS
            and not self.is_blocked(now)
        ):
            self._open(now)
        if self.state is State.LIMITED and now - self._needed_at > self._hold:
            self._hold = min(4 * self._hold, MAX_HOLD_NS)
            self._open(now)
        self.reports.expire(now)
        self._bulk_to = {key: meter for key, meter in self._bulk_to.items() if meter.backlog(now)}
        self._backlogs = {
            key: entry for key, entry in self._backlogs.items() if now - entry[1] < MEMORY_NS
        }
        self.is_active = self.state is not State.OPEN or bool(self.reports)

    def add_report(self, report: LineReport, now: int) -> bool:
        """Take a report about the line of a known node. Returns whether it is news."""
        if self._replica.known(report.key) is None:
            return False
        self.is_active = True
        return self.reports.add(report, now)

    def note_slow_suspect(self, key: int, now: int) -> None:
        """Report a node that is still heard but does not refute a suspicion.

        Its queues may be so long that it cannot say so in time.
        """
        if self.is_enabled and not self.rate and self.are_slow_lines_rare():
            self.add_report(
                LineReport(
                    key, HEARSAY, 2 * MIN_RATE, 1, encode_age(MAX_ANSWER_TIME_NS), 0, False, False
                ),
                now,
            )

    # Transitions

    def _queueing_delay(self, round_trip: int) -> int:
        return round_trip - max(self._shortest_round_trip, self._distance)

    def _is_late(self, round_trip: int) -> bool:
        target = TARGET_DELAY_NS
        if self.rate:
            target += min(2 * TYPICAL_DATAGRAM * SECOND // self.rate, 2 * TARGET_DELAY_NS)
        return self._queueing_delay(round_trip) > target

    def _overdue(self, now: int) -> int:
        """Return how many echoes in a row are late or lost."""
        return sum(self._is_late(now - sent_at) for sent_at in self._unconfirmed)

    def _weigh_evidence(self, now: int) -> None:
        """Lower the rate if enough echoes were late.

        A full queue also drops echoes, so lost ones count, but never by themselves.
        """
        if not self._late or self._overdue(now) < LATE_ECHOES:
            return
        if self.state is State.CHECKING and self._exceeds_jitter():
            self._limit(now)
        elif self.state is State.LIMITED:
            self._decrease(now)

    def _exceeds_jitter(self) -> bool:
        """Return whether the late echoes look like a full queue: their delay is very long, or it is
        steady.

        Jitter is neither.
        """
        if max(self._late) > MAX_JITTER_NS:
            return True
        recent = self._late[-STEADY_ECHOES:]
        return len(recent) == STEADY_ECHOES and 4 * min(recent) > 3 * max(recent)

    def _forget_evidence(self, until: int) -> None:
        self._late.clear()
        self._unconfirmed = [sent_at for sent_at in self._unconfirmed if sent_at > until]

    def _open(self, now: int) -> None:
        self.state, self.rate = State.OPEN, 0
        self.is_active = bool(self.reports)
        self._sent = self._received = _IDLE
        self._checked_at = now
        self._rest = min(4 * self._rest, MAX_REST_NS)

    def _limit(self, now: int) -> None:
        """Set the first limit.

        What was sent may be many times what the line carries, but what has arrived did fit.
        """
        self.state, self.limited_at = State.LIMITED, now
        self._rest = MIN_REST_NS // 4
        self._decreases.clear()
        self._peers_limited.clear()  # the peers may be about to set limits too
        arrived = self._received.throughput(now)
        self._set_lower_rate(START_FACTOR * arrived, now)
        self._fast_below = max(arrived, self._sent.throughput(now) / 2)
        self._echoes_in_time = 0

    def _decrease(self, now: int) -> None:
        round_trip = min(self._late)
        if self._is_distance(round_trip):
            self._distance = round_trip
            self._open(now)
            return
        if self.rate == MIN_RATE:
            self._overloaded_at = now
        factor = max(
            MAX_DECREASE_FACTOR - self._queueing_delay(round_trip) / (8 * SECOND),
            MIN_DECREASE_FACTOR,
        )
        if self._decreases and round_trip < self._decreases[-1] * 3 // 4:
            factor = 1.0  # the queue is already draining
        rate = factor * self.rate
        if now - self.limited_at < DRAIN_NS:
            rate = max(rate, min(self._fast_below * 3 / 4, self.rate))
        elif not self._decreases:
            self._fast_below = MAX_DECREASE_FACTOR * self.rate
        self._set_lower_rate(rate, now)
        self._echoes_in_time = 0

    def _is_distance(self, round_trip: int) -> bool:
        """Return whether the round trip has stayed the same through several decreases, which a
        queue would not do.
        """
        round_trips = [*self._decreases[-3:], round_trip]
        is_steady = max(round_trips) - min(round_trips) < TARGET_DELAY_NS // 2
        return len(round_trips) > 3 and is_steady and round_trip <= MAX_DISTANCE_NS

    def _set_lower_rate(self, rate: float, now: int) -> None:
        self.rate = max(int(rate), MIN_RATE)
        self._decreases = [*self._decreases[-2:], min(self._late)]
        self._forget_evidence(now)
        self._decided_at = self._needed_at = now

    def _increase(self, now: int) -> None:
        """Raise the rate if it is in use.

        A rate that is not in use has not been tested, so it must not grow (RFC 7661).
        """
        self._decreases.clear()
        throughput = max(self._sent.throughput(now), self._received.throughput(now))
        if 2 * throughput > self.rate or (
            now - self._held_back_at < WINDOW_NS and 4 * throughput > self.rate
        ):
            self._echoes_in_time += 1
            step = (
                MAX_INCREASE
                if self.rate < self._fast_below
                else min(MIN_INCREASE * self._echoes_in_time, MAX_INCREASE)
            )
            ceiling = max(self.rate, int(CAPACITY_SHARE * self._capacity))
            self.rate = min(int(self.rate * (1 + step)), ceiling, MAX_RATE)

    # What may be sent

    def backlog(self, now: int) -> int:
        """Return how far the node is ahead of its rate with what it has sent."""
        return max(self._sent.busy_until, self._reserved_until, now) - now

    def reserve_line(self, size: int, now: int) -> None:
        """Add a message to the `backlog` right away.

        `count_sent` sees it only after the current input has been handled.
        """
        if self.rate:
            self._reserved_until = (
                now + self.backlog(now) + (size + DATAGRAM_OVERHEAD) * SECOND // self.rate
            )

    def has_room(self, peer: Any, now: int) -> bool:
        """Return whether to start an exchange that can wait, such as a comparison.

        Without a `peer`, only the node's own line counts.
        """
        if not self.is_active:
            return True
        return self._bulk_backlog(peer, now) < MAX_BACKLOG_NS // 4 and not self.is_blocked(now)

    def is_blocked(self, now: int) -> bool:
        """Return whether the node still hears others while its echoes do not return, as happens
        behind a long, full queue.

        The first answer may take many seconds then. Until it proves or disproves congestion, the
        node does not add to the queue needlessly.
        """
        if self.state is State.OPEN or not self._unconfirmed:
            return False
        if self._heard_at < max(self._unconfirmed[0] + SECOND, now - MAX_SILENCE_NS):
            return False  # the node is cut off altogether
        # So random loss is the likelier cause.
        was_clear = self.state is State.CHECKING and now - self._clear_at < 3 * MAX_REST_NS
        return self._overdue(now) >= (2 * BLOCKED_ECHOES if was_clear else BLOCKED_ECHOES)

    def room_for(self, peer: Any, now: int) -> int:
        """Return how many bytes a bulk message to a peer should have at most: half a second of the
        slower line, or `NO_LIMIT`.
        """
        rate = self.line_rate(self.key_at(peer))
        return rate // 2 if rate else NO_LIMIT

    def admit_bulk(self, peer: Any, size: int, now: int) -> bool:
        """Return whether a bulk message of `size` bytes may be sent.

        If so, it counts against the peer's rate.
        """
        key = self.key_at(peer)
        if key is None:
            return True  # the peer is trying to join
        if self._bulk_to.get(key, _IDLE).backlog(now) > MAX_BACKLOG_NS:
            return False
        if self._sent.backlog(now) > MAX_BACKLOG_NS and self._bulk_sent.backlog(now):
            return False
        self._bulk_sent.count(size + DATAGRAM_OVERHEAD, self.rate * BULK_SHARE, now)
        if rate := self.rate_of(key):
            self._bulk_to.setdefault(key, Meter(now)).count(
                size + DATAGRAM_OVERHEAD, rate * BULK_SHARE, now
            )
        return True

    def _bulk_backlog(self, peer: Any, now: int) -> int:
        key = None if peer is None else self.key_at(peer)
        to_peer = _IDLE if key is None else self._bulk_to.get(key, _IDLE)
        return max(self._sent.backlog(now), self._received.backlog(now), to_peer.backlog(now))

    def rate_of(self, key: int | None) -> int:
        """Return the limit of another node in bytes per second, or 0 if none is known."""
        report = None if key is None else self.reports.limited.get(key)
        return 0 if report is None else report.rate

    def is_slow(self, peer: Any) -> bool:
        """Return whether the way to a peer crosses a line with a limit."""
        return bool(self.rate or self.rate_of(self.key_at(peer)))

    def link_rate(self, key: int) -> int:
        """Return the bytes per second for the link to a neighbour: the smaller share of the two
        lines, or 0 if neither has a limit.
        """
        shares = []
        if self.rate:
            shares.append(self.rate / _senders(len(self.neighbours)))
        if (report := self.reports.limited.get(key)) is not None:
            shares.append(report.rate / _senders(report.links))
        return max(int(LINK_SHARE * min(shares)), 1) if shares else 0

    def line_rate(self, key: int | None) -> int:
        """Return the limit of the slower of this node's line and another node's, or 0 if neither
        has one.
        """
        peer_rate = self.rate_of(key)
        if self.rate and peer_rate:
            return min(self.rate, peer_rate)
        return self.rate or peer_rate

    def critical_rate_to(self, key: int) -> int:
        """Return the bytes per second of critical updates that a neighbour can receive from this
        node, or 0 if it has no limit.

        This is more than an equal share, because a node's neighbours rarely all have critical
        updates at once.
        """
        report = self.reports.limited.get(key)
        if report is None:
            return 0
        return max(int(LINK_SHARE * report.rate / max(report.links / 2, 1)), 1)

    # What follows for the tree and for failure detection

    def are_slow_lines_rare(self) -> bool:
        """Return whether most nodes have no limit, so that they can take over the work of the
        others.

        Where many have one, their reports spread slowly. The peers that have answered echoes lately
        show it sooner.
        """
        return 3 * len(self.reports.limited) <= self._replica.roster_size and 2 * sum(
            self._peers_limited
        ) <= len(self._peers_limited)

    def is_slower_than_peers(self, now: int) -> bool:
        """Return whether this node has had a limit for a while, and the peers that it has sampled
        since then have none.
        """
        if not self.rate or now - self.limited_at < SETTLE_NS:
            return False
        return len(self._peers_limited) >= MIN_PEER_SAMPLE and 4 * sum(self._peers_limited) < len(
            self._peers_limited
        )

    def note_peer(self, key: int) -> None:
        """Note whether a random peer that has just answered has a limit."""
        self._peers_limited = [*self._peers_limited[1 - PEER_SAMPLE :], self.rate_of(key) > 0]

    def round_trip(self, now: int) -> int:
        """Return the usual round trip to other nodes, or 0 if it was not measured lately."""
        if not self._round_trips or now - self._measured_at > ROUND_TRIP_TTL_NS:
            return 0
        return median_low(self._round_trips)

    def answer_time(self, key: int, now: int) -> int:
        """Return how long a healthy node may take to answer this one, or 0 if nothing is known
        about that.
        """
        expected = self.round_trip(now)
        if self.is_blocked(now):
            expected = MAX_ANSWER_TIME_NS
        if self.rate:
            expected += 3 * TYPICAL_DATAGRAM * SECOND // self.rate
        if (report := self.reports.limited.get(key)) is not None:
            expected = max(
                expected,
                decode_age(report.round_trip) + 3 * TYPICAL_DATAGRAM * SECOND // report.rate,
            )
        return min(expected, MAX_ANSWER_TIME_NS)

    def suspicion_factor(self, key: int, period: int, now: int) -> float:
        """Return how many times longer than usual a node gets to refute a suspicion."""
        if self.is_blocked(now) or self.round_trip(now) > MAX_ANSWER_TIME_NS:
            return MAX_BLOCKED_SUSPICION_FACTOR  # the refutation may be stuck in a long queue
        if self._clear_at < self._slow_join_at and now - self._slow_join_at < ROUND_TRIP_TTL_NS:
            return MAX_BLOCKED_SUSPICION_FACTOR
        factor = min(2 * self.answer_time(key, now) / period, MAX_SUSPICION_FACTOR)
        if self.reports.has_hearsay():
            # Slow lines are just being discovered, and the report on this one may not be here yet.
            return max(factor, 2.0)
        return factor

    # What people are shown

    def backlog_of(self, key: int) -> int:
        """Return what `note_backlog` last noted for a node."""
        return self._backlogs.get(key, (0, 0))[0]

    def status(self, now: int) -> LineStatus:
        """Return the condition of this node's line."""
        if self.state is not State.LIMITED:
            return LineStatus()
        is_overloaded = now - self._overloaded_at < MEMORY_NS
        is_bottleneck = is_overloaded or now - self._held_back_at < MEMORY_NS
        behind = max((waited for waited, _ in self._backlogs.values()), default=0)
        return LineStatus(self.rate, is_bottleneck, is_overloaded, behind)

    def slow_lines(self, now: int) -> dict[int, LineStatus]:
        """Return the condition of every line that has a limit, by the key of its node.

        This node's own is included.
        """
        reports = [report for report in self.reports.limited.values() if report.number != HEARSAY]
        lines = {
            report.key: report.status
            for report in reports
            if self._replica.known(report.key) is not None
        }
        lines.pop(self._replica.key, None)
        if self.rate:
            lines[self._replica.key] = self.status(now)
        return lines


_IDLE = Meter(0)  # stands in while nothing is counted, and is never written to
