"""Metrics: scales, levels, errors and validation."""

import math
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_core.metrics import (
    BUILT_IN,
    CPU,
    DEFAULT_SILENCE_SECONDS,
    MAX_LEVEL,
    MIN_BOUND,
    NETWORK,
    STEPS_PER_BOUND,
    Metric,
    Priority,
)

BOUNDS = st.floats(1e-3, 1e6)
FACTORS = st.floats(1.001, 1e3)


def linear(bound: float) -> Metric:
    return Metric("m", "u", bound, signed=True)


@given(BOUNDS, st.floats(-1e9, 1e9))
def test_quantization_error_is_at_most_half_a_step_on_a_linear_scale(
    bound: float, value: float
) -> None:
    metric = linear(bound)
    assert metric.error(metric.level(value), value) <= 0.5 / STEPS_PER_BOUND * (1 + 1e-3)
    assert abs(metric.value(metric.level(value)) - value) <= bound * 0.0501 + abs(value) * 1e-12


@given(FACTORS, st.floats(1e-3, 1e6), st.floats(0, 1e15))
def test_quantization_error_is_at_most_half_a_step_on_a_log_scale(
    bound: float, floor: float, value: float
) -> None:
    metric = Metric("m", "u", bound, scale="log", floor=floor)
    level = metric.level(value)
    assert level >= 0
    if level == 0:  # level 0 stands for all values up to the floor
        assert metric.value(level) == 0 and value <= floor * bound**0.0501
    else:
        assert bound**-0.0501 <= metric.value(level) / max(value, floor) <= bound**0.0501


@given(BOUNDS, st.floats(-1e6, 1e6))
def test_adding_the_error_bound_moves_a_value_one_unit_on_a_linear_scale(
    bound: float, value: float
) -> None:
    metric = linear(bound)
    assert metric.position(value + bound) - metric.position(value) == pytest.approx(1, abs=1e-5)


@given(FACTORS, st.floats(1, 1e6))
def test_multiplying_by_the_error_bound_moves_a_value_one_unit_on_a_log_scale(
    bound: float, value: float
) -> None:
    metric = Metric("m", "u", bound, scale="log")
    assert metric.position(value * bound) - metric.position(value) == pytest.approx(1, abs=1e-5)


@given(st.floats(MIN_BOUND, 1e300), st.booleans(), st.floats(allow_nan=False, allow_infinity=False))
def test_every_finite_value_can_be_quantized(bound: float, signed: bool, value: float) -> None:
    metric = Metric("m", "u", bound, signed=signed)
    assert metric.level(value) <= metric.largest_level


def test_built_in_metrics_quantize_to_the_expected_values() -> None:
    assert [metric.name for metric in BUILT_IN] == ["cpu", "memory", "network", "storage"]
    assert CPU.level(52.4) == 105 and CPU.value(105) == 52.5
    assert CPU.error(105, 57.5) == pytest.approx(1)
    assert NETWORK.level(0) == NETWORK.level(10_000) == 0 == NETWORK.value(0)
    assert NETWORK.level(80_000) == 30 and NETWORK.value(30) == pytest.approx(80_000)
    assert NETWORK.error(30, 160_000) == pytest.approx(1)


def test_default_maximum_silence_interval_depends_on_the_priority() -> None:
    assert [Metric("m", "u", 1, priority).longest_silence for priority in Priority] == list(
        DEFAULT_SILENCE_SECONDS.values()
    )
    assert Metric("m", "u", 1, silence=2.5).longest_silence == 2.5


@given(st.floats(1.0001, 1e300), st.floats(1e-300, 1e300))
def test_largest_quantized_value_on_a_log_scale_is_finite(bound: float, floor: float) -> None:
    metric = Metric("m", "u", bound, scale="log", floor=floor)
    assert 0 <= metric.value(metric.largest_level) < math.inf
    assert metric.largest_level <= MAX_LEVEL


def test_network_metric_can_represent_values_above_1e300() -> None:
    assert NETWORK.value(NETWORK.largest_level) > 1e300


def test_largest_quantized_value_on_a_linear_scale_is_exact_as_a_double() -> None:
    assert linear(1).largest_level == MAX_LEVEL == int(float(MAX_LEVEL))


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"name": "2x"}, "metric '2x': the name must be letters"),
        ({"name": "a b"}, "the name must be letters"),
        ({"bound": 0}, "the bound must be above 0, got 0"),
        ({"bound": -1}, "the bound must be above 0"),
        ({"bound": 1e-320}, "the bound must be above 0, got 1e-320"),
        ({"bound": math.nan}, "the bound must be above 0, got nan"),
        ({"bound": math.inf}, "the bound must be above 0, got inf"),
        ({"bound": 1, "scale": "log"}, "on a log scale the bound is a factor above 1"),
        ({"bound": math.inf, "scale": "log"}, "a factor above 1"),
        ({"bound": math.nan, "scale": "log"}, "a factor above 1"),
        ({"bound": 2, "scale": "log", "floor": 0}, "the floor must be above 0"),
        ({"bound": 2, "scale": "log", "floor": math.inf}, "the floor must be above 0"),
        ({"bound": 2, "scale": "log", "signed": True}, "signed must stay false"),
        ({"silence": 0}, "the longest silence must be above 0 s"),
        ({"silence": math.inf}, "at most 1e[+]09 s, got inf"),
        ({"silence": math.nan}, "the longest silence"),
        ({"alarm": math.nan}, "the alarm must be a number, got nan"),
        ({"alarm": math.inf}, "the alarm must be a number, got inf"),
        ({"alarm": -1e16}, "the alarm -1e[+]16 is too large for the bound; widen the bound"),
        (
            {"alarm": 1.7e308, "bound": 2, "scale": "log"},
            "the alarm 1.7e[+]308 is too large for the bound",
        ),
    ],
)
def test_invalid_metric_is_refused(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(SettingError, match=message):
        Metric(**{"name": "m", "unit": "u", "bound": 1.0, **fields})
