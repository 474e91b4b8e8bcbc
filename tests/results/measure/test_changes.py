"""Tests reaction times. Node 0 samples once per second, and node 1 gets its updates."""

import math
from random import Random
from types import SimpleNamespace

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.filter import Publisher
from priomon_core.metrics import Metric, Priority
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.priorities import summarise_priorities
from priomon_results.measure.staleness import Publications
from priomon_results.measure.warmup import Traffic, Windows
from priomon_sim.engine.generations import Generations
from priomon_sim.engine.publications import PublicationLog

METRICS = (
    Metric("cpu", "", 1.0, Priority.HIGH, alarm=80, silence=3),
    Metric("disk", "", 1.0, Priority.LOW),
)
LATENCY_SECONDS = 0.25
TRAFFIC = Traffic([0] * 2, [0] * 2, [0] * 2, 0, 0, 0, {"cpu": (1, 2), "disk": (3, 4)})


def measure(rows, snapshot_every=1, warmup=0, stops=False):
    """Pass (cpu, disk) samples through the default filter, and return the results by priority."""
    store = SimpleNamespace(add=lambda table, rows: None)
    observer = Observer(store, METRICS, 2, 1, windows=Windows(2, warmup * SECOND))
    log, publisher = PublicationLog(Generations.of([1, 1]).origins, METRICS), Publisher(METRICS)
    version, samples, arrivals = 0, [], []
    for second, values in enumerate(rows, 1):
        now = second * SECOND
        samples.append((now, 0, version, values))
        if changes := publisher.select(values, now):
            version += 1
            log.publish(0, version, changes, now)
            arrivals.append([now + LATENCY_SECONDS * SECOND, 1, 0, version - 1, version])
        if second % snapshot_every == 0 or second == len(rows):
            published = Publications(log.newest.copy(), log.times, log.last_change, log.levels)
            versions = np.array([[version, 0]] * 2)
            live = np.array([not stops or second < len(rows), True])
            snapshot = ClusterSnapshot(now + SECOND // 2, versions, published, live)
            observer.track_updates(snapshot, np.array(arrivals, np.int64).reshape(-1, 5), samples)
            observer.probe(snapshot, np.zeros((2, 2)), TRAFFIC)
            samples, arrivals = [], []
    return summarise_priorities(observer, observer.split(), TRAFFIC.samples)


def measure_disk(*values):
    """Return the results of a low-priority metric that has just turned, and so must wait."""
    return measure([(0, value) for value in (10, 20, 10, *values)], warmup=3)["low"]


@pytest.mark.parametrize(
    ("values", "waited"),
    [
        ([20], 0),
        ([10.9, 11, 12, 12, 20], 3),
        ([12, 12, 10, 12, 20], 1),
        ([12, math.nan, 12, 20], 1),
    ],
)
def test_reaction_time_starts_when_the_value_last_left_its_bound(values, waited):
    low = measure_disk(*values)
    assert (low["updates"], low["reaction_seconds"]["p50"]) == (1, waited + LATENCY_SECONDS)


def test_change_that_still_waits_is_pending():
    reaction = measure_disk(12, 12, 12)["reaction_seconds"]
    assert reaction == {"count": 1, "p50": None, "p99": None, "longest": 2.5}
    assert measure_disk(12, 12, 10)["reaction_seconds"]["count"] == 0


def test_change_stops_waiting_when_its_node_is_down():
    low = measure([(0, 10), (0, 20), (0, 10), (0, 12), (0, 12)], warmup=3, stops=True)["low"]
    assert low["reaction_seconds"]["count"] == 0


def test_first_values_and_refreshes_have_no_reaction_time():
    results = measure([(5, 5)] * 8)
    assert [each["reaction_seconds"]["count"] for each in results.values()] == [0, 0, 0]


def test_update_counts_for_each_priority_that_it_carries():
    results = measure([(0, 0), (50, 10), (90, 20), (79.9, 20), (80, 20), (80, 30)])
    counts = {name: (each["updates"], each["shared"]) for name, each in results.items()}
    assert counts == {"critical": (3, 0), "high": (1, 0), "low": (3, 2)}
    assert [(each["sent"], each["skipped"]) for each in results.values()] == [
        (0, 0),
        (1, 2),
        (3, 4),
    ]


def test_results_do_not_depend_on_the_interval_of_the_snapshots():
    random = Random(1)
    rows = [(random.gauss(79, 2), random.gauss(50, 2)) for _ in range(60)]
    results = measure(rows)
    assert results["low"]["reaction_seconds"]["longest"] > 1
    assert results == measure(rows, 7) == measure(rows, 60)
