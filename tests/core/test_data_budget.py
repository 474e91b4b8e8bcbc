"""What a data budget allows."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import SECOND
from priomon_core.data_budget import (
    REFILL_INTERVALS,
    Backoff,
    RateLimit,
    TokenBucket,
    budget_for,
    send_interval,
    throttle_factor,
)

MB = 1_000_000
PACE = 100 * SECOND


@given(st.integers(10_000, 10**12), st.integers(2, 1000), st.data())
def test_a_budget_and_its_pace_say_the_same(budget: int, nodes: int, data: st.DataObject) -> None:
    metered = data.draw(st.integers(1, nodes))
    assert budget_for(send_interval(budget, nodes, metered), nodes, metered) == pytest.approx(
        budget, rel=1e-3
    )
    assert (
        send_interval(2 * budget, nodes, metered)
        <= send_interval(budget, nodes, metered)
        <= send_interval(budget, nodes + 1, metered + (metered == nodes))
    )


def test_a_node_among_others_without_a_budget_is_told_more_often() -> None:
    assert 3 * send_interval(10 * MB, 20, 19) == pytest.approx(send_interval(10 * MB, 20, 20))


@pytest.mark.parametrize(
    ("spent", "share", "expected"),
    [
        (0, 0, 1),
        (0.3, 0, 1),
        (0.4, 0, 2),
        (0.7, 0, 12),
        (5.3, 5, 1),
        (5.4, 5, 2),
        (9.8, 9.9, 1),
        (9.9, 10, 12),
    ],
)
def test_who_is_days_ahead_or_near_the_end_tells_less(
    spent: float, share: float, expected: int
) -> None:
    assert throttle_factor(spent * MB, share * MB, 10 * MB) == expected


def test_alarms_leave_at_once_until_too_many_did() -> None:
    alarms, now = TokenBucket(3), 10**6 * SECOND
    assert [alarms.take(PACE, now) for _ in range(5)] == [True, True, True, False, False]
    assert not alarms.take(PACE, now + REFILL_INTERVALS * PACE - 1)
    assert alarms.has_token(PACE, now + REFILL_INTERVALS * PACE) and alarms.take(
        PACE, now + REFILL_INTERVALS * PACE
    )
    assert not alarms.has_token(PACE, now + REFILL_INTERVALS * PACE)


def test_who_speaks_out_of_turn_waits_longer_each_time() -> None:
    limit = RateLimit(4, 10)
    assert [now for now in range(1000, 1200) if limit.try_acquire(now)] == [1000, 1010, 1030, 1060]
    limit.reset(2)
    assert [now for now in range(1200, 1400) if limit.try_acquire(now)] == [1200, 1210]


def test_what_fails_is_tried_ever_more_rarely() -> None:
    retry = Backoff(8 * SECOND)
    tries = [second for second in range(1000, 1200) if retry.try_now(40 * SECOND, second * SECOND)]
    assert tries == [1000, 1008, 1020, 1038, 1065, 1105, 1145, 1185]
    assert [retry.try_now(40 * SECOND, second * SECOND) for second in (1300, 1308)] == [
        True,
        True,
    ], "it begins anew after a rest"
