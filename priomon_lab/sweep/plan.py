"""Turns the plan of a sweep into that of a live sweep, and checks that real nodes can run it."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from threading import Event
from typing import Any

from priomon_core.errors import PriomonError, SettingError
from priomon_lab.kernel.layout import Layout
from priomon_lab.orchestrator.agents import LogLine
from priomon_lab.orchestrator.local_agents import SMALLEST_BURST, check_size, needs_burst
from priomon_lab.orchestrator.pool import AgentPool, Overrides
from priomon_lab.orchestrator.slowdown import check_slowdown
from priomon_lab.orchestrator.supported import check_live_scenario
from priomon_lab.sockets.validation import check_socket_scenario
from priomon_results.sweep.store import LIVE, MODE, SIMULATED
from priomon_sim.runner.building.lean import plan_lean_cluster
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import Scenario
from priomon_sim.sweeps.plan import BaseScenario, Plan, Point, load_plan


@dataclass(frozen=True, slots=True)
class Placement:
    """The place of the real nodes: the agents of a `pool`, or else processes on this machine.

    `slowdown` is no part of its name, so a sweep can resume with another factor.
    """

    pool: AgentPool | None = None
    kernel: bool = False
    slowdown: int = 1

    @property
    def is_real(self) -> bool:
        """Whether the nodes use the real network between them."""
        return self.pool is not None and self.pool.real

    def __str__(self) -> str:
        hosts = ", ".join(sorted(map(str, self.pool.hosts))) if self.pool else "this machine"
        network = "kernel" if self.kernel else "real" if self.is_real else "emulated"
        return f"{hosts} ({network} network)"

    def check(self, scenario: Scenario) -> None:
        """Raise `PriomonError` unless the scenario can run here."""
        check_slowdown(self.slowdown, scenario, self.is_real)
        if scenario.level != "replica" and self.pool is None:
            check_socket_scenario(scenario, self.kernel)
            plan_lean_cluster(scenario)
            return
        if self.pool is None:
            check_size(scenario)
        check_live_scenario(scenario, self.kernel, self.is_real)
        cluster = plan_cluster(scenario)
        if self.kernel:
            Layout(cluster).check_rates(self.slowdown)


class _BaseWithModes(BaseScenario):
    """A scenario whose points also have a mode, which is not a setting."""

    def variant(self, values: Mapping[str, Any], seed: int) -> Scenario:
        return super().variant({path: values[path] for path in values if path != MODE}, seed)


def load_live_plan(path: Path, overrides: Overrides, placement: Placement, log: LogLine) -> Plan:
    """Plan a live sweep, and wait for the agents of its largest point. Raises `PriomonError`."""
    plan = load_plan(path, overrides)
    if placement.pool is not None:
        _check_settings(plan, overrides, placement.pool)
    scenarios = _check_points(plan, placement)
    fitted = overrides
    if placement.pool is not None:
        fitted = _fit_to_agents(placement.pool, plan, path, overrides, log)
    elif placement.kernel and any(map(needs_burst, scenarios)):
        log(f"note: tc needs a burst, so all runs use {'='.join(SMALLEST_BURST)}")
        fitted = [*overrides, SMALLEST_BURST]
    if fitted != overrides:
        plan = load_plan(path, fitted)
        _check_points(plan, placement)
    for key in ("goal", "time_limit"):
        if plan.scenario.sweep and key in plan.scenario.sweep.model_fields_set:
            log(f"note: sweep.{key} has no effect on a live sweep")
    return replace(
        plan,
        base=_BaseWithModes(plan.base.source, plan.base.folder),
        paths=[*plan.paths, MODE],
        points=[*_pair_points(plan.points)],
        testbed=str(placement),
    )


def find_largest(plan: Plan) -> Scenario:
    """Return the scenario of a point with the most nodes."""
    scenarios = (plan.base.variant(point.values, plan.scenario.seed) for point in plan.points)
    return max(scenarios, key=lambda scenario: scenario.nodes)


def _pair_points(points: Sequence[Point]) -> Iterator[Point]:
    """Yield each point as a live one, and then as its twin, which has the next number."""
    for point in points:
        for mode, offset in ((LIVE, -1), (SIMULATED, 0)):
            yield replace(
                point,
                number=2 * point.number + offset,
                values=point.values | {MODE: mode},
                baseline=point.baseline and 2 * point.baseline + offset,
            )


def _check_settings(plan: Plan, overrides: Overrides, pool: AgentPool) -> None:
    """Raise `SettingError` if the sweep sets something that the running agents decide."""
    pool.check_settings([*plan.paths, *dict(overrides)])
    if "gossip.sealed" in plan.paths:
        raise SettingError(
            "the sweep varies gossip.sealed, but running agents encrypt if they have a key; "
            "remove this setting from the sweep, or remove --agents"
        )


def _check_points(plan: Plan, placement: Placement) -> list[Scenario]:
    """Return the scenario of every point. Raises `SettingError` with the problems of all."""
    scenarios = []
    refused: dict[str, list[Point]] = defaultdict(list)  # by the reason
    for point in plan.points:
        try:
            scenarios.append(plan.base.variant(point.values, plan.scenario.seed))
            placement.check(scenarios[-1])
        except PriomonError as error:
            refused[str(error)].append(point)
    lines = []
    for reason, (first, *others) in refused.items():
        more = f", and {len(others):,} more" if others else ""
        lines.append(
            f"{reason} (in the {'baseline' if first.is_baseline else 'point'} {first}{more})"
        )
    if lines:
        raise SettingError("\n".join(lines))
    return scenarios


def _fit_to_agents(
    pool: AgentPool, plan: Plan, path: Path, overrides: Overrides, log: LogLine
) -> Overrides:
    """Add the agents' encryption to `overrides`, and their number unless the sweep varies that."""
    varies_size = "nodes" in plan.paths or bool(plan.scenario.groups)
    if varies_size and pool.uses_all:
        cause = "the groups' counts decide" if plan.scenario.groups else "the sweep varies nodes"
        raise SettingError(f"--all-agents has no effect, because {cause}; omit it")
    count = find_largest(plan).nodes if varies_size else pool.wanted(plan.scenario, overrides)
    log(f"waiting for {count or 'all'} agents")
    fitted = pool.wait(count, Event(), log).fit(path, overrides, trusted=True)
    return [
        pair for pair in fitted if pair in overrides or not (varies_size and pair[0] == "nodes")
    ]
