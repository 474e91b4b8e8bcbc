"""Tests the histogram's quantiles, weights, merging and exact extremes."""

import math

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_results.stats.histogram import BIN_COUNT, BIN_RATIO, MIN_VALUE, Histogram

MAX_VALUE = MIN_VALUE * BIN_RATIO**BIN_COUNT
VALUES = st.lists(
    st.one_of(st.just(0.0), st.floats(MIN_VALUE, MAX_VALUE / BIN_RATIO)), min_size=1, max_size=60
)
SHARES = st.integers(0, 1000).map(lambda thousandths: thousandths / 1000)


def histogram(values: list[float], weights: list[int] | None = None) -> Histogram:
    counted = Histogram()
    counted.add(
        np.array(values), np.array([1] * len(values) if weights is None else weights, np.int64)
    )
    return counted


@given(VALUES, SHARES)
def test_quantile_is_within_2_percent_of_numpy(values: list[float], share: float) -> None:
    exact = np.quantile(values, share)
    assert histogram(values).quantile(share) == pytest.approx(exact, rel=0.02001)


@given(VALUES, SHARES)
def test_quantile_lies_between_the_exact_value_and_the_maximum(
    values: list[float], share: float
) -> None:
    exact = np.quantile(values, share)
    assert exact * (1 - 1e-9) <= histogram(values).quantile(share) <= max(values)


@given(VALUES, st.data())
def test_weighted_value_is_equivalent_to_a_repeated_value(
    values: list[float], data: st.DataObject
) -> None:
    weights = data.draw(st.lists(st.integers(0, 5), min_size=len(values), max_size=len(values)))
    repeated = histogram(np.repeat(values, weights).tolist())
    weighted = histogram(values, weights)
    assert weighted.total == sum(weights)
    assert list(weighted.bins()) == list(repeated.bins())
    assert weighted.maximum == pytest.approx(repeated.maximum, nan_ok=True)


@given(VALUES, VALUES)
def test_merge_adds_both_histograms(first: list[float], second: list[float]) -> None:
    merged = histogram(first)
    merged.merge(histogram(second))
    both = histogram(first + second)
    assert list(merged.bins()) == list(both.bins())
    assert merged.maximum == both.maximum


@given(VALUES)
def test_bins_count_the_values_between_their_edges(values: list[float]) -> None:
    slack = 1e-9  # an edge is a power: a value on it may lie on either side
    for low, high, count in histogram(values).bins():
        inside = [value for value in values if low * (1 - slack) <= value <= high * (1 + slack)]
        assert 0 < count <= len(inside)


def test_empty_histogram_has_no_quantile() -> None:
    nothing = histogram([1.0], [0])
    assert nothing.total == 0
    assert math.isnan(nothing.quantile(0.5))
    assert math.isnan(nothing.maximum)
    assert list(nothing.bins()) == []


def test_zero_has_its_own_bin() -> None:
    counted = histogram([0.0, 0.0, 0.0, 5.0])
    assert counted.quantile(0.66) == 0.0
    assert counted.quantile(1.0) == 5.0
    assert next(counted.bins()) == (0.0, 0.0, 3)


def test_value_beyond_the_last_bin_is_still_the_maximum() -> None:
    counted = histogram([1.0, 10 * MAX_VALUE])
    assert counted.total == 2
    assert counted.maximum == counted.quantile(1.0) == 10 * MAX_VALUE


def test_rounding_of_time_weighted_values_never_gives_negative_or_misplaced_counts() -> None:
    """A total of half a microsecond can round either way, depending on the order of summation."""
    for seed in range(50):
        random = np.random.default_rng(seed)
        low, lasts = random.integers(0, 10**9, (2, 300))
        lasts[0] += (500 - lasts.sum()) % 1000
        histogram = Histogram()
        histogram.add_spans(np.append(low, low + lasts) / 1e9, np.repeat([-1, 1], 300), 1000.0)
        assert all(edge <= histogram.maximum and count > 0 for edge, _, count in histogram.bins())
        assert histogram.total == 10**9


def test_compacted_histogram_keeps_its_counts_through_merge_and_add():
    histogram, total = Histogram(), Histogram()
    histogram.add(np.array([0.0, 3.0]), np.array([2, 5]))
    before = list(histogram.bins())
    histogram.compact()
    total.merge(histogram)
    assert list(total.bins()) == before
    histogram.add(np.array([3.0]), np.array([1]))
    assert [count for _, _, count in histogram.bins()] == [2, 6]


def test_rows_give_the_same_histograms_as_adding_each_row() -> None:
    random = np.random.default_rng(1)
    values = random.lognormal(0, 20, (5, 200)) * random.integers(0, 2, (5, 200))
    weights = random.integers(0, 3, values.shape)
    weights[[2, 4]] = 0
    values[weights == 0] = np.nan
    for row, found in enumerate(Histogram.of_rows(values, weights)):
        expected = histogram(values[row].tolist(), weights[row].tolist())
        assert [*found.bins()] == [*expected.bins()]
        assert np.array_equal(found.quantiles(0.5, 1), expected.quantiles(0.5, 1), equal_nan=True)
        assert np.array_equal(found.counts, expected.counts)
