"""The congestion controller, which detects a queue on the node's own link and sets its rate limit.

The signal is queueing delay, which paths.py tells from distance. Packet loss alone is not a signal:
a radio link loses datagrams at any sending rate, and sending less would only make the values more
stale. A full queue, however, delays every datagram that it does not drop. The node measures the
round trip to its nearest peer and to random ones (see echoes/). If all of them answer late, the
queue is at the node's own network link (`line` in identifiers). Otherwise it is further away, and
path_limits.py deals with it. In both cases, budget.py limits the control traffic.

    State     Event                                           Next state
    OPEN      a datagram is lost or an answer is late         CHECKING
    CHECKING  an echo returns in time, or nothing arrives     OPEN
    CHECKING  three late echoes that do not look like jitter  LIMITED
    CHECKING  echoes are stuck, and the node fills its link   LIMITED
    LIMITED   three late echoes in a row                      LIMITED, at a lower rate
    LIMITED   an echo returns in time, and the rate is used   LIMITED, at a higher rate
    LIMITED   the delay is distance, and the link is fast     OPEN
    LIMITED   a first peer on the local network answers       OPEN
    LIMITED   no queue and no delayed updates for minutes     OPEN

An OPEN node has no rate limit and does not count its traffic, so on fast networks the protocol runs
as if this module did not exist.

Probing for the limit by delay alone would keep a queue in front of critical updates. So the limit
does not rise above the link's capacity, as far as capacity.py can measure it.

One rate applies to both directions, because a round trip does not show which one has the queue.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from statistics import median_low
from typing import Any

from priomon_core.config import BACKLOG_NS, NEVER, SECOND
from priomon_core.congestion.backlogs import Backlogs
from priomon_core.congestion.budget import ControlBudget
from priomon_core.congestion.capacity import Capacity
from priomon_core.congestion.line_reports import (
    HEARSAY,
    MAX_RATE,
    LineReport,
    LineReports,
    LineStatus,
)
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD, IDLE, WINDOW_NS, Meter
from priomon_core.congestion.paths import BURST_DELAY_NS, LONG_DELAY_NS, TARGET_DELAY_NS, Paths
from priomon_core.congestion.sharing import MAX_BACKLOG_NS, RateSharing
from priomon_core.helpers.activity import Activity
from priomon_core.state.messages import decode_age
from priomon_core.state.replica import Replica

TYPICAL_DATAGRAM = 200  # bytes; waiting behind one of these is not a sign of congestion

# Detecting a queue
MAX_JITTER_NS = SECOND * 6 // 5  # the longest delay that varying latency can explain
LATE_ECHOES = 3  # this many late echoes in a row prove a queue at the node's own network link
STEADY_ECHOES = 4  # this many late echoes with similar round trips prove a short queue
JAMMED_ECHOES = 4  # after this many unanswered echoes in a row, a node sends only essentials
MAX_UNCONFIRMED = 32  # late or unanswered echoes that a node remembers
MAX_SILENCE_NS = 15 * SECOND  # after this long without messages, a node is cut off, not congested
MAX_CHECK_NS = 30 * SECOND  # an unanswered check ends after this long; a limit would not help
MIN_CHECK_PAUSE_NS = SECOND  # the pause between two checks
CHECK_PAUSE_GROWTH = 8  # the pause grows by this factor whenever a check finds nothing
MAX_CHECK_PAUSE_NS = 64 * SECOND
URGENT_CHECK_PAUSE_NS = 2 * SECOND  # while a node is suspected, or a queue is likely

# Adjusting the rate
MIN_RATE = 150  # bytes per second
HARMLESS_BYTES = 2 * TYPICAL_DATAGRAM  # a node may always keep this much in a queue
START_FACTOR = 0.7  # the first rate limit, as a fraction of what the link is known to carry
MAX_CAPACITY_RATIO = 10  # a capacity above this multiple of the throughput is not trusted
DECREASE_FACTOR = 0.8  # per `LATE_ECHOES` late echoes
INCREASE_FACTOR = 1.1  # per timely echo
CAPACITY_SHARE = 0.95  # the rate limit does not rise above this share of the measured capacity
# A rate limit ends after going unneeded this long; the time grows on each recurrence.
MIN_HOLD_NS = 120 * SECOND
MAX_HOLD_NS = 1920 * SECOND

# The end of an outage
CATCH_UP_DELAY_NS = 2 * LONG_DELAY_NS  # the queue to expect on a line that has been slow
LINE_TEST_NS = 5 * SECOND  # any other line shows within this time whether it is slow

# Measurements for timeouts.py
ROUND_TRIP_TTL_NS = 60 * SECOND


class State(Enum):
    """The states of congestion control. The module docstring lists the transitions."""

    OPEN = "open"
    CHECKING = "checking"
    LIMITED = "limited"


class Controller:
    """The congestion controller of one node. All times are in ns.

    It keeps `activity` active while there is a limit, a check, a report or a slow path.

    Attributes:
        reports: The latest reports from rate-limited nodes.
        paths: The round trips to individual peers.
        capacity: The estimated capacity of the node's network link.
        measure_late_peer: `LineMonitor.measure_late_peer`, once `GossipNode` has set it.
        sharing: Divides the rate limits among the node's messages.
        budget: Limits the control traffic while there is a queue anywhere.
        backlogs: How long updates have waited.
        outlier: The key of the last peer whose answer took much longer than any known distance.
    """

    def __init__(self, replica: Replica, activity: Activity) -> None:
        self._activity = activity
        self.state = State.OPEN
        self.is_enabled = False
        self.reports = LineReports()
        self.paths = Paths()
        self.measure_late_peer: Callable[[int, int], bool] = lambda key, now: False
        self.capacity = Capacity()
        self.budget = ControlBudget(self.paths)
        self.sharing = RateSharing(replica, self.reports, self.budget)
        self.backlogs = Backlogs()
        self.outlier: int | None = None
        self._replica = replica

        # Checks
        self._checked_at = -NEVER
        self._check_pause = MIN_CHECK_PAUSE_NS
        self._line_test_ends = -NEVER  # see `note_outage_end`

        # Delay
        self._round_trips: list[int] = []  # the last three
        self._measured_at = 0
        self._late: list[int] = []  # the delays of the late echoes since the last decision
        # The send times of the echoes since the last decision that have not returned in time.
        self._unconfirmed: list[int] = []
        self._overflow = 0  # earlier such echoes, for which that list had no room
        self._decided_at = 0  # echoes sent before this time are ignored
        self._stall_began_at = self._stalled_at = 0
        self._clear_at = -NEVER  # when an echo last returned in time

        # Rate
        self._needed_at = 0  # when the limit last had an effect, or a queue was seen
        self._hold_time = MIN_HOLD_NS

    @property
    def rate(self) -> int:
        """The limit in bytes per second, or 0 unless `state` is LIMITED."""
        return self.sharing.rate

    # Inputs

    def note_trouble(self, now: int, is_serious: bool = False) -> None:
        """Start a congestion check after a lost or late datagram, unless one has just ended.

        Set `is_serious` if random loss hardly explains it, as when a node is suspected. This
        shortens the minimum pause between checks.
        """
        if self.state is not State.OPEN or not self.is_enabled:
            return
        if self._replica.has_budget(self._replica.key):
            return  # a node with a data budget sends little anyway, and cannot afford echoes
        pause = (
            URGENT_CHECK_PAUSE_NS if is_serious or self._is_queue_likely() else self._check_pause
        )
        if now - self._checked_at >= pause:
            self.state = State.CHECKING
            self._activity.is_active = True
            self._checked_at = now
            self._reset_meters(now)
            self._forget_echoes(now)

    def _is_queue_likely(self) -> bool:
        """Return whether the link has been busy, and a tree neighbour already needs a limit."""
        if not self.reports.limited:
            return False
        has_slow_neighbour = any(map(self.sharing.rate_of, self.sharing.neighbours))
        return has_slow_neighbour and self.capacity.is_confirmed

    def _reset_meters(self, now: int) -> None:
        self.sharing.sent = Meter(now)
        self.sharing.received = Meter(now)

    @property
    def unanswered(self) -> int:
        """The number of consecutive round-trip probes that are late, lost or still in flight."""
        return self._overflow + len(self._unconfirmed)

    def needs_counting(self) -> bool:
        """Return whether the node must count the bytes that it sends and receives.

        Most congestion checks end with their first echo, and need no throughput measurement.
        """
        if self.rate or self.budget.delay or self.reports.limited or self.has_congested_paths():
            return True
        return self.state is State.CHECKING and len(self._unconfirmed) > 1

    def is_clear(self, now: int) -> bool:
        """Return whether the node has no rate limit, and a recent echo returned without delay."""
        return not self.rate and now - self._clear_at < WINDOW_NS

    def is_settled(self) -> bool:
        """Return whether the rate limit has reached the link's capacity without causing a queue."""
        return not self._unconfirmed and self.rate >= int(CAPACITY_SHARE * self.capacity.rate) > 0

    def note_echo(self, now: int) -> None:
        """Record that an echo was sent to measure the round-trip time."""
        self._overflow += len(self._unconfirmed) > MAX_UNCONFIRMED
        self._unconfirmed = [*self._unconfirmed[-MAX_UNCONFIRMED:], now]
        if self.state is State.CHECKING and len(self._unconfirmed) == 2:  # see `needs_counting`
            self._reset_meters(now)

    def note_path(self, key: int, sent_at: int, now: int) -> int | None:
        """Record the answer to any echo, and return its queueing delay.

        Returns None if the answer says nothing, because this node was paused in the meantime.
        """
        if sent_at < self._stalled_at:
            return None
        old_base = self.paths.base
        expected = self.budget.delay_to(key)
        delay = self.paths.record(key, now - sent_at, now, self.sharing.explains_delay(key))
        if not self.paths.is_undecided(key, now):
            self.back_off(delay, now)
        self._note_timed(key, now - sent_at, now)
        is_distance = self.paths.base > old_base + TARGET_DELAY_NS
        if self.rate and is_distance and self.capacity.is_ample(self._throughput(now)):
            self._open(now)
        if self.paths.slow:
            self._activity.is_active = True
        if key in self.sharing.neighbours and not self.paths.is_undecided(key, now):
            self.sharing.path_limits.start(key, min(delay, expected))  # one echo may be an outlier
            self.sharing.path_limits.adjust(key, delay, self.backlogs.of(key) > 0)
        return delay

    def note_reply(self, key: int, round_trip: int, now: int) -> None:
        """Record the round trip of a message other than an echo.

        A reply that has waited in the socket counts only until the stall began. Ignoring it would
        hide a real queue from a node that keeps stalling.
        """
        if now - round_trip < self._stalled_at and now < self._stalled_at + BACKLOG_NS:
            round_trip -= now - self._stall_began_at
            if round_trip <= 0:
                return
        self.paths.note_estimate(key, round_trip)
        if round_trip > BURST_DELAY_NS:
            is_far = self.paths.may_be_distance(round_trip)
            self.note_overdue(key, now - round_trip, now, is_far)
        if round_trip > TARGET_DELAY_NS and not self.sharing.explains_delay(key):
            self.paths.note_peak(round_trip, now)
        if round_trip > 2 * TARGET_DELAY_NS and self.paths.is_outlier(key, round_trip):
            self.back_off(max(round_trip, BURST_DELAY_NS), now)
            self.outlier = key
        self._note_timed(key, round_trip, now)

    def _note_timed(self, key: int, round_trip: int, now: int) -> None:
        was_alone = not self.budget.local
        self.budget.note_round_trip(key, round_trip)
        if self.rate and was_alone and self.budget.local:
            self._open(now)  # all late echoes went to other sites, so they proved nothing
        if round_trip > TARGET_DELAY_NS and self.may_prove_slow(key, now):
            self._line_test_ends = -NEVER
            self.paths.note_peak(round_trip, now)
            self.back_off(CATCH_UP_DELAY_NS, now)

    def note_outage_end(self, key: int, now: int) -> None:
        """Prepare for all nodes to catch up at once, because a site with the node `key` is back.

        That would flood a slow line within seconds, but backing off delays a fast or lossy one. A
        line that has never been slow is therefore tested. Each node sends one echo across it, and
        on a slow line these wait behind each other.
        """
        if self.paths.was_ever_slow:
            self.back_off(CATCH_UP_DELAY_NS, now)
        elif now >= self._line_test_ends and key not in self.budget.local:  # noqa: SIM102
            if self.measure_late_peer(key, now):
                self._line_test_ends = now + LINE_TEST_NS

    def may_prove_slow(self, key: int, now: int) -> bool:
        """Return whether the node `key` may be beyond a line that `note_outage_end` is testing."""
        return now < self._line_test_ends and key not in self.budget.local

    def note_overdue(self, key: int, since: int, now: int, is_far: bool = False) -> None:
        """Record that the node `key` is running, but has owed an answer since `since`.

        If the node `is_far`, that only lengthens the timeouts, and is no sign of a queue.
        """
        if self.is_enabled:
            self.paths.note_overdue(key, since, now, is_far or self.sharing.explains_delay(key))
            self._activity.is_active = True
            self.back_off(self.paths.own_delay(key), now)

    def back_off(self, delay: int, now: int) -> None:
        """Limit the control traffic to suit a queueing delay."""
        if self.is_enabled:
            self.budget.note_delay(delay, now)
            if delay > BURST_DELAY_NS:
                self.note_trouble(now, True)  # the queue may be on this node's own link
            self._update_activity()

    def note_round_trip(self, key: int, delay: int, sent_at: int, now: int) -> int:
        """Judge the node's own network link by an echo from the node `key`; see `note_path`.

        Returns how many more echoes to send to confirm a delay.
        """
        self._round_trips = [*self._round_trips[-2:], now - sent_at]
        self._measured_at = now
        is_late = self._is_late(delay)
        if self.state is State.OPEN and is_late:
            self.note_trouble(now, True)
        if self.state is State.OPEN or sent_at < self._decided_at:
            return 0
        if self.rate:
            self._allow_harmless_rate(delay)
        if not is_late:
            self._clear_at = now
            self._forget_echoes(sent_at)
            if self.state is State.CHECKING:
                self._open(now)
            else:
                self._increase(now)
            return 0
        if self.paths.is_undecided(key, now):
            return 0
        self._late.append(delay)
        self._react_to_late_echoes(now)
        if not self._late:
            return 0
        return max(LATE_ECHOES - len(self._unconfirmed), 0)

    def note_train_answer(self, number: int, now: int) -> None:
        """Update the uplink's capacity if an echo completes a train, and stay within it."""
        self.capacity.note_answer(number, now)
        if self.rate > self.capacity.uplink:
            self.sharing.rate = max(int(CAPACITY_SHARE * self.capacity.uplink), MIN_RATE)

    def note_stall(self, now: int, late: int = 0) -> None:
        """Ignore the echoes in flight, because this node's own process was paused for `late` ns."""
        self._stall_began_at, self._stalled_at = now - late, now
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
        self.capacity.note_arrival(size, now)
        self.sharing.received.count(size, self.rate, now)

    def note_backlog(self, key: int, waited: int, now: int, critical_waited: int = 0) -> None:
        """Record how long the oldest update to or from the node `key` has waited; 0 if none has."""
        self.backlogs.note(key, waited, now)
        if self.state is State.LIMITED and waited:
            self._needed_at = now
            self.backlogs.note_held_back(critical_waited, now)

    def expire(self, now: int) -> None:
        """Drop stale data and lift an unneeded rate limit. Called each round while `is_active`."""
        self._react_to_late_echoes(now)
        if self.state is State.CHECKING and self.is_jammed(now) and self._is_full(now):
            self._limit(now)  # the first answer may need many more seconds
        has_timed_out = self.state is State.CHECKING and now - self._checked_at > MAX_CHECK_NS
        if has_timed_out and not self.is_jammed(now):
            self._open(now)
        if self.state is State.LIMITED and now - self._needed_at > self._hold_time:
            self._hold_time = min(4 * self._hold_time, MAX_HOLD_NS)
            self._open(now)
        if self.budget.delay:
            self.budget.start_round(max(self._replica.roster_size, 1), now)
        self.reports.expire(now)
        self.paths.expire(now)
        self.sharing.expire(now)
        self.backlogs.expire(now)
        for key in self.sharing.neighbours:
            if self.backlogs.of(key) and not self.sharing.link_rate(key):
                self.sharing.path_limits.take_over(key)
        self._update_activity()

    def add_report(self, report: LineReport, now: int) -> bool:
        """Store a known node's report about its network link, and return whether it is new."""
        if self._replica.known(report.key) is None:
            return False
        self._activity.is_active = True
        is_new = self.reports.add(report, now)
        if is_new and report.number == HEARSAY and self.reports.count_hearsay() > 1:
            self.back_off(LONG_DELAY_NS, now)  # the slow nodes probably share a line
        if is_new and report.number != HEARSAY and report.key in self.sharing.neighbours:
            round_trip = decode_age(report.round_trip)
            if round_trip > 2 * LONG_DELAY_NS:  # its rate limit alone would drain that slowly
                self.back_off(round_trip, now)
        return is_new

    # Transitions

    def _update_activity(self) -> None:
        has_slow_paths = self.paths.slow or self.sharing.path_limits.rates or self.budget.delay
        self._activity.is_active = self.state is not State.OPEN or bool(
            self.reports or has_slow_paths
        )

    def _is_late(self, delay: int) -> bool:
        target = TARGET_DELAY_NS
        if self.rate:
            target += min(2 * TYPICAL_DATAGRAM * SECOND // self.rate, 2 * TARGET_DELAY_NS)
        return delay > target

    def _count_overdue(self, now: int) -> int:
        """Return how many echoes (round-trip probes) in a row are late or lost."""
        return sum(self._is_late(now - sent_at - self.paths.base) for sent_at in self._unconfirmed)

    def _react_to_late_echoes(self, now: int) -> None:
        """Lower the rate limit if enough echoes (round-trip probes) came back late.

        A full queue also drops echoes, so lost echoes count too, but only if at least one echo came
        back late.
        """
        if not self._late or self._count_overdue(now) < LATE_ECHOES:
            return
        if self.state is State.CHECKING and self._exceeds_jitter(now):
            self._limit(now)
        elif self.state is State.LIMITED:
            self._decrease(now)

    def _is_full(self, now: int) -> bool:
        """Return whether the node sends as much as its link can carry."""
        sent = self.sharing.sent.throughput(now)
        return self.capacity.is_confirmed and sent > CAPACITY_SHARE * self.capacity.rate

    def _exceeds_jitter(self, now: int) -> bool:
        """Return whether the link is full, or the delays are too long or too steady for jitter."""
        if self._is_full(now) or max(self._late) > MAX_JITTER_NS:
            return True
        # Jitter repeats a delay by chance, so a link that looks fast needs more evidence.
        needed = STEADY_ECHOES * (2 if self.capacity.is_ample(self._throughput(now)) else 1)
        recent = self._late[-needed:]
        return len(recent) == needed and 4 * min(recent) > 3 * max(recent)

    def _forget_echoes(self, until: int) -> None:
        self._late.clear()
        self._overflow = 0
        self._unconfirmed = [sent_at for sent_at in self._unconfirmed if sent_at > until]

    def _open(self, now: int) -> None:
        self.state = State.OPEN
        self.sharing.rate = 0
        self._update_activity()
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
        carried = self.sharing.received.throughput(now)
        capacity = self.capacity.rate
        if max(self._late, default=0) <= MAX_JITTER_NS and capacity < MAX_CAPACITY_RATIO * carried:
            # A short delay may come from the peers' queues while this link is mostly idle. A limit
            # based on its low throughput would then delay the whole subtree for half a minute.
            carried = max(carried, capacity)
        self._set_lower_rate(START_FACTOR * carried, now)

    def _decrease(self, now: int) -> None:
        """Lower the rate after late echoes."""
        if self.rate == MIN_RATE:
            self.backlogs.overloaded_at = now
        if min(self._late) > MAX_JITTER_NS:
            self.capacity.doubt_trains(self._throughput(now))
        self._set_lower_rate(DECREASE_FACTOR * self.rate, now)

    def _allow_harmless_rate(self, delay: int) -> None:
        """Raise a limit that is too low to have caused the delay. Other nodes fill that queue."""
        harmless = HARMLESS_BYTES * SECOND // max(delay, TARGET_DELAY_NS)
        self.sharing.rate = max(self.rate, min(harmless, int(CAPACITY_SHARE * self.capacity.rate)))

    def _set_lower_rate(self, rate: float, now: int) -> None:
        self.capacity.note_queue(now)
        ceiling = CAPACITY_SHARE * self.capacity.rate or rate
        self.sharing.rate = max(int(min(rate, ceiling)), MIN_RATE)
        self._forget_echoes(now)
        self._decided_at = self._needed_at = now

    def _throughput(self, now: int) -> float:
        """Return the recent throughput in the busier direction."""
        return max(self.sharing.sent.throughput(now), self.sharing.received.throughput(now))

    def _increase(self, now: int) -> None:
        """Raise the rate limit if the node is using enough of it.

        An unused rate is untested, and must not grow (RFC 7661).
        """
        throughput = self._throughput(now)
        if not self.capacity.is_ample(throughput):
            self._needed_at = now  # without the limit, any burst would fill the queue again
        was_held_back = now - self.backlogs.held_back_at < WINDOW_NS
        if throughput <= self.rate / (4 if was_held_back else 2):
            return
        ceiling = max(self.rate, int(CAPACITY_SHARE * self.capacity.rate))
        self.sharing.rate = min(int(self.rate * INCREASE_FACTOR), ceiling, MAX_RATE)

    # The state of the node's network link

    def has_room(self, peer: Any, now: int) -> bool:
        """Return whether there is spare bandwidth for a deferrable exchange like anti-entropy.

        Without a `peer`, only this node's own network link is considered.
        """
        is_idle = self.sharing.bulk_backlog(peer, now) < MAX_BACKLOG_NS // 4
        return is_idle and not self.is_jammed(now)

    def has_congested_paths(self) -> bool:
        """Return whether the node holds back traffic to some peers, for a queue beyond its link."""
        return self.budget.delay > LONG_DELAY_NS or bool(self.sharing.path_limits.rates)

    def is_jammed(self, now: int) -> bool:
        """Return whether the node receives messages while its echoes go unanswered.

        That happens behind a long, full queue, where the first answer may take many seconds. Until
        that answer confirms or rules out congestion, the node sends only what is necessary.
        """
        if not self._unconfirmed or self.state is State.OPEN:
            return False
        if self.capacity.received_at < max(self._unconfirmed[0] + SECOND, now - MAX_SILENCE_NS):
            return False  # the node is cut off altogether
        needed = 2 * JAMMED_ECHOES if self._was_clear(now) else JAMMED_ECHOES
        jittery = 0 if self.rate else sum(delay <= MAX_JITTER_NS for delay in self._late)
        return self._count_overdue(now) - jittery >= needed

    def _was_clear(self, now: int) -> bool:
        """Return whether a congestion check is running, and a recent check found no delay."""
        return self.state is State.CHECKING and now - self._clear_at < 3 * MAX_CHECK_PAUSE_NS

    def is_loss_likely(self, now: int) -> bool:
        """Return whether random packet loss is still the best explanation for missing echoes."""
        return self._was_clear(now) and not self._late and self.unanswered < LATE_ECHOES

    def round_trip(self, now: int) -> int:
        """Return the typical round trip to other nodes, or 0 if none was measured recently."""
        if not self._round_trips or now - self._measured_at > ROUND_TRIP_TTL_NS:
            return 0
        return median_low(self._round_trips)

    def status(self, now: int) -> LineStatus:
        """Return the status of this node's network link."""
        return self.backlogs.status(self.rate, now) if self.rate else LineStatus()
