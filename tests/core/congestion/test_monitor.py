"""When a node sends echoes, to whom, and what it concludes from the answers."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.budget import Kind
from priomon_core.congestion.controller import MAX_UNCONFIRMED, State
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.state.description import Release
from priomon_core.state.messages import decode_age, encode_age
from tests.support.lone_node import MS, LoneNode, identity_of, introduce, report_of

BUDGET = 50_000_000  # bytes per month


@pytest.fixture
def node():
    """Return a node whose nearest peer is the last one that it would choose at random."""
    node = LoneNode()
    node.live.reverse()
    return node


def recipients(node, sent):
    return [node.keys.index(key) for key, _ in sent]


def test_healthy_node_sends_no_echoes_and_only_answers(node):
    assert [node.round(after=1) for _ in range(10)] == [[]] * 10
    ((key, echo),) = node.receive(node.keys[3], number=17)
    assert (key, echo.number, echo.is_answer, echo.reports) == (node.keys[3], 17, True, ())


def test_timely_answer_of_the_nearest_peer_ends_a_check(node):
    node.congestion.note_trouble(node.now)
    sent = node.round()
    assert recipients(node, sent) == [0]
    assert node.answer(sent, after=0.1) == []
    assert node.congestion.controller.state is State.OPEN


def test_local_peer_is_asked_even_if_the_budget_is_used_up(node):
    key = node.keys[0]
    node.measure(key, SECOND // 1000)
    node.congestion.controller.back_off(4 * SECOND, node.now)
    node.congestion.controller.budget.note_round_trip(key, SECOND)
    node.congestion.controller.budget.spend(Kind.ECHO, key, False, 10_000, node.now)
    assert recipients(node, node.round()) == [0]


def test_unanswered_echo_is_followed_by_several_to_random_peers_and_the_nearest(node):
    node.congestion.note_trouble(node.now)
    rounds = [recipients(node, node.round(after=1)) for _ in range(3)]
    assert rounds == [[0], [7, 7, 0], [7]]


@pytest.mark.parametrize("rate", [0, 700])
def test_nearest_and_random_peers_take_turns_however_many_echoes_are_unanswered(node, rate):
    """Otherwise the death of the nearest peer would keep the node jammed for good."""
    node.congestion.note_trouble(node.now)
    node.sharing.rate = rate
    for _ in range(2 * MAX_UNCONFIRMED):
        node.congestion.controller.note_echo(node.now)
    assert {i for _ in range(6) for i in recipients(node, node.round(after=1))} == {0, 7}


def test_late_answer_is_confirmed_at_once_and_then_the_neighbours_learn_the_limit(node):
    node.sharing.neighbours = [node.keys[3]]
    node.measure(node.keys[7], 10 * MS)
    node.measure(node.keys[6], 20 * MS)
    node.live.remove(node.keys[0])
    node.congestion.note_trouble(node.now)
    confirming = node.answer(node.round(), after=2)
    assert recipients(node, confirming) == [7, 7]
    ((key, notice),) = node.answer(confirming[:1], after=2)
    assert key == node.keys[3]
    assert [(report.key, report.rate) for report in notice.reports] == [(node.replica.key, 700)]


@pytest.mark.parametrize("flaw", ["other number", "other sender", "node was paused"])
def test_answer_that_cannot_be_timed_is_ignored(node, flaw):
    node.congestion.note_trouble(node.now)
    ((key, echo),) = node.round()
    node.wait(0.1)
    if flaw == "node was paused":
        node.congestion.controller.note_stall(node.now)
    sender = node.keys[1] if flaw == "other sender" else key
    node.receive(sender, number=echo.number + (flaw == "other number"), is_answer=True)
    assert node.congestion.controller.state is State.CHECKING


@pytest.mark.parametrize(("slow_peers", "confirming"), [(1, 0), (4, 2)])
def test_late_answer_of_a_slow_peer_is_its_own_fault_unless_many_are_slow(
    node, slow_peers, confirming
):
    for key in node.keys[:slow_peers]:
        node.congestion.controller.add_report(report_of(key), node.now)
    node.congestion.note_trouble(node.now)
    assert len(node.answer(node.round(), after=2)) == confirming


def test_random_peer_is_one_that_is_fast_and_can_afford_and_understand_echoes(node):
    older = introduce(node.replica, identity_of(20, release=Release("0.2.0", 1, 2)))
    metered = introduce(node.replica, identity_of(21, budget=BUDGET))
    slow, fast = node.keys[1:3]
    node.congestion.controller.add_report(report_of(slow), node.now)
    for live, chosen in [
        ([older, metered, slow, fast], [fast]),
        ([older, metered, slow], [slow]),
        ([older, metered], []),
    ]:
        node.live = live
        assert [key for key, _ in node.round(after=5)] == chosen


@pytest.mark.parametrize(("rate", "seconds"), [(100_000, 0.8), (1000, 2.3), (150, 5)])
def test_limited_node_spends_little_on_echoes_but_measures_every_five_seconds(node, rate, seconds):
    node.limit()
    for _ in range(3):
        node.congestion.controller.note_round_trip(node.keys[0], 0, node.now - 100 * MS, node.now)
    node.sharing.rate = rate
    assert node.round()
    waited = next(tenths / 10 for tenths in range(1, 100) if node.round(after=0.1))
    assert waited == pytest.approx(seconds, abs=0.1)


def test_limited_node_measures_its_uplink_with_trains_and_stays_below_it(node):
    node.limit()
    for seconds in (5, 15):
        first, filler, last = node.round(after=seconds)
        assert [echo.is_answer for _, echo in (first, filler, last)] == [False, True, False]
        assert first[0] == last[0]
        node.answer([first], after=0.1)
        node.answer([last], after=0.5)
    uplink = 2 * (filler[1].size + last[1].size + 2 * DATAGRAM_OVERHEAD)
    assert node.congestion.controller.capacity.uplink == uplink
    assert node.congestion.rate == int(0.95 * uplink)


@pytest.mark.parametrize(
    ("is_limited", "is_sender_limited", "is_recorded"),
    [(True, False, True), (True, True, False), (False, False, False)],
)
def test_backlog_of_an_unlimited_peer_is_due_to_the_own_limit(
    node, is_limited, is_sender_limited, is_recorded
):
    key, backlog = node.keys[1], encode_age(3 * SECOND)
    if is_limited:
        node.limit()
    ((_, answer),) = node.receive(key, *[report_of(key)] * is_sender_limited, backlog=backlog)
    assert node.congestion.controller.backlogs.of(key) == decode_age(backlog) * is_recorded
    assert answer.backlog == backlog * is_recorded


def test_long_round_trip_is_measured_again_until_it_has_proved_to_be_distance(node):
    assert node.monitor.measure_late_peer(node.keys[1], node.now)
    sent, counts = node.sent(), []
    for _ in range(3):
        sent = node.answer(sent, after=1.5)
        counts.append(len(sent))
    assert counts == [1, 1, 0]
    assert node.congestion.controller.paths.own_delay(node.keys[1]) == 0
    assert node.congestion.controller.state is State.OPEN


def test_at_most_four_late_peers_are_measured_within_five_seconds(node):
    assert [node.monitor.measure_late_peer(key, node.now) for key in node.keys].count(True) == 4
    assert not node.monitor.measure_late_peer(node.keys[7], node.now + 5 * SECOND - 1)
    assert node.monitor.measure_late_peer(node.keys[7], node.now + 5 * SECOND)


@pytest.mark.parametrize("reason", ["own limit", "shared queue", "data budget", "disabled"])
def test_late_peer_is_not_measured_without_need_or_means(reason):
    node = LoneNode(budget=BUDGET * (reason == "data budget"))
    node.congestion.controller.is_enabled = reason != "disabled"
    if reason == "own limit":
        node.limit()
    if reason == "shared queue":
        for key in node.keys[1:3]:
            node.measure(key, 5 * SECOND)
    assert not node.monitor.measure_late_peer(node.keys[7], node.now)
    assert node.sent() == []


def test_neighbour_that_measures_a_link_is_measured_back_every_30_seconds(node):
    key = node.keys[1]
    node.sharing.linked_peers = {node.peer(key)}
    counts = []
    for seconds in (0, 30, 1):
        node.now += seconds * SECOND
        counts.append(len(node.receive(key)))
    assert counts == [2, 1, 2]
    node.now += 60 * SECOND
    assert len(node.receive(key, report_of(key, 500))) == 1  # its own limit explains any queue


@pytest.mark.parametrize(
    ("is_neighbour", "round_trip", "seconds"),
    [(False, 3, []), (True, 1, []), (True, 3, [1, 4, 7, 10, 13]), (True, 9, [1, 6, 11])],
)
def test_tree_link_with_a_queue_is_measured_less_often_as_the_queue_grows(
    node, is_neighbour, round_trip, seconds
):
    key = node.keys[1]
    node.sharing.neighbours = [key] * is_neighbour
    node.measure(key, 10 * MS)
    node.measure(key, round_trip * SECOND)
    node.congestion.controller.note_round_trip(
        node.keys[0], 0, node.now, node.now
    )  # its own line is clear
    sent = [(second, to) for second in range(1, 14) for to, _ in node.round(after=1)]
    assert sent == [(second, key) for second in seconds]


def test_neighbour_is_limited_for_a_long_queue_on_another_path_until_it_answers_promptly(node):
    neighbour = node.keys[5]
    node.sharing.neighbours = [neighbour]
    node.measure(node.keys[1], 5010 * MS)
    sent = node.round()
    assert node.sharing.link_rate(neighbour) == 80
    node.answer(sent, after=0.1)
    assert node.sharing.link_rate(neighbour) == 0


def test_reports_spread_only_on_the_local_network_after_a_slow_answer(node):
    node.measure(node.keys[2], MS)
    node.congestion.controller.paths.note_peak(SECOND, node.now)
    node.receive(node.keys[3], report_of(node.keys[3]))
    assert recipients(node, node.round()) == [2]
    assert recipients(node, node.round(after=61)) == [7]


def test_peer_that_answered_slowly_is_measured_once_when_the_budget_has_ended(node):
    node.congestion.note_reply(node.keys[0], 10 * MS, node.now)
    node.congestion.note_reply(node.keys[1], 900 * MS, node.now)
    assert [recipients(node, node.round(after=11)) for _ in range(3)] == [[], [1], []]
