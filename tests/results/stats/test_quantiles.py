"""Tests the project's definition of quantiles."""

from __future__ import annotations

import math

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_results.stats.quantiles import finite_or_none, median, quantile, quantiles, quartiles

VALUES = st.lists(st.floats(0, 1e9), min_size=1, max_size=20)


@given(VALUES, st.floats(0, 1))
def test_quantiles_of_finite_values_match_numpy(values: list[float], share: float) -> None:
    assert quantile(values, share) == pytest.approx(
        np.quantile(values, share), abs=1e-8 * max(values)
    )


@given(
    st.lists(st.tuples(st.floats(0, 1e9), st.integers(0, 5)), min_size=1, max_size=20),
    st.floats(0, 1),
)
def test_weighted_value_is_equivalent_to_a_repeated_value(
    counted: list[tuple[float, int]], share: float
) -> None:
    values, counts = zip(*counted, strict=True)
    assert quantile(values, share, counts) == pytest.approx(
        quantile(np.repeat(values, counts), share), nan_ok=True
    )


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([3], (3, 3, 3)),
        ([20, 10], (12.5, 15, 17.5)),
        ([5, 1, 4, 2, 3], (2, 3, 4)),
        ([1, None, 2], (1.5, 2, math.inf)),
        ([1, math.nan, 2, math.inf, 3], (2, 3, math.inf)),
        ([1, math.inf], (math.inf, math.inf, math.inf)),
        ([None, None], (math.inf, math.inf, math.inf)),
    ],
)
def test_missing_values_sort_last(
    values: list[float | None], expected: tuple[float, float, float]
) -> None:
    assert quartiles(values) == expected


def test_empty_input_has_no_quantile() -> None:
    assert math.isnan(median([]))
    assert finite_or_none(median([])) is None


def test_p99_is_exact_despite_floating_point_error() -> None:
    """Rounding errors in 0.99 * n must not pull the following infinite value into the result."""
    for hundreds in range(1, 200):
        last = hundreds * 99
        assert quantile([*range(last + 1), *[math.inf] * hundreds], 0.99) == last


def test_quantiles_are_computed_along_the_first_axis() -> None:
    curves = [[1.0, 5.0], [3.0, 5.0], [3.0, 6.0]]
    assert quantiles(curves, [0.5, 1]).tolist() == [[3, 5], [3, 6]]


@pytest.mark.parametrize("weight", [10**6, 1_600_000_000, 10**13])
def test_quantiles_handle_billions_of_counts(weight: int) -> None:
    assert quantiles([1.0, 2.0, 3.0], [0.0, 0.5, 0.9, 1.0], [weight, weight, weight]).tolist() == [
        1,
        2,
        3,
        3,
    ]
