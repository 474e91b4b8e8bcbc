"""The weather follows a timeline: who is present, since when pairs are undisturbed, and since when
it is calm.
"""

from __future__ import annotations

from collections.abc import Sequence

from priomon_core.config import SECOND
from priomon_sim.engine.generations import Generations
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
from priomon_sim.invariants.history import FaultState
from priomon_sim.network.links import LinkModel
from tests.delays import constant

LIVES = Generations.of([1, 2, 1])
FIRST = [slots[0] for slots in LIVES.slots]
MODEL = LinkModel(constant(1))


def weather(*actions: tuple[int, Action]) -> FaultState:
    """The weather of actions, whose times are in seconds."""
    return FaultState([(when * SECOND, action) for when, action in actions], LIVES)


def undisturbed(now: FaultState) -> Sequence[Sequence[float]]:
    return [[since / SECOND for since in line] for line in now.healthy_since.tolist()]


def test_lives_end_and_begin() -> None:
    now = weather((2, StopNode(1)), (3, StopNode(0, True)), (5, StartNode(1, 2)))
    assert sorted(now.running.nonzero()[0]) == sorted(FIRST)
    now.advance_to(4 * SECOND)
    assert now.running.nonzero()[0].tolist() == [FIRST[2]]
    assert not now.finished
    now.advance_to(6 * SECOND)
    assert sorted(now.running.nonzero()[0]) == sorted([FIRST[2], LIVES.slots[1][1]])
    assert now.started.all() and now.finished
    assert now.fault_free_since == 5 * SECOND
    assert undisturbed(now) == [[6, 6, 6], [6, 5, 5], [6, 5, 0]]  # the first node is still down


def test_a_life_between_two_looks_has_begun() -> None:
    now = weather((1, StopNode(1)), (2, StartNode(1, 2)), (3, StopNode(1)))
    now.advance_to(4 * SECOND)
    assert not now.running[LIVES.slots[1]].any()
    assert now.started[LIVES.slots[1]].all()


def test_what_lasts_disturbs_until_it_ends() -> None:
    one_way = CutLinks(7, frozenset({0}), frozenset({1}))
    now = weather((1, one_way), (2, PauseNode(2)), (4, ResumeNode(2)), (5, HealLinks(7)))
    now.advance_to(3 * SECOND)
    assert now.fault_free_since is None
    assert undisturbed(now) == [[0, 3, 3], [3, 0, 3], [3, 3, 3]]
    now.advance_to(9 * SECOND)
    assert now.fault_free_since == 5 * SECOND
    assert undisturbed(now) == [[0, 5, 4], [5, 0, 4], [4, 4, 4]]


def test_changed_links_and_clocks() -> None:
    now = weather(
        (1, DegradeLinks(3, frozenset({0}), MODEL)), (2, SkewClock(1, 1.1)), (4, RestoreLinks(3))
    )
    now.advance_to(3 * SECOND)
    assert now.fault_free_since is None
    assert undisturbed(now) == [[3, 3, 3], [3, 2, 2], [3, 2, 0]]
    now.advance_to(9 * SECOND)
    assert now.fault_free_since == 4 * SECOND
    assert undisturbed(now) == [[4, 4, 4], [4, 2, 2], [4, 2, 0]]


def test_a_node_that_crashes_while_it_stands_still_is_not_still_for_ever() -> None:
    now = weather((1, PauseNode(1)), (2, StopNode(1)), (3, StartNode(1, 2)))
    now.advance_to(9 * SECOND)
    assert now.fault_free_since == 3 * SECOND
    assert undisturbed(now)[1] == [3, 3, 3]


def test_who_should_run_and_does_not_disturbs_until_now() -> None:
    now = weather((1, StopNode(2)), (8, PauseNode(0)))
    now.advance_to(4 * SECOND)
    now.mark_missing([1, 2], 4 * SECOND)
    assert now.fault_free_since == 4 * SECOND
    assert undisturbed(now) == [[0, 4, 4], [4, 4, 4], [4, 4, 4]]
    now.mark_missing([2], 5 * SECOND)  # it is down, as planned
    assert now.fault_free_since == 4 * SECOND
    now.advance_to(9 * SECOND)
    now.mark_missing([1], 9 * SECOND)
    assert now.fault_free_since is None
