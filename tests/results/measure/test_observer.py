"""Tests the observer's measurements and rows with hand-written snapshots."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from numpy.typing import NDArray

from priomon_core.metrics import CPU, MEMORY
from priomon_results.measure.detection import DetectionTracker
from priomon_results.measure.fleet import choose_origins
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.staleness import Distributions, Publications
from priomon_results.measure.warmup import Traffic
from priomon_results.stats.histogram import Histogram
from priomon_sim.engine.true_values import draw_phases

METRICS = (CPU, MEMORY)
SECOND = 1_000_000_000
DEPTH = 5


class RecordingWriter:
    """A stand-in for `RunWriter` that keeps the rows in memory."""

    def __init__(self) -> None:
        self.rows: dict[str, list[tuple[Any, ...]]] = {}

    def add(self, table: str, rows: Sequence[tuple[Any, ...]]) -> None:
        self.rows.setdefault(table, []).extend(rows)


def make_observer(
    nodes: int, followed: int = 1
) -> tuple[Observer, dict[str, list[tuple[Any, ...]]]]:
    """Return an observer and the dict that will receive its rows."""
    writer: Any = RecordingWriter()
    return Observer(writer, METRICS, nodes, followed), writer.rows


def snapshot(
    versions: Sequence[Sequence[int]], live: Sequence[bool] | None = None, now: int = SECOND
) -> ClusterSnapshot:
    """Return a snapshot of nodes that publish every metric every 100 ms."""
    held = np.array(versions, np.uint16)
    nodes = len(held)
    times = np.tile(np.arange(DEPTH) * (SECOND // 10), (nodes, 1))
    every = np.tile(np.arange(DEPTH)[None, :, None], (nodes, 1, len(METRICS)))
    publications = Publications(held.diagonal().astype(np.int64), times, every, every * 10)
    return ClusterSnapshot(
        now, held, publications, np.ones(nodes, np.bool_) if live is None else np.array(live)
    )


def measured(observer: Observer) -> Distributions:
    """Return the distributions that an observer has measured."""
    return observer.windows.split().steady


def traffic(nodes: int) -> Traffic:
    sent = [1_000 + node for node in range(nodes)]
    datagrams, received = (
        [10 + node for node in range(nodes)],
        [500 + node for node in range(nodes)],
    )
    return Traffic(sent, datagrams, received, 77, 40, 5, {"cpu": (3, 4), "memory": (1, 6)})


def truth(nodes: int) -> NDArray[np.float64]:
    return np.column_stack([np.linspace(10, 60, nodes), np.linspace(5, 20, nodes)])


def content(source: Histogram) -> tuple[list[tuple[float, float, int]], float]:
    return list(source.bins()), source.maximum if source.total else 0.0


@given(st.integers(2, 7), st.integers(0, 2**32 - 1), st.data())
def test_stopped_nodes_count_neither_as_observers_nor_as_origins(
    nodes: int, seed: int, data: st.DataObject
) -> None:
    live = np.array(data.draw(st.lists(st.booleans(), min_size=nodes, max_size=nodes)))
    random = np.random.default_rng(seed)
    newest = random.integers(0, DEPTH, nodes)
    versions = np.minimum(random.integers(0, DEPTH, (nodes, nodes)), newest)
    np.fill_diagonal(versions, newest)
    whole, rows = make_observer(nodes)
    whole.probe(snapshot(versions.tolist(), live.tolist()), truth(nodes), traffic(nodes))
    alone, rows_alone = make_observer(nodes)
    running = int(live.sum())
    alone.probe(
        snapshot(versions[np.ix_(live, live)].reshape(running, running)),
        truth(nodes)[live],
        traffic(running),
    )
    assert rows["metric_sample"] == rows_alone["metric_sample"]
    (sample,), (sample_alone,) = rows["sample"], rows_alone["sample"]
    assert sample[1:3] == sample_alone[1:3]
    assert sample[2] == running
    assert sample[8:] == sample_alone[8:]
    distributions = [
        [
            *map(
                content,
                [
                    source.lag,
                    source.age,
                    *source.error_in_bounds,
                    *source.settled_error,
                    *source.error_in_units,
                ],
            )
        ]
        for source in map(measured, (whole, alone))
    ]
    assert distributions[0] == distributions[1]


def test_probe_stores_rows_for_the_cluster_each_node_and_each_metric() -> None:
    observer, rows = make_observer(3)
    observer.probe(
        snapshot([[2, 1, 0], [2, 3, 0], [0, 3, 4]], now=2 * SECOND), truth(3), traffic(3)
    )
    (sample,) = rows["sample"]
    assert sample[:8] == (2.0, pytest.approx(3 / 6), 3, 3_003, 33, 77, 40, 5)
    # SQLite would store a numpy integer as bytes.
    assert [type(value) for value in sample[3:8]] == [int] * 5
    assert rows["node_sample"] == [
        # It lacks versions from 0.2 s and 0.1 s on.
        (2.0, 0, 1_000, 10, 500, 2, pytest.approx((1.8 + 1.9) / 2)),
        (2.0, 1, 1_001, 11, 501, 2, 0.95),
        (2.0, 2, 1_002, 12, 502, 2, 0.95),
    ]
    assert [row[:4] for row in rows["metric_sample"]] == [(2.0, "cpu", 3, 4), (2.0, "memory", 1, 6)]


def test_a_node_that_stopped_keeps_its_traffic() -> None:
    observer, rows = make_observer(3)
    observer.probe(snapshot([[1, 1, 1]] * 3, [True, False, True]), truth(3), traffic(3))
    assert [row[1:5] for row in rows["node_sample"]] == [
        (0, 1_000, 10, 500),
        (1, 1_001, 11, 501),
        (2, 1_002, 12, 502),
    ]
    assert rows["sample"][0][3] == 3_003


@pytest.mark.parametrize("live", [[False, False, False], [False, True, False]])
def test_fewer_than_two_live_nodes_have_nothing_to_measure(live: list[bool]) -> None:
    observer, rows = make_observer(3)
    shown = snapshot([[1, 1, 1]] * 3, live)
    observer.track_updates(shown)
    observer.probe(shown, truth(3), traffic(3))
    assert rows["sample"][0][1:3] == (0.0, sum(live))
    assert rows["sample"][0][8:] == (None,) * 5
    assert all(row[4:] == (None, None, None) for row in rows["metric_sample"])
    assert measured(observer).lag.total == 0
    assert observer.converged_at is None


def test_convergence_is_when_all_live_nodes_first_know_all_live_nodes() -> None:
    observer, _ = make_observer(3)
    stopped = [True, True, False]
    observer.track_updates(snapshot([[1, 0, 0], [1, 1, 0], [1, 1, 1]], stopped, SECOND))
    assert observer.converged_at is None
    observer.track_updates(snapshot([[1, 1, 0], [1, 1, 0], [0, 0, 1]], stopped, 2 * SECOND))
    assert observer.converged_at == 2 * SECOND
    observer.track_updates(snapshot([[1, 1, 1]] * 3, None, 3 * SECOND))
    assert observer.converged_at == 2 * SECOND


def test_unknown_live_node_delays_convergence() -> None:
    observer, _ = make_observer(3)
    observer.track_updates(snapshot([[1, 1, 0], [1, 1, 0], [1, 1, 1]]))
    assert observer.converged_at is None


@pytest.mark.parametrize(("followed", "size"), [(1, 9), (3, 3), (50, 1)])
def test_each_range_of_nodes_has_one_tracked_origin(followed: int, size: int) -> None:
    observer, _ = make_observer(9, followed)
    assert [origin // size for origin in observer.tracking.origins] == [*range(9 // size)]


@pytest.mark.parametrize(("nodes", "followed"), [(1000, 128), (1055, 32), (2760, 32)])
def test_tracked_origins_do_not_share_a_phase_of_the_workload(nodes, followed) -> None:
    phases = np.array(draw_phases(nodes, SECOND, 1))[choose_origins(nodes, followed)] / SECOND
    # Independent phases exceed this limit in 2% of all cases (Rayleigh test).
    assert abs(np.exp(2j * np.pi * phases).mean()) < 2 / math.sqrt(followed)


def final_rows(show: Callable[[Observer], None]) -> dict[str, list[tuple[Any, ...]]]:
    observer, rows = make_observer(3, followed=1)
    show(observer)
    samples = [[(1, 2), (3, 4)], [(5, 6), (7, 8)], [(9, 10), (11, 12)]]
    observer.write_final_tables(
        ["a", "b", "c"], [(0.0, 0.1), (1.0, 1.1), (2.0, 2.1)], [(2, 0), (0, 1)], samples
    )
    return rows


def test_final_tables_have_counts_distributions_updates_and_topology() -> None:
    def show(observer: Observer) -> None:
        observer.track_updates(snapshot([[1, 0, 0], [1, 1, 0], [0, 0, 1]], now=SECOND))
        observer.probe(
            snapshot([[1, 0, 0], [1, 1, 0], [0, 0, 1]], now=SECOND), truth(3), traffic(3)
        )

    rows = final_rows(show)
    assert rows["metric_count"][:3] == [(0, "cpu", 1, 2), (0, "memory", 3, 4), (1, "cpu", 5, 6)]
    assert rows["metric_count"][-1] == (2, "memory", 11, 12)
    assert rows["edge"] == [(0, 2), (0, 1)]
    assert [row[:4] for row in rows["node"]] == [
        (0, "a", 0.0, 0.1),
        (1, "b", 1.0, 1.1),
        (2, "c", 2.0, 2.1),
    ]
    assert [row[4] for row in rows["node"]] == [0.0, 0.9, None]  # the third has not met the first
    assert rows["update_spread"] == [(0, 1, 0.1, 0.9, None, None, False)]
    totals = {
        name: sum(row[4] for row in rows["distribution"] if row[:2] == name)
        for name in {row[:2] for row in rows["distribution"]}
    }
    assert totals == {
        ("lag", ""): 2_000_000,  # microseconds
        ("spread", "complete high"): 1,
        ("spread", "pending high"): 1,
        ("age", ""): 2,  # one pair with knowledge, of two metrics
        **{
            (measure, metric.name): 1
            for measure in ("error", "error_in_bounds", "settled_error")
            for metric in METRICS
        },
        ("spread", "t50"): 1,
    }


def test_final_tables_list_the_nodes_even_without_snapshots() -> None:
    rows = final_rows(lambda observer: None)
    assert len(rows["node"]) == 3
    assert {row[4] for row in rows["node"]} == {None}
    assert rows["distribution"] == []
    assert not rows.get("update_spread")


def test_filtering_a_snapshot_to_live_nodes_makes_no_copy_if_all_are_live() -> None:
    shown = snapshot([[1, 1], [1, 1]])
    assert shown.live_only() is shown
    assert math.prod(snapshot([[1, 1], [1, 1]], [True, False]).live_only().versions.shape) == 1


def test_alive_counts_are_stored_as_range_and_median() -> None:
    observer, rows = make_observer(4)
    shown = snapshot([[1, 1, 1, 1]] * 4, [True, True, False, True], 2 * SECOND)
    observer.probe(replace(shown, believed_alive=np.array([4, 3, 1, 3])), truth(4), traffic(4))
    observer.probe(replace(shown, believed_alive=None), truth(4), traffic(4))
    assert rows["belief"] == [(2.0, 3, 3.0, 4)]


def test_false_positives_and_detections_are_stored_once() -> None:
    verdicts = DetectionTracker([0, 1, 2], [0, 1, 2], SECOND)
    writer: Any = RecordingWriter()
    observer = Observer(writer, METRICS, 3, 1, verdicts)
    verdicts.on_suspicion(SECOND, 0, 1)
    observer.probe(snapshot([[1, 1, 1]] * 3), truth(3), traffic(3))
    verdicts.on_declared_dead(2 * SECOND, 2, 1)
    verdicts.on_stop(0, 3 * SECOND, announced=True, knowing=[1, 2])
    verdicts.on_declared_dead(4 * SECOND, 1, 0)
    observer.write_final_tables(
        ["a", "b", "c"], [(0.0, 0.0)] * 3, [], [[(0, 0)] * 2] * 3, [(0, 3.0, None, "leave", "a")]
    )
    assert writer.rows["false_positive"] == [
        (0, 1.0, "suspicion", 0, 1, "healthy"),
        (1, 2.0, "death", 2, 1, "healthy"),
    ]
    assert writer.rows["detection"] == [(0, 3.0, 0, "leave", 2, 1, None, 1.0, 1.0, None, None)]
    assert writer.rows["fault"] == [(0, 3.0, None, "leave", "a")]
