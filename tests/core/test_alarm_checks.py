"""Checks of alarm thresholds between samples, on a node's gates."""

import math
from dataclasses import replace

import pytest

from priomon_core.alarm_checks import (
    SLIGHT_CROSSING_BURST,
    SLIGHT_CROSSING_INTERVAL_NS,
    AlarmChecks,
    Mean,
    select_checked,
)
from priomon_core.config import SECOND
from priomon_core.filter import Filter, Publisher
from priomon_core.metrics import CPU, GPU, MEMORY, NETWORK, STORAGE, SWAP, Metric

QUARTER = SECOND // 4
WATCHED = replace(MEMORY, alarm=80.0)


class Spy(Filter):
    seen = None

    def worth(self, position, held, now):
        Spy.seen.append(position * MEMORY.bound)
        return False


def start(metric=WATCHED, first=79.9):
    publisher = Publisher([metric])
    publisher.select([first], 0)
    return publisher, AlarmChecks(publisher.gates, [0])


@pytest.mark.parametrize(
    ("metric", "sample_every", "alarm_every", "is_checked"),
    [
        (WATCHED, SECOND // 2, QUARTER, True),
        (WATCHED, SECOND, 0, False),
        (WATCHED, QUARTER, QUARTER, False),
        (MEMORY, SECOND, QUARTER, False),
        (SWAP, SECOND, QUARTER, False),
        (replace(SWAP, alarm=50.0), SECOND, QUARTER, True),
        (replace(CPU, alarm=80.0), SECOND, QUARTER, True),
        (replace(CPU, alarm=80.0), SECOND - 1, QUARTER, False),
        (replace(NETWORK, alarm=1e6), SECOND - 1, QUARTER, False),
        (replace(STORAGE, alarm=80.0), SECOND, QUARTER, False),
        (replace(GPU, alarm=80.0), SECOND, QUARTER, False),
        (Metric("queue", "jobs", 1.0, alarm=5.0), SECOND, QUARTER, False),
    ],
)
def test_only_own_thresholds_of_quick_metrics_are_checked(
    metric, sample_every, alarm_every, is_checked
):
    assert select_checked([STORAGE, metric], sample_every, alarm_every) == [1] * is_checked


def test_only_a_crossing_is_published_counted_and_shown_to_the_filter():
    Spy.seen = []
    publisher, checks = start(replace(WATCHED, filter=f"{__name__}:Spy"), 50)
    readings = [70, 10, 80, 99, math.nan, math.inf, -5, 60]
    published = [value for value in readings if checks.select({0: value}, SECOND)]
    assert published == [80, 60]
    assert Spy.seen == [50, 80, 60]
    assert (publisher.published, publisher.filtered, publisher.missing) == ([3], [0], [0])


def test_metric_without_a_published_value_waits_for_a_sample():
    _, checks = start(first=math.nan)
    assert not checks.select({0: 10}, 1) + checks.select({0: 90}, 2)


def flap(publisher, checks, start, end):
    """Offer a slight crossing at every check, and return the number that were published."""
    count = 0
    for now in range(start, end, QUARTER):
        is_above = WATCHED.is_above(publisher.gates[0].held)
        count += len(checks.select({0: 79.1 if is_above else 80.9}, now))
    return count


def test_flapping_is_damped_until_the_value_has_been_calm():
    publisher, checks = start()
    assert flap(publisher, checks, 0, 600 * SECOND) == SLIGHT_CROSSING_BURST
    resumed = 600 * SECOND + 2 * SLIGHT_CROSSING_INTERVAL_NS
    assert flap(publisher, checks, resumed, resumed + 60 * SECOND) == 2


def test_samples_and_clear_crossings_are_never_damped():
    publisher, checks = start()
    flap(publisher, checks, 0, 10 * SECOND)
    assert publisher.select([80.1], 10 * SECOND) and publisher.select([79.9], 11 * SECOND)
    assert all(checks.select({0: value}, 11 * SECOND) for value in [81, 79] * 20)


@pytest.mark.parametrize(
    ("mean", "reading", "sample"), [(36, 95, 95), (85, 95, 85), (36, 20, 36), (36, math.nan, 36)]
)
def test_mean_does_not_take_back_a_crossing_that_still_holds(mean, reading, sample):
    _, checks = start(replace(CPU, alarm=80.0), 20)
    assert checks.select({0: 100}, SECOND) and checks.published == {0: 100}
    assert checks.reconcile([mean], {0: reading}) == [sample]


def test_mean_crosses_as_usual_if_only_another_metric_was_published_by_a_check():
    publisher = Publisher([replace(CPU, alarm=80.0), WATCHED])
    publisher.select([20, 20], 0)
    checks = AlarmChecks(publisher.gates, [0, 1])
    assert checks.select({0: 20, 1: 90}, SECOND)
    assert checks.reconcile([85, 90], {0: 20, 1: 90}) == [85, 90]


@pytest.mark.parametrize(
    ("first", "means", "shown"),
    [
        pytest.param(5, [(95, 100), (85, 40)], [100, 5], id="reading covers the end of a burst"),
        pytest.param(100, [(85, 40), (91, 92)], [40, 100], id="reading covers the end of a dip"),
        pytest.param(5, [(95, 100), (92, 70), (85, 70)], [100, 100, 70], id="new level"),
        pytest.param(5, [(70, 100), (95, 80)], [5, 95], id="only the mean decides"),
        pytest.param(5, [(95, 100), (85, 40, True)], [100, 40], id="exact reading"),
        pytest.param(5, [(95, 1e300)], [95], id="invalid reading"),
    ],
)
def test_crossing_of_a_mean_publishes_the_present_value(first, means, shown):
    publisher, checks = start(replace(CPU, alarm=90.0), first)
    for mean, value in zip(means, shown, strict=True):
        checks.select({0: Mean(*mean)}, SECOND)
        assert CPU.value(publisher.gates[0].held) == value


def test_noisy_readings_do_not_make_a_slight_crossing_clear():
    _, checks = start(replace(CPU, alarm=80.0))
    means = [Mean(81, 100), Mean(79, 50)] * 20
    assert sum(len(checks.select({0: mean}, SECOND)) for mean in means) == SLIGHT_CROSSING_BURST


@pytest.mark.parametrize(("mean", "sample"), [((60, 20), 20), ((60, 90), 60), ((81, 20), 85)])
def test_sample_does_not_cross_if_the_next_check_would_take_that_back(mean, sample):
    _, checks = start(replace(CPU, alarm=80.0), 20)
    assert not checks.select({0: Mean(20, 20)}, SECOND) and checks.needs_reconciling
    assert checks.reconcile([85], {0: Mean(*mean)}) == [sample]


def test_sample_does_not_show_a_published_burst_again():
    _, checks = start(replace(CPU, alarm=80.0), 5)
    for mean in [(90, 100), (100, 100), (75, 5), (50, 10), (math.nan, math.nan), (30, 20)]:
        checks.select({0: Mean(*mean)}, SECOND)
    assert checks.reconcile([45], {0: Mean(15, 20)}) == [15]
    assert checks.reconcile([45], {0: Mean(85, 100)}) == [100]
    assert checks.reconcile([math.inf], {0: Mean(15, 20)}) == [math.inf]
    checks.note_sample()
    assert checks.reconcile([45], {0: Mean(15, 20)}) == [45]
