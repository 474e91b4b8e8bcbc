"""The timeline: how a scenario's faults expand into timed actions."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import TypeAdapter

from priomon_sim.faults.actions import (
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
)
from priomon_sim.network.links import LinkModel
from priomon_sim.planning.timeline import Timeline, TimelineError
from priomon_sim.scenario.faults import Faults
from tests.support.delays import constant

SECOND = 1_000_000_000
DURATION = 100
NAMES = [f"node{i}" for i in range(10)]
READ: TypeAdapter[Any] = TypeAdapter(Faults)


def timeline(*faults: dict[str, Any], seed: int = 1) -> Timeline:
    """Return the timeline of some faults, given as in YAML."""
    return Timeline(
        READ.validate_python(list(faults)),
        NAMES,
        seed,
        DURATION * SECOND,
        lambda conditions: LinkModel(constant(conditions.latency.value)),
    )


def actions(*faults: dict[str, Any], seed: int = 1) -> list[TimedAction]:
    """Return the actions of some faults, with times in seconds."""
    return [(when / SECOND, action) for when, action in timeline(*faults, seed=seed).actions]  # type: ignore[misc]


@pytest.mark.parametrize(("kind", "action"), [("crash", StopNode(2)), ("leave", StopNode(2, True))])
def test_back_after_setting_restarts_a_node_with_its_next_generation(
    kind: str, action: Any
) -> None:
    fault = {"kind": kind, "at": "5 s", "nodes": "node2"}
    assert actions(fault) == [(5, action)]
    assert actions(fault | {"back_after": "2 s"}) == [(5, action), (7, StartNode(2, 2))]
    assert timeline(fault | {"back_after": "2 s"}).generations == [1, 1, 2, *[1] * 7]


def test_stopping_a_down_node_or_starting_a_running_one_does_nothing() -> None:
    crash = {"kind": "crash", "at": "5 s", "nodes": "node2"}
    again = {"kind": "leave", "at": "6 s", "nodes": "node2, node3"}
    restart = {"kind": "restart", "at": "8 s", "nodes": "node1, node2"}
    assert actions(crash, again, restart) == [
        (5, StopNode(2)),
        (6, StopNode(3, True)),
        (8, StartNode(2, 2)),
    ]
    assert timeline(crash, restart, crash | {"at": "10 s", "back_after": "1 s"}).generations[2] == 3


def test_actions_past_the_end_of_the_run_are_dropped() -> None:
    faults = (
        {"kind": "crash", "at": "99 s", "nodes": "node2", "back_after": "1 s"},
        {"kind": "pause", "at": "50 s", "nodes": "node1"},
    )
    assert actions(*faults) == [(50, PauseNode(1)), (99, StopNode(2))]


def test_actions_are_sorted_by_time_and_then_by_file_order() -> None:
    late, early, same = (
        {"kind": "crash", "at": f"{at} s", "nodes": f"node{node}"}
        for at, node in ((9, 1), (3, 2), (9, 0))
    )
    assert actions(late, early, same) == [(3, StopNode(2)), (9, StopNode(1)), (9, StopNode(0))]


def test_random_targets_are_picked_from_nodes_running_at_that_time() -> None:
    first, second = (
        {"kind": "crash", "at": "1 s", "nodes": 6},
        {"kind": "crash", "at": "2 s", "nodes": 4},
    )
    stopped = [action.node for _, action in actions(first, second) if isinstance(action, StopNode)]
    assert sorted(stopped) == [*range(10)]


@given(st.integers(0, 2**63 - 1))
def test_timeline_is_deterministic_for_a_seed(seed: int) -> None:
    faults = (
        {"kind": "churn", "steady": False, "at": 0, "per_minute": 30},
        {"kind": "starve", "at": 0, "nodes": 3, "blocked": "2 s", "running": "1 s"},
    )
    assert timeline(*faults, seed=seed).actions == timeline(*faults, seed=seed).actions


def test_adding_a_fault_does_not_change_the_targets_of_earlier_ones() -> None:
    crash = {"kind": "crash", "at": "1 s", "nodes": 3}
    assert actions(crash)[:3] == actions(crash, {"kind": "pause", "at": "2 s", "nodes": 2})[:3]
    targets = {tuple(action.node for _, action in actions(crash, seed=seed)) for seed in range(5)}
    assert len(targets) > 1


@pytest.mark.parametrize(
    ("direction", "cuts"),
    [("both", [({0, 1}, {5}), ({5}, {0, 1})]), ("out", [({0, 1}, {5})]), ("in", [({5}, {0, 1})])],
)
def test_partition_cuts_and_heals_the_given_directions(
    direction: str, cuts: list[tuple[set[int], set[int]]]
) -> None:
    fault = {
        "kind": "partition",
        "at": "2 s",
        "lasts": "3 s",
        "nodes": "node0, node1",
        "peers": "node1, node5",
        "direction": direction,
    }
    timed = actions(fault)
    cuts_made = [action for when, action in timed if isinstance(action, CutLinks) and when == 2]
    assert [(cut.sources, cut.targets) for cut in cuts_made] == cuts
    assert [(when, action) for when, action in timed if isinstance(action, HealLinks)] == [
        (5, HealLinks(cut.cut)) for cut in cuts_made
    ]


def test_partition_without_peers_cuts_off_all_other_nodes() -> None:
    ((_, cut), _) = actions({"kind": "partition", "at": 0, "nodes": "node3"})
    assert isinstance(cut, CutLinks)
    assert (cut.sources, cut.targets) == ({3}, {*range(10)} - {3})


def test_degrade_fault_changes_links_and_restores_them() -> None:
    fault = {
        "kind": "degrade",
        "at": "2 s",
        "lasts": "3 s",
        "nodes": "node1",
        "conditions": {"latency": "70 ms"},
    }
    (began, change), (ended, restores) = actions(fault)
    assert isinstance(change, DegradeLinks)
    assert (began, change.nodes, change.model) == (2, {1}, LinkModel(constant(70_000_000)))
    assert (ended, restores) == (5, RestoreLinks(change.change))


def test_overlapping_pauses_merge_into_one() -> None:
    pauses = [
        {"kind": "pause", "at": f"{at} s", "lasts": f"{lasts} s", "nodes": "node1"}
        for at, lasts in ((1, 5), (2, 8), (3, 1))
    ]
    assert actions(*pauses) == [(1, PauseNode(1)), (10, ResumeNode(1))]


def test_crash_ends_a_pause() -> None:
    pause = {"kind": "pause", "at": "1 s", "lasts": "8 s", "nodes": "node1"}
    crash = {"kind": "crash", "at": "3 s", "nodes": "node1", "back_after": "2 s"}
    assert actions(pause, crash) == [(1, PauseNode(1)), (3, StopNode(1)), (5, StartNode(1, 2))]
    again = {"kind": "pause", "at": "6 s", "lasts": "1 s", "nodes": "node1"}
    assert actions(pause, crash, again)[3:] == [(6, PauseNode(1)), (7, ResumeNode(1))]


def test_starve_fault_pauses_a_node_for_the_expected_fraction_of_time() -> None:
    fault = {
        "kind": "starve",
        "at": "10 s",
        "lasts": "80 s",
        "nodes": "node1",
        "blocked": "300 ms",
        "running": "100 ms",
    }
    timed = actions(fault)
    pauses_at, resumes_at = (
        np.array([when for when, action in timed if isinstance(action, kind)])
        for kind in (PauseNode, ResumeNode)
    )
    assert len(pauses_at) == len(resumes_at) > 100
    assert (pauses_at < resumes_at).all() and (pauses_at[1:] > resumes_at[:-1]).all()
    assert pauses_at[0] >= 10 and resumes_at[-1] <= 90
    assert (resumes_at - pauses_at).sum() == pytest.approx(80 * 0.75, rel=0.1)
    assert {action.kind for _, action in timed if isinstance(action, PauseNode)} == {"starve"}


def test_churn_stops_nodes_at_the_configured_rate() -> None:
    fault = {
        "kind": "churn",
        "steady": False,
        "at": "10 s",
        "lasts": "60 s",
        "nodes": "not node0",
        "per_minute": 60,
        "leave": "25%",
        "down": "5 s",
    }
    stops = [
        pair
        for seed in range(40)
        for pair in actions(fault, seed=seed)
        if isinstance(pair[1], StopNode)
    ]
    assert len(stops) / 40 == pytest.approx(60, rel=0.1)  # it is rare for all nodes to be down
    assert {when for when, _ in stops if not 10 <= when < 70} == set()
    assert sum(action.announced for _, action in stops) / len(stops) == pytest.approx(
        0.25, abs=0.05
    )
    assert {action.node for _, action in stops} == {*range(1, 10)}  # type: ignore[union-attr]


def test_churn_restarts_nodes_after_the_mean_downtime() -> None:
    fault = {"kind": "churn", "steady": False, "at": 0, "per_minute": 6, "down": "4 s"}
    downtimes = []
    for seed in range(60):
        down: dict[int, float] = {}
        for when, action in actions(fault, seed=seed):
            if isinstance(action, StopNode):
                down[action.node] = when
            elif isinstance(action, StartNode):
                downtimes.append(when - down.pop(action.node))
    assert np.mean(downtimes) == pytest.approx(4, rel=0.15)


def test_clock_skew_fault_emits_one_action_per_node() -> None:
    assert actions({"kind": "skew", "at": "3 s", "nodes": "node1, node2", "rate": 1.25}) == [
        (3, SkewClock(1, 1.25)),
        (3, SkewClock(2, 1.25)),
    ]


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (
            {"kind": "crash", "at": "100 s", "nodes": 1},
            "starts at 100 s, but the run ends at 100 s",
        ),
        (
            {"kind": "crash", "at": "1 s", "nodes": 11},
            "cannot pick 11 nodes: only 10 are running at that time",
        ),
        (
            {"kind": "crash", "at": "1 s", "nodes": "nodex"},
            "no node is called 'nodex'; did you mean 'node",
        ),
        (
            {"kind": "churn", "steady": False, "at": "1 s", "nodes": "host*", "per_minute": 0.001},
            "no node is called 'host*'; names go from node0 to node9",
        ),
        (
            {"kind": "partition", "at": "1 s", "nodes": "all"},
            "a partition needs at least one node on each side",
        ),
        (
            {"kind": "partition", "at": "1 s", "nodes": "node1", "peers": "node1"},
            "a partition needs at least one node on each side",
        ),
        (
            {"kind": "partition", "at": "1 s", "nodes": "0%"},
            "a partition needs at least one node on each side",
        ),
    ],
)
def test_impossible_fault_is_reported_with_its_index(fault: dict[str, Any], message: str) -> None:
    with pytest.raises(TimelineError) as raised:
        timeline({"kind": "pause", "at": "1 s", "nodes": "node1"}, fault)
    ((number, found),) = raised.value.findings.items()
    assert number == 1
    assert found.startswith(message)
    assert str(raised.value) == f"faults[1]: {found}"


def test_all_impossible_faults_are_reported_together() -> None:
    with pytest.raises(TimelineError) as raised:
        timeline(
            *(
                {"kind": "crash", "at": f"{at} s", "nodes": nodes}
                for at, nodes in ((7, "x"), (5, 3), (1, 50))
            )
        )
    assert list(raised.value.findings) == [2, 0]
    assert str(raised.value).startswith("faults[0]: ")


@pytest.mark.parametrize(
    "fault",
    [
        {"kind": "churn", "steady": False, "per_minute": 620_000},
        {"kind": "starve", "nodes": "all", "running": "0.5 ms", "blocked": "0.48 ms"},
    ],
)
def test_too_many_faults_are_refused_before_any_is_drawn(fault, monkeypatch) -> None:
    monkeypatch.setattr("random.Random.expovariate", lambda *_: 1 / 0)
    with pytest.raises(TimelineError, match="more than 1,000,000 times"):
        timeline(fault | {"at": 0})
    with pytest.raises(ZeroDivisionError):  # just below the limit
        timeline(fault | {"at": "4 s"})
