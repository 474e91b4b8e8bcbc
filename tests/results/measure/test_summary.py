"""Tests the summary of a run with a hand-fed observer."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from priomon_core.metrics import CPU
from priomon_results.measure.built_in import COMMON_ENTRIES
from priomon_results.measure.detection import DetectionTracker
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.staleness import Publications
from priomon_results.measure.summary import RunFacts, compare_with_baseline, summarise
from priomon_results.measure.warmup import Traffic

SECOND = 1_000_000_000
FACTS = RunFacts(
    scenario="pair",
    seed=7,
    nodes=2,
    strategy="scuttlebutt",
    period=SECOND // 2,
    now=10 * SECOND,
    traffic=Traffic([600, 400], [6, 4], [400, 600], 20, 6, 3, {"cpu": (5, 15)}),
    lost={"loss": 2, "queue": 0},
)


def observer(tracker: DetectionTracker | None = None) -> Observer:
    class Ignored:
        """A writer that discards its rows."""

        def add(self, table: str, rows: Any) -> None:
            """No store."""

    writer: Any = Ignored()
    return Observer(writer, (CPU,), 2, 2, tracker)


def converged() -> Observer:
    """Return an observer that saw two nodes converge after 3 s."""
    result = observer()
    level = np.array([[[0], [CPU.level(40.0)]]] * 2, np.int64)
    publications = Publications(
        np.array([1, 1]), np.array([[0, SECOND]] * 2), np.array([[[0], [1]]] * 2), level
    )
    for now, versions in ((2, [[1, 0], [0, 1]]), (3, [[1, 1], [1, 1]])):
        snapshot = ClusterSnapshot(
            now * SECOND, np.array(versions), publications, np.ones(2, np.bool_)
        )
        result.track_updates(snapshot)
        result.probe(snapshot, np.array([[40.0], [42.5]]), FACTS.traffic)
    return result


def test_summary_converts_counters_to_rates() -> None:
    summary = summarise(observer(), FACTS)
    assert summary["virtual_seconds"] == 10
    assert summary["bytes_per_node_per_second"] == 1_000 / 2 / 10
    assert summary["messages_per_node_per_second"] == 20 / 2 / 10
    assert summary["redundancy"] == 3 / 6
    assert (summary["published"], summary["filtered"]) == ({"cpu": 5}, {"cpu": 15})
    assert summary["lost"] == {"loss": 2, "queue": 0}


def test_summary_reports_observations_in_seconds_and_rounds() -> None:
    summary = summarise(converged(), FACTS)
    assert summary["convergence_seconds"] == 3
    assert summary["convergence_rounds"] == 6
    assert summary["coverage_final"] == 1
    assert summary["lag_seconds"]["max"] == 2.0
    assert summary["age_seconds"]["p99"] == pytest.approx(2, rel=0.02)
    assert summary["error"]["cpu"]["max"] == pytest.approx(2.5)
    assert summary["error_in_bounds"]["cpu"]["max"] == pytest.approx(2.5 / CPU.bound)
    assert summary["dissemination_seconds"] == {"t50": 2, "t99": 2, "t100": 2}


def test_summary_has_a_value_for_every_common_measure() -> None:
    summary = summarise(converged(), FACTS)
    assert [entry.name for entry in COMMON_ENTRIES if entry.value(summary) is None] == []


def test_missing_values_are_none_and_valid_json() -> None:
    summary = summarise(
        observer(), replace(FACTS, now=0, traffic=replace(FACTS.traffic, published=0))
    )
    for name in (
        "convergence_seconds",
        "convergence_rounds",
        "bytes_per_node_per_second",
        "redundancy",
    ):
        assert summary[name] is None
    assert summary["lag_seconds"] == {"p50": None, "p99": None, "max": None}
    assert json.loads(json.dumps(summary, allow_nan=False)) == summary


def test_live_and_simulated_summaries_have_the_same_keys() -> None:
    live, simulated = (
        summarise(converged(), facts)
        for facts in (FACTS, replace(FACTS, events=99, trace_hash="5eed"))
    )
    assert list(live) == list(simulated)
    assert {name for name in live if live[name] != simulated[name]} == {"events", "trace_hash"}
    assert (live["events"], live["trace_hash"]) == (None, "")


def test_rates_exclude_downtime() -> None:
    tracker = DetectionTracker([0, 1], [0, 1], SECOND)
    tracker.on_stop(0, 4 * SECOND, announced=False, knowing=[1])
    summary = summarise(observer(tracker), replace(FACTS, faults=1))
    assert summary["bytes_per_node_per_second"] == 1_000 / 14
    assert (summary["faults"], summary["detection"]) == (1, None)


def test_summary_includes_detection_if_it_is_enabled() -> None:
    tracker = DetectionTracker([0, 1], [0, 1], SECOND)
    tracker.on_stop(0, 4 * SECOND, announced=False, knowing=[1])
    tracker.on_declared_dead(6 * SECOND, 1, 0)
    detection = summarise(observer(tracker), replace(FACTS, detects=True))["detection"]
    assert detection["seconds"]["first"]["p50"] == 2.0
    assert detection["periods"]["first"]["p50"] == 2.0 * SECOND / FACTS.period


def test_baseline_comparison_has_traffic_ratio_and_accuracy() -> None:
    ours = summarise(converged(), FACTS)
    traffic = replace(FACTS.traffic, bytes_sent=[3_000, 2_000])
    theirs = summarise(converged(), replace(FACTS, scenario="old", traffic=traffic))
    comparison = compare_with_baseline(ours, theirs)
    assert comparison == {
        "scenario": "old",
        "bytes_ratio": 5.0,
        **{
            key: theirs[key]
            for key in (
                "bytes_per_node_per_second",
                "lag_seconds",
                "age_seconds",
                "error_in_bounds",
            )
        },
    }


def test_run_without_traffic_is_not_compared_with_the_baseline() -> None:
    silent = summarise(
        observer(), replace(FACTS, traffic=replace(FACTS.traffic, bytes_sent=[0, 0]))
    )
    assert compare_with_baseline(silent, summarise(observer(), FACTS)) is None
