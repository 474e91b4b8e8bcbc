"""Which reports about slow links a node keeps, forwards and shows."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.line_reports import HEARSAY, LineReports, LineStatus
from priomon_core.state.messages import decode_age
from tests.support.lone_node import LoneNode, report_of

KEY = 7
LIMIT = report_of(KEY, 1000, number=2)
GUESS = report_of(KEY, 300, HEARSAY)
DENIAL = report_of(KEY, 0, number=3)
END = DENIAL._replace(is_bottleneck=True)


def forward_all(reports):
    return [report for _ in range(10) for report in reports.take_unforwarded(4)]


@pytest.mark.parametrize(
    ("first", "second", "seconds", "outcome"),
    [
        (GUESS, LIMIT, 0, "forwarded"),
        (GUESS, GUESS, 0, "ignored"),
        (LIMIT, LIMIT, 0, "ignored"),
        (LIMIT, report_of(KEY, 5000, number=1), 0, "ignored"),
        (LIMIT, GUESS, 200, "ignored"),
        (LIMIT, DENIAL, 0, "forwarded"),
        (LIMIT, report_of(KEY, 2000, number=3), 90, "stored"),
        (LIMIT, report_of(KEY, 2000, number=3), 91, "forwarded"),
        (LIMIT, report_of(KEY, 2001, number=3), 0, "forwarded"),
        (LIMIT, report_of(KEY, 499, number=3), 0, "forwarded"),
        (LIMIT, report_of(KEY, 1000, number=3, is_overloaded=True), 0, "forwarded"),
        (DENIAL, GUESS, 120, "ignored"),
        (DENIAL, GUESS, 121, "forwarded"),
        (END, GUESS, 0, "forwarded"),  # the end of a limit does not rule out a slow link
    ],
)
def test_newer_report_is_stored_and_forwarded_if_it_says_something_new(
    first, second, seconds, outcome
):
    reports = LineReports()
    assert reports.add(first, SECOND)
    assert forward_all(reports) == [first] * 5
    assert reports.add(second, (1 + seconds) * SECOND) is (outcome != "ignored")
    assert reports.has_unforwarded is (outcome == "forwarded")
    kept = first if outcome == "ignored" else second
    assert reports.limited == ({KEY: kept} if kept.rate else {})
    assert reports.has_hearsay() is (kept is GUESS)
    assert reports.confirmed(KEY) == (kept if kept.rate and kept is not GUESS else None)


@pytest.mark.parametrize(("report", "seconds"), [(GUESS, 40), (LIMIT, 360)])
def test_report_expires_unless_it_is_refreshed(report, seconds):
    reports = LineReports()
    reports.add(report, SECOND)
    reports.expire((1 + seconds) * SECOND)
    assert reports.limited
    reports.expire((1 + seconds) * SECOND + 1)
    assert not reports.limited
    assert not reports.has_unforwarded


def test_gossip_cannot_bring_back_an_expired_report_before_it_is_forgotten():
    reports = LineReports()
    reports.add(LIMIT, 0)
    reports.expire(720 * SECOND)
    assert not reports.add(LIMIT, 720 * SECOND)
    reports.expire(721 * SECOND)
    assert not reports


def test_reports_take_turns_when_a_message_has_no_room_for_all():
    reports = LineReports()
    for key in (1, 2, 3):
        reports.add(report_of(key), 0)
    assert [reports.take_unforwarded(1)[0].key for _ in range(4)] == [1, 2, 3, 1]
    assert [reports.take_in_turn(1, {2})[0].key for _ in range(3)] == [1, 3, 1]


def test_users_see_the_confirmed_limits_of_known_nodes_and_the_own_limit():
    node = LoneNode()
    slow, guessed, gone = node.keys[:3]
    node.limit()
    assert not node.congestion.controller.add_report(report_of(KEY), node.now)
    for report in (
        report_of(slow, 500, behind=90, is_bottleneck=True),
        report_of(guessed, number=HEARSAY),
        report_of(gone),
    ):
        assert node.congestion.controller.add_report(report, node.now)
    node.replica.forget(gone)
    assert node.congestion.slow_lines(node.now) == {
        slow: LineStatus(500, True, False, decode_age(90)),
        node.replica.key: LineStatus(700, False, False, 0),
    }


def test_users_see_a_limit_on_a_path_only_while_it_delays_updates():
    node = LoneNode()
    congestion, (first, second) = node.congestion, node.keys[:2]
    node.sharing.path_limits.rates.update({first: 300, second: 400})
    assert congestion.slow_lines(node.now) == {}
    congestion.note_backlog(second, SECOND, node.now)
    assert congestion.slow_lines(node.now) == {
        node.replica.key: LineStatus(400, True, False, SECOND)
    }


@pytest.mark.parametrize(
    ("waited", "critical_waited", "seconds_later", "status"),
    [
        (0, 0, 0, (False, False, 0)),
        (6, 5, 0, (True, False, 6 * SECOND)),
        (6, 6, 34, (True, True, 6 * SECOND)),
        (6, 6, 35, (False, False, 0)),
    ],
)
def test_own_status_remembers_a_backlog_for_35_seconds(
    waited, critical_waited, seconds_later, status
):
    node = LoneNode()
    node.limit()
    node.congestion.note_backlog(KEY, waited * SECOND, node.now, critical_waited * SECOND)
    later = node.now + seconds_later * SECOND
    node.congestion.controller.expire(later)
    assert node.congestion.status(later) == LineStatus(700, *status)
