"""Tests for send intervals and rate limiters."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.budget.data_budget import (
    MAX_LEVEL,
    REFILL_INTERVALS,
    Backoff,
    RateLimit,
    TokenBucket,
    budget_for,
    level_of,
    next_incarnation,
    send_interval,
)
from priomon_core.config import SECOND

MB = 1_000_000
INTERVAL = 100 * SECOND


@given(st.integers(10_000, 10**12), st.integers(2, 1000), st.data())
def test_budget_calculation_is_the_inverse_of_the_send_interval_calculation(
    budget: int, nodes: int, data: st.DataObject
) -> None:
    metered = data.draw(st.integers(1, nodes))
    assert budget_for(send_interval(budget, nodes, metered), nodes, metered) == pytest.approx(
        budget, rel=1e-3
    )
    assert (
        send_interval(2 * budget, nodes, metered)
        <= send_interval(budget, nodes, metered)
        <= send_interval(budget, nodes + 1, metered + (metered == nodes))
    )


def test_metered_nodes_may_send_more_often_if_the_cluster_has_an_unmetered_node() -> None:
    assert 3 * send_interval(10 * MB, 20, 19) == pytest.approx(send_interval(10 * MB, 20, 20))


@pytest.mark.parametrize("level", range(MAX_LEVEL + 1))
@pytest.mark.parametrize("incarnation", [0, 5, 1024, 5000, 10**6])
def test_level_survives_refutations(incarnation: int, level: int) -> None:
    following = next_incarnation(incarnation, level)
    assert following > incarnation
    assert level_of(following) == level_of(following + 1000) == level


def test_token_bucket_allows_a_burst_and_refills_slowly() -> None:
    alarms, now = TokenBucket(3), 10**6 * SECOND
    assert [alarms.take(INTERVAL, now) for _ in range(5)] == [True, True, True, False, False]
    assert not alarms.take(INTERVAL, now + REFILL_INTERVALS * INTERVAL - 1)
    assert alarms.count(INTERVAL, now + REFILL_INTERVALS * INTERVAL) and alarms.take(
        INTERVAL, now + REFILL_INTERVALS * INTERVAL
    )
    assert not alarms.count(INTERVAL, now + REFILL_INTERVALS * INTERVAL)


def test_rate_limiter_waits_longer_after_each_attempt() -> None:
    limit = RateLimit(4, 10)
    assert [now for now in range(1000, 1200) if limit.try_acquire(now)] == [1000, 1010, 1030, 1060]
    limit.reset(2)
    assert [now for now in range(1200, 1400) if limit.try_acquire(now)] == [1200, 1210]


def test_backoff_grows_and_resets() -> None:
    retry = Backoff(8 * SECOND)
    tries = [second for second in range(1000, 1200) if retry.try_now(40 * SECOND, second * SECOND)]
    assert tries == [1000, 1008, 1020, 1038, 1065, 1105, 1145, 1185]
    assert [retry.try_now(40 * SECOND, second * SECOND) for second in (1300, 1308)] == [
        True,
        True,
    ], "the backoff resets after an idle time"
