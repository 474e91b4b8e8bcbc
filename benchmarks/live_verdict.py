"""Counts how often the strict verdict accepts live runs of Compose's scenario.

Each live run is judged against simulations of that scenario, which should pass, and against
simulations of three wrong models, which should not. Run it on an idle machine:

    python -m benchmarks.live_verdict --runs 10
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

import click

from benchmarks.tables import format_table
from priomon_lab.orchestrator.fleet import start_agents
from priomon_lab.orchestrator.validation import MAX_EXTRA_SEEDS, RANGE_SEEDS, execute_live
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.tolerances import compared_measures
from priomon_results.formatting import format_number
from priomon_results.measure.overload import is_overloaded
from priomon_results.schema import Run
from priomon_results.stats.quantiles import quartiles
from priomon_results.store import Store
from priomon_sim.runner.experiment import execute
from priomon_sim.scenario.document import load

SCENARIO = Path(__file__).parents[1] / "scenarios/live-alarms.yaml"
CHANGED_MEASURES = ("critical latency p50", "traffic", "detection time")
MODELS = {
    "the same scenario": {},
    "twice the latency": {"network.latency.low": "10 ms", "network.latency.high": "100 ms"},
    "no filter": {"filter": "none"},
    "twice the detection time": {"detection.suspicion": "10"},
}


def simulate(settings: dict[str, str], store: Store) -> list[Run]:
    """Simulate the widest range of seeds with which a live run is compared."""
    seeds = range(1, RANGE_SEEDS + MAX_EXTRA_SEEDS + 1)
    scenarios = [load(SCENARIO, [*settings.items(), ("seed", str(seed))]) for seed in seeds]
    return [store.run(execute(each, store, lambda now: None)[0]) for each in scenarios]


def run_live(store: Store) -> Run:
    """Run the scenario once on local agents."""
    scenario = load(SCENARIO)
    with start_agents(scenario) as agents:
        return store.run(execute_live(scenario, agents, store, lambda now: None, Event())[0])


def format_medians(runs: list[Run]) -> list[str]:
    """Return the medians of the measures that the wrong models are meant to change."""
    summaries = [run.summary for run in runs]
    measures = {each.label: each for each in compared_measures(summaries)}
    return [
        f"{format_number(quartiles([*map(each.read, summaries)]).median)} {each.unit}"
        for each in (measures[label] for label in CHANGED_MEASURES)
    ]


def judge(live: list[Run], model: list[Run]) -> list[str]:
    """Return how many live runs pass against a model, and the measures that were outside."""
    verdicts = [compare_groups(model, [run], strict=True) for run in live]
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
        live = [run_live(store) for _ in range(runs)]  # the store keeps only the last repetition
        rows = [["live", *format_medians(live), "", ""]]
        for name, settings in MODELS.items():
            model = simulate(settings, store)
            rows.append([f"simulated, {name}", *format_medians(model), *judge(live, model)])
    headings = ["Runs", *map(str.capitalize, CHANGED_MEASURES), "Live runs that pass", "Outside"]
    click.echo(format_table(headings, rows))
    overloaded = sum(is_overloaded(run.summary["timers"]) for run in live)
    click.echo(f"\nThe host was overloaded in {overloaded} of {runs} live runs.")


if __name__ == "__main__":
    main()
