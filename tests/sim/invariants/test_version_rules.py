"""Tests for the checkers of versions and generations."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pytest

from priomon_core.state.messages import State
from priomon_sim.invariants.history import Checker, ClusterInfo, Snapshot
from priomon_sim.invariants.rules import HeldWasPublished, NoResurrection, VersionsGrow

SnapshotFactory = Callable[..., Snapshot]


def violations(checker: Checker, *snapshots: Snapshot) -> list[str]:
    return [violation for snapshot in snapshots for violation in checker.check_snapshot(snapshot)]


@pytest.fixture
def slots(cluster: ClusterInfo) -> tuple[int, int, int]:
    """Return the slots of the first node and of both generations of the second."""
    return cluster.generations.slots[0][0], *cluster.generations.slots[1]  # type: ignore[return-value]


def restarted(
    snapshot: SnapshotFactory, slots: tuple[int, int, int], now: float, first_knows: tuple[int, int]
) -> Snapshot:
    """Return a snapshot after the restart. The first node has `first_knows` of both generations."""
    a, old, new = slots
    running = snapshot().running.copy()
    running[[old, new]] = False, True
    newest = snapshot().newest.copy()
    newest[new] = 1
    versions = {(a, old): first_knows[0], (a, new): first_knows[1], (new, new): 1}
    return snapshot(
        now, running=running, started=running | snapshot().started, newest=newest, versions=versions
    )


@pytest.mark.parametrize("kind", [VersionsGrow, HeldWasPublished, NoResurrection])
def test_healthy_history_with_a_restart_passes(
    kind: type[VersionsGrow] | type[HeldWasPublished] | type[NoResurrection],
    cluster: ClusterInfo,
    snapshot: SnapshotFactory,
    slots: tuple[int, int, int],
) -> None:
    assert (
        violations(
            kind(cluster),
            snapshot(1),
            snapshot(2),
            restarted(snapshot, slots, 3, (3, 0)),
            restarted(snapshot, slots, 4, (0, 1)),
        )
        == []
    )


def test_decreasing_version_is_reported(
    cluster: ClusterInfo, snapshot: SnapshotFactory, slots: tuple[int, int, int]
) -> None:
    a, b, _ = slots
    (found,) = violations(VersionsGrow(cluster), snapshot(1), snapshot(2, versions={(a, b): 2}))
    assert "went back from 3 to 2" in found
    (found,) = violations(VersionsGrow(cluster), snapshot(1), snapshot(2, versions={(a, b): 0}))
    assert "went back from 3 to 0" in found


@pytest.mark.parametrize("state", State)
def test_only_departed_nodes_may_be_forgotten(
    cluster: ClusterInfo, snapshot: SnapshotFactory, slots: tuple[int, int, int], state: State
) -> None:
    a, b, _ = slots
    found = violations(
        VersionsGrow(cluster),
        snapshot(1, states={(a, b): state}),
        snapshot(2, versions={(a, b): 0}),
    )
    assert len(found) == (state not in (State.DEAD, State.LEFT))


def test_stopped_observer_is_not_checked(
    cluster: ClusterInfo, snapshot: SnapshotFactory, slots: tuple[int, int, int]
) -> None:
    running = snapshot().running.copy()
    running[slots[0]] = False
    assert (
        violations(
            VersionsGrow(cluster),
            snapshot(1),
            snapshot(2, running=running, versions={(slots[0], slots[1]): 0}),
        )
        == []
    )


def test_unpublished_version_is_reported(
    cluster: ClusterInfo, snapshot: SnapshotFactory, slots: tuple[int, int, int]
) -> None:
    a, b, not_started = slots
    (found,) = violations(HeldWasPublished(cluster), snapshot(1, versions={(a, b): 4}))
    assert "has version 4" in found and "has published 3" in found
    (found,) = violations(HeldWasPublished(cluster), snapshot(1, versions={(b, b): 2}))
    assert "lacks some of its own updates" in found
    (found,) = violations(HeldWasPublished(cluster), snapshot(1, versions={(a, not_started): 1}))
    assert "has published 0" in found


def test_node_activity_before_its_start_is_reported(
    cluster: ClusterInfo, snapshot: SnapshotFactory, slots: tuple[int, int, int]
) -> None:
    a, _, not_started = slots
    (found,) = violations(HeldWasPublished(cluster), snapshot(1, versions={(not_started, a): 1}))
    assert "has data before it started" in found
    newest = snapshot().newest.copy()
    newest[not_started] = 1
    (found,) = violations(HeldWasPublished(cluster), snapshot(1, newest=newest))
    assert "has published before it started" in found


def test_return_of_an_older_generation_is_reported(
    cluster: ClusterInfo, snapshot: SnapshotFactory, slots: tuple[int, int, int]
) -> None:
    later = [restarted(snapshot, slots, 2, (0, 1)), restarted(snapshot, slots, 3, (3, 0))]
    (found,) = violations(NoResurrection(cluster), *later)
    assert "has known generation 2" in found
    (found,) = violations(NoResurrection(cluster), restarted(snapshot, slots, 2, (3, 1)))
    assert "has known generation 2" in found


def test_node_names_in_violations_include_the_generation_after_a_restart(
    cluster: ClusterInfo, slots: tuple[int, int, int]
) -> None:
    assert cluster.name(slots[1]) == cluster.generations.names[1]
    assert cluster.name(slots[2]) == f"{cluster.generations.names[1]} (generation 2)"
    assert np.array(cluster.generations.node)[list(slots)].tolist() == [0, 1, 1]
