"""What a page shows of a run is what was seen of it."""

from __future__ import annotations

import json
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given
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


def seen(progress: Progress, seconds: float, *sent: int) -> Progress:
    return progress.with_probe(
        seconds, 0.5, [node(f"node{number}", count) for number, count in enumerate(sent)]
    )


@given(st.integers(1, 6 * MAX_POINTS))
def test_a_long_curve_is_thinned_evenly(count: int) -> None:
    progress = Progress(duration_seconds=float(count))
    for second in range(1, count + 1):
        progress = seen(progress, float(second), 0)
    times = [point[0] for point in progress.points]
    assert min(count, MAX_POINTS // 2) <= len(times) <= MAX_POINTS
    steps = {after - before for before, after in pairwise(times)}
    assert len(steps) <= 1


def test_rates_are_those_since_the_probe_before() -> None:
    progress = seen(
        seen(Progress(phase="live", duration_seconds=10.0), 2.0, 100, 300), 4.0, 500, 400
    )
    assert [one["bytes_per_second"] for one in progress.nodes] == [200.0, 50.0]
    assert progress.points == ((2.0, 0.5, 100.0, 150.0), (4.0, 0.5, 125.0, 200.0))
    assert progress.seconds_left(0.0) == 6.0


def test_a_second_look_at_the_same_probe_adds_no_point() -> None:
    progress = seen(seen(Progress(phase="live"), 2.0, 100, 300), 2.0, 100, 300)
    assert [one["bytes_per_second"] for one in progress.nodes] == [50.0, 150.0]
    assert len(progress.points) == 1


@pytest.mark.parametrize(
    ("phase", "left"),
    [
        ("gathering", None),
        ("live", 15.0),
        ("simulated", 9.0),
        ("reporting", None),
        ("complete", None),
    ],
)
def test_the_time_that_is_left(phase: str, left: float | None) -> None:
    progress = Progress(phase=phase, since=100.0, duration_seconds=20.0, t_seconds=5.0)  # type: ignore[arg-type]
    assert progress.seconds_left(103.0) == left


def test_the_log_is_bounded_and_keeps_the_newest() -> None:
    progress = Progress()
    for number in range(MAX_LOG_LINES + 5):
        progress = progress.with_log_line(f"line {number}")
    assert len(progress.log) == MAX_LOG_LINES
    assert progress.log[-1]["line"] == f"line {MAX_LOG_LINES + 4}"


def test_the_document_is_json_and_news_are_its_smaller_part() -> None:
    progress = seen(
        Progress(number=1, phase="live", picture={"names": ["node0", "node1"]}), 2.0, 100, 300
    )
    document = json.loads(json.dumps(progress.document(), allow_nan=False))
    assert document["nodes"][1] == node("node1", 300) | {"bytes_per_second": 150.0}
    assert document["points"] == [document["point"]] == [[2.0, 0.5, 100.0, 150.0]]
    assert set(document) - set(progress.update_document()) == {"picture", "points"}


def test_nothing_seen_yet_is_no_rows() -> None:
    assert Progress().document()["nodes"] == ()
    assert Progress().document()["point"] is None
