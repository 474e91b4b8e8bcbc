"""The counter-based generator matches SplitMix64, and gives the same numbers when compiled."""

from collections.abc import Callable
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from priomon_sim.network import rng
from priomon_sim.network.latency import Distribution
from tests.support.delays import constant, empirical, lognormal, normal, uniform

WORDS = st.integers(0, 2**64 - 1)
LATENCIES: list[Distribution] = [
    constant(7),
    uniform(10, 90),
    normal(10**6, 10**5, 10),
    lognormal(10**7, 0.5),
    empirical((5, 9, 40)),
]


def test_child_state_matches_the_splitmix64_test_vector() -> None:
    published = [
        6457827717110365317,
        3203168211198807973,
        9817491932198370423,
        4593380528125082431,
        16408922859458223821,
    ]
    assert [rng.child_state(1234567, index) for index in range(5)] == published


@given(WORDS, WORDS)
def test_uniform_is_strictly_between_0_and_1(state: int, index: int) -> None:
    assert 0 < rng.uniform(state, index) < 1


def draw_all(
    seed: int, link: int, message: int, hops: int, loss: float, latency: Distribution
) -> tuple[object, ...]:
    """Return the results of all random functions for one message."""
    return (
        rng.child_state(seed, link),
        rng.uniform(seed, link),
        rng.datagram_delay(seed, link, message, hops, loss, latency),
        rng.tcp_delay(seed, link, message, 9000, hops, loss, latency),
    )


@given(
    st.tuples(
        WORDS,
        st.integers(0, 2**32 - 1),
        st.integers(0, 1000),
        st.integers(1, 5),
        st.floats(0, 0.9),
        st.sampled_from(LATENCIES),
    )
)
def test_compiled_and_plain_random_numbers_are_equal(
    in_plain_python: Callable[..., Any], arguments: tuple[Any, ...]
) -> None:
    assert draw_all(*arguments) == in_plain_python(draw_all, *arguments)
