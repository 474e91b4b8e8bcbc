"""Tests that `FaultState` follows a timeline of faults."""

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
from tests.support.delays import constant

GENERATIONS = Generations.of([1, 2, 1])
FIRST = [slots[0] for slots in GENERATIONS.slots]
MODEL = LinkModel(constant(1))


def fault_state(*actions: tuple[int, Action]) -> FaultState:
    """Return the fault state for actions whose times are in seconds."""
    return FaultState([(when * SECOND, action) for when, action in actions], GENERATIONS)


def healthy_seconds(faults: FaultState) -> Sequence[Sequence[float]]:
    return [[since / SECOND for since in row] for row in faults.healthy_since.tolist()]


def test_fault_state_tracks_node_stops_and_restarts() -> None:
    faults = fault_state((2, StopNode(1)), (3, StopNode(0, True)), (5, StartNode(1, 2)))
    assert sorted(faults.running.nonzero()[0]) == sorted(FIRST)
    faults.advance_to(4 * SECOND)
    assert faults.running.nonzero()[0].tolist() == [FIRST[2]]
    assert not faults.finished
    faults.advance_to(6 * SECOND)
    assert sorted(faults.running.nonzero()[0]) == sorted([FIRST[2], GENERATIONS.slots[1][1]])
    assert faults.started.all() and faults.finished
    assert faults.fault_free_since == 5 * SECOND
    # The first node is still down.
    assert healthy_seconds(faults) == [[6, 6, 6], [6, 5, 5], [6, 5, 0]]


def test_generation_that_ran_only_between_two_snapshots_counts_as_started() -> None:
    faults = fault_state((1, StopNode(1)), (2, StartNode(1, 2)), (3, StopNode(1)))
    faults.advance_to(4 * SECOND)
    assert not faults.running[GENERATIONS.slots[1]].any()
    assert faults.started[GENERATIONS.slots[1]].all()


def test_degraded_node_in_an_underlay_affects_the_paths_through_it() -> None:
    actions = [(SECOND, DegradeLinks(1, frozenset({1}), MODEL)), (2 * SECOND, RestoreLinks(1))]
    chain = FaultState(actions, Generations.of([1] * 4), cost=lambda a, b: abs(a - b))
    chain.advance_to(3 * SECOND)
    assert healthy_seconds(chain) == [[0, 2, 2, 2], [2, 2, 2, 2], [2, 2, 0, 0], [2, 2, 0, 0]]


def test_partition_and_pause_last_until_they_end() -> None:
    one_way = CutLinks(7, frozenset({0}), frozenset({1}))
    faults = fault_state((1, one_way), (2, PauseNode(2)), (4, ResumeNode(2)), (5, HealLinks(7)))
    faults.advance_to(3 * SECOND)
    assert faults.fault_free_since is None
    assert healthy_seconds(faults) == [[0, 3, 3], [3, 0, 3], [3, 3, 3]]
    faults.advance_to(9 * SECOND)
    assert faults.fault_free_since == 5 * SECOND
    assert healthy_seconds(faults) == [[0, 5, 4], [5, 0, 4], [4, 4, 4]]


def test_degraded_links_and_skewed_clocks_are_faults() -> None:
    faults = fault_state(
        (1, DegradeLinks(3, frozenset({0}), MODEL)), (2, SkewClock(1, 1.1)), (4, RestoreLinks(3))
    )
    faults.advance_to(3 * SECOND)
    assert faults.fault_free_since is None
    assert healthy_seconds(faults) == [[3, 3, 3], [3, 2, 2], [3, 2, 0]]
    faults.advance_to(9 * SECOND)
    assert faults.fault_free_since == 4 * SECOND
    assert healthy_seconds(faults) == [[4, 4, 4], [4, 2, 2], [4, 2, 0]]


def test_crash_ends_a_pause() -> None:
    faults = fault_state((1, PauseNode(1)), (2, StopNode(1)), (3, StartNode(1, 2)))
    faults.advance_to(9 * SECOND)
    assert faults.fault_free_since == 3 * SECOND
    assert healthy_seconds(faults)[1] == [3, 3, 3]


def test_node_that_goes_missing_unexpectedly_counts_as_a_fault() -> None:
    faults = fault_state((1, StopNode(2)), (8, PauseNode(0)))
    faults.advance_to(4 * SECOND)
    faults.mark_missing([1, 2], 4 * SECOND)
    assert faults.fault_free_since == 4 * SECOND
    assert healthy_seconds(faults) == [[0, 4, 4], [4, 4, 4], [4, 4, 4]]
    faults.mark_missing([2], 5 * SECOND)  # it is down, as planned
    assert faults.fault_free_since == 4 * SECOND
    faults.advance_to(9 * SECOND)
    faults.mark_missing([1], 9 * SECOND)
    assert faults.fault_free_since is None
