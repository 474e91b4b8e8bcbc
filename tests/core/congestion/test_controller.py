"""Tests for the states and the rate of congestion control, with made-up round trips."""

from __future__ import annotations

from priomon_core.config import SECOND
from priomon_core.congestion.controller import (
    DRAIN_NS,
    MAX_CHECK_NS,
    MIN_HOLD_NS,
    Congestion,
    State,
)
from priomon_core.congestion.line_reports import (
    FORWARD_COUNT,
    HEARSAY,
    REFRESH_NS,
    REPORT_TTL_NS,
    LineReport,
    LineReports,
    LineStatus,
)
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
        self.congestion.is_enabled = True
        self.now = SECOND
        if base:
            self.congestion.note_path(PEER, self.now - base, self.now)
        self.congestion.note_trouble(self.now)

    def wait(self, duration):
        for _ in range(duration // FAST):
            self.now += FAST
            self.congestion.count_received(1000 * FAST // SECOND - DATAGRAM_OVERHEAD, self.now)
        self.congestion.expire(self.now)

    def echo(self, round_trip, times=1, lost=False):
        for _ in range(times):
            sent_at = self.now
            self.congestion.note_echo(sent_at)
            self.wait(round_trip)
            if not lost:
                self.answer(sent_at, self.now)

    def answer(self, sent_at, now):
        delay = self.congestion.note_path(PEER, sent_at, now)
        if delay is not None:
            self.congestion.note_round_trip(PEER, delay, sent_at, now)


def limited():
    line = Line()
    line.echo(SLOW, 3)
    return line


def test_three_slow_round_trips_set_a_rate_limit_below_the_observed_throughput():
    line = Line()
    line.echo(SLOW, 2)
    assert line.congestion.state is State.CHECKING
    line.echo(SLOW)
    assert line.congestion.state is State.LIMITED
    assert 600 < line.congestion.rate < 800


def test_short_delays_do_not_limit_a_mostly_idle_link_below_half_its_capacity():
    line = Line()
    line.echo(SECOND * 4 // 5)
    line.now += SECOND // 50
    line.congestion.count_received(120 - DATAGRAM_OVERHEAD, line.now)  # at 6,000 bytes per second
    line.echo(SECOND * 4 // 5, 3)
    assert line.congestion.rate == 3000


def test_round_trip_jitter_below_a_second_sets_no_rate_limit():
    line = Line()
    for round_trip in (680, 1000, 720, 960, 680):
        line.echo(round_trip * SECOND // 1000)
    assert line.congestion.rate == 0


def test_one_fast_round_trip_ends_a_congestion_check():
    line = Line()
    line.echo(SLOW, 2)
    line.echo(FAST)
    assert (line.congestion.state, line.congestion.is_active) == (State.OPEN, False)


def test_packet_loss_alone_never_sets_a_rate_limit():
    line = Line()
    for _ in range(MAX_CHECK_NS // SECOND + 1):
        line.echo(SECOND, lost=True)
        assert line.congestion.rate == 0
    assert line.congestion.is_blocked(line.now)
    line.congestion.expire(line.now + MAX_CHECK_NS)  # nothing arrives any more
    assert line.congestion.state is State.OPEN


def test_round_trips_that_span_a_process_stall_are_ignored():
    line = Line()
    for _ in range(3):
        line.congestion.note_echo(line.now)
    line.congestion.note_stall(line.now + SLOW)
    for _ in range(3):
        line.answer(line.now, line.now + SLOW)
    assert line.congestion.rate == 0


def test_rate_limit_falls_with_queueing_delay_and_rises_without_it():
    line = limited()
    line.wait(DRAIN_NS)
    first = line.congestion.rate
    line.echo(SLOW, 3)
    assert line.congestion.rate < 0.7 * first
    line.echo(FAST, 10)
    assert line.congestion.rate > first


def test_rate_limit_does_not_grow_far_beyond_the_actual_throughput():
    line = limited()
    line.congestion.count_received(1000, line.now + SECOND // 100)  # the line can do 100 kB/s
    line.echo(FAST, 100)
    assert 1000 < line.congestion.rate < 3000


def test_rate_limit_stays_below_the_measured_capacity():
    line = limited()
    line.echo(FAST, 100)
    assert line.congestion.rate == 950


def test_steady_round_trips_without_a_shorter_one_are_distance():
    line = Line(base=0)
    for _ in range(3):
        assert line.congestion.state is State.CHECKING
        line.echo(SLOW)
    assert line.congestion.state is State.OPEN


def test_rate_limit_is_lifted_if_sending_less_does_not_reduce_the_delay():
    line = limited()
    line.congestion.count_received(1000, line.now + SECOND // 100)  # the line can do 100 kB/s
    line.echo(SLOW, ROUTE_CHANGE_NS // SLOW - 3)
    assert line.congestion.state is State.LIMITED
    line.echo(SLOW, 4)
    assert line.congestion.state is State.OPEN


def test_node_sends_little_else_until_a_long_queue_has_drained():
    line = limited()
    line.congestion.sharing.key_at = lambda peer: PEER

    def admitted():
        line.wait(SECOND)
        return sum(line.congestion.sharing.admit_to_queue("peer", 10, line.now) for _ in range(50))

    line.echo(10 * SECOND, 2)
    assert 0 < admitted() <= 5
    line.echo(FAST)
    assert admitted() == 50


def test_rate_limit_expires_when_it_is_no_longer_needed():
    line = limited()
    line.congestion.note_backlog(7, 3 * SECOND, line.now)
    assert line.congestion.status(line.now) == LineStatus(
        line.congestion.rate, True, False, 3 * SECOND
    )
    line.wait(MIN_HOLD_NS + SECOND)
    assert line.congestion.status(line.now) == LineStatus()


def report(number, rate):
    return LineReport(7, number, rate, 1, 0, 0, rate > 0, False)


def test_newer_congestion_report_replaces_older_and_second_hand_reports():
    reports = LineReports()
    assert reports.add(report(HEARSAY, 300), 0)
    assert reports.add(report(2, 900), 0)
    assert not reports.add(report(1, 500), 0)
    assert reports.limited[7].rate == 900
    reports.add(report(3, 0), 0)
    assert not reports.limited


def test_estimate_that_a_node_is_slow_overrides_its_own_report_only_if_that_is_old():
    reports = LineReports()
    reports.add(report(1, 0), 0)
    assert not reports.add(report(HEARSAY, 300), REFRESH_NS)
    assert reports.add(report(HEARSAY, 300), REFRESH_NS + 1)
    assert reports.has_hearsay()


def test_report_that_merely_ends_a_limit_does_not_rule_out_that_the_node_is_slow():
    reports = LineReports()
    reports.add(report(1, 0)._replace(is_bottleneck=True), 0)
    assert not reports.limited
    assert reports.add(report(HEARSAY, 300), SECOND)


def test_congestion_report_is_forwarded_a_few_times_and_not_revived_after_expiry():
    reports = LineReports()
    reports.add(report(1, 500), 0)
    assert sum(len(reports.take_unforwarded(4)) for _ in range(20)) == FORWARD_COUNT
    reports.expire(REPORT_TTL_NS + 1)
    reports.add(report(1, 500), REPORT_TTL_NS + 1)
    assert not reports.limited


def test_tree_link_gets_the_smaller_share_of_its_two_ends():
    sharing = Line().congestion.sharing
    sharing.reports.add(report(1, 500), 0)
    peers_share = sharing.link_rate(7)
    sharing.rate = 50_000
    assert sharing.link_rate(7) == peers_share > 0
    sharing.rate = 50
    assert sharing.link_rate(7) == sharing.link_rate(8) < peers_share
