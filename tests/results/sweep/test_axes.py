"""The axes of a sweep's plots."""

import json

import pytest

from priomon_results.sweep.plots import fit_axis
from priomon_results.sweep.store import parse_axes
from priomon_sim.scenario.units import to_plain_value


@pytest.mark.parametrize("value", [0, 0.001, 0.5, 300])
def test_a_constant_measure_is_visible_and_has_no_negative_ticks(value):
    axis = fit_axis("false deaths", [value, value])
    assert axis.low < value < axis.high
    assert min(tick for tick, _ in axis.ticks(6)) == 0


def test_a_small_constant_does_not_look_like_zero():
    zero, value = fit_axis("error", [0.001, 0.001]).normalize([0, 0.001])
    assert value - zero > 0.5


def test_durations_are_exact_also_if_an_earlier_release_stored_them():
    for ms in range(0, 200_000, 100):
        assert to_plain_value(f"{ms} ms") == (ms / 1000, "s")
        stored = {"old": ms * 10**6 * 1e-9, "new": ms / 1000, "other": 1 / 3}
        assert parse_axes(json.dumps(stored)) == stored | {"old": ms / 1000}
