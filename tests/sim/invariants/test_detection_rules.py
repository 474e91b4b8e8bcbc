"""Tests for the checkers of false deaths and of convergence."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import numpy as np
import pytest

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.state.messages import State
from priomon_sim.invariants.history import UNKNOWN, Checker, ClusterInfo, Snapshot
from priomon_sim.invariants.rules import (
    Converges,
    DeathsRefuted,
    NobodyBuriedAlive,
    SlowIsNotDead,
    convergence_time,
    refutation_time,
)

SnapshotFactory = Callable[..., Snapshot]


def violations(checker: Checker, *snapshots: Snapshot) -> list[str]:
    return [violation for snapshot in snapshots for violation in checker.check_snapshot(snapshot)]


@pytest.fixture
def first_slots(cluster: ClusterInfo) -> list[int]:
    """Return the slot of each node's first generation."""
    return [slots[0] for slots in cluster.generations.slots]


@pytest.fixture
def refutation_seconds(cluster: ClusterInfo) -> float:
    """Return the deadline for refuting a false death."""
    return refutation_time(3, cluster.gossip, cluster.detection, cluster.loss) / 1e9


@pytest.fixture
def convergence_seconds(cluster: ClusterInfo) -> float:
    """Return the deadline for converging after the last fault."""
    return convergence_time(3, cluster.gossip, cluster.detection, cluster.loss) / 1e9


def test_unrefuted_false_death_is_reported(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    refutation_seconds: float,
) -> None:
    a, b, _ = first_slots
    dead = {(a, b): State.DEAD}
    snapshots = [snapshot(0), snapshot(1, states=dead), snapshot(refutation_seconds, states=dead)]
    assert violations(DeathsRefuted(cluster), *snapshots) == []
    (found,) = violations(
        DeathsRefuted(cluster), *snapshots, snapshot(refutation_seconds + 2, states=dead)
    )
    assert f"has considered {cluster.name(b)} dead for" in found


def test_refutation_resets_the_deadline_for_correcting_a_false_death(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    refutation_seconds: float,
) -> None:
    dead = {(first_slots[0], first_slots[1]): State.DEAD}
    snapshots = [
        snapshot(0, states=dead),
        snapshot(1),
        snapshot(refutation_seconds + 2, states=dead),
    ]
    assert violations(DeathsRefuted(cluster), *snapshots) == []


def test_unreachable_node_need_not_refute(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    refutation_seconds: float,
) -> None:
    a, b, _ = first_slots
    dead = {(a, b): State.DEAD}
    recently = np.zeros((3, 3), np.int64)
    recently[0, 1] = recently[1, 0] = round(refutation_seconds * 1e9)
    late = snapshot(2 * refutation_seconds, states=dead, healthy_since=recently)
    assert violations(DeathsRefuted(cluster), snapshot(0, states=dead), late) == []
    down = snapshot().running.copy()
    down[b] = False
    assert (
        violations(
            DeathsRefuted(cluster),
            snapshot(0, states=dead),
            snapshot(2 * refutation_seconds, states=dead, running=down),
        )
        == []
    )
    assert (
        len(
            violations(
                DeathsRefuted(cluster),
                snapshot(0, states=dead),
                snapshot(2 * refutation_seconds, states=dead),
            )
        )
        == 1
    )


def test_running_node_marked_as_left_is_reported(
    cluster: ClusterInfo, snapshot: SnapshotFactory, first_slots: list[int]
) -> None:
    a, b, _ = first_slots
    (found,) = violations(DeathsRefuted(cluster), snapshot(1, states={(a, b): State.LEFT}))
    assert "has left, but it has not" in found


@pytest.mark.parametrize(
    ("lasts", "changes", "count"),
    [
        (600, {}, 1),
        (5, {}, 0),
        (600, {"loss": 0.1}, 0),
        pytest.param(600, {"peers": [[1], [0, 2], [1]]}, 1, id="a leaf was cut off"),
        pytest.param(600, {"peers": [[2], [2], [0, 1]]}, 0, id="the hub was cut off"),
    ],
)
def test_false_death_after_a_long_partition_is_reported(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    lasts: int,
    changes: dict,
    count: int,
) -> None:
    checker = NobodyBuriedAlive(replace(cluster, **{"loss": 0.0, **changes}))
    a, b, _ = first_slots

    def cut(since: float) -> dict[str, object]:
        pairs = np.zeros((3, 3), np.int64)
        pairs[2, :2] = pairs[:2, 2] = round(since * 1e9)
        return {"healthy_since": pairs}

    away = [snapshot(at, fault_free_since=None, **cut(at)) for at in (10, 10 + lasts)]
    assert violations(checker, snapshot(0), *away) == []
    found = violations(
        checker, snapshot(11 + lasts, states={(a, b): State.DEAD}, **cut(10 + lasts))
    )
    assert len(found) == count and all("no fault affected them" in each for each in found)


@pytest.mark.parametrize("state", [State.SUSPECT, State.DEAD, State.LEFT])
def test_running_node_must_be_considered_alive_after_the_last_fault(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    convergence_seconds: float,
    state: State,
) -> None:
    wrong = {(first_slots[0], first_slots[1]): state}
    checker = Converges(cluster)
    assert violations(checker, snapshot(0), snapshot(1, states=wrong)) == []
    assert checker.converged_at == 0
    checker = Converges(cluster)
    assert (
        violations(checker, snapshot(0, states=wrong), snapshot(convergence_seconds, states=wrong))
        == []
    )
    assert checker.convergence_seconds is None
    (found,) = violations(checker, snapshot(convergence_seconds + 1, states=wrong))
    assert (
        f"{cluster.name(first_slots[1])} {state.name.lower()} at version 3, but it is running"
        in found
    )


def test_updates_from_before_the_last_fault_must_arrive(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    convergence_seconds: float,
) -> None:
    a, b, _ = first_slots
    for wrong in (
        {"versions": {(a, b): 2}},
        {"versions": {(a, b): 0}, "states": {(a, b): UNKNOWN}},
    ):
        (found,) = violations(
            Converges(cluster), snapshot(0, **wrong), snapshot(convergence_seconds + 1, **wrong)
        )
        assert found.startswith(
            f"{convergence_seconds + 1:.1f} s after the last fault, {cluster.name(a)}"
        )
    # Later updates may still be in flight.
    later = snapshot(convergence_seconds + 1, newest=snapshot().newest * 2)
    assert violations(Converges(cluster), snapshot(0, versions={(a, b): 2}), later) == []


@pytest.mark.parametrize(
    ("verdict", "wrong"),
    [(State.ALIVE, 1), (State.SUSPECT, 1), (State.DEAD, 0), (State.LEFT, 0), (UNKNOWN, 0)],
)
def test_crashed_node_must_not_be_considered_alive_after_the_last_fault(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    convergence_seconds: float,
    verdict: int,
    wrong: int,
) -> None:
    a, b, c = first_slots
    running = snapshot().running.copy()
    running[b] = False
    states = {(a, b): verdict, (c, b): State.DEAD}
    found = violations(
        Converges(cluster),
        *(snapshot(now, running=running, states=states) for now in (0, convergence_seconds + 1)),
    )
    assert len(found) == wrong
    assert all("but it is dead" in violation for violation in found)
    without_detector = replace(cluster, detection=DetectionSettings(detector="none"))
    assert (
        violations(
            Converges(without_detector),
            *(
                snapshot(now, running=running, states=states)
                for now in (0, 9 * convergence_seconds)
            ),
        )
        == []
    )


@pytest.mark.parametrize(
    ("changes", "is_overdue", "count"),
    [
        ({}, True, 1),
        ({}, False, 0),
        ({"all_watch": False}, True, 0),
        ({"detection": DetectionSettings("count")}, True, 0),
    ],
)
def test_swim_must_notice_a_crash_behind_a_crashed_neighbour(
    cluster, snapshot, first_slots, convergence_seconds, changes, is_overdue, count
):
    a, b, c = first_slots
    checker = Converges(replace(cluster, peers=[[1], [0, 2], [1]], **changes))
    running = snapshot().running.copy()
    running[[b, c]] = False
    view = {"running": running, "states": {(a, b): State.DEAD}}
    end = convergence_seconds + (1 if is_overdue else -1)
    assert len(violations(checker, snapshot(0, **view), snapshot(end, **view))) == count


def test_disconnected_nodes_need_not_know_each_other(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    convergence_seconds: float,
) -> None:
    a, b, c = first_slots
    line = replace(cluster, peers=[[1], [0, 2], [1]])
    apart = {"versions": {(a, c): 0, (c, a): 0}, "states": {(a, c): UNKNOWN, (c, a): UNKNOWN}}
    assert (
        len(
            violations(
                Converges(line), snapshot(0, **apart), snapshot(convergence_seconds + 1, **apart)
            )
        )
        == 1
    )
    running = snapshot().running.copy()
    running[b] = False
    apart["states"] |= {(a, b): State.DEAD, (c, b): State.DEAD}
    assert (
        violations(
            Converges(line),
            *(snapshot(now, running=running, **apart) for now in (0, convergence_seconds + 1)),
        )
        == []
    )


def test_convergence_is_not_checked_during_a_fault(
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    first_slots: list[int],
    convergence_seconds: float,
) -> None:
    wrong = {(first_slots[0], first_slots[1]): State.DEAD}
    checker = Converges(cluster)
    assert (
        violations(
            checker,
            *(
                snapshot(now, states=wrong, fault_free_since=None)
                for now in (0, 2 * convergence_seconds)
            ),
        )
        == []
    )
    fault_free_since = round(2 * convergence_seconds * 1e9)
    assert (
        violations(
            checker,
            snapshot(2.5 * convergence_seconds, states=wrong, fault_free_since=fault_free_since),
        )
        == []
    )
    assert (
        violations(checker, snapshot(2.75 * convergence_seconds, fault_free_since=fault_free_since))
        == []
    )
    assert checker.convergence_seconds == pytest.approx(0.75 * convergence_seconds)
    assert violations(checker, snapshot(2.8 * convergence_seconds, fault_free_since=None)) == []
    assert checker.convergence_seconds is None


def test_invariant_deadlines_grow_with_cluster_size_and_packet_loss() -> None:
    gossip, detection = GossipSettings(), DetectionSettings(reconnect=2 * SECOND)
    assert refutation_time(20, gossip, detection, 0.0) == 2 * refutation_time(
        10, gossip, detection, 0.0
    )
    assert refutation_time(10, gossip, detection, 0.5) == 4 * refutation_time(
        10, gossip, detection, 0.0
    )
    assert (
        convergence_time(20, gossip, detection, 0.2)
        > convergence_time(20, gossip, detection, 0.0)
        > 200 * SECOND
    )


@pytest.mark.parametrize(("is_only_slow", "count"), [(True, 1), (False, 0)])
def test_any_false_death_is_a_violation_if_slow_links_are_the_only_fault(
    cluster, snapshot, first_slots, is_only_slow, count
):
    checker = SlowIsNotDead(replace(cluster, is_only_slow=is_only_slow))
    pair = (first_slots[0], first_slots[1])
    assert violations(checker, snapshot(1, states={pair: State.SUSPECT})) == []
    assert len(violations(checker, snapshot(2, states={pair: State.DEAD}))) == count
