"""Tests which crossings of a threshold count as alarms."""

from types import SimpleNamespace

import numpy as np

from priomon_core.metrics import Metric
from priomon_results.measure.alarms import AlarmTracker
from priomon_results.measure.overtaken import OvertakenAlarms
from priomon_results.measure.staleness import Publications

METRICS = (Metric("cpu", "%", 1.0, alarm=80),)
SPIKES = (3, 13, 23)  # the times at which the true value is above the threshold
FIELDS = ("node", "slot", "version", "published_at")
NO_UPDATES = np.zeros(0, [*((name, np.int64) for name in FIELDS), ("reached", float, 3)])


def steps(node, start, end):
    times = np.arange(start, end)
    return times, np.where(np.isin(times, SPIKES), 90.0, 10.0)[:, None]


def test_missed_alarms_of_every_generation_count_but_none_between_them():
    tracker = AlarmTracker(1, METRICS, SimpleNamespace(step=1, steps=steps))
    # Each of the node's two generations publishes only its first value, at the times 1 and 21.
    versions = np.array([[[0], [1]]] * 2)
    publications = Publications(np.array([1, 1]), np.array([[0, 1], [0, 21]]), versions, versions)
    for end, slot, is_live, restarts in ((10, 0, 1, 0), (20, 0, 0, 1), (30, 1, 1, 0)):
        interval = SimpleNamespace(
            end=end,
            publications=publications,
            slots=np.array([slot]),
            newest=np.array([1]),
            live=np.array([is_live], bool),
            live_next=np.array([end > 10]),
            restarts=np.array([restarts], bool),
        )
        tracker.advance(interval, NO_UPDATES)
    alarms = tracker.list_alarms(NO_UPDATES, OvertakenAlarms())
    assert [(each.at, each.outcome) for each in alarms] == [(t, "missed") for t in (3, 4, 23, 24)]
