"""How long a node waits for a peer, given what it knows about slow links."""

from unittest.mock import Mock

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion import timeouts
from priomon_core.congestion.line_reports import HEARSAY
from priomon_core.state.messages import encode_age
from tests.support.lone_node import MS, LoneNode, report_of


def reported(peer, **fields):
    return lambda node: node.congestion.controller.add_report(
        report_of(node.keys[peer], **fields), node.now
    )


def guessed(*peers):
    return lambda node: [reported(peer, number=HEARSAY)(node) for peer in peers]


def measured(peer, *milliseconds):
    return lambda node: [node.measure(node.keys[peer], each * MS) for each in milliseconds]


def replied_in(milliseconds):
    return lambda node: node.congestion.note_reply(node.keys[2], milliseconds * MS, node.now)


# What the node has seen, and then about peer 1: the time to answer in seconds, whether a queue is
# to blame, whether no probe waits long enough, and the factor for the suspicion timeout.
SITUATIONS = {
    "nothing": (lambda node: None, 0, False, False, 0),
    "far away": (measured(1, 600, 600, 600), 0.6, False, False, 1.2),
    "queue on its path": (measured(1, 10, 1500), 1.5, True, False, 3),
    "long queue on its path": (measured(1, 10, 4000), 4, True, False, 6),
    "endless queue on its path": (measured(1, 10, 4001), 4, True, True, 15),
    "queue on another path": (measured(2, 10, 1510), 1.5, True, False, 3),
    "endless queue on another path": (measured(2, 10, 4001), 4, True, False, 15),
    "it has a limit": (reported(1, rate=600, round_trip=encode_age(SECOND)), 2, True, False, 4),
    "it has a queue": (reported(1, round_trip=encode_age(2 * SECOND)), 2.6, True, False, 15),
    "it waits for long": (reported(1, round_trip=encode_age(5 * SECOND)), 4, True, True, 15),
    "another node has a limit": (reported(2), 0, False, False, 0),
    "guess about it": (guessed(1), 0.6, True, False, 15),
    "guess about another": (guessed(2), 0, False, False, 2),
    "guesses about many": (guessed(2, 3, 4, 5), 2, True, False, 6),
    "own limit": (LoneNode.limit, 2 + 600 / 700, True, False, 2 * (2 + 600 / 700)),
    "own echoes are stuck": (LoneNode.block, 4, True, True, 15),
    "another answered quickly": (replied_in(250), 0, False, False, 0),
    "another answered slowly": (replied_in(400), 0.4, True, False, 0.8),
}


@pytest.mark.parametrize("situation", SITUATIONS)
def test_timeouts_allow_for_what_is_known_about_the_way_to_a_peer(situation):
    prepare, seconds, is_congested, may_be_stuck, factor = SITUATIONS[situation]
    node = LoneNode()
    prepare(node)
    about = node.congestion.controller, node.keys[1]
    answer_time = timeouts.estimate_answer_time(*about, node.now) / SECOND
    assert answer_time == pytest.approx(seconds, rel=0.03)  # reports round their times
    assert timeouts.is_congested(*about, node.now) is is_congested
    assert timeouts.may_be_stuck(*about, node.now) is may_be_stuck
    assert timeouts.suspicion_factor(*about, SECOND, node.now) == pytest.approx(factor, rel=0.03)


def test_reported_queue_gets_no_special_timeout_if_many_nodes_are_slow():
    node = LoneNode()
    for peer in range(1, 5):
        reported(peer, round_trip=encode_age(2 * SECOND))(node)
    factor = timeouts.suspicion_factor(node.congestion.controller, node.keys[1], SECOND, node.now)
    assert 1 < factor <= 6


@pytest.mark.parametrize(
    ("slow", "round_trip", "lifetime"), [(1, 5, 15), (1, 100, 120), (4, 5, 120)]
)
def test_old_report_lengthens_a_suspicion_but_does_not_prevent_it(slow, round_trip, lifetime):
    node = LoneNode()
    for peer in range(1, 1 + slow):
        reported(peer, round_trip=encode_age(round_trip * SECOND))(node)
    about = node.congestion.controller, node.keys[1]
    ends_at = node.now + lifetime * SECOND
    assert timeouts.may_be_stuck(*about, ends_at - SECOND)
    assert not timeouts.may_be_stuck(*about, ends_at + SECOND)
    assert timeouts.suspicion_factor(*about, SECOND, ends_at + SECOND) == 15


@pytest.mark.parametrize(("slow", "factor"), [(1, 6), (4, 15)])
def test_endless_queue_of_a_rare_slow_node_gives_only_that_node_the_longest_time(slow, factor):
    node = LoneNode()
    for peer in range(2, 2 + slow):
        reported(peer)(node)
    measured(2, 10, 4001)(node)
    controller = node.congestion.controller
    assert timeouts.suspicion_factor(controller, node.keys[1], SECOND, node.now) == factor
    assert timeouts.suspicion_factor(controller, node.keys[2], SECOND, node.now) == 15


def test_slow_answer_lengthens_probes_for_a_while_except_on_the_local_network():
    node = LoneNode()
    node.measure(node.keys[3], MS)
    replied_in(400)(node)
    assert node.congestion.answer_time(node.keys[1], node.now + 30 * SECOND) == 200 * MS
    assert node.congestion.answer_time(node.keys[3], node.now) == MS


def test_suspect_that_answers_late_is_guessed_to_be_slow_but_not_shown_as_slow():
    node = LoneNode()
    key = node.keys[1]
    timeouts.note_slow_suspect(node.congestion.controller, key, node.now)
    guess = report_of(key, 300, HEARSAY, round_trip=encode_age(4 * SECOND))
    assert node.congestion.controller.reports.limited == {key: guess}
    assert node.congestion.slow_lines(node.now) == {}


@pytest.mark.parametrize(
    "prepare",
    [
        LoneNode.limit,
        guessed(2, 3, 4, 5),
        lambda node: setattr(node.congestion.controller, "is_enabled", False),
    ],
    ids=["own limit", "many are slow", "disabled"],
)
def test_no_guess_is_made_if_the_delay_may_have_another_cause(prepare):
    node = LoneNode()
    prepare(node)
    timeouts.note_slow_suspect(node.congestion.controller, node.keys[1], node.now)
    assert node.keys[1] not in node.congestion.controller.reports.limited


@pytest.mark.parametrize(
    ("peer", "seconds", "backs_off"), [(1, 6, True), (1, 3, False), (2, 6, False)]
)
def test_node_backs_off_if_a_tree_neighbour_reports_a_long_queue(peer, seconds, backs_off):
    node = LoneNode()
    node.sharing.neighbours = [node.keys[1]]
    reported(peer, round_trip=encode_age(seconds * SECOND))(node)
    assert node.congestion.is_backing_off() is backs_off


@pytest.mark.parametrize("situation", SITUATIONS)
def test_suspects_share_one_computation_and_keep_their_own_factors(situation, monkeypatch):
    node = LoneNode()
    node.measure(node.keys[6], MS)
    measured(7, 200, 200, 200)(node)
    SITUATIONS[situation][0](node)
    controller, keys = node.congestion.controller, [*range(500), *node.keys]
    expected = {key: timeouts.suspicion_factor(controller, key, SECOND, node.now) for key in keys}
    compute = Mock(wraps=timeouts.suspicion_factor)
    monkeypatch.setattr(timeouts, "suspicion_factor", compute)
    assert timeouts.suspicion_factors(controller, keys, SECOND, node.now) == expected
    assert compute.call_count <= len(node.keys)
