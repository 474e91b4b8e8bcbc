"""The event dispatcher passes faults and membership events to the tracker in time order."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from priomon_core.config import DetectionSettings
from priomon_core.events import Died, Event, Forgotten, Left, Refuted, Restarted, Suspected
from priomon_sim.engine.generations import Generations
from priomon_sim.faults.actions import (
    CutLinks,
    HealLinks,
    PauseNode,
    ResumeNode,
    StartNode,
    StopNode,
    TimedAction,
)
from priomon_sim.runner.building.events import EventDispatcher, max_suspicion_time

SECOND = 1_000_000_000
GENERATIONS = Generations.of([2, 1, 1])
(OLD, NEW), (B,), (C,) = GENERATIONS.slots


def key(slot: int) -> int:
    return GENERATIONS.origins[slot].key


def make_dispatcher(*actions: TimedAction) -> EventDispatcher:
    return EventDispatcher(
        [(when * SECOND, action) for when, action in actions], GENERATIONS, 5 * SECOND
    )


def dispatch(
    dispatcher: EventDispatcher,
    now: int,
    *events: tuple[float, int, Event],
    knowing: Sequence[int] = (OLD, NEW, B, C),
) -> None:
    dispatcher.dispatch_until(
        now * SECOND,
        [(round(at * SECOND), observer, event) for at, observer, event in events],
        lambda _: knowing,
    )


def died(slot: int) -> Died:
    return Died(0, key(slot), "", "")


def test_membership_events_count_as_detections_or_false_positives_by_earlier_faults() -> None:
    dispatcher = make_dispatcher((2, StopNode(0)))
    suspected = Suspected(0, key(OLD), "", "", "")
    dispatch(
        dispatcher, 10, (5, C, died(OLD)), (1, B, suspected), (3, B, suspected), (4, B, died(OLD))
    )
    (detection,) = dispatcher.verdicts.detections()
    assert (detection.node, detection.suspected, detection.first, detection.t100) == (
        0,
        1.0,
        2.0,
        3.0,
    )
    assert [(one.at, one.kind) for one in dispatcher.verdicts.false_positives] == [
        (SECOND, "suspicion")
    ]


def test_membership_events_in_the_future_are_not_dispatched_yet() -> None:
    dispatcher = make_dispatcher((2, StopNode(0)))
    dispatch(dispatcher, 1, (3, B, died(OLD)))
    assert not dispatcher.verdicts.counts
    dispatch(dispatcher, 3)
    assert dispatcher.verdicts.detections()[0].first == 1.0


def test_only_nodes_that_knew_the_stopped_node_must_detect_it() -> None:
    dispatcher = make_dispatcher((2, StopNode(0, True)))
    dispatch(dispatcher, 3, knowing=[C])
    (detection,) = dispatcher.verdicts.detections()
    assert (detection.kind, detection.audience) == ("leave", 1)


def test_detection_time_is_measured_separately_for_each_generation() -> None:
    dispatcher = make_dispatcher((2, StopNode(0)), (4, StartNode(0, 2)), (8, StopNode(0, True)))
    dispatch(
        dispatcher,
        10,
        (5, B, Restarted(0, key(NEW), "", key(OLD))),
        (6, C, died(OLD)),
        (9, C, Left(0, key(NEW), "")),
    )
    assert [
        (detection.at // SECOND, detection.audience, detection.first)
        for detection in dispatcher.verdicts.detections()
    ] == [
        (2, 1, 4.0),
        (8, 2, 1.0),
    ]


def test_false_positive_count_takes_pauses_partitions_and_refutations_into_account() -> None:
    dispatcher = make_dispatcher(
        (1, PauseNode(1)),
        (2, ResumeNode(1)),
        (8, CutLinks(1, frozenset([1]), frozenset([2]))),
        (9, HealLinks(1)),
        (30, StopNode(2)),
    )
    accusations = [(at, B, died(C)) for at in (3, 10, 20)]
    dispatch(
        dispatcher,
        25,
        *accusations,
        (21, B, Refuted(0, key(C), "", 1, True)),
        (22, B, Forgotten(0, key(C), "")),
    )
    assert [
        (one.at // SECOND, one.circumstances) for one in dispatcher.verdicts.false_positives
    ] == [
        (3, "starved observer"),
        (20, "healthy"),
    ]
    dispatch(dispatcher, 40, (31, B, died(C)))
    assert dispatcher.verdicts.detections()[0].first == 1.0


def test_declaring_a_paused_node_dead_is_not_a_false_positive() -> None:
    dispatcher = make_dispatcher((1, PauseNode(2)))
    dispatch(dispatcher, 25, (20, B, died(C)))
    assert not dispatcher.verdicts.false_positives


def test_fault_table_includes_only_faults_that_have_already_happened() -> None:
    dispatcher = make_dispatcher((2, StopNode(0)), (4, StartNode(0, 2)), (8, StopNode(2, True)))
    dispatch(dispatcher, 3)
    assert dispatcher.fault_rows() == [(0, 2.0, None, "crash", GENERATIONS.names[0])]
    dispatch(dispatcher, 8)
    assert dispatcher.fault_rows() == [
        (0, 2.0, 4.0, "crash", GENERATIONS.names[0]),
        (1, 8.0, None, "leave", GENERATIONS.names[2]),
    ]


@pytest.mark.parametrize(("nodes", "seconds"), [(5, 9), (10, 9), (1_000, 27)])
def test_max_suspicion_time_grows_with_the_log_of_the_cluster_size(
    nodes: int, seconds: int
) -> None:
    settings = DetectionSettings(suspicion=3, longest_suspicion=6)
    assert max_suspicion_time(settings, nodes, SECOND // 2) == seconds * SECOND
