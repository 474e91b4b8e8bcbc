"""Runs scenarios with real agents and then simulates the same, into one store, and compares the
two.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from threading import Event

from priomon_core.config import SECOND
from priomon_lab.orchestrator.agents import Member
from priomon_lab.orchestrator.live import LiveRun, check_live_scenario
from priomon_results.compare import Comparison, compare_stores
from priomon_results.measure.summary import Summary
from priomon_results.schema import Status
from priomon_results.store import Store
from priomon_sim.runner.build import Series, plan_cluster
from priomon_sim.runner.experiment import (
    InterruptedRunError,
    Progress,
    execute,
    run_header,
    write_outputs,
    write_scenario,
)
from priomon_sim.runner.replay import ReplayRecorder
from priomon_sim.scenario.document import Scenario

# Provides those of one run.
AgentProvider = Callable[[Scenario], AbstractContextManager[Sequence[Member]]]
# (scenario, "live" or "simulated").
ProgressReporter = Callable[[Scenario, str], AbstractContextManager[Progress]]


def expand_seeds(scenario: Scenario) -> list[Scenario]:
    """Return the scenario once per seed if its `sweep` asks only for several seeds, and otherwise
    once.
    """
    if scenario.sweep is None or scenario.sweep.paths():
        return [scenario]
    return [
        scenario.model_copy(update={"seed": scenario.seed + offset})
        for offset in range(scenario.sweep.seeds)
    ]


def validate(
    scenarios: Sequence[Scenario],
    agents: AgentProvider,
    folder: Path,
    watch: ProgressReporter,
    stop: Event,
    command: Sequence[str],
    begun: Callable[[LiveRun], None] = lambda run: None,
) -> tuple[list[tuple[Summary, Summary]], Comparison]:
    """Run each scenario live and simulated; returns both summaries of each, and the comparison of
    all.

    `begun` gets every live run before it starts. Rows go to one store in `folder`, where a report
    of the last live run and pictures of the comparison are drawn at the end. Raises `PriomonError`,
    and `InterruptedRunError` on Ctrl-C or when `stop` is set.
    """
    for scenario in scenarios:
        check_live_scenario(scenario)
        plan_cluster(scenario)  # a trace that is missing is better told before agents are started
    write_scenario(scenarios[0], folder / "scenario.yaml")
    database = folder / f"{scenarios[0].name}.db"
    pairs = []
    with Store(database) as store:
        for scenario in scenarios:
            with agents(scenario) as members, watch(scenario, "live") as progress:
                number, live, series = execute_live(scenario, members, store, progress, stop, begun)
            with watch(scenario, "simulated") as progress:
                simulated = _after_the_same_start(scenario, live)
                twin_number, twin = execute(
                    simulated,
                    store,
                    progress,
                    series=series,
                    witness=ReplayRecorder(),
                    known_as=scenario,
                )
            pairs.append((live, twin))
        write_outputs(store, [twin_number, number], folder, command)
    return pairs, compare_stores(database, None, (), folder / "compare")


def _after_the_same_start(scenario: Scenario, live: Summary) -> Scenario:
    """A scenario whose figures leave out as much of the start as those of the live run do, or they
    could not be compared.
    """
    start = live["start_up"]
    after = 0 if start is None else round(start["seconds"] * SECOND)
    return scenario.model_copy(
        update={"measure": scenario.measure.model_copy(update={"after": after})}
    )


def execute_live(
    scenario: Scenario,
    members: Sequence[Member],
    store: Store,
    progress: Progress,
    stop: Event,
    begun: Callable[[LiveRun], None] = lambda run: None,
) -> tuple[int, Summary, Series | None]:
    """Run a scenario by real agents to its end; arguments and errors are as in `validate`.

    Returns the id of the stored run, its summary, and what nodes measured if the scenario names no
    workload.
    """
    began = time.monotonic()
    plan = plan_cluster(scenario)
    with store.begin(run_header(scenario, "live", plan.notes)) as writer:
        run = LiveRun(scenario, plan, members, writer, progress)
        begun(run)
        try:
            run.run(stop)
            status: Status = "interrupted" if stop.is_set() else "complete"
        except KeyboardInterrupt:
            status = "interrupted"
        run.write_final_tables()
        summary = run.summary()
        seconds = summary["wall_seconds"] = time.monotonic() - began
        writer.finish(
            status,
            wall_seconds=seconds,
            virtual_seconds=summary["virtual_seconds"],
            trace_hash="",
            summary=summary,
        )
        if status == "interrupted":
            raise InterruptedRunError(
                f"{scenario.name}: interrupted at {run.now / 1e9:g} s of "
                f"{scenario.duration / 1e9:g} s; "
                f"what was observed is kept in {store.path} as run {writer.run}, "
                "marked as interrupted"
            )
    return writer.run, summary, run.traces.measured_series() if plan.series is None else None
