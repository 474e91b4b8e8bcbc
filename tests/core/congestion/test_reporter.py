"""How reports about slow links spread on echoes, and how a wrong guess is denied."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.echoes import Echo
from priomon_core.congestion.line_reports import HEARSAY
from priomon_core.state.messages import Claim, Message, State, encode_age
from tests.support.lone_node import LoneNode, report_of


@pytest.fixture
def node():
    return LoneNode()


def notified(node, after=0):
    """Return the neighbours to which the node now reports its limit."""
    node.now += after * SECOND
    node.monitor.reporter.publish_report(node.now)
    node.monitor.reporter.notify_neighbours(node.now)
    return node.sent()


def test_neighbours_are_told_the_limit_and_only_unlimited_ones_must_reply(node):
    fast, slow = node.sharing.neighbours = node.keys[:2]
    node.limit()
    node.congestion.controller.add_report(report_of(slow), node.now)
    node.congestion.note_backlog(fast, 6 * SECOND, node.now, critical_waited=6 * SECOND)
    own = report_of(
        node.replica.key,
        700,
        links=2,
        round_trip=encode_age(2 * SECOND),
        behind=encode_age(6 * SECOND),
        is_bottleneck=True,
        is_overloaded=True,
    )
    sent = [(key, echo.is_answer, own in echo.reports) for key, echo in notified(node)]
    assert sent == [(fast, False, True), (slow, True, True)]


def test_notice_is_not_taken_for_the_answer_to_any_lost_request(node):
    peer = node.keys[1]
    node.limit()
    node.sharing.neighbours = [peer]
    node.congestion.controller.add_report(report_of(peer), node.now)
    ((_, notice),) = notified(node)

    other = LoneNode()
    for _ in range(300):  # the numbers wrap around
        assert other.monitor.measure_late_peer(peer, other.now)
        other.now += 10 * SECOND
        other.receive(peer, number=notice.number, is_answer=notice.is_answer)
        assert not other.congestion.is_backing_off()


@pytest.mark.parametrize(
    ("rate", "neighbours", "seconds", "count"),
    [
        (700, 1, 29, 0),
        (700, 1, 30, 1),
        (875, 1, 0, 0),
        (876, 1, 0, 1),
        (559, 1, 0, 1),
        (700, 2, 0, 2),
        (1400, 2, 0, 1),  # the first neighbour's share stays the same
    ],
)
def test_neighbour_is_told_again_after_30_seconds_or_if_its_share_changes_by_a_quarter(
    node, rate, neighbours, seconds, count
):
    node.limit()
    node.sharing.neighbours = node.keys[:1]
    notified(node)
    node.sharing.rate, node.sharing.neighbours = rate, node.keys[:neighbours]
    assert len(notified(node, after=seconds)) == count


def test_neighbour_is_told_once_that_the_limit_has_ended(node):
    node.limit()
    node.sharing.neighbours = node.keys[:1]
    notified(node)
    node.congestion.controller.expire(node.now + 121 * SECOND)
    ((_, echo),) = notified(node, after=121)
    assert echo.reports == (report_of(node.replica.key, 0, number=2, is_bottleneck=True),)
    assert notified(node, after=60) == []


def test_report_is_forwarded_five_times_and_later_only_in_answers(node):
    report = report_of(node.keys[5])
    node.receive(node.keys[1], report, is_answer=True)
    forwarded = [echo.reports for _ in range(8) for _, echo in node.round(after=5)]
    assert forwarded == [(report,)] * 5
    ((_, answer),) = node.receive(node.keys[2])
    assert answer.reports == (report,)


@pytest.mark.parametrize(("asker", "count"), [(0, 1), (9, 7)])
def test_answer_to_a_slow_peer_carries_only_one_report(asker, count):
    node = LoneNode(peers=10)
    reports = [report_of(key) for key in node.keys[:9]]
    ((_, answer),) = node.receive(node.keys[asker], *reports)
    assert len(answer.reports) == count
    assert list(answer.reports) == sorted(answer.reports)


@pytest.mark.parametrize(
    ("fields", "prepare", "count"),
    [
        ({"number": HEARSAY}, None, 3),
        ({"rate": 0}, None, 3),
        ({}, None, 0),
        ({"number": HEARSAY}, LoneNode.limit, 0),
        ({"number": HEARSAY}, LoneNode.block, 0),
    ],
)
def test_fast_node_spreads_guesses_and_denials_at_once_but_once_per_round(
    node, fields, prepare, count
):
    if prepare:
        prepare(node)

    def spread(about):
        return len(node.receive(node.keys[1], report_of(node.keys[about], **fields))) - 1

    assert (spread(5), spread(6)) == (count, 0)
    node.round(after=11)  # two guesses make the node back off for that long
    node.receive(node.keys[1], *[report_of(key, 0) for key in node.keys[5:7]])
    node.round()
    assert spread(7) == count


@pytest.mark.parametrize(("number", "is_asked"), [(HEARSAY, True), (1, False)])
def test_random_peer_is_asked_about_a_guess_that_it_is_slow(node, number, is_asked):
    report = report_of(node.live[0], number=number)
    for each in (report, report_of(node.keys[7], number=HEARSAY)):
        node.congestion.controller.add_report(each, node.now)
    asked = [echo.reports for key, echo in node.round() if key == report.key]
    assert asked == [(report,)] * is_asked


def test_node_denies_a_guess_after_a_timely_echo_and_until_the_guess_has_expired(node):
    guess = report_of(node.replica.key, number=HEARSAY)
    denial = report_of(node.replica.key, 0, links=0, round_trip=encode_age(SECOND // 10))
    ((_, answer),) = node.receive(node.keys[1], guess)
    assert answer.reports == ()
    spread = node.answer(node.round(), after=0.1)
    assert [echo.reports for _, echo in spread] == [(denial,)] * 3
    ((_, answer),) = node.receive(node.keys[2], guess)  # the denial is on its way
    assert answer.reports == (denial,)
    for seconds, reports in [(40, (denial,)), (1, ())]:
        node.round(after=seconds)
        ((_, answer),) = node.receive(node.keys[2])
        assert answer.reports == reports


def test_node_behind_a_shared_queue_lets_a_guess_stand(node):
    for key in node.keys[1:3]:
        node.measure(key, 5 * SECOND)
    node.receive(node.keys[1], report_of(node.replica.key, number=HEARSAY))
    assert not any(echo.reports for _, echo in node.answer(node.round(), after=0.1))
    assert not node.congestion.controller.reports  # it has published no denial


@pytest.mark.parametrize(
    ("sender", "about", "state", "is_echo", "is_defended"),
    [
        (0, 1, State.SUSPECT, False, True),
        (0, 3, State.SUSPECT, False, False),
        (0, 1, State.ALIVE, False, False),
        (0, 1, State.SUSPECT, True, False),
        (2, 1, State.SUSPECT, False, False),
    ],
)
def test_fast_accuser_of_a_slow_node_is_sent_its_report(
    node, sender, about, state, is_echo, is_defended
):
    reports = [report_of(key) for key in node.keys[1:3]]
    for report in reports:
        node.congestion.controller.add_report(report, node.now)
    key, claims = node.keys[sender], (Claim(node.keys[about], state, 1),)
    message = Echo(key, 1, False, 0, (), claims) if is_echo else Message(key, 0, False, claims)
    node.monitor.reporter.defend_slow_suspects(message, node.peer(key), node.now)
    sent = [(to, echo.reports) for to, echo in node.sent()]
    assert sent == [(key, (reports[0],))] * is_defended
