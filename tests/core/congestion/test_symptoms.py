"""The events of failure detection that make a node assume a queue, and those that do not."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.controller import LINE_TEST_NS
from priomon_core.congestion.symptoms import RECENT_REFUTATION_NS, START_ROUNDS
from tests.support.lone_node import MS, LoneNode, Prober


def start_node(rounds=START_ROUNDS):
    node = Prober()
    timeouts = node.congestion.create_timeouts(SECOND)
    for _ in range(rounds):
        timeouts.note_round()
    return node, timeouts


@pytest.mark.parametrize(
    ("rounds", "suspects", "live", "backs_off"),
    [(0, 4, 13, True), (START_ROUNDS, 4, 13, False), (0, 3, 13, False), (0, 4, 12, False)],
)
def test_many_suspects_mean_a_queue_only_in_a_crowded_start(rounds, suspects, live, backs_off):
    node, timeouts = start_node(rounds)
    timeouts.note_suspects(suspects, live, node.now)
    assert node.congestion.is_backing_off() is backs_off
    assert (timeouts.suspicion_factors(node.keys, node.now)[node.keys[1]] > 1) is backs_off


@pytest.mark.parametrize(
    ("departed", "reachable", "was_slow", "backs_off"),
    [(4, 4, True, True), (3, 40, True, False), (40, 3, True, False), (40, 40, False, False)],
)
def test_node_starts_slowly_when_two_sites_meet_again_over_a_slow_line(
    departed, reachable, was_slow, backs_off
):
    node, timeouts = start_node()
    if was_slow:
        node.congestion.controller.paths.note_peak(3 * SECOND, node.now)
    timeouts.note_return(node.keys[1], departed, reachable, node.now)
    assert node.congestion.is_backing_off() is backs_off


@pytest.mark.parametrize(("seconds", "backs_off"), [(0.2, False), (0.3, True)])
def test_one_echo_tests_a_line_that_has_never_been_slow_after_an_outage(seconds, backs_off):
    node = LoneNode()
    timeouts = node.congestion.create_timeouts(SECOND)
    for key in node.keys[1:]:
        timeouts.note_return(key, 4, 4, node.now)
    echoes = node.sent()
    assert [key for key, _ in echoes] == [node.keys[1]]
    assert not node.congestion.is_backing_off()
    node.answer(echoes, after=seconds)
    assert node.congestion.is_backing_off() is backs_off


def test_probes_across_a_line_wait_longer_while_it_is_tested():
    node = LoneNode()
    timeouts = node.congestion.create_timeouts(SECOND)
    local, remote = node.keys[1:3]
    node.measure(local, MS)
    timeouts.note_return(local, 4, 4, node.now)
    assert not node.sent()
    timeouts.note_return(remote, 4, 4, node.now)
    cases = [(remote, node.now), (local, node.now), (remote, node.now + LINE_TEST_NS)]
    assert [timeouts.is_slow(*case) for case in cases] == [True, False, False]
    assert [node.congestion.is_congested(*case) for case in cases] == [True, False, False]


@pytest.mark.parametrize(
    ("missing", "was_slow", "backs_off"), [(4, True, True), (3, True, False), (4, False, False)]
)
def test_node_starts_slowly_when_a_site_restarts_behind_a_slow_line(missing, was_slow, backs_off):
    node, timeouts = start_node()
    if was_slow:
        node.congestion.controller.paths.note_peak(3 * SECOND, node.now)
    timeouts.note_restart(missing, node.now)
    assert node.congestion.is_backing_off() is backs_off


def test_false_suspicion_excuses_missing_answers_for_a_while():
    node, timeouts = start_node()
    key, refuted_at = node.keys[1], node.now
    assert not timeouts.may_delay_answer(key, 0, node.now)
    assert timeouts.may_delay_answer(key, refuted_at, refuted_at + SECOND)
    assert not timeouts.may_delay_answer(key, refuted_at, refuted_at + RECENT_REFUTATION_NS)
