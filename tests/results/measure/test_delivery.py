"""Tests delivery latency and rate, in clusters of three nodes in which only node 0 publishes."""

import signal

import numpy as np
import pytest

from priomon_core.metrics import Metric, Priority
from priomon_results.formatting import format_percent
from priomon_results.measure.bottleneck import Bandwidth, find_bottleneck
from priomon_results.measure.delivery import Start
from priomon_results.measure.latency import Latencies
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.staleness import Publications
from priomon_results.measure.warmup import Traffic, Windows

SECOND = 1_000_000_000
METRICS = (Metric("alarm", "", 1.0, Priority.CRITICAL), Metric("disk", "", 1.0, Priority.LOW))
TRAFFIC = Traffic([0] * 3, [0] * 3, [0] * 3, 0, 0, 0, {"alarm": (0, 0), "disk": (0, 0)})


class NoStore:
    def add(self, table, rows):
        pass


def observe(
    observer, now, node_versions, live=(True, True, True), arrivals=None, instances=(0, 1, 2)
):
    """Show the observer each node's version of node 0.

    Version 1 has low priority and is published at 1 s. Version 2 is critical and is published at 4
    s.
    """
    versions = np.zeros((3, 3), np.int64)
    versions[:, 0] = node_versions
    times = np.tile(np.array([0, SECOND, 4 * SECOND]), (4, 1))
    last_change = np.tile(np.array([[0, 0], [0, 1], [2, 1]]), (4, 1, 1))
    slots, newest = np.array(instances), np.array([1, 0, 0, 0])
    newest[slots[0]] = node_versions[0]
    history = Publications(newest, times, last_change, np.zeros((4, 3, 2), np.int64))
    snapshot = ClusterSnapshot(
        now * SECOND, versions, history.select(slots), np.array(live), slots, history=history
    )
    observer.track_updates(snapshot, None if arrivals is None else np.array(arrivals))
    observer.probe(snapshot, np.zeros((3, 2)), TRAFFIC)


def new_observer(warm_up=0):
    return Observer(NoStore(), METRICS, 3, 1, windows=Windows(2, warm_up * SECOND))


def latencies_of(observer):
    return observer.tracking.by_priority(Start.PUBLICATION, observer.split().steady_since)


def counts(observer):
    """Return (complete, pending) by priority."""
    return {
        priority.name: (found.complete.total, found.pending.total)
        for priority, found in latencies_of(observer).items()
        if found.complete.total or found.pending.total
    }


def test_older_versions_count_as_delivered_when_a_newer_version_arrives():
    observer = new_observer()
    observe(observer, 9, [2, 2, 0], arrivals=[[5 * SECOND, 1, 0, 0, 2]])
    deliveries = latencies_of(observer)
    assert (
        deliveries[Priority.LOW].complete.maximum,
        deliveries[Priority.LOW].pending.maximum,
    ) == (4, 8)
    assert (
        deliveries[Priority.CRITICAL].complete.maximum,
        deliveries[Priority.CRITICAL].pending.maximum,
    ) == (1, 5)
    assert counts(observer) == counts(observer) == {"LOW": (1, 1), "CRITICAL": (1, 1)}


def test_warmup_updates_are_excluded_even_if_they_arrive_later():
    observer = new_observer(warm_up=2)
    observe(observer, 2, [1, 0, 0])
    observe(observer, 6, [2, 2, 0])
    assert counts(observer) == {"CRITICAL": (1, 1)}


def test_delivery_rate_excludes_updates_published_while_the_receiver_is_down():
    observer = new_observer()
    observe(observer, 2, [1, 1, 0], live=(True, True, False))
    observe(observer, 5, [2, 2, 0])
    observe(observer, 9, [2, 2, 2])
    assert counts(observer) == {"LOW": (1, 1), "CRITICAL": (1, 0)}


def test_deliveries_stay_pending_when_their_origin_restarts():
    observer = new_observer()
    observe(observer, 2, [1, 1, 0])
    observe(observer, 3, [0, 0, 0], instances=(3, 1, 2))
    assert counts(observer) == {"LOW": (1, 1)}
    observe(observer, 9, [2, 2, 2], instances=(3, 1, 2))
    assert counts(observer) == {"LOW": (3, 1), "CRITICAL": (2, 0)}
    assert [row.version for row in observer.tracking.dissemination.rows()] == [1, 2, 3]


def interrupt(number, frame):
    """Handle a signal as the commands that run real agents do."""
    raise KeyboardInterrupt


@pytest.mark.parametrize("handler", [signal.default_int_handler, interrupt])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_ctrl_c_in_the_middle_of_a_batch_loses_no_delivery(number, handler, monkeypatch, request):
    previous = signal.signal(number, handler)
    request.addfinalizer(lambda: signal.signal(number, previous))
    observer = new_observer()
    observe(observer, 2, [1, 1, 0])
    accuracy = observer.tracking.accuracy
    monkeypatch.setattr(accuracy, "add", lambda *_: signal.raise_signal(number))
    with pytest.raises(KeyboardInterrupt):
        observer.split()
    assert signal.getsignal(number) is handler
    assert counts(observer) == {"LOW": (1, 1)}


def test_update_that_a_node_forgets_and_gets_again_is_delivered_once():
    observer = new_observer()
    for now, version in ((2, 1), (3, 0), (4, 1)):
        observe(observer, now, [1, version, 0])
    assert counts(observer) == {"LOW": (1, 1)}


@pytest.mark.parametrize(("waited", "rate", "median"), [(0.5, 1.0, 1.0), (20.0, 0.25, None)])
def test_pending_deliveries_lower_the_rate_only_if_they_are_overdue(waited, rate, median):
    latencies = Latencies()
    latencies.complete.add(np.array([1.0]), np.array([1]))
    latencies.pending.add(np.array([waited]), np.array([3]))
    summary = latencies.summary(deadline=5.0)
    assert (summary["count"], summary["rate"], summary["p50"]) == (4, rate, median)


@pytest.mark.parametrize(
    ("received", "drops", "saturated"), [(1_000, 0, False), (9_000, 0, True), (1_000, 5, True)]
)
def test_link_is_saturated_if_it_is_busy_or_its_queue_drops(received, drops, saturated):
    traffic = Traffic([50_000, 100], [50, 50], [100, received], 100, 0, 0, {}, drops, drops)
    found = find_bottleneck(
        [Bandwidth(None, None), Bandwidth(8_000, 8_000)], traffic, 10.0, ["a", "b"]
    )
    assert (found["node"], found["direction"], found["utilization"]) == (
        "b",
        "download",
        received / 10_000,
    )
    assert found["saturated"] is saturated


def test_unlimited_links_have_no_bottleneck():
    assert find_bottleneck([Bandwidth(None, None)] * 3, TRAFFIC, 10.0, "abc") is None


def test_traffic_since_subtracts_every_counter():
    before = Traffic([1], [2], [3], 4, 5, 6, {"cpu": (7, 8)}, 9, 10)
    now = Traffic([100], [200], [300], 400, 500, 600, {"cpu": (700, 800)}, 900, 1_000)
    assert now.since(before) == Traffic(
        [99], [198], [297], 396, 495, 594, {"cpu": (693, 792)}, 891, 990
    )


@pytest.mark.parametrize(
    ("share", "text"),
    [(0, "0%"), (0.2, "20%"), (0.99996, "99.996%"), (1, "100%"), (0.00001, "0.001%")],
)
def test_format_percent_never_rounds_to_0_or_100(share, text):
    assert format_percent(share) == text
