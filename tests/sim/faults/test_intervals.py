"""Rows of faults: each with its end, if another action brought it."""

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
from priomon_sim.runner.events import fault_rows
from tests.delays import constant

SECOND = 1_000_000_000
NAMES = ["a", "b", "c", "d", "e"]


def rows(*actions: Action) -> list[tuple[float, float | None, str, str]]:
    """The rows of actions of which one happens each second, from 1 s on."""
    found = fault_rows(
        [(second * SECOND, action) for second, action in enumerate(actions, 1)], NAMES
    )
    assert [row[0] for row in found] == [*range(len(found))]
    return [row[1:] for row in found]


def test_a_stop_lasts_until_the_node_starts() -> None:
    assert rows(StopNode(1), StopNode(2, True), StartNode(1, 2), StopNode(1)) == [
        (1.0, 3.0, "crash", "b"),
        (2.0, None, "leave", "c"),
        (4.0, None, "crash", "b"),
    ]


def test_a_standstill_lasts_until_the_node_goes_on_or_stops() -> None:
    assert rows(PauseNode(0), ResumeNode(0), PauseNode(0, "starve"), PauseNode(1), StopNode(0)) == [
        (1.0, 2.0, "pause", "a"),
        (3.0, 5.0, "starve", "a"),
        (4.0, None, "pause", "b"),
        (5.0, None, "crash", "a"),
    ]


def test_faults_of_links_end_by_their_numbers_and_name_few_nodes_or_count_many() -> None:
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


def test_a_skew_lasts_until_the_next() -> None:
    assert rows(SkewClock(0, 1.25), SkewClock(1, 0.9), SkewClock(0, 1.0)) == [
        (1.0, 3.0, "skew", "a at rate 1.25"),
        (2.0, None, "skew", "b at rate 0.9"),
        (3.0, None, "skew", "a at rate 1"),
    ]
