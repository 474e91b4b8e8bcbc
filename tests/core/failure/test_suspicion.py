"""`Suspicion`: independent confirmations shorten the timeout."""

from math import log

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.failure.suspicion import MAX_CONFIRMATIONS, Suspicion

MIN_TIMEOUT, MAX_TIMEOUT = 10_000, 60_000


@pytest.mark.parametrize(
    ("accusers", "possible", "lasts"),
    [
        ([], 10, MAX_TIMEOUT),
        ([2], 10, MAX_TIMEOUT - round((MAX_TIMEOUT - MIN_TIMEOUT) * log(2) / log(4))),
        ([2, 3], 10, MAX_TIMEOUT - round((MAX_TIMEOUT - MIN_TIMEOUT) * log(3) / log(4))),
        ([2, 3, 4], 10, MIN_TIMEOUT),
        ([2, 3, 4, 5, 6], 10, MIN_TIMEOUT),
        ([1, 1, 1], 10, MAX_TIMEOUT),  # the first accuser again
        ([2, 2, 2], 10, MAX_TIMEOUT - round((MAX_TIMEOUT - MIN_TIMEOUT) * log(2) / log(4))),
        ([2], 1, MIN_TIMEOUT),  # nobody else could confirm
        ([], 0, MIN_TIMEOUT),
        ([], -1, MIN_TIMEOUT),
    ],
)
def test_timeout_falls_logarithmically_with_confirmations(
    accusers: list[int], possible: int, lasts: int
) -> None:
    suspicion = Suspicion(1, 500, MIN_TIMEOUT, MAX_TIMEOUT, possible)
    for accuser in accusers:
        suspicion.confirm(accuser, 700)
    assert suspicion.deadline == 500 + lasts


@given(st.lists(st.integers(1, 6)), st.integers(0, 8))
def test_confirmation_counts_once_and_never_lengthens_the_timeout(
    accusers: list[int], possible: int
) -> None:
    suspicion = Suspicion(1, 0, MIN_TIMEOUT, MAX_TIMEOUT, possible)
    for i, accuser in enumerate(accusers):
        before, known = suspicion.deadline, accuser in suspicion.accusers
        counted = suspicion.confirm(accuser, i)
        assert not (counted and known)
        assert (suspicion.deadline < before) == counted
    assert MIN_TIMEOUT <= suspicion.deadline <= MAX_TIMEOUT
    assert suspicion.confirmations <= min(MAX_CONFIRMATIONS, possible)


def test_postpone_moves_the_deadline() -> None:
    suspicion = Suspicion(1, 500, MIN_TIMEOUT, MAX_TIMEOUT, 3)
    suspicion.postpone(250)
    assert suspicion.deadline == 750 + MAX_TIMEOUT


def test_maximum_timeout_is_never_below_the_minimum() -> None:
    assert Suspicion(1, 0, MIN_TIMEOUT, MIN_TIMEOUT // 2, 3).deadline == MIN_TIMEOUT


def test_late_confirmation_sets_the_deadline_to_now() -> None:
    suspicion = Suspicion(1, 500, MIN_TIMEOUT, MAX_TIMEOUT, 1)
    suspicion.confirm(2, 500 + MIN_TIMEOUT + 300)
    assert suspicion.deadline == 500 + MIN_TIMEOUT + 300
