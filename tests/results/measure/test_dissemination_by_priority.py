"""Accounts by priority class: lags, dissemination and alarms, worked out by hand."""

import math

import numpy as np
import pytest

from priomon_core.metrics import ABSENT, Metric, Priority
from priomon_results.measure.dissemination import (
    TrackedUpdate,
    alarm_delays,
    dissemination_by_priority,
    priorities_of,
)
from priomon_results.measure.staleness import Publications, measure_staleness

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
SPREADS = [
    TrackedUpdate(0, 1, SECOND, [0.5, 1.0, 1.5]),
    TrackedUpdate(0, 2, 2 * SECOND, [1.0, 2.0, math.nan]),
    TrackedUpdate(0, 3, 3 * SECOND, [1.0, 1.5, 2.0]),
]


def test_the_classes_of_a_run() -> None:
    assert priorities_of(METRICS) == [Priority.CRITICAL, Priority.LOW]


def test_an_update_is_of_its_most_urgent_change() -> None:
    assert dissemination_by_priority(SPREADS, TABLE, METRICS) == {
        "critical": {"t50": 0.75, "t99": 1.25, "t100": 1.75},
        "low": {"t50": 1.0, "t99": 2.0, "t100": None},
    }


def test_an_alarm_is_heard_when_99_percent_hold_the_crossing() -> None:
    found = alarm_delays(SPREADS, TABLE, METRICS, 9 * SECOND, 2 * SECOND)
    assert found == {"count": 1, "p50": 1.5, "p99": 1.5, "max": 1.5, "in_time": 1.0, "within": 2.0}
    assert alarm_delays(SPREADS, TABLE, METRICS, 9 * SECOND, SECOND)["in_time"] == 0


def test_alarms_of_the_last_seconds_do_not_count_as_never() -> None:
    crossings = Publications(
        *(
            np.repeat(table[:1], 100, axis=0)
            for table in (TABLE.newest, TABLE.times, TABLE.last_change, TABLE.levels)
        )
    )
    spreads = [
        TrackedUpdate(origin, 3, 3 * SECOND, [1.0, 1.0 + origin / 100, 2.0]) for origin in range(97)
    ]
    # Half a second before the end.
    spreads += [TrackedUpdate(origin, 3, 8 * SECOND, [math.nan] * 3) for origin in range(97, 100)]
    found = alarm_delays(spreads, crossings, METRICS, 8 * SECOND + SECOND // 2, 2 * SECOND)
    assert (found["p99"], found["max"]) == (pytest.approx(1.95, abs=0.01), pytest.approx(1.96))
    assert found["in_time"] == pytest.approx(1)
    # And these wait for ever.
    late = [
        *spreads,
        *(TrackedUpdate(origin, 3, 3 * SECOND, [math.nan] * 3) for origin in range(97, 100)),
    ]
    assert (
        alarm_delays(late, crossings, METRICS, 8 * SECOND + SECOND // 2, 2 * SECOND)["max"] is None
    )


def test_the_first_value_crosses_no_alarm() -> None:
    assert (
        alarm_delays(
            [TrackedUpdate(1, 1, SECOND, [0.1, 0.2, 0.3])], TABLE, METRICS, 9 * SECOND, SECOND
        )["count"]
        == 0
    )


def test_what_is_not_measured_crosses_no_alarm() -> None:
    levels = TABLE.levels.copy()
    levels[0, 3, 1] = ABSENT + 5
    table = Publications(TABLE.newest, TABLE.times, TABLE.last_change, levels)
    assert alarm_delays(SPREADS, table, METRICS, 9 * SECOND, SECOND)["count"] == 0


def test_a_lag_of_a_class_counts_only_its_updates() -> None:
    versions = np.array([[3, 1], [1, 1]])  # node 1 lacks versions 2 and 3 of node 0
    look = measure_staleness(versions, TABLE, np.full((2, 2), math.nan), METRICS, 10 * SECOND)
    assert look.lag.maximum == 8
    assert look.lag_by_priority[Priority.LOW].maximum == 8
    assert look.lag_by_priority[Priority.CRITICAL].maximum == 7
    versions[1, 0] = 2
    look = measure_staleness(versions, TABLE, np.full((2, 2), math.nan), METRICS, 10 * SECOND)
    assert look.lag_by_priority[Priority.LOW].maximum == 0
    assert look.lag_by_priority[Priority.CRITICAL].maximum == look.lag.maximum == 7
