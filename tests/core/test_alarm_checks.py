"""Checks of alarm thresholds between samples, on a node's gates."""

import math
from dataclasses import replace
from itertools import count

import pytest

from priomon_core.alarm_checks import (
    SLIGHT_CROSSING_BURST,
    SLIGHT_CROSSING_INTERVAL_NS,
    AlarmChecks,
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


def play(checks, readings, start=SECOND):
    """Offer a reading every quarter second, and return those that were published."""
    timed = zip(count(start, QUARTER), readings)
    return [value for now, value in timed if checks.select({0: value}, now)]


def take_sample(publisher, checks, mean, reading, now):
    sample = checks.reconcile([mean], {0: reading})
    checks.note_sample(sample, now)
    publisher.select(sample, now)
    return sample[0]


def test_crossing_is_followed_once_a_second_and_the_filter_sees_only_what_is_published():
    Spy.seen = []
    publisher, checks = start(replace(WATCHED, filter=f"{__name__}:Spy"), 100)
    readings = [90, 76, 52, 28]
    for each_second in (6, 7.9, math.nan, math.inf, -5, 1e300, 8):
        readings += [each_second, 30, 40, 50]
    assert play(checks, readings) == Spy.seen[1:] == [76, 6, 8]
    assert (publisher.published, publisher.filtered, publisher.missing) == ([4], [0], [0])


@pytest.mark.parametrize("by_sample", [False, True])
def test_following_ends_with_the_second_sample_after_the_crossing(by_sample):
    publisher, checks = start(first=90)
    assert take_sample(publisher, checks, 70, 70, SECOND) if by_sample else play(checks, [70])
    assert take_sample(publisher, checks, 45, 10, 10 * SECOND) == 10
    assert play(checks, [30, 40, 50, 20], 10 * SECOND + QUARTER) == [20]
    assert take_sample(publisher, checks, 45, 10, 20 * SECOND) == 10
    assert not play(checks, [20], 25 * SECOND)
    assert take_sample(publisher, checks, 45, 10, 30 * SECOND) == 45


def test_log_scale_is_followed_more_closely_than_its_bound():
    publisher, checks = start(replace(NETWORK, alarm=1e6), 0)
    assert play(checks, [2.56e6] + [2.8e6] * 8 + [2.9e6] * 8) == [2.56e6, 2.9e6]
    take_sample(publisher, checks, 3e6, 4e6, 10 * SECOND)
    assert NETWORK.value(publisher.gates[0].held) == pytest.approx(4e6, rel=0.04)


def test_following_does_not_evade_the_limit_on_flapping():
    _, checks = start(replace(NETWORK, alarm=1e6), 0)
    assert len(play(checks, [1.2e6, 0.8e6] * 10 + [1.2e6] * 60)) == SLIGHT_CROSSING_BURST


def test_bursts_that_barely_cross_are_still_followed():
    _, checks = start(first=5)
    assert play(checks, ([80.5] * 4 + [5] * 4) * 20) == [80.5, 5] * 20


def test_followed_metric_that_is_absent_waits_for_a_sample():
    publisher, checks = start()
    assert play(checks, [90])
    publisher.reset()
    assert not play(checks, [50], 5 * SECOND)


@pytest.mark.parametrize(
    ("mean", "reading", "sample"),
    [(36, 95, 95), (36, 20, 20), (36, math.nan, 36), (36, 1e300, 36), (math.inf, 95, math.inf)],
)
def test_sample_does_not_show_again_what_checks_have_shown(mean, reading, sample):
    _, checks = start(first=20)
    assert play(checks, [100])
    assert checks.reconcile([mean], {0: reading}) == [sample]


def test_only_the_metric_that_has_crossed_is_followed():
    publisher = Publisher([replace(CPU, alarm=80.0), WATCHED])
    publisher.select([20, 20], 0)
    checks = AlarmChecks(publisher.gates, [0, 1])
    assert checks.select({0: 20, 1: 90}, SECOND)
    assert checks.reconcile([45, 85], {0: 20, 1: 90}) == [45, 90]


@pytest.mark.parametrize("reading", [60, 81])
def test_sample_does_not_cross_if_the_next_check_would_take_that_back(reading):
    _, checks = start(first=20)
    assert checks.reconcile([85], {0: reading}) == [reading]
