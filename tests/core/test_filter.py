"""Filters: the error bound, silences, alarms, absent values and counters."""

import math
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from priomon_core.baselines.schedule import SCHEDULE
from priomon_core.config import SECOND
from priomon_core.errors import SampleError
from priomon_core.filter import Publisher
from priomon_core.metrics import ABSENT, BUILT_IN, MAX_LEVEL, STEPS_PER_BOUND, Metric, Priority

LINEAR = Metric("temperature", "K", 3.0, Priority.LOW, signed=True, filter="bounded")
WEIGHTED = replace(LINEAR, filter="weighted")
LOG = Metric("traffic", "B/s", 2.0, Priority.MEDIUM, scale="log", floor=100.0)
CPU = Metric("cpu", "%", 5.0, Priority.MEDIUM)

JUMPS = st.lists(st.floats(-1e6, 1e6), min_size=1, max_size=60)
WALKS = st.lists(st.floats(-4, 4), min_size=1, max_size=60).map(
    lambda steps: [sum(steps[: i + 1]) for i in range(len(steps))]
)
DRIFTS = st.builds(
    lambda start, slope, n: [start + slope * i for i in range(n)],
    st.floats(-50, 50),
    st.floats(-0.5, 0.5),
    st.integers(1, 60),
)


@st.composite
def alarmed(draw: st.DrawFn) -> tuple[Metric, list[float]]:
    """Draw a metric with an alarm, and samples that are mostly near or at the threshold."""
    scale = draw(st.sampled_from(("linear", "log")))
    signed = scale == "linear" and draw(st.booleans())
    bound = draw(st.floats(1e-3, 1e6) if scale == "linear" else st.floats(1.001, 1e3))
    floor = draw(st.floats(1e-3, 1e6)) if scale == "log" else 1.0
    alarm = draw(st.floats(-1e9 if signed else 0, 1e9))
    near = st.floats(-0.3, 0.3).map(
        lambda d: alarm + d * bound if scale == "linear" else alarm * bound**d
    )
    beside = st.sampled_from(
        (math.nextafter(alarm, -math.inf), alarm, math.nextafter(alarm, math.inf))
    )
    sample = (st.floats(-1e9, 1e9) | near | near | beside).map(
        lambda value: value if signed else abs(value)
    )
    metric = Metric("m", "u", bound, scale=scale, floor=floor, signed=signed, alarm=alarm)
    return metric, draw(st.lists(sample, min_size=1, max_size=30))


def levels(metric: Metric, samples: Sequence[float], every: int = SECOND) -> list[int | None]:
    """Return the published level for each sample, or None if it was filtered."""
    publisher = Publisher((metric,))
    found = [publisher.select((value,), i * every) for i, value in enumerate(samples)]
    return [changes[0][1] if changes else None for changes in found]


def errors(metric: Metric, samples: Sequence[float]) -> list[float]:
    """Return the error in bounds of an up-to-date observer after each sample."""
    held: list[int] = []
    for level in levels(metric, samples):
        held.append(held[-1] if level is None else level)
    return [metric.error(level, value) for level, value in zip(held, samples, strict=True)]


@given(JUMPS | WALKS | DRIFTS)
def test_bounded_filter_keeps_the_error_within_the_bound_on_a_linear_scale(
    samples: list[float],
) -> None:
    assert max(errors(LINEAR, samples)) < 1


@given(
    (JUMPS | WALKS | DRIFTS).map(
        lambda samples: [math.exp(min(abs(value), 300)) for value in samples]
    )
)
def test_bounded_filter_keeps_the_error_within_the_bound_on_a_log_scale(
    samples: list[float],
) -> None:
    assert max(errors(LOG, samples)) < 1


@given(st.floats(0.05, 0.95), st.sampled_from([Priority.MEDIUM, Priority.LOW]))
def test_schedule_filter_lags_behind_a_slow_drift_that_the_bounded_filter_tracks(
    slope: float, priority: Priority
) -> None:
    bound = 2.0
    drift = [bound * slope * i for i in range(40)]
    schedule = Metric("m", "u", bound, priority, filter="schedule")
    # The drift runs unseen until the n-th sample, n - 1 steps after the last publication.
    assert max(errors(schedule, drift)) == pytest.approx(
        slope * (SCHEDULE[priority] - 1), abs=0.051
    )
    assert max(errors(replace(schedule, filter="bounded"), drift)) < 1


def test_schedule_filter_error_can_exceed_three_times_the_bound_on_a_slow_drift() -> None:
    drift = [0.9 * 5 * i for i in range(20)]
    assert max(errors(replace(CPU, filter="schedule"), drift)) > 3
    assert max(errors(CPU, drift)) < 1


@given(st.floats(0, 100), st.integers(1, 20), st.integers(1, 30))
def test_constant_value_is_republished_once_per_maximum_silence_interval(
    value: float, silence: int, count: int
) -> None:
    found = levels(replace(CPU, silence=float(silence)), [value] * count)
    assert [i for i, level in enumerate(found) if level is not None] == list(
        range(0, count, silence)
    )


def test_maximum_silence_interval_is_measured_from_the_last_publication() -> None:
    found = levels(replace(CPU, silence=3.0), [10, 10, 20, 20, 20, 20])
    assert [level is not None for level in found] == [True, False, True, False, False, True]


def test_early_republishing_happens_after_three_quarters_of_the_maximum_silence() -> None:
    publisher = Publisher((replace(CPU, silence=8.0),))
    assert [bool(publisher.select((50,), now * SECOND, early=now != 0)) for now in range(13)] == [
        now % 6 == 0 for now in range(13)
    ]


@pytest.mark.parametrize(("first", "second"), [(79, 80), (80, 79), (79, 81), (81, 79)])
def test_value_that_crosses_the_alarm_threshold_is_published_at_once(
    first: float, second: float
) -> None:
    assert levels(replace(CPU, alarm=80.0), [first, second]) == [
        CPU.level(first),
        CPU.level(second),
    ]


@pytest.mark.parametrize(("first", "second"), [(81, 83), (80, 82), (76, 78)])
def test_small_change_that_does_not_cross_the_alarm_threshold_is_not_published(
    first: float, second: float
) -> None:
    assert levels(replace(CPU, alarm=80.0), [first, second]) == [CPU.level(first), None]


@given(alarmed())
def test_published_value_and_sample_are_on_the_same_side_of_the_alarm_threshold(
    case: tuple[Metric, list[float]],
) -> None:
    metric, samples = case
    assert metric.alarm is not None
    held = 0
    for value, level in zip(samples, levels(metric, samples), strict=True):
        if level is not None:
            held = level
            # Away from the alarm, the error is at most half of this.
            assert metric.error(level, value) <= 1 / STEPS_PER_BOUND + 1e-6
        assert (metric.value(held) >= metric.alarm) == (value >= metric.alarm)
        assert metric.error(held, value) < 1


@given(alarmed())
def test_constant_value_near_the_alarm_threshold_causes_no_extra_publications(
    case: tuple[Metric, list[float]],
) -> None:
    metric, samples = case
    found = levels(replace(metric, silence=5.0), samples[:1] * 12)
    assert [i for i, level in enumerate(found) if level is not None] == [0, 5, 10]


@pytest.mark.parametrize(
    ("alarm", "value", "shown"), [(90.0, 89.9, 89.5), (90.1, 90.2, 90.5), (90.0, 90.0, 90.0)]
)
def test_quantization_never_moves_a_value_across_the_alarm_threshold(
    alarm: float, value: float, shown: float
) -> None:
    metric = replace(CPU, alarm=alarm)
    (level, *later) = levels(metric, [value] * 10)
    assert level is not None and metric.value(level) == shown
    assert later == [None] * 9


def test_bounded_filter_publishes_a_change_equal_to_the_error_bound() -> None:
    assert levels(CPU, [50, 54.999, 55]) == [100, None, 110]
    assert levels(CPU, [50, 45.001, 45]) == [100, None, 90]


@pytest.mark.parametrize(("priority", "every"), SCHEDULE.items())
def test_schedule_filter_publishes_every_nth_sample(priority: Priority, every: int) -> None:
    found = levels(Metric("m", "u", 5.0, priority, filter="schedule"), [50.0] * 31)
    assert [i for i, level in enumerate(found) if level is not None] == list(range(0, 31, every))


def test_schedule_filter_compares_with_the_previous_sample_not_the_published_value() -> None:
    metric = replace(CPU, filter="schedule")
    assert levels(metric, [50, 53, 56]) == [100, None, None]
    assert levels(metric, [50, 53, 58]) == [100, None, 116]


def test_filter_none_publishes_every_sample() -> None:
    assert levels(replace(CPU, filter="none"), [50, 50, 50.1]) == [100, 100, 100]


@given(
    st.lists(
        st.tuples(
            st.floats(0, 100) | st.just(math.nan),
            st.floats(0, 100),
            st.floats(0, 1e9) | st.just(math.inf),
            st.floats(0, 100),
        ),
        max_size=40,
    ),
    st.sampled_from(["none", "schedule", "bounded"]),
)
def test_every_sample_is_counted_as_published_filtered_or_missing(
    samples: list[tuple[float, ...]], name: str
) -> None:
    metrics = [replace(metric, filter=name) for metric in BUILT_IN]
    publisher = Publisher(metrics)
    changes = [
        change
        for i, values in enumerate(samples)
        for change in publisher.select(values, i * SECOND)
    ]
    for index in range(len(metrics)):
        column = [values[index] for values in samples]
        assert publisher.published[index] == sum(
            metric == index and level < ABSENT for metric, level in changes
        )
        assert publisher.missing[index] == sum(not math.isfinite(value) for value in column)
        assert publisher.published[index] + publisher.filtered[index] + publisher.missing[
            index
        ] == len(samples)


def test_briefly_missing_value_is_not_published() -> None:
    assert levels(CPU, [50, math.nan, 54, -math.inf, 55]) == [100, None, None, None, 110]
    assert levels(CPU, ([50] + [math.nan] * 5) * 4) == [100] + [None] * 23


@pytest.mark.parametrize("name", ["none", "schedule", "bounded"])
def test_missing_metric_is_published_as_absent(name: str) -> None:
    metric = replace(CPU, silence=10.0, filter=name)
    found = levels(metric, [50, *[math.nan] * 30, 50, 50])
    published = {second: level for second, level in enumerate(found[:-1]) if level is not None}
    assert published == {0: 100, 6: ABSENT + 5, 16: ABSENT + 15, 26: ABSENT + 25, 31: 100}


def test_reset_republishes_an_absent_metric() -> None:
    publisher = Publisher((CPU,))
    for second, value in enumerate([50.0, *[math.nan] * 9]):
        publisher.select((value,), second * SECOND)
    publisher.reset()
    assert publisher.select((math.nan,), 10 * SECOND) == [(0, ABSENT + 9)]


def test_never_measured_metric_is_published_as_absent_only_if_a_value_was_expected() -> None:
    assert levels(CPU, [math.nan] * 100 + [50]) == [None] * 100 + [100]
    assert levels(CPU, [math.inf] * 7 + [50]) == [None] * 5 + [ABSENT + 5, None, 100]


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ((1.0,), "expected 2 values, one per metric, found 1"),
        ((1.0, 2.0, 3.0), "expected 2 values, one per metric, found 3"),
        ((90.0, -1.0), "metric 'traffic': -1.0 B/s is below 0"),
        ((-0.5, 900.0), "metric 'cpu': -0.5 % is below 0; declare it with `signed: true`"),
        ((1e300, 900.0), "metric 'cpu': 1e[+]300 % is too large for its bound; widen its bound"),
        ((90.0, 1.7e308), "metric 'traffic': .* is too large for its bound"),
    ],
)
def test_refused_sample_changes_nothing(values: tuple[float, ...], message: str) -> None:
    metrics = (CPU, LOG)
    refused, spared = Publisher(metrics), Publisher(metrics)
    for publisher in (refused, spared):
        assert publisher.select((50.0, 200.0), 0) == [(0, 100), (1, 10)]
    with pytest.raises(SampleError, match=message):
        refused.select(values, SECOND)
    assert (refused.published, refused.filtered, refused.missing) == ([1, 1], [0, 0], [0, 0])
    for i, later in enumerate([(54.0, 300.0), (55.0, 400.0)], 2):
        assert refused.select(later, i * SECOND) == spared.select(later, i * SECOND)


@given(st.floats(allow_nan=False, allow_infinity=False))
@example(1.7e308)
@example(MAX_LEVEL * 0.3)
def test_every_published_quantized_value_decodes_to_a_finite_number(value: float) -> None:
    for metric in (LINEAR, LOG, replace(LOG, floor=1e-6), replace(LINEAR, bound=1e-12)):
        try:
            ((_, level),) = Publisher((metric,)).select((value,), 0)
        except SampleError:
            continue
        assert abs(level) <= metric.largest_level
        # Beyond 1e12 bounds, a double is less precise than a level.
        assert metric.error(level, value) <= 0.0501 or abs(metric.position(value)) > 1e12
        assert math.isfinite(metric.value(level))


@given(JUMPS | WALKS | DRIFTS, st.sampled_from([1, 7, 20, 45, 90]))
def test_low_priority_error_is_below_five_bounds_and_below_one_after_a_minute(samples, seconds):
    published = levels(WEIGHTED, samples, seconds * SECOND)
    for index, (level, value) in enumerate(zip(published, samples, strict=True)):
        if level is not None:
            held, published_at = level, index
        is_recent = (index - published_at) * seconds < 60
        assert WEIGHTED.error(held, value) < (5 if is_recent else 1)


@pytest.mark.parametrize(("bounds", "second"), [(5, 1), (3, 30), (1, 60), (0.9, 300)])
def test_smaller_low_priority_changes_wait_longer(bounds, second):
    published = levels(WEIGHTED, [0.0, WEIGHTED.bound, 0.0] + [bounds * WEIGHTED.bound] * 300)
    assert [i for i, level in enumerate(published) if level is not None] == [0, 1, 2, 2 + second]


@given(st.lists(st.floats(0, 9), max_size=30), st.lists(st.floats(-9, 0), max_size=30))
def test_low_priority_delays_neither_a_rise_nor_the_fall_after_its_peak(rises, falls):
    samples = [*accumulate([0.0, *rises, *falls])]
    assert levels(WEIGHTED, samples) == levels(LINEAR, samples)


def test_trend_after_fluctuation_does_not_wait():
    assert levels(WEIGHTED, [0, 6, 0, 6, -3, -6, -9]) == [0, 20, 0, None, -10, -20, -30]


@pytest.mark.parametrize(
    ("before", "after", "waits"),
    [(16, 64.1, False), (16, 3.9, False), (16, 60, True), (0.1, 2.1, False), (3, 0.1, False)],
)
def test_change_by_a_factor_of_four_never_waits(before, after, waits):
    metric = Metric("disk", "MB/s", 2.0, Priority.LOW, scale="log")
    far = 1000 if after > before else 0.1
    assert (levels(metric, [before, far, before, after])[3] is None) == waits


def test_refresh_of_a_steady_value_delays_no_change():
    samples = [0.0] + [0.5 * WEIGHTED.bound] * 300 + [1.6 * WEIGHTED.bound]
    assert levels(WEIGHTED, samples)[299:] == [None, 5, 16]


def test_low_priority_alarm_never_waits():
    assert None not in levels(replace(WEIGHTED, alarm=50.0), [49.9, 50.0, 49.9])


@given(WALKS, st.sampled_from(Priority))
def test_weighted_filter_is_bounded_unless_it_may_delay_a_low_priority_metric(samples, priority):
    weighted = Publisher([replace(WEIGHTED, priority=priority)])
    weighted.allow_delay(lambda metric: metric.priority != Priority.LOW)
    bounded = Publisher([replace(LINEAR, priority=priority)])
    for second, value in enumerate(samples):
        assert weighted.select([value], second * SECOND) == bounded.select([value], second * SECOND)


def test_metric_that_vanishes_at_a_reset_is_published_as_absent():
    publisher = Publisher([LINEAR])
    publisher.select([20.0], 0)
    publisher.reset()
    publisher.select([math.nan], SECOND)
    assert publisher.select([math.nan], 6 * SECOND) == [(0, ABSENT + 5)]
