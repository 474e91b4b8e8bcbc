"""All checkers before one history, which a simulation tells while it runs and a live run when it is
over.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np

from priomon_core.config import DetectionSettings
from priomon_core.messages import Detour
from priomon_core.wire import Codec
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.generations import Generations
from priomon_sim.faults.actions import DegradeLinks, RestoreLinks, StartNode, StopNode
from priomon_sim.invariants.history import (
    UNKNOWN,
    Checker,
    ClusterInfo,
    FaultState,
    SentMessage,
    Snapshot,
    TableSizes,
    member_states,
)
from priomon_sim.invariants.rules import (
    BytesCounted,
    Converges,
    DatagramsFit,
    DeathsRefuted,
    HeldWasPublished,
    MemoryBounded,
    NobodyBuriedAlive,
    NoResurrection,
    SlowIsNotDead,
    VersionsGrow,
)
from priomon_sim.network.links import UNREACHABLE
from priomon_sim.runner.build import ClusterPlan, Simulation, build_simulation
from priomon_sim.scenario.document import Scenario

CHECKERS = (
    VersionsGrow,
    HeldWasPublished,
    NoResurrection,
    DeathsRefuted,
    SlowIsNotDead,
    NobodyBuriedAlive,
    BytesCounted,
    DatagramsFit,
    MemoryBounded,
)
ADAPTIVE_STRATEGIES = ("tree", "scuttlebutt")  # the ones with congestion control
PERIODS_AFTER_CONVERGENCE = 20  # periods for which a cluster is watched once it has converged
MAX_LOSS = 0.99  # where more is lost nobody can promise anything, and waiting longer would not help


@dataclass(frozen=True, slots=True)
class Violation:
    """What a checker objects to, `at` seconds of the run.

    If what is examined crashed, `checker` is the name of its exception.
    """

    checker: str
    at: float
    what: str

    def __str__(self) -> str:
        return f"{self.checker} at {self.at:g} s: {self.what}"


@dataclass(frozen=True, slots=True)
class CheckResult:
    """What became of a run: the first finding, None if all is well; when the cluster converged, in
    seconds after its last fault.
    """

    finding: Violation | None
    converged_after: float | None
    messages: int

    def __str__(self) -> str:
        if self.finding is not None:
            return str(self.finding)
        took = self.converged_after
        converged = (
            "it did not converge before its end"
            if took is None
            else f"all nodes agreed after {took:.1f} s of calm"
        )
        return f"ok: {self.messages:,} messages; {converged}"

    def to_dict(self) -> dict[str, Any]:
        """All of it as plain values, and as `verdict` in words."""
        return {**asdict(self), "verdict": str(self)}


class InvariantMonitor:
    """Shows the history of `cluster` to checkers of these `kinds` until one objects.

    `finding` is what that one said, None so far.
    """

    def __init__(self, cluster: ClusterInfo, kinds: Sequence[type[Checker]] = CHECKERS) -> None:
        self.violation: Violation | None = None
        self.messages = 0
        self._converges = Converges(cluster)
        self._checkers: list[Checker] = [*(kind(cluster) for kind in kinds), self._converges]
        self._listening = [
            checker
            for checker in self._checkers
            if type(checker).check_message is not Checker.check_message
        ]

    @property
    def converged_at(self) -> int | None:
        """When (ns) all agreed in the present calm, None before."""
        return self._converges.converged_at

    def check_message(self, sending: SentMessage) -> None:
        """Show a message."""
        self.messages += 1
        for checker in self._listening:
            self._hear(checker, checker.check_message(sending), sending.at)

    def check_snapshot(self, moment: Snapshot) -> None:
        """Show a moment."""
        for checker in self._checkers:
            self._hear(checker, checker.check_snapshot(moment), moment.now)

    def result(self) -> CheckResult:
        """What is known so far."""
        return CheckResult(self.violation, self._converges.convergence_seconds, self.messages)

    def _hear(self, checker: Checker, objections: Iterable[str], now: int) -> None:
        if self.violation is None and (what := next(iter(objections), None)) is not None:
            self.violation = Violation(type(checker).__name__, now / 1e9, what)


def cluster_info(
    plan: ClusterPlan, lives: Generations, detection: DetectionSettings
) -> ClusterInfo:
    """What stays as it is in a run of `plan`."""
    loss = baseline_loss(plan)
    is_only_slow = not loss and detection.detector == "swim" and _has_only_slow_lines(plan)
    return ClusterInfo(lives, plan.peers, plan.gossip, detection, loss, plan.overhead, is_only_slow)


def _has_only_slow_lines(plan: ClusterPlan) -> bool:
    """Return whether bandwidth is limited at some time, and crashes are the only other faults."""
    if plan.gossip.strategy not in ADAPTIVE_STRATEGIES or any(plan.nat_groups or ()):
        return False
    is_limited = plan.link.bandwidth is not None
    for _, action in plan.timeline.actions:
        if isinstance(action, DegradeLinks):
            usual = replace(action.model, bandwidth=plan.link.bandwidth, queue=plan.link.queue)
            if usual != plan.link:
                return False
            is_limited = True
        elif not isinstance(action, RestoreLinks | StartNode | StopNode):
            return False
    return is_limited


def baseline_loss(plan: ClusterPlan) -> float:
    """The share of datagrams that is lost without faults, over the longest path; single links may
    be worse.

    Below 1 in any case.
    """
    nodes = range(len(plan.peers))
    hops = 1
    if plan.hops is not None:
        hops = max(
            length for a in nodes for b in nodes if (length := plan.hops(a, b)) != UNREACHABLE
        )
    some = {0, 1, *(min(group) for group in plan.link.loss.groups if group)}
    worst = max(plan.link.loss.mean_loss(a, b) for a in some for b in some if a != b)
    return min(1.0 - (1.0 - worst) ** hops, MAX_LOSS)


def check_scenario(scenario: Scenario) -> CheckResult:
    """Run a scenario until a checker objects, or until it has converged after its last fault and
    stayed so for a while, or to its end.

    Raises `PriomonError` for a scenario that cannot be built.
    """
    world = build_simulation(scenario)
    examiner = InvariantMonitor(
        cluster_info(world.plan, world.driver.generations, world.driver.detection)
    )
    try:
        _run(world, examiner)
    except Exception as error:  # a crash of what is examined is a finding like any other
        last = traceback.extract_tb(error.__traceback__)[-1]
        what = f"{error} ({Path(last.filename).name}:{last.lineno}, {last.name})"
        examiner.violation = examiner.violation or Violation(
            type(error).__name__, world.driver.now / 1e9, what
        )
    return examiner.result()


def _run(world: Simulation, examiner: InvariantMonitor) -> None:
    scenario, driver = world.scenario, world.driver
    codec = Codec(scenario.name)

    def show(index: int, message: Any, now: int) -> None:
        encoded = (
            None
            if message.stream or isinstance(message, Detour)
            else len(codec.encode(message, driver.nodes[index].replica, now))
        )
        examiner.check_message(SentMessage(now, index, message.size, encoded))

    driver.on_send = show
    weather = FaultState(world.plan.timeline.actions, driver.generations, world.plan.nat_groups)
    while driver.now < scenario.duration and examiner.violation is None:
        driver.clock.run_to(min(driver.now + scenario.measure.every, scenario.duration))
        weather.advance_to(driver.now)
        examiner.check_snapshot(_moment(driver, weather))
        converged_at = examiner.converged_at
        if (
            weather.finished
            and converged_at is not None
            and driver.now - converged_at >= PERIODS_AFTER_CONVERGENCE * world.plan.gossip.period
        ):
            return


def _moment(driver: Driver, weather: FaultState) -> Snapshot:
    """What there is to see of a simulated cluster now."""
    origins = len(driver.generations.origins)
    held = np.full((origins, origins), UNKNOWN, np.int8)
    kept: list[TableSizes | None] = [None] * origins
    for index in np.flatnonzero(driver.running).tolist():
        slot, watch = driver.slots[index], driver.nodes[index].detection
        membership = None if watch is None else watch.membership
        beliefs = (
            ()
            if membership is None
            else (
                (driver.publications.find(key), one.state)
                for key, one in membership.peer_states.items()
            )
        )
        held[slot], strays = member_states(driver.versions[slot] > 0, beliefs)
        if membership is not None:
            kept[slot] = TableSizes(
                strays, membership.claims.count, len(membership.departed), len(membership.refused)
            )
    return Snapshot(
        now=driver.now,
        running=weather.running.copy(),
        started=weather.started,
        newest=np.array(driver.publications.newest, np.int64),
        versions=driver.versions.copy(),
        states=held,
        healthy_since=weather.healthy_since,
        fault_free_since=weather.fault_free_since,
        bytes_sent=driver.traffic.bytes_sent,
        table_sizes=kept,
    )
