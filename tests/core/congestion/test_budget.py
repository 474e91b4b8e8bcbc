"""The budget for control traffic, which all nodes of a cluster share."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.budget import ControlBudget, Kind
from priomon_core.congestion.paths import Paths

MS = SECOND // 1000
NEAR, FAR = 1, 2
SIZE = 100


@pytest.fixture
def budget():
    budget = ControlBudget(Paths())
    budget.note_round_trip(NEAR, MS)
    budget.note_delay(2 * SECOND, 0)
    return budget


def send(budget, key, now, kind=Kind.PROBE, is_linked=False):
    """Try to send 20 requests, and return how many there was room for."""
    sent = 0
    while sent < 20 and budget.has_room(kind, key, is_linked, now):
        budget.spend(kind, key, is_linked, SIZE, now)
        sent += 1
    return sent


@pytest.mark.parametrize("senders", [10, 100])
@pytest.mark.parametrize(("seconds", "total"), [(2, 500), (4, 125), (8, 31)])
def test_total_rate_falls_with_the_delay_whatever_the_number_of_senders(
    budget, senders, seconds, total
):
    send(budget, FAR, 0)
    sent = 0
    for second in range(1, 5001):
        budget.note_delay(seconds * SECOND, second * SECOND)
        budget.start_round(senders, second * SECOND)
        sent += send(budget, FAR, second * SECOND)
    assert senders * sent * SIZE / 5000 == pytest.approx(total, rel=0.1)


def test_kinds_do_not_starve_each_other(budget):
    assert [send(budget, FAR, 0, kind) for kind in (*Kind, Kind.PROBE)] == [2, 2, 2, 2, 0]


def test_local_peer_is_exempt_until_it_owes_an_answer(budget):
    assert [send(budget, NEAR, now) for now in (0, 500 * MS, 501 * MS)] == [20, 20, 2]


def test_peer_that_answers_late_is_not_exempt_until_it_answers_in_time(budget):
    budget.note_round_trip(NEAR, 2 * SECOND)
    assert send(budget, NEAR, 0) == 2
    budget.note_round_trip(NEAR, MS)
    assert send(budget, NEAR, 0) == 20


def test_only_a_timed_answer_exempts_a_peer_and_refunds_its_request(budget):
    send(budget, FAR, 0)
    budget.note_round_trip(FAR, 100 * MS)
    budget.note_answer(FAR, 100 * MS)
    assert (send(budget, FAR, SECOND), send(budget, 3, SECOND)) == (20, 1)
    budget.note_answer(3, SECOND)
    assert send(budget, 3, SECOND) == 0


def test_tree_neighbour_gets_one_request_per_two_delays(budget):
    send(budget, FAR, 0)
    assert [send(budget, FAR, at * SECOND, is_linked=True) for at in (0, 3, 4)] == [1, 0, 1]


@pytest.mark.parametrize(
    ("answers", "seconds"),
    [([], 10), ([2000], 25), ([2000, 100], 5), ([60_000], 38)],
    ids=["guessed", "measured", "drained", "endless"],
)
def test_budget_ends_by_itself_and_sooner_if_no_peer_is_known_to_be_late(budget, answers, seconds):
    for milliseconds in answers:
        budget.note_delay(milliseconds * MS, 0)
        budget.note_round_trip(FAR, milliseconds * MS)
    for second in range(1, seconds + 1):
        assert not budget.is_free(3, second * SECOND)
        budget.start_round(50, second * SECOND)
    assert budget.is_free(3, seconds * SECOND)


def test_link_slows_down_while_its_echo_is_overdue(budget):
    budget.spend(Kind.ECHO, FAR, True, SIZE, 0)
    rates = []
    for second in (2, 4, 8):
        budget.start_round(50, second * SECOND)
        rates.append(budget.drain_rate(FAR))
    assert rates == [0, 125, 31]
    assert budget.has_room(Kind.ECHO, FAR, True, 8 * SECOND)  # the first one may have been lost


def test_link_with_a_short_delay_of_its_own_ignores_a_long_queue_elsewhere(budget):
    budget.note_delay(8 * SECOND, 0)
    budget.note_round_trip(FAR, SECOND)
    assert [budget.drain_rate(key) for key in (NEAR, FAR, 3)] == [0, 0, 31]


def test_new_local_peers_replace_the_oldest_ones(budget):
    for key in range(100, 140):
        budget.note_round_trip(key, MS)
    assert list(budget.local) == list(range(108, 140))
