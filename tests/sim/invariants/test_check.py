"""An examination says that a sound run is sound, and by which checker a broken one is found."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from priomon_core import messages
from priomon_core.filter import Publisher
from priomon_core.liveness import Membership
from priomon_core.messages import Call
from priomon_core.node import GossipNode
from priomon_core.replica import Replica
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.invariants.check import Violation, baseline_loss, check_scenario
from priomon_sim.runner.build import plan_cluster
from priomon_sim.scenario.document import Scenario, load

CHAOS = (
    "duration=700 s",
    (
        "detection={detector: swim, reconnect: 500 ms, suspicion: 1, longest_suspicion: 1, "
        "failures: 1, heartbeat: 1 s}"
    ),
    "faults=[{kind: crash, at: 5 s, nodes: 2, back_after: 10 s}, {kind: pause, at: 10 s, lasts: "
    "20 s, nodes: 2}, "
    "{kind: crash, at: 20 s, nodes: 1}]",
)


def test_a_sound_run(scenario: Callable[..., Scenario]) -> None:
    found = check_scenario(scenario(*CHAOS))
    assert found.finding is None
    assert found.converged_after is not None and 0 <= found.converged_after < 60
    assert found == check_scenario(scenario(*CHAOS))


def test_a_run_that_ends_amid_faults_is_not_asked_to_converge(
    scenario: Callable[..., Scenario],
) -> None:
    found = check_scenario(
        scenario("faults=[{kind: partition, at: 0 s, nodes: 50 %}]", "detection.detector=swim")
    )
    assert (found.finding, found.converged_after) == (None, None)


def test_a_run_without_detection(scenario: Callable[..., Scenario]) -> None:
    found = check_scenario(scenario("duration=30 s"))
    assert found.finding is None and found.converged_after is not None


def forget_somebody(self: GossipNode, now: int, wake: Any = GossipNode.wake) -> None:
    wake(self, now)
    self.replica.versions[1 if self.replica.own == 0 else 0] = 0


def overstate(self: Driver, index: int, announced: bool = False, stop: Any = Driver.stop) -> None:
    stop(self, index, announced)
    self.traffic.count_datagram(index, 1)


def understate(
    self: PublicationLog,
    slot: int,
    version: int,
    changes: Any,
    now: int,
    publish: Any = PublicationLog.publish,
) -> None:
    publish(self, slot, version, changes, now)
    self.newest[slot] = version - 1


def stumble(
    self: Publisher, values: Any, now: int, early: bool, select: Any = Publisher.select
) -> Any:
    return select(self, values, now, early) if now < 3_000_000_000 else 1 // 0


def weigh_nothing(self: Call, *arguments: Any, make: Any = Call.__init__, **named: Any) -> None:
    make(self, *arguments, **named)
    self.size = 6


BROKEN: dict[str, tuple[Any, str, Any]] = {
    "VersionsGrow": (GossipNode, "wake", forget_somebody),
    "HeldWasPublished": (PublicationLog, "publish", understate),
    "NoResurrection": (Replica, "_sift", lambda self: None),
    "DeathsRefuted": (Membership, "_defend", lambda self, claim, now: None),
    "Converges": (Membership, "accuse", lambda self, key, now, rule: False),
    "MemoryBounded": (Membership, "_drop", lambda self, key: None),
    "BytesCounted": (Driver, "stop", overstate),
    "DatagramsFit": (Call, "__init__", weigh_nothing),
    "ZeroDivisionError": (Publisher, "select", stumble),
    "claims": (messages, "claims_size", lambda claims: 0),  # what a node takes its claims to weigh
}


def examine_broken(path: Path, how: str, *settings: str) -> Violation | None:
    """What is found where a part of the protocol is broken; only plain Python lets us break it."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*BROKEN[how])
        return check_scenario(
            load(
                path,
                [
                    (name, value)
                    for name, _, value in (setting.partition("=") for setting in settings)
                ],
            )
        ).finding


@pytest.mark.parametrize("checker", [name for name in BROKEN if name != "claims"])
def test_a_broken_protocol_is_found(
    small: Path, in_plain_python: Callable[..., Violation | None], checker: str
) -> None:
    found = in_plain_python(examine_broken, small, checker, *CHAOS)
    assert found is not None
    assert found.checker == checker, str(found)
    assert found.at > 0 and found.what


def test_a_claim_too_many_does_not_fit(
    small: Path, in_plain_python: Callable[..., Violation | None]
) -> None:
    found = in_plain_python(examine_broken, small, "claims", *CHAOS, "gossip.datagram_limit=256 B")
    assert found is not None
    assert "that claims" in found.what


def test_the_usual_loss_is_that_of_the_longest_path(scenario: Callable[..., Scenario]) -> None:
    ring = "topology={kind: ring, role: underlay}"
    assert baseline_loss(plan_cluster(scenario("network.loss=10 %"))) == pytest.approx(0.1)
    assert baseline_loss(plan_cluster(scenario("network.loss=10 %", ring))) == pytest.approx(
        1 - 0.9**4
    )
    assert baseline_loss(plan_cluster(scenario("network.loss=0 %", ring))) == 0
    assert baseline_loss(plan_cluster(scenario("network.loss=100 %"))) < 1
