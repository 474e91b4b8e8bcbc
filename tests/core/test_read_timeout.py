"""`RetryTimer`: the time that a read waits before it queries more nodes."""

from hypothesis import given
from hypothesis import strategies as st

from priomon_core.reads import INITIAL_RETRY_NS, MIN_RETRY_NS, RetryTimer

MILLISECOND = 1_000_000


def after(trips: list[int]) -> int:
    timer = RetryTimer()
    for trip in trips:
        timer.add_round_trip(trip)
    return timer.delay


def test_retry_delay_has_a_default_before_the_first_round_trip() -> None:
    assert after([]) == INITIAL_RETRY_NS


def test_retry_delay_converges_to_one_and_a_half_times_a_constant_round_trip_time() -> None:
    assert after([40 * MILLISECOND] * 60) in range(60 * MILLISECOND, 60 * MILLISECOND + 100)


def test_varying_round_trip_times_lengthen_the_retry_delay() -> None:
    assert after([20 * MILLISECOND, 60 * MILLISECOND] * 60) > 100 * MILLISECOND


@given(st.lists(st.integers(0, 10**10), min_size=1, max_size=50))
def test_retry_delay_stays_between_its_minimum_and_six_round_trips(trips: list[int]) -> None:
    assert MIN_RETRY_NS <= after(trips) <= max(MIN_RETRY_NS, 6 * max(trips))
