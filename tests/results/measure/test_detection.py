"""Verdicts: who is asked to notice an end, when it counts as known, and which accusations are
false.
"""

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

SECOND = 1_000_000_000
LATELY = 10 * SECOND


def story(nodes: int = 5, second_lives: int = 0) -> DetectionTracker:
    """A run of so many nodes, of which the first have a second life, numbered after all first
    lives.
    """
    return DetectionTracker([*range(nodes), *range(second_lives)], range(nodes), LATELY)


def stop(verdicts: DetectionTracker, node: int, at: int, announced: bool = False) -> None:
    """End a life that everybody knows."""
    verdicts.on_stop(node, at * SECOND, announced=announced, knowing=range(20))


def only(verdicts: DetectionTracker) -> Detection:
    (detection,) = verdicts.detections()
    return detection


def test_times_run_from_the_crash_to_the_suspicion_and_the_verdicts_of_all_who_knew_it() -> None:
    verdicts = story()
    stop(verdicts, 4, 10)
    verdicts.on_suspicion(12 * SECOND, 0, 4)
    verdicts.on_suspicion(13 * SECOND, 1, 4)
    for at, observer in ((15, 1), (16, 0), (18, 3), (20, 2), (21, 2)):
        verdicts.on_declared_dead(at * SECOND, observer, 4)
    assert only(verdicts) == Detection(10 * SECOND, 4, "crash", 4, 0, 2.0, 5.0, 6.0, 10.0, 10.0)
    assert not verdicts.counts


@given(st.integers(1, 300), st.data())
def test_shares_count_all_of_the_audience(audience: int, data: st.DataObject) -> None:
    noticed = data.draw(st.integers(0, audience))
    verdicts = story(audience + 1)
    verdicts.on_stop(audience, 0, announced=False, knowing=range(audience))
    for observer in range(noticed):
        verdicts.on_declared_dead((observer + 1) * SECOND, observer, audience)
    found = only(verdicts)
    assert (found.audience, found.missed) == (audience, audience - noticed)
    for time, share in ((found.t50, 0.5), (found.t99, 0.99), (found.t100, 1.0)):
        assert (time is not None) == (noticed / audience >= share)
        if time is not None:
            assert time / audience >= share > (time - 1) / audience
    assert found.first == (1.0 if noticed else None)


def test_only_those_who_ran_and_knew_the_life_and_were_not_cut_off_have_to_notice() -> None:
    verdicts = story(6)
    stop(verdicts, 5, 1)
    verdicts.on_partition(1, frozenset([0]), frozenset([4]))
    verdicts.on_partition(2, frozenset([4]), frozenset([1]))
    verdicts.on_partition(3, frozenset([2]), frozenset([4]))
    verdicts.on_heal(3, SECOND)
    verdicts.on_stop(4, 2 * SECOND, announced=False, knowing=[0, 1, 2, 5])
    assert [(end.node, end.audience) for end in verdicts.detections()] == [(5, 4), (4, 1)]


def test_who_stops_or_hears_of_the_next_life_is_let_off() -> None:
    verdicts = story(5, second_lives=1)
    stop(verdicts, 0, 1)
    verdicts.on_declared_dead(2 * SECOND, 1, 0)
    stop(verdicts, 2, 3)
    verdicts.on_start(5, 4 * SECOND)
    verdicts.on_newer_generation(3, 0)
    verdicts.on_suspicion(5 * SECOND, 3, 0)
    (first, _) = verdicts.detections()
    assert (first.audience, first.missed, first.suspected) == (2, 1, None)
    verdicts.on_newer_generation(4, 0)
    assert verdicts.detections()[0].audience == 1


def test_the_next_life_is_another_one() -> None:
    verdicts = story(3, second_lives=1)
    stop(verdicts, 0, 1)
    verdicts.on_start(3, 5 * SECOND)
    verdicts.on_declared_dead(6 * SECOND, 1, 0)
    assert not verdicts.counts
    verdicts.on_declared_dead(6 * SECOND, 1, 3)
    assert verdicts.counts["death", "healthy"] == 1
    stop(verdicts, 0, 10)
    verdicts.on_declared_dead(12 * SECOND, 2, 3)
    assert [(end.audience, end.missed, end.first) for end in verdicts.detections()] == [
        (2, 1, 5.0),
        (1, 0, 2.0),
    ]


def test_who_held_a_live_node_dead_before_it_stopped_cannot_notice_that() -> None:
    verdicts = story(4)
    verdicts.on_declared_dead(SECOND, 0, 3)
    verdicts.on_declared_dead(SECOND, 1, 3)
    verdicts.on_declared_alive(1, 3)
    stop(verdicts, 3, 5)
    assert only(verdicts).audience == 2


def test_false_positives_are_told_with_their_nodes_and_counted() -> None:
    verdicts = story(4, second_lives=1)
    stop(verdicts, 0, 1)
    verdicts.on_start(4, 2 * SECOND)
    verdicts.on_suspicion(3 * SECOND, 1, 4)
    verdicts.on_declared_dead(4 * SECOND, 4, 2)
    assert verdicts.false_positives == [
        FalsePositive(3 * SECOND, "suspicion", 1, 0, "healthy"),
        FalsePositive(4 * SECOND, "death", 0, 2, "healthy"),
    ]
    verdicts.false_positives.clear()
    assert verdicts.summary(SECOND)["false_suspicions"] == dict.fromkeys(CIRCUMSTANCES, 0) | {
        "healthy": 1
    }
    assert verdicts.summary(SECOND)["false_deaths"]["healthy"] == 1


def test_a_node_that_stands_still_is_accused_with_reason_and_a_starved_one_with_an_excuse() -> None:
    verdicts = story(3)
    verdicts.on_pause(2)
    verdicts.on_suspicion(SECOND, 0, 2)
    assert not verdicts.counts
    verdicts.on_declared_dead(SECOND, 2, 0)
    verdicts.on_resume(2, 5 * SECOND)
    verdicts.on_suspicion(15 * SECOND, 0, 2)
    verdicts.on_suspicion(15 * SECOND, 2, 1)
    verdicts.on_suspicion(16 * SECOND, 0, 2)
    assert [(one.observer, one.subject, one.circumstances) for one in verdicts.false_positives] == [
        (2, 0, "starved observer"),
        (0, 2, "starved subject"),
        (2, 1, "starved observer"),
        (0, 2, "healthy"),
    ]


@pytest.mark.parametrize("reverse", [False, True])
def test_a_cut_excuses_the_pair_that_it_parts_and_explains_the_others(reverse: bool) -> None:
    verdicts = story(5)
    sides = (frozenset([0]), frozenset([1, 2]))
    verdicts.on_partition(1, *(reversed(sides) if reverse else sides))
    verdicts.on_declared_dead(SECOND, 0, 1)
    verdicts.on_heal(1, 2 * SECOND)
    verdicts.on_declared_dead(12 * SECOND, 1, 0)
    assert not verdicts.counts
    verdicts.on_suspicion(12 * SECOND, 1, 2)
    verdicts.on_suspicion(12 * SECOND, 3, 2)
    verdicts.on_suspicion(12 * SECOND, 3, 4)
    verdicts.on_suspicion(13 * SECOND, 1, 0)
    assert [one.circumstances for one in verdicts.false_positives] == [
        "parted",
        "parted",
        "healthy",
        "healthy",
    ]


def test_the_time_in_which_nodes_were_down_adds_up() -> None:
    verdicts = story(3, second_lives=1)
    stop(verdicts, 0, 1)
    stop(verdicts, 1, 2)
    verdicts.on_start(3, 4 * SECOND)
    assert verdicts.downtime(10 * SECOND) == (3 + 8) * SECOND


def test_a_summary_counts_what_never_happened_as_later_than_all_that_did() -> None:
    verdicts = story(6)
    for node, noticed in ((5, 12), (4, None), (3, 14), (2, None)):
        verdicts.on_stop(node, 10 * SECOND, announced=node == 2, knowing=[0])
        if noticed is not None:
            verdicts.on_suspicion(noticed * SECOND, 0, node)
            verdicts.on_declared_dead(noticed * SECOND, 0, node)
    found = verdicts.summary(SECOND // 2)
    assert {name: found[name] for name in ("crashes", "leaves", "unnoticed", "missed")} == {
        "crashes": 3,
        "leaves": 1,
        "unnoticed": 1,
        "missed": 2,
    }
    assert found["seconds"]["first"] == {"mean": 3.0, "p50": 4.0, "p99": None, "max": 4.0}
    assert found["periods"]["suspected"] == {"mean": 6.0, "p50": 8.0, "p99": None, "max": 8.0}


def test_without_crashes_there_are_no_times() -> None:
    verdicts = story()
    stop(verdicts, 0, 1, announced=True)
    verdicts.on_declared_dead(2 * SECOND, 1, 0)
    assert set(verdicts.summary(SECOND)["seconds"].values()) == {None}


def test_a_crash_that_nobody_had_to_notice_is_no_detection() -> None:
    verdicts = story()
    verdicts.on_stop(0, SECOND, announced=False, knowing=[])
    found = verdicts.summary(SECOND)
    assert (found["crashes"], found["unnoticed"], found["seconds"]["first"]) == (1, 0, None)
