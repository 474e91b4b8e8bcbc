"""Tests that a correct run passes, and that each planted bug trips the right checker."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from priomon_core.failure.liveness import Membership
from priomon_core.filter import Publisher
from priomon_core.node import GossipNode
from priomon_core.state import messages
from priomon_core.state.messages import Call
from priomon_core.state.replica import Replica
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.invariants.check import Violation, baseline_loss, check_scenario
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import Scenario, load

CHAOS = (
    "duration=700 s",
    "detection={detector: swim, reconnect: 500 ms, suspicion: 1, longest_suspicion: 1}",
    "faults=[{kind: crash, at: 5 s, nodes: 2, back_after: 10 s}, {kind: pause, at: 10 s, lasts: "
    "20 s, nodes: 2}, "
    "{kind: crash, at: 20 s, nodes: 1}]",
)


def test_correct_run_passes(scenario: Callable[..., Scenario]) -> None:
    found = check_scenario(scenario(*CHAOS))
    assert found.finding is None
    assert found.converged_after is not None and 0 <= found.converged_after < 60
    assert found == check_scenario(scenario(*CHAOS))


def test_run_that_ends_during_a_fault_need_not_converge(
    scenario: Callable[..., Scenario],
) -> None:
    found = check_scenario(
        scenario("faults=[{kind: partition, at: 0 s, nodes: 50 %}]", "detection.detector=swim")
    )
    assert (found.finding, found.converged_after) == (None, None)


def test_run_without_a_detector_passes(scenario: Callable[..., Scenario]) -> None:
    found = check_scenario(scenario("duration=30 s"))
    assert found.finding is None and found.converged_after is not None


def wake_and_forget_a_node(self: GossipNode, now: int, wake: Any = GossipNode.wake) -> None:
    wake(self, now)
    self.replica.versions[1 if self.replica.own == 0 else 0] = 0


def stop_and_count_an_extra_byte(
    self: Driver, index: int, announced: bool = False, stop: Any = Driver.stop
) -> None:
    stop(self, index, announced)
    self.traffic.count_datagram(index, 1)


def publish_without_recording(
    self: PublicationLog,
    slot: int,
    version: int,
    changes: Any,
    now: int,
    publish: Any = PublicationLog.publish,
) -> None:
    publish(self, slot, version, changes, now)
    self.newest[slot] = version - 1


def select_and_crash(
    self: Publisher, values: Any, now: int, early: bool, select: Any = Publisher.select
) -> Any:
    return select(self, values, now, early) if now < 3_000_000_000 else 1 // 0


def init_with_wrong_size(
    self: Call, *arguments: Any, make: Any = Call.__init__, **named: Any
) -> None:
    make(self, *arguments, **named)
    self.size = 6


BUGS: dict[str, tuple[Any, str, Any]] = {
    "VersionsGrow": (GossipNode, "wake", wake_and_forget_a_node),
    "HeldWasPublished": (PublicationLog, "publish", publish_without_recording),
    "NoResurrection": (Replica, "_drop_obsolete", lambda self: None),
    "DeathsRefuted": (Membership, "_refute", lambda self, claim, now: None),
    "Converges": (Membership, "suspect", lambda *_, **__: False),
    "MemoryBounded": (Membership, "_drop", lambda self, key: None),
    "BytesCounted": (Driver, "stop", stop_and_count_an_extra_byte),
    "DatagramsFit": (Call, "__init__", init_with_wrong_size),
    "ZeroDivisionError": (Publisher, "select", select_and_crash),
    "claims": (messages, "claims_size", lambda claims: 0),
}


def check_with_bug(path: Path, bug: str, *settings: str) -> Violation | None:
    """Return the violation that a planted bug causes. Only uncompiled code can be patched."""
    overrides = [tuple(setting.split("=", 1)) for setting in settings]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*BUGS[bug])
        return check_scenario(load(path, overrides)).finding


@pytest.mark.verify
@pytest.mark.parametrize("checker", [name for name in BUGS if name != "claims"])
def test_invariant_checkers_find_an_injected_bug(
    small: Path, in_plain_python: Callable[..., Violation | None], checker: str
) -> None:
    # Without refutations, some seeds kill a healthy node first, which another checker reports.
    seed = ["seed=1"] if checker == "DeathsRefuted" else []
    found = in_plain_python(check_with_bug, small, checker, *CHAOS, *seed)
    assert found is not None
    assert found.checker == checker, str(found)
    assert found.at > 0 and found.what


def test_invariant_checkers_find_a_wrong_size_for_piggybacked_claims(
    small: Path, in_plain_python: Callable[..., Violation | None]
) -> None:
    found = in_plain_python(check_with_bug, small, "claims", *CHAOS, "gossip.datagram_limit=256 B")
    assert found is not None
    assert "that claims" in found.what


def test_baseline_packet_loss_is_computed_over_the_longest_path(
    scenario: Callable[..., Scenario],
) -> None:
    ring = "topology={kind: ring, role: underlay}"
    assert baseline_loss(plan_cluster(scenario("network.loss=10 %"))) == pytest.approx(0.1)
    assert baseline_loss(plan_cluster(scenario("network.loss=10 %", ring))) == pytest.approx(
        1 - 0.9**4
    )
    assert baseline_loss(plan_cluster(scenario("network.loss=0 %", ring))) == 0
    assert baseline_loss(plan_cluster(scenario("network.loss=100 %"))) < 1
