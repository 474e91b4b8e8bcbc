"""`PeerRotation`: every peer once per pass, in random order."""

from math import sqrt
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from priomon_core.failure.partners import PeerRotation


@given(st.integers(1, 60), st.integers(0, 1000))
def test_each_rotation_cycle_visits_every_peer_once(count: int, seed: int) -> None:
    rotation, peers = PeerRotation(Random(seed)), [f"peer{i}" for i in range(count)]
    for _ in range(3):
        assert sorted(peer for _ in range(count) for peer in rotation.next(peers, 1)) == sorted(
            peers
        )


@given(st.integers(0, 12), st.integers(1, 5), st.integers(0, 1000))
def test_partners_of_a_round_are_distinct(count: int, fanout: int, seed: int) -> None:
    rotation = PeerRotation(Random(seed))
    for _ in range(20):
        chosen = rotation.next(range(count), fanout)
        assert len(set(chosen)) == len(chosen) == min(fanout, count)


@given(st.integers(1, 40), st.sets(st.integers(0, 39)), st.integers(0, 1000))
def test_skipped_peers_are_replaced_by_others(count: int, out: set[int], seed: int) -> None:
    rotation = PeerRotation(Random(seed))
    rounds = [rotation.next(range(count), 1, lambda peer: peer in out) for _ in range(2 * count)]
    left = set(range(count)) - out
    assert {peer for chosen in rounds for peer in chosen} == left
    assert all(rounds) or not left


def test_peer_list_may_change_at_any_time() -> None:
    rotation = PeerRotation(Random(1))
    for count in (5, 3, 0, 7, 7, 1, 2):
        assert set(rotation.next(range(count), 2)) <= set(range(count))


def test_peer_at_each_position_of_a_rotation_cycle_is_uniformly_random() -> None:
    """Over many seeds, the tenth peer of a pass is as uniform as an independent draw."""
    visits = [0] * 50
    for seed in range(5000):
        rotation = PeerRotation(Random(seed))
        visits[[rotation.next(range(50), 1) for _ in range(10)][-1][0]] += 1
    assert all(abs(count - 100) < 4.5 * sqrt(100) for count in visits)
