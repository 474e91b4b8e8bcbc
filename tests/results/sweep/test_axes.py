"""The axes of a sweep's plots."""

import pytest

from priomon_results.sweep.plots import fit_axis


@pytest.mark.parametrize("value", [0, 0.001, 0.5, 300])
def test_a_constant_measure_is_visible_and_has_no_negative_ticks(value):
    axis = fit_axis("false deaths", [value, value])
    assert axis.low < value < axis.high
    assert min(tick for tick, _ in axis.ticks(6)) == 0


def test_a_small_constant_does_not_look_like_zero():
    zero, value = fit_axis("error", [0.001, 0.001]).normalize([0, 0.001])
    assert value - zero > 0.5
