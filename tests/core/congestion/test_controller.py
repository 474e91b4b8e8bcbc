"""Tests for the states and the rate of congestion control, with made-up round trips."""

from __future__ import annotations

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion import Congestion
from priomon_core.congestion.controller import (
    LATE_ECHOES,
    MAX_CHECK_NS,
    MIN_HOLD_NS,
    State,
)
from priomon_core.congestion.line_reports import LineReport, LineStatus
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.congestion.paths import ROUTE_CHANGE_NS
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import AgentReplica

FAST, SLOW = SECOND // 25, 2 * SECOND
PEER = 1


class Line:
    """A node's congestion control, with 1,000 bytes arriving per second."""

    def __init__(self, base=FAST):
        self.congestion = Congestion(
            AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), BUILT_IN)
        )
        self.congestion.controller.is_enabled = True
        self.now = SECOND
        if base:
            self.congestion.controller.note_path(PEER, self.now - base, self.now)
        self.congestion.note_trouble(self.now)

    def wait(self, duration):
        for _ in range(duration // FAST):
            self.now += FAST
            self.congestion.controller.count_received(
                1000 * FAST // SECOND - DATAGRAM_OVERHEAD, self.now
            )
        self.congestion.controller.expire(self.now)

    def echo(self, round_trip, times=1, lost=False):
        for _ in range(times):
            sent_at = self.now
            self.congestion.controller.note_echo(sent_at)
            self.wait(round_trip)
            if not lost:
                self.answer(sent_at, self.now)

    def answer(self, sent_at, now):
        delay = self.congestion.controller.note_path(PEER, sent_at, now)
        if delay is not None:
            self.congestion.controller.note_round_trip(PEER, delay, sent_at, now)


def limited():
    line = Line()
    line.echo(SLOW, 3)
    return line


def test_three_slow_round_trips_set_a_rate_limit_below_the_observed_throughput():
    line = Line()
    line.echo(SLOW, 2)
    assert line.congestion.controller.state is State.CHECKING
    line.echo(SLOW)
    assert line.congestion.controller.state is State.LIMITED
    assert 600 < line.congestion.rate < 800


def test_short_delays_limit_a_mostly_idle_link_by_its_capacity():
    line = Line()
    line.echo(SECOND * 4 // 5)
    line.now += SECOND // 50
    line.congestion.controller.count_received(
        120 - DATAGRAM_OVERHEAD, line.now
    )  # at 6,000 bytes per second
    line.echo(SECOND * 4 // 5, 3)
    assert line.congestion.rate == 4200


def test_round_trip_jitter_below_a_second_sets_no_rate_limit():
    line = Line()
    for round_trip in (680, 1000, 720, 960, 680):
        line.echo(round_trip * SECOND // 1000)
    assert line.congestion.rate == 0


@pytest.mark.parametrize(("sent", "is_limited"), [(300, False), (1500, True)])
def test_varying_delays_are_a_queue_if_the_node_sends_more_than_its_capacity(sent, is_limited):
    line = Line()
    for round_trip in (680, 1000, 720, 960):
        line.congestion.controller.count_sent(sent, line.now)
        line.echo(round_trip * SECOND // 1000)
    assert (line.congestion.rate > 0) == is_limited


@pytest.mark.parametrize(("neighbours", "state"), [([], State.OPEN), ([PEER], State.CHECKING)])
def test_loss_is_checked_again_soon_if_a_tree_neighbour_has_a_limit(neighbours, state):
    line = Line()
    line.wait(SECOND)
    line.echo(FAST)
    line.congestion.controller.reports.add(
        LineReport(PEER, 1, 1000, 1, 0, 0, False, False), line.now
    )
    line.congestion.share_among(neighbours, ())
    line.congestion.note_trouble(line.now + 3 * SECOND)
    assert line.congestion.controller.state is state


@pytest.mark.parametrize(("sent", "is_limited"), [(300, False), (1500, True)])
def test_node_that_overfills_its_link_does_not_wait_for_the_first_answer(sent, is_limited):
    line = Line()
    for _ in range(5):
        line.congestion.controller.count_sent(sent, line.now)
        line.echo(SECOND, lost=True)
    assert (line.congestion.rate > 0) == is_limited


def test_link_that_looks_fast_is_limited_only_after_eight_equal_short_delays():
    line = Line()
    line.congestion.controller.count_received(100, line.now)
    line.congestion.controller.count_received(100, line.now)  # back to back
    line.echo(SECOND * 4 // 5, 7)
    assert line.congestion.rate == 0
    line.echo(SECOND * 4 // 5)
    assert line.congestion.rate > 0


def test_one_fast_round_trip_ends_a_congestion_check():
    line = Line()
    line.echo(SLOW, 2)
    line.echo(FAST)
    assert line.congestion.controller.state is State.OPEN
    line.wait(30 * SECOND)  # for the budget to end
    assert not line.congestion.is_active


def test_packet_loss_alone_never_sets_a_rate_limit():
    line = Line()
    for _ in range(MAX_CHECK_NS // SECOND + 1):
        line.echo(SECOND, lost=True)
        assert line.congestion.rate == 0
    assert line.congestion.is_jammed(line.now)
    line.congestion.controller.expire(line.now + MAX_CHECK_NS)  # nothing arrives any more
    assert line.congestion.controller.state is State.OPEN


def test_round_trips_that_span_a_process_stall_are_ignored():
    line = Line()
    for _ in range(3):
        line.congestion.controller.note_echo(line.now)
    line.congestion.controller.note_stall(line.now + SLOW)
    for _ in range(3):
        line.answer(line.now, line.now + SLOW)
    assert line.congestion.rate == 0


@pytest.mark.parametrize(
    ("round_trip", "read_after", "counted"),
    [(6, 0, 0), (8, 0, 2), (8, 1, 8)],
    ids=["only the stall", "a queue before the stall", "arrived after the stall"],
)
def test_reply_that_has_waited_counts_until_the_stall_began(round_trip, read_after, counted):
    stalled, running = Line().congestion, Line().congestion
    now = 100 * SECOND
    stalled.controller.note_stall(now - read_after * SECOND, 6 * SECOND)
    stalled.note_reply(PEER, round_trip * SECOND, now)
    running.note_reply(PEER, counted * SECOND, now)
    assert stalled.controller.paths.peak_delay(now) == running.controller.paths.peak_delay(now)


def test_rate_limit_falls_with_queueing_delay_and_rises_without_it():
    line = limited()
    first = line.congestion.rate
    line.echo(SLOW, 3)
    assert line.congestion.rate == int(0.8 * first)
    line.echo(FAST, 10)
    assert line.congestion.rate > first


def test_rate_limit_does_not_grow_far_beyond_the_actual_throughput():
    line = limited()
    line.congestion.controller.count_received(
        1000, line.now + SECOND // 100
    )  # the line can do 100 kB/s
    line.echo(FAST, 100)
    assert 1000 < line.congestion.rate < 3000


def test_rate_limit_stays_below_the_measured_capacity():
    line = limited()
    line.echo(FAST, 100)
    assert line.congestion.rate == 950


def test_steady_round_trips_without_a_shorter_one_are_distance():
    line = Line(base=0)
    for _ in range(3):
        assert line.congestion.controller.state is State.CHECKING
        line.echo(SLOW)
    assert line.congestion.controller.state is State.OPEN


def test_rate_limit_is_lifted_if_sending_less_does_not_reduce_the_delay():
    line = limited()
    line.congestion.controller.count_received(
        1000, line.now + SECOND // 100
    )  # the line can do 100 kB/s
    line.echo(SLOW, ROUTE_CHANGE_NS // SLOW - 3)
    assert line.congestion.controller.state is State.LIMITED
    line.echo(SLOW, 4)
    assert line.congestion.controller.state is State.OPEN


def test_node_sends_little_else_until_a_long_queue_has_drained():
    line = limited()
    line.echo(10 * SECOND, 2)
    line.wait(SECOND)
    assert line.congestion.link_rate(PEER) < 50
    line.echo(FAST)
    line.wait(SECOND)
    assert line.congestion.link_rate(PEER) > 500


def test_rate_limit_expires_when_it_is_no_longer_needed():
    line = limited()
    line.congestion.note_backlog(7, 3 * SECOND, line.now)
    assert line.congestion.status(line.now) == LineStatus(
        line.congestion.rate, True, False, 3 * SECOND
    )
    line.wait(MIN_HOLD_NS + SECOND)
    assert line.congestion.status(line.now) == LineStatus()


def test_only_echoes_sent_since_the_last_decrease_change_the_rate():
    line = limited()
    congestion, rate = line.congestion, line.congestion.rate
    congestion.controller.note_round_trip(PEER, 0, line.now - 1, line.now + FAST)
    assert congestion.rate == rate
    congestion.controller.note_round_trip(PEER, 0, line.now, line.now + FAST)
    assert congestion.rate > rate


def test_hold_time_counts_from_the_last_decrease():
    line = limited()
    line.echo(SLOW, LATE_ECHOES)
    line.congestion.controller.expire(line.now + MIN_HOLD_NS)
    assert line.congestion.controller.state is State.LIMITED
    line.congestion.controller.expire(line.now + MIN_HOLD_NS + SECOND)
    assert line.congestion.controller.state is State.OPEN


def seconds_until_next_check(line, is_serious=False):
    for seconds in range(100):
        line.congestion.note_trouble(line.now, is_serious)
        if line.congestion.controller.state is State.CHECKING:
            return seconds
        line.now += SECOND
    return None


@pytest.mark.parametrize(("is_serious", "pauses"), [(False, [8, 64, 64]), (True, [2, 2, 2])])
def test_checks_that_find_nothing_become_rare_unless_a_node_is_suspected(is_serious, pauses):
    line = Line()
    for pause in pauses:
        line.echo(FAST)
        assert seconds_until_next_check(line, is_serious) == pause


def test_limit_that_had_to_come_back_lasts_longer_each_time():
    line = limited()
    for seconds in (120, 480, 1920, 1920):
        line.congestion.controller.expire(line.now + seconds * SECOND)
        assert line.congestion.rate
        line.now += (seconds + 1) * SECOND
        line.congestion.controller.expire(line.now)
        assert not line.congestion.rate
        assert seconds_until_next_check(line) == 8
        line.echo(3 * SECOND, 3)


def test_link_that_still_queues_at_the_lowest_rate_is_overloaded():
    line = limited()
    line.echo(3 * SECOND, 21)
    assert line.congestion.status(line.now) == LineStatus(150, False, False, 0)
    line.echo(3 * SECOND, 3)
    assert line.congestion.status(line.now) == LineStatus(150, True, True, 0)


def test_rate_rises_by_a_tenth_with_each_timely_echo_while_half_of_it_is_used():
    line = limited()
    line.congestion.controller.count_received(100, line.now + 1)  # the capacity is no obstacle
    rates = []
    for _ in range(4):
        line.echo(FAST)
        rates.append(line.congestion.rate)
    assert rates == [1760, 1936, 2129, 2129]


@pytest.mark.parametrize(("seconds", "rate"), [(1, 400), (2, 200), (4, 150)])
def test_limit_is_at_least_the_rate_that_keeps_two_datagrams_in_the_queue(seconds, rate):
    line = limited()
    line.congestion.controller.sharing.rate = 150
    line.echo(FAST + seconds * SECOND)
    assert line.congestion.rate == rate


@pytest.mark.parametrize(("milliseconds", "state"), [(4, State.OPEN), (5, State.LIMITED)])
def test_limit_ends_when_the_node_finds_a_first_peer_on_its_local_network(milliseconds, state):
    line = limited()
    line.congestion.note_reply(2, milliseconds * SECOND // 1000, line.now)
    assert line.congestion.controller.state is state


@pytest.mark.parametrize(
    ("quickest", "reply", "backs_off"),
    [(200, 1450, True), (600, 2100, False), (600, 2300, True), (1200, 2600, True)],
)
def test_reply_over_two_satellite_lines_proves_no_queue(quickest, reply, backs_off):
    line = Line(base=0)
    line.congestion.note_reply(2, quickest * SECOND // 1000, 9 * SECOND)
    line.congestion.note_reply(3, reply * SECOND // 1000, 9 * SECOND)
    assert line.congestion.is_backing_off() == backs_off
    assert line.congestion.answer_time(3, 9 * SECOND) >= reply * SECOND // 1000


@pytest.mark.parametrize(
    ("was_clear", "lost", "is_jammed", "is_loss_likely"),
    [
        (False, 3, False, False),
        (False, 4, True, False),
        (True, 2, False, True),
        (True, 3, False, False),
        (True, 7, False, False),
        (True, 8, True, False),
    ],
)
def test_missing_echoes_mean_a_full_queue_later_if_the_last_check_found_none(
    was_clear, lost, is_jammed, is_loss_likely
):
    line = Line()
    if was_clear:
        line.echo(FAST)
        seconds_until_next_check(line)
    line.echo(SECOND, lost, lost=True)
    assert line.congestion.is_jammed(line.now) is is_jammed
    assert line.congestion.has_room(None, line.now) is not is_jammed
    assert line.congestion.controller.is_loss_likely(line.now) is is_loss_likely
    assert not line.congestion.is_jammed(line.now + 16 * SECOND)  # it is cut off instead


def test_typical_round_trip_is_the_median_of_the_last_three_for_a_minute():
    line = Line()
    for factor in (9, 1, 5, 3):
        line.echo(factor * FAST)
    assert line.congestion.controller.round_trip(line.now + 60 * SECOND) == 3 * FAST
    assert line.congestion.controller.round_trip(line.now + 61 * SECOND) == 0


def test_traffic_is_counted_only_from_the_second_echo_of_a_check():
    line = Line()
    needs_counting = []
    for _ in range(2):
        line.echo(SLOW, lost=True)
        needs_counting.append(line.congestion.controller.needs_counting())
    assert needs_counting == [False, True]
    assert limited().congestion.controller.needs_counting()
