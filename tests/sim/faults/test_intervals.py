"""Fault intervals, as they appear in the rows of the `fault` table."""

from __future__ import annotations

from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
)
from priomon_sim.network.links import LinkModel
from priomon_sim.runner.building.events import fault_rows
from tests.support.delays import constant

SECOND = 1_000_000_000
NAMES = ["a", "b", "c", "d", "e"]


def rows(*actions: Action) -> list[tuple[float, float | None, str, str]]:
    """Return the fault rows, without their numbers, for actions at 1 s, 2 s and so on."""
    found = fault_rows(
        [(second * SECOND, action) for second, action in enumerate(actions, 1)], NAMES
    )
    assert [row[0] for row in found] == [*range(len(found))]
    return [row[1:] for row in found]


def test_crash_or_leave_interval_ends_when_the_node_restarts() -> None:
    assert rows(StopNode(1), StopNode(2, True), StartNode(1, 2), StopNode(1)) == [
        (1.0, 3.0, "crash", "b"),
        (2.0, None, "leave", "c"),
        (4.0, None, "crash", "b"),
    ]


def test_pause_ends_when_the_node_resumes_or_stops() -> None:
    assert rows(PauseNode(0), ResumeNode(0), PauseNode(0, "starve"), PauseNode(1), StopNode(0)) == [
        (1.0, 2.0, "pause", "a"),
        (3.0, 5.0, "starve", "a"),
        (4.0, None, "pause", "b"),
        (5.0, None, "crash", "a"),
    ]


def test_link_fault_intervals_end_by_id_and_name_nodes_only_for_small_groups() -> None:
    model = LinkModel(constant(1))
    few, many = frozenset([2, 0]), frozenset([1, 2, 3, 4])
    assert rows(
        CutLinks(1, few, many),
        CutLinks(2, many, few),
        DegradeLinks(3, few, model),
        HealLinks(2),
        RestoreLinks(3),
        HealLinks(1),
    ) == [
        (1.0, 6.0, "partition", "a, c to 4 nodes"),
        (2.0, 4.0, "partition", "4 nodes to a, c"),
        (3.0, 5.0, "degrade", "a, c"),
    ]


def test_clock_skew_interval_ends_at_the_next_skew_of_the_same_node() -> None:
    assert rows(SkewClock(0, 1.25), SkewClock(1, 0.9), SkewClock(0, 1.0)) == [
        (1.0, 3.0, "skew", "a at rate 1.25"),
        (2.0, None, "skew", "b at rate 0.9"),
        (3.0, None, "skew", "a at rate 1"),
    ]
