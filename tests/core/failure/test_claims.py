"""`ClaimQueue`: how often and in which order claims are sent, and its size limits."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.failure.claims import MAX_CLAIMS, ClaimQueue
from priomon_core.state.messages import Claim, State, claim_size, claims_size

ROOM = 1000


def alive(key: int, incarnation: int = 1) -> Claim:
    return Claim(key, State.ALIVE, incarnation)


@pytest.mark.parametrize(
    ("nodes", "times"), [(1, 2), (2, 2), (9, 2), (10, 4), (99, 4), (100, 6), (1000, 8)]
)
def test_membership_claim_is_gossiped_a_logarithmic_number_of_times(nodes: int, times: int) -> None:
    claims = ClaimQueue(2)
    claims.add(alive(1))
    sent = [claims.take(ROOM, nodes) for _ in range(times + 3)]
    assert sent == [[alive(1)]] * times + [[]] * 3
    assert claims.count == 0


def test_claim_queue_returns_the_least_transmitted_claims_first() -> None:
    claims = ClaimQueue(4)
    room = 2 + 2 * claim_size(alive(1))
    for key in (1, 2):
        claims.add(alive(key))
    assert claims.take(room, 100) == [alive(1), alive(2)]
    claims.add(alive(3))
    assert claims.take(room, 100) == [alive(3), alive(1)]
    assert claims.take(room, 100) == [alive(2), alive(3)]


def test_higher_precedence_claim_replaces_queued_claims_about_the_same_node() -> None:
    claims = ClaimQueue(4)
    accusations = [Claim(1, State.SUSPECT, 0, accuser) for accuser in (7, 8)]
    for claim in accusations:
        claims.add(claim)
    assert claims.take(ROOM, 10) == accusations
    claims.add(alive(1))
    assert claims.take(ROOM, 10) == [alive(1)] and claims.count == 1


def test_adding_a_queued_claim_again_does_not_reset_its_transmit_count() -> None:
    claims = ClaimQueue(1)
    for _ in range(3):
        claims.add(alive(1))
    assert claims.take(ROOM, 9) == [alive(1)]
    assert claims.take(ROOM, 9) == []


def test_drop_removes_all_claims_about_a_node() -> None:
    claims = ClaimQueue(4)
    for claim in (Claim(1, State.SUSPECT, 0, 7), Claim(1, State.SUSPECT, 0, 8), alive(2)):
        claims.add(claim)
    claims.drop(1)
    claims.drop(99)
    assert claims.take(ROOM, 9) == [alive(2)]


def test_full_queue_drops_the_most_sent_claim() -> None:
    claims = ClaimQueue(4)
    claims.add(alive(0))
    claims.take(ROOM, 100)
    for key in range(1, MAX_CLAIMS + 1):
        claims.add(alive(key))
    assert claims.count == MAX_CLAIMS
    assert alive(0) not in claims.take(1 << 20, 100)


@given(
    st.lists(
        st.builds(
            Claim,
            st.integers(0, 2**32 - 1),
            st.sampled_from(State),
            st.integers(0, 10**6),
            st.integers(1, 9),
        ),
        max_size=60,
    ),
    st.integers(-5, 400),
)
def test_claims_taken_from_the_queue_fit_in_the_given_number_of_bytes(
    claims: list[Claim], room: int
) -> None:
    queue = ClaimQueue(4)
    for claim in claims:
        queue.add(claim)
    taken = queue.take(room, 1000)
    assert claims_size(taken) <= max(room, 0)
    assert len(set(taken)) == len(taken)
    if queue.count and not taken:
        assert room < 2 + max(map(claim_size, claims))
