"""Runs the scenarios of one command with their baselines, and writes the outputs."""

import gc
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from itertools import zip_longest
from pathlib import Path

from priomon_results.measure.summary import Summary
from priomon_results.store import Store, Tables
from priomon_sim.experiments.baselines import check_baseline, find_stored_run
from priomon_sim.experiments.outputs import save_inputs, write_outputs
from priomon_sim.host.garbage import gc_disabled
from priomon_sim.host.progress import print_notes
from priomon_sim.runner.building.replicas import count_values, require_replicas
from priomon_sim.runner.interfaces import Progress
from priomon_sim.runner.observers.basic import OnProbe, OnStart, Saving
from priomon_sim.runner.observers.replay import ReplayRecorder
from priomon_sim.runner.simulate import into, simulate
from priomon_sim.scenario.document import Scenario
lazy from priomon_sim.experiments.twin import Twin

LONG_RUN_VALUES = 500_000  # of all nodes; they take about 50 MB, which is worth the time to free

type ProgressDisplay = Callable[[Scenario], AbstractContextManager[Progress]]
# Stores a scenario's run, and returns its ID and summary. See `Saving` and `OnStart` for the rest.
type Execute = Callable[[Scenario, Summary | None, Callable[[], None]], tuple[int, Summary]]
type Workers = Callable[[Sequence[Scenario], Store], AbstractContextManager[Execute]]


@gc_disabled()
def run_all(
    scenarios: Sequence[Scenario],
    baselines: Sequence[Scenario],
    folder: Path,
    watch: ProgressDisplay,
    command: Sequence[str],
    workers: Workers | None = None,
    twin: Twin | None = None,
) -> list[Summary]:
    """Run the scenarios in order, and return their summaries.

    If a scenario has a baseline, the baseline runs first, unless the database already has a run of
    it from the same code version. All runs are stored in one database in `folder`, and plots and a
    report are written at the end. `workers` computes the runs in other processes. `twin` measures
    the traffic cut of the last run. Raises `PriomonError`.
    """
    for scenario, baseline in zip(scenarios, baselines, strict=False):
        check_baseline(scenario, baseline)
    save = partial(save_inputs, scenarios[0], folder)
    summaries: list[Summary] = []
    runs: list[int] = []
    with Store(folder / f"{scenarios[0].name}.db") as store:
        stored = [find_stored_run(baseline, store) for baseline in baselines]
        steps = list(zip_longest(scenarios, baselines, stored))
        missing: list[Scenario] = []
        for scenario, baseline, found in steps:
            missing += [baseline, scenario] if baseline and not found else [scenario]
        here = _execute_in_turn(store, watch, len(missing), twin)
        with workers(missing, store) if workers else nullcontext(here) as execute_next:
            for scenario, baseline, found in steps:
                baseline_summary = None
                if baseline is not None:
                    run, baseline_summary = found or execute_next(baseline, None, lambda: None)
                    runs.append(run)
                run, summary = execute_next(scenario, baseline_summary, save)
                runs.append(run)
                outputs = {
                    "database": str(store.path),
                    "report": str(folder / "report.html"),
                    "notes": list(store.run(run).notes),
                }
                summaries.append(summary | outputs)
        if _has_long_history(scenarios[-1]):
            gc.collect(1)  # frees the last run, so that the plots can use its memory

        def add_cut() -> None:
            entries = twin.measure(summaries[-1]) if twin else {}
            store.add_to_summary(runs[-1], entries)
            summaries[-1] |= entries

        write_outputs(store, runs, folder, command, None, add_cut)
    return summaries


def _has_long_history(scenario: Scenario) -> bool:
    return scenario.level == "replica" and scenario.nodes * count_values(scenario) > LONG_RUN_VALUES


def _execute_in_turn(
    store: Store, display: ProgressDisplay, runs: int, twin: Twin | None
) -> Execute:
    """Return a function that computes the next of `runs` runs here. `twin` observes the last."""

    def execute_next(
        scenario: Scenario, baseline: Summary | None, begun: Callable[[], None]
    ) -> tuple[int, Summary]:
        nonlocal runs
        runs -= 1
        with display(scenario) as progress:
            observers = [OnStart(begun), OnProbe(progress), ReplayRecorder()]
            observers += [Saving(baseline)] if baseline else []
            observers += [twin] if twin and not runs else []
            return simulate(scenario, into(store), observers)

    return execute_next


def record_replay(scenario: Scenario, progress: Progress, quiet: bool = True) -> bytes:
    """Run a scenario without storing it, and return its replay. Raises `PriomonError`."""

    def show_notes(scenario: Scenario, notes: Sequence[str]) -> Tables:
        print_notes(notes, quiet)
        return Tables()

    require_replicas(scenario)
    simulate(scenario, show_notes, [OnProbe(progress), recorder := ReplayRecorder()])
    return recorder.recording
