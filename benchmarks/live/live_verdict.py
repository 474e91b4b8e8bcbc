"""Counts how often the strict verdict accepts live runs of Compose's scenario.

Each live run is judged against simulations of that scenario, which should pass, and against
simulations of three wrong models, which should not. Run it on an idle machine:

    python -m benchmarks.live.live_verdict --runs 10
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

import click

from benchmarks.tables import format_table
from priomon_lab.orchestrator.local_agents import start_agents
from priomon_lab.orchestrator.validation import RANGE_SEEDS, play, simulate_range, simulate_twin
from priomon_lab.seeds import with_fixed_inputs
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.tolerances import compared_measures
from priomon_results.formatting import format_number
from priomon_results.measure.overload import is_overloaded
from priomon_results.schema import Run
from priomon_results.stats.quantiles import quartiles
from priomon_results.store import Store
from priomon_sim.scenario.document import Scenario, load

SCENARIO = Path(__file__).parents[2] / "scenarios/live-alarms.yaml"
CHANGED_MEASURES = ("critical latency p50", "traffic", "lag p99")
FIRST_SEED = 801  # do not tune the protocol or the tolerances on these
MODELS = {
    "the same scenario": {},
    "25% loss": {"network.loss": "25%"},
    "40% loss": {"network.loss": "40%"},
    "twice the latency": {"network.latency.low": "40 ms", "network.latency.high": "120 ms"},
}


def load_model(settings: dict[str, str], seed: int) -> Scenario:
    """Return the scenario with other settings, and with the workload and faults of a seed."""
    return with_fixed_inputs(load(SCENARIO, [*settings.items(), ("seed", str(seed))]))


def run_live(seed: int, store: Store) -> Run:
    """Run the scenario once on local agents."""
    scenario = load_model({}, seed)
    with start_agents(scenario) as agents:
        return store.run(play(scenario, agents, store, lambda now: None, Event(), strict=True)[0])


def simulate(settings: dict[str, str], live: Run, store: Store) -> list[Run]:
    """Return the simulations of a model with which `priomon lab cluster` would compare a run."""
    scenario = load_model(settings, live.seed)
    twin = simulate_twin(scenario, live.summary, None, store, lambda now: None)
    return simulate_range(scenario, live, twin, None, store, lambda now: None, RANGE_SEEDS)


def format_medians(runs: list[Run]) -> list[str]:
    """Return the medians of the measures that the wrong models are meant to change."""
    summaries = [run.summary for run in runs]
    measures = {each.label: each for each in compared_measures(summaries)}
    return [
        f"{format_number(quartiles([*map(each.read, summaries)]).median)} {each.unit}"
        for each in (measures[label] for label in CHANGED_MEASURES)
    ]


def judge(live: list[Run], ranges: list[list[Run]]) -> list[str]:
    """Return how many live runs pass against their simulations, and what was outside."""
    verdicts = [
        compare_groups(simulated, [run], strict=True)
        for run, simulated in zip(live, ranges, strict=True)
    ]
    outside = [[row.measure.label for row in rows if row.inside is False] for rows in verdicts]
    causes = Counter(label for labels in outside for label in labels).most_common()
    return [
        f"{outside.count([])} of {len(live)}",
        ", ".join(f"{label} ({count})" for label, count in causes),
    ]


@click.command(help=__doc__)
@click.option("--runs", default=10, show_default=True, help="Number of live runs.")
def main(runs: int) -> None:
    """Print a table with a row for the live runs, and one for each model."""
    with TemporaryDirectory() as folder, Store(Path(folder, "runs.db")) as store:
        live = [run_live(seed, store) for seed in range(FIRST_SEED, FIRST_SEED + runs)]
        rows = [["live", *format_medians(live), "", ""]]
        for name, settings in MODELS.items():
            ranges = [simulate(settings, run, store) for run in live]
            medians = format_medians([run for simulated in ranges for run in simulated])
            rows.append([f"simulated, {name}", *medians, *judge(live, ranges)])
    headings = ["Runs", *map(str.capitalize, CHANGED_MEASURES), "Live runs that pass", "Outside"]
    click.echo(format_table(headings, rows))
    overloaded = sum(is_overloaded(run.summary["timers"]) for run in live)
    click.echo(f"\nThe host was overloaded in {overloaded} of {runs} live runs.")


if __name__ == "__main__":
    main()
