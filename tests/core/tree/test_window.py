"""The window of a start holds bulk back on a slow line, and only there."""

from random import Random

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.tree.window import StartWindow
from tests.support.lone_node import identity_of, introduce
from tests.support.tree_rules import TreeRules

MS = SECOND // 1000
DATAGRAM = 1000  # bytes on the wire


def starting(round_trip=100 * MS):
    window = StartWindow()
    window.note_start(0)
    window.note_answer(round_trip, -SECOND)
    return window


def fill(window, now, most=100):
    """Send datagrams while there is room, and return their number."""
    for count in range(most):
        if not window.has_room(now):
            return count
        window.spend(DATAGRAM - DATAGRAM_OVERHEAD, now)
    return most


@pytest.mark.parametrize(("round_trip", "late"), [(1, 301), (100, 400), (600, 1275)])
def test_bulk_waits_only_while_its_confirmation_is_overdue(round_trip, late):
    window = starting(round_trip * MS)
    assert fill(window, 0) == 100
    assert window.has_room(late * MS)
    assert not window.has_room((late + 1) * MS)
    assert not window.has_room((late + 700) * MS)
    assert window.has_room((late + 701) * MS)  # every offer may have been lost


def test_line_that_has_proven_fast_needs_no_window_until_an_answer_is_late():
    window = starting()
    fill(window, 0, 5)
    window.note_answer(100 * MS, 100 * MS)
    assert not window.is_active(100 * MS)
    window.note_answer(SECOND, 2 * SECOND)
    assert fill(window, 2 * SECOND) == 30


def test_after_a_late_answer_the_window_is_what_the_line_has_proven():
    window = starting()
    fill(window, 0, 20)
    window.note_answer(SECOND, SECOND)  # 20 kB/s, for 0.1 s and 0.5 s
    assert fill(window, SECOND) == 12


@pytest.mark.parametrize(
    ("proven", "first", "quick_at", "second", "is_active"),
    [
        pytest.param(5, 650, 1200, 600, False, id="distance"),
        pytest.param(5, 650, 1050, 600, True, id="not overtaken"),
        pytest.param(5, 700, 1200, 600, True, id="later than the distance"),
        pytest.param(5, 650, 1200, 850, True, id="too late for a distance"),
        pytest.param(1, 100, 1200, 600, True, id="slow line"),
    ],
)
def test_overtaken_answer_explains_others_as_late(proven, first, quick_at, second, is_active):
    window = starting()
    fill(window, 0, proven)
    window.note_answer(100 * MS, 100 * MS)
    window.note_answer(first * MS, 1000 * MS)
    window.note_answer(100 * MS, quick_at * MS)
    window.note_answer(second * MS, (1000 + second) * MS)
    assert (fill(window, 2 * SECOND) < 100) == is_active


def test_answer_confirms_only_the_bulk_before_its_offer():
    window = starting()
    fill(window, 200 * MS, 3)
    window.note_answer(500 * MS, 600 * MS)
    assert fill(window, 600 * MS) == 1


def test_window_ends_with_the_start_and_the_next_start_assumes_no_queue():
    window = starting()
    window.note_answer(SECOND, SECOND)
    assert fill(window, 9 * SECOND) == 4
    assert fill(window, 10 * SECOND) == 100
    window.note_start(20 * SECOND)
    assert fill(window, 20 * SECOND) == 100


@pytest.mark.parametrize(("period", "has_window"), [(1, True), (10, True), (11, False)])
def test_window_opens_only_if_a_round_soon_fetches_what_it_leaves_out(period, has_window):
    neighbours = TreeRules(period=period * SECOND).neighbours
    neighbours.note_growth(8, 0)
    assert neighbours.window.is_active(0) == has_window


def test_first_node_with_a_data_budget_closes_an_open_window():
    neighbours = TreeRules().neighbours
    neighbours.note_growth(8, 0)
    introduce(neighbours.replica, identity_of(20, budget=50_000_000))
    assert neighbours.window.is_active(MS)
    neighbours.note_growth(1, MS)
    assert not neighbours.window.is_active(MS)


def test_offers_follow_only_much_new_bulk_and_keep_a_pause():
    window = starting()
    fill(window, 0, 2)
    assert not window.try_offer(0)
    fill(window, 0, 1)
    assert window.try_offer(0)
    assert not window.try_offer(100 * MS)
    fill(window, 100 * MS, 1)
    assert window.try_offer(100 * MS)
    fill(window, 110 * MS, 1)
    assert not window.try_offer(160 * MS)
    assert window.try_offer(165 * MS)


@pytest.mark.parametrize("rate", [8_000, 32_000, 128_000])
@pytest.mark.parametrize("seed", range(3))
def test_busy_line_with_loss_is_well_used_and_keeps_a_short_queue(rate, seed):
    random, window = Random(seed), starting()
    idle_at, answers, queues, sent = 0, [], [], 0
    for now in range(0, 9 * SECOND, 10 * MS):
        while answers and answers[0][0] <= now:
            window.note_answer(now - answers.pop(0)[1], now)
        count = fill(window, now, 1 + rate // 50_000)
        sent += count * DATAGRAM
        idle_at = max(idle_at, now) + count * DATAGRAM * SECOND // rate
        if window.try_offer(now) and random.random() > 0.36:
            answers.append((idle_at + 100 * MS, now))
        queues.append(idle_at - now)
        if now == 0:
            window.note_answer(500 * MS, 0)  # a late one
    assert max(queues) < 0.7 * SECOND
    assert sent > 0.4 * 9 * rate
