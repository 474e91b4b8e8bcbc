"""The verb `tune`: searches for settings that meet goals at the least cost."""

from __future__ import annotations

import math
import time
from contextlib import closing
from pathlib import Path

import click

from priomon_sim.cli.options import (
    SCENARIO_ARGUMENT,
    SET_OPTION,
    count_workers,
    current_command,
    make_folder,
    parse_overrides,
    parse_seed_range,
    start_workers,
    sweep_options,
)

EXIT_GOALS_MISSED = 3  # exit code
DEFAULT_SEED_COUNT = 3


def _duration(context: click.Context, parameter: click.Parameter, value: str | None) -> float:
    """Seconds, infinitely many if nothing was given."""
    from priomon_core.config import SECOND
    from priomon_core.errors import SettingError
    from priomon_sim.scenario.units import POSITIVE_DURATION

    try:
        return math.inf if value is None else POSITIVE_DURATION.parse(value) / SECOND
    except SettingError as error:
        raise click.BadParameter(str(error)) from None


@click.command()
@SCENARIO_ARGUMENT
@SET_OPTION
@click.option(
    "--goal",
    "goals",
    multiple=True,
    required=True,
    metavar="GOALS",
    help="What has to hold, such as 'lag_p99 <= 3 s'. May be repeated.",
)
@click.option(
    "--minimise",
    default="bytes",
    show_default=True,
    metavar="MEASURE",
    help="What is to be as small as the goals allow.",
)
@click.option(
    "--keep",
    "kept",
    multiple=True,
    metavar="AXIS",
    help="An axis that is not searched, such as strategy. May be repeated.",
)
@click.option(
    "--trials",
    type=click.IntRange(min=1),
    default=48,
    show_default=True,
    help="How many candidates are tried.",
)
@click.option(
    "--seeds",
    metavar="FIRST..LAST",
    help=f"Seeds of the best candidates. [default: {DEFAULT_SEED_COUNT}, from the scenario's on]",
)
@click.option(
    "--sampler",
    type=click.Choice(["tpe", "latin"]),
    help="Where candidates come from. [default: tpe if Optuna is installed, else latin]",
)
@click.option(
    "--time-limit",
    metavar="TIME",
    callback=_duration,
    help="Try nothing new after this wall time, such as 10min. [default: none]",
)
@sweep_options
@click.pass_context
def tune(
    context: click.Context,
    scenario: Path,
    overrides: tuple[str, ...],
    goals: tuple[str, ...],
    minimise: str,
    kept: tuple[str, ...],
    trials: int,
    seeds: str | None,
    sampler: str | None,
    time_limit: float,
    on: str,
    jobs: int | None,
    output: Path | None,
    as_json: bool,
    quiet: bool,
) -> None:
    """Search for settings of SCENARIO that meet all goals and cost least.

    Shows the frontier, and writes the chosen settings as a scenario and as a settings file of
    agents. Every trial is stored at once: after an interruption the same command goes on.

    \b
    python -m priomon_sim tune scenarios/quick.yaml --goal 'lag_p99 <= 3 s, error_max <= 1 bound' --minimise bytes
    python -m priomon_sim tune scenarios/quick.yaml --goal 'bytes <= 300 B/s' --minimise lag_p99 --keep strategy

    Exit codes: 0 done, 1 it could not go on, 2 usage or a bad scenario, 3 done but no trial met all
    goals, 130 interrupted.
    """
    began = time.monotonic()
    start_workers(on)
    from priomon_results.store import Store
    from priomon_sim.cli.tables import print_findings
    from priomon_sim.runner.pools import make_pool
    from priomon_sim.runner.progress import sweep_progress
    from priomon_sim.sweeps.resume import explain_restart
    from priomon_sim.tune.report import TuningResult
    from priomon_sim.tune.samplers import propose_candidates
    from priomon_sim.tune.search import load_problem, search

    posed = load_problem(
        scenario,
        parse_overrides(overrides),
        goals,
        minimise,
        kept,
        DEFAULT_SEED_COUNT if seeds is None else parse_seed_range(seeds),
    )
    own = posed.plan.scenario
    folder = output or Path("results") / own.name
    make_folder(folder)
    with (
        Store(folder / f"{own.name}-tune.db") as store,
        closing(make_pool(posed.plan.base, on, count_workers(on, jobs))) as pool,
        sweep_progress(own.name, quiet) as progress,
    ):
        if not quiet and (reason := explain_restart(posed.plan, store)):
            click.echo(f"note: {reason}", err=True)
        ranked, runs = search(
            posed,
            lambda scores: propose_candidates(sampler, posed.space, trials, own.seed, scores),
            *(store, pool, progress),
            more=lambda: time.monotonic() - began < time_limit,
        )
    found = TuningResult(posed, ranked, current_command())
    files = found.write(folder)
    if as_json or not quiet:
        told = found.findings(runs, files)
        print_findings(
            told._replace(document=told.document | {"database": str(store.path)}), as_json
        )
    if not found.best.feasible:
        click.echo(found.describe_misses(), err=True)
        context.exit(EXIT_GOALS_MISSED)
