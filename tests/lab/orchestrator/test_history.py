"""Tests invariant checks on the history of a live run, including incomplete histories."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.metrics import CPU
from priomon_core.state.messages import State
from priomon_lab.orchestrator.history import MISSED_PROBES_UNTIL_ABSENT, History
from priomon_sim.engine.generations import Generations
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.faults.actions import StartNode, StopNode, TimedAction
from priomon_sim.invariants.check import CheckResult
from priomon_sim.invariants.history import ClusterInfo
from priomon_sim.invariants.rules import refutation_time

PEERS = [[1, 2], [0, 2], [0, 1]]
HEADERS = 28
LIMIT = GossipSettings().datagram_limit
Versions = dict[str, int]


class HistoryBuilder:
    """Builds the history of nodes a, b and c. The second generation of b is called `b2`."""

    def __init__(self, *actions: TimedAction, detector: str = "swim") -> None:
        generations = Generations.of(
            [1, 2 if any(isinstance(action, StartNode) for _, action in actions) else 1, 1]
        )
        detection = DetectionSettings(detector=detector)
        self.cluster = ClusterInfo(
            generations, PEERS, GossipSettings(), detection, loss=0.0, overhead=HEADERS
        )
        self.slots = dict(zip("abc", (slots[0] for slots in generations.slots), strict=True))
        if len(generations.slots[1]) > 1:
            self.slots["b2"] = generations.slots[1][1]
        self.publications = PublicationLog(generations.origins, [CPU])
        self.history = History(self.cluster, actions, SECOND)
        self.snapshots = [self.snapshot({}) for _ in generations.origins]

    def key(self, name: str) -> int:
        return self.cluster.generations.origins[self.slots[name]].key

    def publish(self, name: str, *seconds: float) -> HistoryBuilder:
        slot = self.slots[name]
        for when in seconds:
            self.publications.publish(
                slot, self.publications.newest[slot] + 1, [(0, 5)], round(when * SECOND)
            )
        return self

    def snapshot(
        self,
        versions: Versions,
        states: dict[int, State] | None = None,
        sizes_sent: Sequence[tuple[int, int]] = (),
        **overrides: Any,
    ) -> Any:
        """Return a snapshot with the given versions. Keyword arguments override its fields."""
        fields = {
            "held": [
                number for name, version in versions.items() for number in (self.key(name), version)
            ],
            "beliefs": [number for key, state in (states or {}).items() for number in (key, state)],
            "kept": [0, 0, 0],
            "bytes_sent": sum(actual + HEADERS for _, actual in sizes_sent),
            "unsent": 0,
            "sendings": [[predicted, actual, 1] for predicted, actual in sizes_sent],
        }
        return fields | overrides

    def probe(self, second: float, **snapshots: Any) -> HistoryBuilder:
        """Record a probe in which the given generations took part."""
        for name, fields in snapshots.items():
            self.snapshots[self.slots[name]] = fields
        self.history.record(
            round(second * SECOND), [self.slots[name] for name in snapshots], self.snapshots
        )
        return self

    def probe_all(
        self, second: float, version: int, names: str = "abc", **overrides: Any
    ) -> HistoryBuilder:
        """Record a probe at which nodes without an override have `version` of every origin."""
        same = self.snapshot(dict.fromkeys("abc", version))
        return self.probe(second, **{name: overrides.get(name, same) for name in names})

    def check(self, *ended: str) -> CheckResult:
        return self.history.check_invariants(
            self.publications, [self.slots[name] for name in ended]
        )

    def finding(self, *ended: str) -> tuple[str, float] | None:
        """Return the name and time of the first violation, or None."""
        result = self.check(*ended).finding
        return None if result is None else (result.checker, result.at)


def valid_history(*actions: TimedAction) -> HistoryBuilder:
    builder = HistoryBuilder(*actions)
    for name in "abc":
        builder.publish(name, 0.5, 1.5, 2.5)
    return builder.probe_all(1, 1).probe_all(2, 2)


def test_valid_history_passes() -> None:
    result = valid_history().probe_all(3, 3).check("a", "b", "c")
    assert (result.finding, result.converged_after, result.messages) == (None, 1.0, 0)
    assert str(result) == "ok: 0 messages; all nodes agreed 1.0 s after the start"
    assert HistoryBuilder().check().finding is None  # an empty history


def test_decreasing_version_is_a_violation() -> None:
    builder = valid_history()
    assert builder.probe_all(3, 3, b=builder.snapshot({"a": 1, "b": 3, "c": 3})).finding(
        "a", "b", "c"
    ) == (
        "VersionsGrow",
        3.0,
    )


@pytest.mark.parametrize("version", [4, 60_000, 2**16 + 3])
def test_unpublished_version_is_a_violation(version: int) -> None:
    builder = valid_history()
    builder.probe_all(3, 3, b=builder.snapshot({"a": version, "b": 3, "c": 3}))
    assert builder.finding("a", "b", "c") == ("HeldWasPublished", 3.0)


def test_losing_own_updates_is_a_violation() -> None:
    builder = valid_history()
    assert builder.probe_all(3, 3, b=builder.snapshot({"a": 3, "b": 2, "c": 3})).finding(
        "a", "b", "c"
    ) == (
        "HeldWasPublished",
        3.0,
    )


def test_history_check_tolerates_small_timing_differences_between_node_snapshots() -> None:
    builder = valid_history().publish("a", 3.02)
    # Node b probed 30 ms late, and a published in the meantime.
    builder.probe_all(3, 3, b=builder.snapshot({"a": 4, "b": 3, "c": 3}))
    builder.probe_all(4, 3, **{name: builder.snapshot({"a": 4, "b": 3, "c": 3}) for name in "abc"})
    assert builder.finding("a", "b", "c") is None
    ahead = valid_history().publish("a", 4.01)
    # A probe is never late by more than one interval.
    ahead.probe_all(3, 3, b=ahead.snapshot({"a": 4, "b": 3, "c": 3}))
    assert ahead.finding("a", "b", "c") == ("HeldWasPublished", 3.0)


def test_updates_missing_from_the_trace_of_a_killed_process_are_not_a_violation() -> None:
    builder = valid_history()
    beyond = builder.snapshot({"a": 5, "b": 3, "c": 3})
    builder.probe(3, b=beyond, c=beyond)
    assert builder.finding("b", "c") is None
    # If a's trace is complete, the version was never published.
    assert builder.finding("a", "b", "c") == ("HeldWasPublished", 3.0)
    early = valid_history()
    early.probe_all(3, 3, b=early.snapshot({"a": 5, "b": 3, "c": 3})).probe(
        4, b=early.snapshots[early.slots["b"]]
    )
    assert early.finding("b", "c") == ("HeldWasPublished", 3.0)  # a probed after that


def test_reappearance_of_an_old_generation_is_a_violation() -> None:
    builder = valid_history((3 * SECOND, StopNode(1)), (4 * SECOND, StartNode(1, 2))).publish(
        "b2", 4.5
    )
    second = {"a": 3, "b2": 1, "c": 3}
    back = second | {"b": 2}
    builder.probe_all(3, 3, "ac")
    builder.probe(
        5, a=builder.snapshot(second), b2=builder.snapshot(second), c=builder.snapshot(second)
    )
    builder.probe(
        6, a=builder.snapshot(second), b2=builder.snapshot(second), c=builder.snapshot(back)
    )
    assert builder.finding("a", "b", "c") == ("NoResurrection", 6.0)


def test_restart_is_not_a_violation() -> None:
    builder = valid_history((3 * SECOND, StopNode(1)), (4 * SECOND, StartNode(1, 2))).publish(
        "b2", 4.5
    )
    second = builder.snapshot({"a": 3, "b2": 1, "c": 3})
    result = (
        builder.probe_all(3, 3, "ac")
        .probe(5, a=second, b2=second, c=second)
        .probe(6, a=second, b2=second, c=second)
        .check("b")
    )
    assert (result.finding, result.converged_after) == (None, 1.0)


def view_of_b(builder: HistoryBuilder, state: State) -> Any:
    return builder.snapshot(dict.fromkeys("abc", 3), {builder.key("b"): state})


def test_lasting_false_death_or_false_leave_is_a_violation() -> None:
    builder = valid_history()
    limit = refutation_time(3, builder.cluster.gossip, builder.cluster.detection, 0.0) // SECOND
    for second in (3, 4, limit + 2, limit + 4):
        builder.probe_all(second, 3, a=view_of_b(builder, State.DEAD))
    assert builder.finding("a", "b", "c") == ("DeathsRefuted", limit + 4)
    builder = valid_history()
    assert builder.probe_all(3, 3, a=view_of_b(builder, State.LEFT)).finding("a", "b", "c") == (
        "DeathsRefuted",
        3.0,
    )


def test_absent_node_may_be_considered_dead() -> None:
    builder = valid_history()
    limit = refutation_time(3, builder.cluster.gossip, builder.cluster.detection, 0.0) // SECOND
    dead = view_of_b(builder, State.DEAD)
    for second in (3, 4, 5, limit + 4, 10 * limit):
        builder.probe(second, a=dead, c=dead)  # b's process died without a fault
    result = builder.check("a", "c")
    assert (result.finding, result.converged_after) == (None, None)


def test_node_that_misses_only_a_few_snapshots_is_not_treated_as_absent() -> None:
    builder = valid_history((int(2.5 * SECOND), StopNode(1)))
    dead = view_of_b(builder, State.DEAD)
    for second in range(3, 2 + MISSED_PROBES_UNTIL_ABSENT):
        builder.probe(second, a=dead)  # c is stalled and keeps its state
    result = builder.probe(2 + MISSED_PROBES_UNTIL_ABSENT, a=dead, c=dead).check("a", "b", "c")
    assert (result.finding, result.converged_after) == (None, MISSED_PROBES_UNTIL_ABSENT - 0.5)


def test_lack_of_convergence_is_a_violation() -> None:
    builder = valid_history()
    apart = builder.snapshot({"a": 3, "c": 3, "b": 0})
    for second in (3, 10_000):
        builder.probe_all(second, 3, a=apart)
    # A version that drops to zero is reported first. The second history only fails to converge.
    assert builder.finding("a", "b", "c") == ("VersionsGrow", 3.0)
    builder = HistoryBuilder()
    for name in "abc":
        builder.publish(name, 0.5)
    for second in (1, 10_000):
        builder.probe_all(second, 1, a=builder.snapshot({"a": 1, "c": 1}))
    assert builder.finding("a", "b", "c") == ("Converges", 10_000.0)


def test_wrong_byte_count_is_a_violation() -> None:
    builder = valid_history()
    correct = builder.snapshot(dict.fromkeys("abc", 3), sizes_sent=[(100, 100), (80, 80)])
    assert correct["bytes_sent"] == 236
    result = builder.probe_all(3, 3, a=correct).probe_all(4, 3, a=correct).check("a", "b", "c")
    assert (result.finding, result.messages) == (None, 2)
    builder = valid_history()
    assert builder.probe_all(3, 3, a=correct | {"bytes_sent": 235}).finding("a", "b", "c") == (
        "BytesCounted",
        3.0,
    )


@pytest.mark.parametrize("sizes", [(LIMIT + 1, LIMIT + 1), (90, 100)])
def test_oversized_or_mispredicted_datagram_is_a_violation(sizes: tuple[int, int]) -> None:
    builder = valid_history()
    assert builder.probe_all(
        3, 3, a=builder.snapshot(dict.fromkeys("abc", 3), sizes_sent=[sizes])
    ).finding("a", "b", "c") == ("DatagramsFit", 3.0)


@pytest.mark.parametrize(
    "broken",
    [
        {"kept": [17, 0, 0]},
        {"kept": [0, 4, 0]},
        {"kept": [0, 0, 4]},
        {"beliefs": [12345, State.DEAD]},
    ],
)
def test_unbounded_tables_are_a_violation(broken: dict[str, Any]) -> None:
    builder = valid_history()
    assert builder.probe_all(3, 3, a=builder.snapshot(dict.fromkeys("abc", 3)) | broken).finding(
        "a", "b", "c"
    ) == ("MemoryBounded", 3.0)


def test_history_without_failure_detection_passes() -> None:
    builder = HistoryBuilder(detector="none")
    for name in "abc":
        builder.publish(name, 0.5)
    builder.probe_all(
        1, 1, **{name: builder.snapshot(dict.fromkeys("abc", 1), kept=None) for name in "abc"}
    )
    assert builder.check("a", "b", "c").finding is None
