"""Tests Student's t distribution and Holm's correction against known values."""

import math

import pytest

from priomon_results.stats.significance import holm_correction, t_test_p_value


@pytest.mark.parametrize(
    ("freedom", "t"),
    [
        (1, 12.706),
        (2, 4.3027),
        (3, 3.1824),
        (4, 2.7764),
        (5, 2.5706),
        (10, 2.2281),
        (29, 2.0452),
        (1000, 1.9623),
    ],
)
def test_p_value_matches_published_critical_values(freedom: int, t: float) -> None:
    assert t_test_p_value(t, freedom) == pytest.approx(0.05, rel=1e-3)
    assert t_test_p_value(-t, freedom) == t_test_p_value(t, freedom)


def test_t_distribution_approaches_the_normal_distribution() -> None:
    for t in (0.1, 1.0, 3.0, 4.5):
        assert t_test_p_value(t, 1_000_000) == pytest.approx(math.erfc(t / math.sqrt(2)), rel=1e-3)


def test_small_p_values_are_precise() -> None:
    assert t_test_p_value(100.0, 2) == pytest.approx(1 - 100 / math.sqrt(2 + 100**2), rel=1e-9)
    assert t_test_p_value(0.0, 3) == 1


def test_holm_correction_adjusts_for_the_number_of_tests() -> None:
    assert holm_correction([0.01, 0.04, 0.03, 0.005]) == pytest.approx([0.03, 0.06, 0.06, 0.02])
    assert holm_correction([0.6, 0.5]) == [1.0, 1.0]
    assert holm_correction([]) == []
