"""Tests lag, dissemination and alarm delays by priority, against hand-computed values."""

import math

import numpy as np
import pytest

from priomon_core.metrics import ABSENT, Metric, Priority
from priomon_results.measure.dissemination import (
    UPDATE,
    alarm_crossings,
    alarm_delays,
    dissemination_by_priority,
    priorities_of,
    priorities_of_updates,
)
from priomon_results.measure.staleness import Publications
from tests.support.staleness import measure_staleness

SECOND = 1_000_000_000
HOT = Metric("hot", "u", 1.0, Priority.CRITICAL, alarm=5.0)
COLD = Metric("cold", "u", 1.0, Priority.LOW)
METRICS = (COLD, HOT)
# Origin 0 publishes at 1 s (both), 2 s (cold) and 3 s (hot crosses its alarm); origin 1 at 1 s.
TABLE = Publications(
    np.array([3, 1]),
    np.array([[0, 1, 2, 3], [0, 1, 0, 0]]) * SECOND,
    np.array([[[0, 0], [1, 1], [2, 1], [2, 3]], [[0, 0], [1, 1], [0, 0], [0, 0]]]),
    np.array([[[0, 0], [10, 10], [30, 10], [30, 60]], [[0, 0], [10, 60], [0, 0], [0, 0]]]),
)
UPDATES = np.zeros(3, np.int64), np.array([1, 2, 3])  # the origins and versions


def test_priorities_are_listed_most_urgent_first() -> None:
    assert priorities_of(METRICS) == [Priority.CRITICAL, Priority.LOW]


def test_update_has_the_priority_of_its_most_urgent_change() -> None:
    updates = np.zeros(3, UPDATE)
    declared = np.array([metric.priority for metric in METRICS])
    updates["priority"] = priorities_of_updates(TABLE, METRICS, *UPDATES, declared)
    updates["reached"] = [[0.5, 1.0, 1.5], [1.0, 2.0, math.nan], [1.0, 1.5, 2.0]]
    assert dissemination_by_priority(updates, np.ones(2), METRICS) == {
        "critical": {"t50": 0.75, "t99": 1.25, "t100": 1.75},
        "low": {"t50": 1.0, "t99": 2.0, "t100": None},
    }


def test_alarm_is_in_time_if_its_delay_is_within_the_target() -> None:
    found = alarm_delays([1.5], [6.0], 2.0)
    assert found == {"count": 1, "p50": 1.5, "p99": 1.5, "max": 1.5, "in_time": 1.0, "within": 2.0}
    assert alarm_delays([1.5], [6.0], 1.0)["in_time"] == 0


def test_alarms_just_before_the_end_do_not_count_as_undelivered() -> None:
    delays = [1.0 + origin / 100 for origin in range(97)] + [math.nan] * 3
    found = alarm_delays(delays, [0.5] * 100, 2.0)
    assert (found["p99"], found["max"]) == (pytest.approx(1.95, abs=0.01), pytest.approx(1.96))
    assert found["in_time"] == pytest.approx(1)
    # These alarms have waited longer than any that arrived.
    assert alarm_delays(delays, [5.5] * 100, 2.0)["max"] is None


def test_first_value_of_a_metric_does_not_count_as_an_alarm_threshold_crossing() -> None:
    assert not alarm_crossings(TABLE, METRICS, np.array([1]), np.array([1])).any()


def test_absent_value_does_not_count_as_an_alarm_threshold_crossing() -> None:
    levels = TABLE.levels.copy()
    levels[0, 3, 1] = ABSENT + 5
    table = Publications(TABLE.newest, TABLE.times, TABLE.last_change, levels)
    assert np.argwhere(alarm_crossings(TABLE, METRICS, *UPDATES)).tolist() == [[2, 1]]
    assert not alarm_crossings(table, METRICS, *UPDATES).any()


def test_lag_by_priority_counts_only_updates_of_that_priority() -> None:
    versions = np.array([[3, 1], [1, 1]])  # node 1 lacks versions 2 and 3 of node 0
    measured = measure_staleness(
        versions, TABLE, np.full((2, 2), math.nan), METRICS, 10 * SECOND
    ).combine(0, 1)
    assert measured.lag.maximum == 8
    assert measured.lag_by_priority[Priority.LOW].maximum == 8
    assert measured.lag_by_priority[Priority.CRITICAL].maximum == 7
    versions[1, 0] = 2
    measured = measure_staleness(
        versions, TABLE, np.full((2, 2), math.nan), METRICS, 10 * SECOND
    ).combine(0, 1)
    assert measured.lag_by_priority[Priority.LOW].maximum == 0
    assert measured.lag_by_priority[Priority.CRITICAL].maximum == measured.lag.maximum == 7


def test_update_that_crosses_an_alarm_threshold_is_critical():
    metrics = [Metric("disk", "%", 1.0, Priority.LOW, alarm=90.0)]
    threshold = metrics[0].alarm_level
    levels = np.array([[[0], [threshold], [threshold + 1], [threshold - 1], [threshold - 2]]])
    versions = np.arange(5)
    table = Publications(np.array([4]), versions[None], versions[None, :, None], levels)
    declared = np.array([metric.priority for metric in metrics])
    found = priorities_of_updates(table, metrics, np.zeros(4, np.int64), versions[1:], declared)
    assert found.tolist() == [Priority.LOW, Priority.LOW, Priority.CRITICAL, Priority.LOW]
    assert priorities_of(metrics) == [Priority.CRITICAL, Priority.LOW]
