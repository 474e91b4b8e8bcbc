"""Tests which nodes must detect a stop, the detection times, and false positives."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_results.measure.detection import (
    CIRCUMSTANCES,
    Detection,
    DetectionTracker,
    FalsePositive,
)
from priomon_results.measure.headline_texts import explain_detection
from priomon_results.measure.pending import has_nothing_to_detect
from priomon_results.stored_summaries import convert_summary

SECOND = 1_000_000_000
SUSPICION_LIFETIME = 10 * SECOND


def make_tracker(nodes: int = 5, restarts: int = 0) -> DetectionTracker:
    """Return a tracker whose first `restarts` nodes have a second instance, numbered last."""
    return DetectionTracker([*range(nodes), *range(restarts)], range(nodes), SUSPICION_LIFETIME)


def stop(tracker: DetectionTracker, node: int, at: int, announced: bool = False) -> None:
    """Stop a node that all other nodes know."""
    tracker.on_stop(node, at * SECOND, announced=announced, knowing=range(20))


def only_detection(tracker: DetectionTracker) -> Detection:
    (detection,) = tracker.detections()
    return detection


def test_detection_times_are_measured_from_the_crash() -> None:
    tracker = make_tracker()
    stop(tracker, 4, 10)
    tracker.on_suspicion(12 * SECOND, 0, 4)
    tracker.on_suspicion(13 * SECOND, 1, 4)
    for at, observer in ((15, 1), (16, 0), (18, 3), (20, 2), (21, 2)):
        tracker.on_declared_dead(at * SECOND, observer, 4)
    assert only_detection(tracker) == Detection(
        10 * SECOND, 4, "crash", 4, 0, 2.0, 5.0, 6.0, 10.0, 10.0
    )
    assert not tracker.counts


@given(st.integers(1, 300), st.data())
def test_detection_percentiles_are_relative_to_all_expected_observers(
    audience: int, data: st.DataObject
) -> None:
    noticed = data.draw(st.integers(0, audience))
    tracker = make_tracker(audience + 1)
    tracker.on_stop(audience, 0, announced=False, knowing=range(audience))
    for observer in range(noticed):
        tracker.on_declared_dead((observer + 1) * SECOND, observer, audience)
    found = only_detection(tracker)
    assert (found.audience, found.missed) == (audience, audience - noticed)
    for time, share in ((found.t50, 0.5), (found.t99, 0.99), (found.t100, 1.0)):
        assert (time is not None) == (noticed / audience >= share)
        if time is not None:
            assert time / audience >= share > (time - 1) / audience
    assert found.first == (1.0 if noticed else None)


def test_expected_observers_exclude_stopped_unaware_and_partitioned_nodes() -> None:
    tracker = make_tracker(6)
    stop(tracker, 5, 1)
    tracker.on_partition(1, frozenset([0]), frozenset([4]))
    tracker.on_partition(2, frozenset([4]), frozenset([1]))
    tracker.on_partition(3, frozenset([2]), frozenset([4]))
    tracker.on_heal(3, SECOND)
    tracker.on_stop(4, 2 * SECOND, announced=False, knowing=[0, 1, 2, 5])
    assert [(end.node, end.audience) for end in tracker.detections()] == [(5, 4), (4, 1)]


def test_observer_need_not_detect_a_crash_once_it_stops_or_sees_the_node_restart() -> None:
    tracker = make_tracker(5, restarts=1)
    stop(tracker, 0, 1)
    tracker.on_declared_dead(2 * SECOND, 1, 0)
    stop(tracker, 2, 3)
    tracker.on_start(5, 4 * SECOND)
    tracker.on_newer_generation(3, 0)
    tracker.on_suspicion(5 * SECOND, 3, 0)
    (first, _) = tracker.detections()
    assert (first.audience, first.missed, first.suspected) == (2, 1, None)
    tracker.on_newer_generation(4, 0)
    assert tracker.detections()[0].audience == 1


def test_crash_has_no_time_to_all_if_some_peers_first_hear_of_the_restart() -> None:
    tracker = make_tracker(5, restarts=1)
    stop(tracker, 0, 1)
    tracker.on_declared_dead(2 * SECOND, 1, 0)
    tracker.on_declared_dead(3 * SECOND, 2, 0)
    tracker.on_start(5, 4 * SECOND)
    tracker.on_newer_generation(3, 0)
    tracker.on_newer_generation(4, 0)
    assert only_detection(tracker)[-4:] == (1.0, 2.0, None, None)
    summary = {"detection": tracker.summary(SECOND)}
    assert summary["detection"]["never"]["t100"] == 0  # no peer has failed to learn anything
    assert explain_detection(summary) == "back before 99% of the nodes noticed a crash"
    del summary["detection"]["never"]  # as before 0.9.0, when a missing time meant "never"
    convert_summary(summary)
    assert not has_nothing_to_detect(summary, "t99")


def test_restarted_node_is_tracked_as_a_new_instance() -> None:
    tracker = make_tracker(3, restarts=1)
    stop(tracker, 0, 1)
    tracker.on_start(3, 5 * SECOND)
    tracker.on_declared_dead(6 * SECOND, 1, 0)
    assert not tracker.counts
    tracker.on_declared_dead(6 * SECOND, 1, 3)
    assert tracker.counts["death", "healthy"] == 1
    stop(tracker, 0, 10)
    tracker.on_declared_dead(12 * SECOND, 2, 3)
    assert [(end.audience, end.missed, end.first) for end in tracker.detections()] == [
        (2, 1, 5.0),
        (1, 0, 2.0),
    ]


def test_expected_observers_exclude_nodes_that_already_declared_the_node_dead() -> None:
    tracker = make_tracker(4)
    tracker.on_declared_dead(SECOND, 0, 3)
    tracker.on_declared_dead(SECOND, 1, 3)
    tracker.on_declared_alive(1, 3)
    stop(tracker, 3, 5)
    assert only_detection(tracker).audience == 2


def test_false_positives_are_recorded_and_counted() -> None:
    tracker = make_tracker(4, restarts=1)
    stop(tracker, 0, 1)
    tracker.on_start(4, 2 * SECOND)
    tracker.on_suspicion(3 * SECOND, 1, 4)
    tracker.on_declared_dead(4 * SECOND, 4, 2)
    assert tracker.false_positives == [
        FalsePositive(3 * SECOND, "suspicion", 1, 0, "healthy"),
        FalsePositive(4 * SECOND, "death", 0, 2, "healthy"),
    ]
    tracker.false_positives.clear()
    assert tracker.summary(SECOND)["false_suspicions"] == dict.fromkeys(CIRCUMSTANCES, 0) | {
        "healthy": 1
    }
    assert tracker.summary(SECOND)["false_deaths"]["healthy"] == 1


def test_suspecting_a_paused_node_is_no_false_positive_until_it_resumes() -> None:
    tracker = make_tracker(3)
    tracker.on_pause(2)
    tracker.on_suspicion(SECOND, 0, 2)
    assert not tracker.counts
    tracker.on_declared_dead(SECOND, 2, 0)
    tracker.on_resume(2, 5 * SECOND)
    tracker.on_suspicion(15 * SECOND, 0, 2)
    tracker.on_suspicion(15 * SECOND, 2, 1)
    tracker.on_suspicion(16 * SECOND, 0, 2)
    assert [
        (accusation.observer, accusation.subject, accusation.circumstances)
        for accusation in tracker.false_positives
    ] == [
        (2, 0, "starved observer"),
        (0, 2, "starved subject"),
        (2, 1, "starved observer"),
        (0, 2, "healthy"),
    ]


@pytest.mark.parametrize("reverse", [False, True])
def test_accusations_across_a_partition_are_not_false_positives_but_other_ones_are(
    reverse: bool,
) -> None:
    tracker = make_tracker(5)
    sides = (frozenset([0]), frozenset([1, 2]))
    tracker.on_partition(1, *(reversed(sides) if reverse else sides))
    tracker.on_declared_dead(SECOND, 0, 1)
    tracker.on_heal(1, 2 * SECOND)
    tracker.on_declared_dead(12 * SECOND, 1, 0)
    assert not tracker.counts
    tracker.on_suspicion(12 * SECOND, 1, 2)
    tracker.on_suspicion(12 * SECOND, 3, 2)
    tracker.on_suspicion(12 * SECOND, 3, 4)
    tracker.on_suspicion(13 * SECOND, 1, 0)
    assert [accusation.circumstances for accusation in tracker.false_positives] == [
        "parted",
        "parted",
        "healthy",
        "healthy",
    ]


def test_downtime_is_summed_over_all_nodes() -> None:
    tracker = make_tracker(3, restarts=1)
    stop(tracker, 0, 1)
    stop(tracker, 1, 2)
    tracker.on_start(3, 4 * SECOND)
    assert tracker.downtime(10 * SECOND) == (3 + 8) * SECOND


def test_summary_sorts_undetected_crashes_last() -> None:
    tracker = make_tracker(6)
    for node, noticed in ((5, 12), (4, None), (3, 14), (2, None)):
        tracker.on_stop(node, 10 * SECOND, announced=node == 2, knowing=[0])
        if noticed is not None:
            tracker.on_suspicion(noticed * SECOND, 0, node)
            tracker.on_declared_dead(noticed * SECOND, 0, node)
    found = tracker.summary(SECOND // 2)
    assert {name: found[name] for name in ("crashes", "leaves", "unnoticed", "missed")} == {
        "crashes": 3,
        "leaves": 1,
        "unnoticed": 1,
        "missed": 2,
    }
    assert found["seconds"]["first"] == {"mean": 3.0, "p50": 4.0, "p99": None, "max": 4.0}
    assert found["periods"]["suspected"] == {"mean": 6.0, "p50": 8.0, "p99": None, "max": 8.0}


def test_summary_has_no_detection_times_without_crashes() -> None:
    tracker = make_tracker()
    stop(tracker, 0, 1, announced=True)
    tracker.on_declared_dead(2 * SECOND, 1, 0)
    assert set(tracker.summary(SECOND)["seconds"].values()) == {None}


def test_crash_without_expected_observers_is_not_counted_as_undetected() -> None:
    tracker = make_tracker()
    tracker.on_stop(0, SECOND, announced=False, knowing=[])
    found = tracker.summary(SECOND)
    assert (found["crashes"], found["unnoticed"], found["seconds"]["first"]) == (1, 0, None)
