"""Tests the progress of a run as the web UI receives it."""

from __future__ import annotations

import json
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_lab.orchestrator.progress import MAX_LOG_LINES, MAX_POINTS, Progress


def node(name: str, sent: int) -> dict[str, Any]:
    return {
        "name": name,
        "agent": "10.0.0.1:7947",
        "live": True,
        "known": 1,
        "bytes_sent": sent,
        "unheard_seconds": 0.1,
    }


def add_probe(progress: Progress, seconds: float, *sent: int) -> Progress:
    return progress.with_probe(
        seconds, 0.5, [node(f"node{number}", count) for number, count in enumerate(sent)]
    )


@settings(max_examples=15)
@given(st.integers(1, 6 * MAX_POINTS))
def test_long_progress_series_is_downsampled_evenly(count: int) -> None:
    progress = Progress(duration_seconds=float(count))
    for second in range(1, count + 1):
        progress = add_probe(progress, float(second), 0)
    times = [point[0] for point in progress.points]
    assert min(count, MAX_POINTS // 2) <= len(times) <= MAX_POINTS
    steps = {after - before for before, after in pairwise(times)}
    assert len(steps) <= 1


def test_rates_are_relative_to_the_previous_probe() -> None:
    progress = add_probe(
        add_probe(Progress(phase="live", duration_seconds=10.0), 2.0, 100, 300), 4.0, 500, 400
    )
    assert [entry["bytes_per_second"] for entry in progress.nodes] == [200.0, 50.0]
    assert progress.points == ((2.0, 0.5, 100.0, 150.0), (4.0, 0.5, 125.0, 200.0))
    assert progress.seconds_left(0.0) == 6.0


def test_repeated_probe_adds_no_point() -> None:
    progress = add_probe(add_probe(Progress(phase="live"), 2.0, 100, 300), 2.0, 100, 300)
    assert [entry["bytes_per_second"] for entry in progress.nodes] == [50.0, 150.0]
    assert len(progress.points) == 1


@pytest.mark.parametrize(
    ("phase", "remaining"),
    [
        ("gathering", None),
        ("live", 15.0),
        ("simulated", 9.0),
        ("reporting", None),
        ("complete", None),
    ],
)
def test_seconds_left_depends_on_the_phase(phase: str, remaining: float | None) -> None:
    progress = Progress(phase=phase, since=100.0, duration_seconds=20.0, t_seconds=5.0)  # type: ignore[arg-type]
    assert progress.seconds_left(103.0) == remaining


def test_log_keeps_only_the_newest_lines() -> None:
    progress = Progress()
    for number in range(MAX_LOG_LINES + 5):
        progress = progress.with_log_line(f"line {number}")
    assert len(progress.log) == MAX_LOG_LINES
    assert progress.log[-1]["line"] == f"line {MAX_LOG_LINES + 4}"


def test_incremental_progress_update_omits_the_graph_layout_and_the_time_series() -> None:
    progress = add_probe(
        Progress(number=1, phase="live", picture={"names": ["node0", "node1"]}), 2.0, 100, 300
    )
    document = json.loads(json.dumps(progress.document(), allow_nan=False))
    assert document["nodes"][1] == node("node1", 300) | {"bytes_per_second": 150.0}
    assert document["points"] == [document["point"]] == [[2.0, 0.5, 100.0, 150.0]]
    assert set(document) - set(progress.update_document()) == {"picture", "points"}


def test_progress_is_empty_before_the_first_measurement() -> None:
    assert Progress().document()["nodes"] == ()
    assert Progress().document()["point"] is None
