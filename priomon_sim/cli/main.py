"""The command line: `python -m priomon_sim SCENARIO` runs a scenario; verbs look at what runs have
stored.

Verbs import what they need when they are called, so that `--help` answers at once.
"""

from __future__ import annotations

import atexit
import gc
import json
import os
import sys
import warnings
from collections.abc import Sequence
from dataclasses import asdict
from difflib import get_close_matches
from math import ceil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from priomon_core import __version__
from priomon_core.errors import PriomonError
from priomon_sim.cli.compare import compare
from priomon_sim.cli.fuzz import check, fuzz
from priomon_sim.cli.incidents import incidents
from priomon_sim.cli.install import SimulatorGroup, compile_
from priomon_sim.cli.options import (
    DATABASE_ARGUMENT,
    JSON_OPTION,
    OUTPUT_OPTION,
    QUIET_OPTION,
    SCENARIO_ARGUMENT,
    SET_OPTION,
    figure_options,
    make_folder,
    parse_overrides,
    parse_seed_range,
)
from priomon_sim.cli.play import play
from priomon_sim.cli.sweep import points, saving, sweep, sweep_plot, tournament
from priomon_sim.cli.tune import tune
from priomon_sim.cli.why import why

if TYPE_CHECKING:
    from priomon_sim.scenario.document import Scenario

EXIT_FAILED, EXIT_USAGE, EXIT_INTERRUPTED = 1, 2, 130
EXIT_CODES = {  # by name, so that no module is imported for an error that did not happen
    "CompareError": EXIT_USAGE,
    "CodeMismatchError": EXIT_USAGE,
    "ScenarioError": EXIT_USAGE,
    "SettingError": EXIT_USAGE,
    "SweepError": EXIT_USAGE,
    "TopologyError": EXIT_USAGE,
    "SamplerError": EXIT_USAGE,
    "TraceError": EXIT_USAGE,
    "InterruptedRunError": EXIT_INTERRUPTED,
}


class MainGroup(SimulatorGroup):
    """A group of verbs in which a first word that is no verb means `run` that scenario."""

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Put `run` before what is neither a verb nor an option of the group.

        Raises `click.UsageError` for a verb with a typing error.
        """
        typed = args[0] if args else ""
        is_name = (
            typed
            and typed not in self.commands
            and not Path(typed).suffix
            and not Path(typed).exists()
        )
        if is_name and (meant := get_close_matches(typed, self.commands, 1)):
            raise click.UsageError(
                f"{typed!r} is neither a verb nor a scenario; did you mean {meant[0]}?", context
            )
        if (
            args
            and args[0] not in self.commands
            and args[0] not in ("--help", "--version", "--debug")
        ):
            args.insert(0, "run")
        return super().parse_args(context, args)

    def invoke(self, context: click.Context) -> Any:
        """Tell errors of ours in one line and with their exit code; a traceback is for `--debug`."""
        # Starting more takes numpy longer than they save.
        os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
        warnings.showwarning = lambda message, *_: click.echo(f"warning: {message}", err=True)
        try:
            return super().invoke(context)
        except BrokenPipeError:
            # The reader, such as `head`, has seen enough; click ends the program in silence.
            raise
        except (PriomonError, OSError) as error:
            if context.params["debug"]:
                raise
            told = (
                str(error)
                if isinstance(error, PriomonError)
                else f"{error}; check the file or pipe that this command reads or writes"
            )
            click.echo(told if "\n" in told else f"error: {told}", err=True)
            context.exit(EXIT_CODES.get(type(error).__name__, EXIT_FAILED))
        except MemoryError:
            click.echo(
                (
                    "error: out of memory; use fewer nodes or a shorter duration (`validate` "
                    "estimates what a run needs)"
                ),
                err=True,
            )
            context.exit(EXIT_FAILED)
        except KeyboardInterrupt:
            click.echo("interrupted", err=True)
            context.exit(EXIT_INTERRUPTED)


RUN_OPTION = click.option(
    "--run",
    "number",
    type=int,
    help="Id of a run in the store, as `show` lists them. [default: the latest complete one]",
)

RUNS_OPTION = click.option(
    "--run",
    "numbers",
    type=int,
    multiple=True,
    help="Id of a run; repeated: compare them. [default: the latest complete one]",
)


@click.group(
    cls=MainGroup,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)
@click.version_option(__version__, prog_name="priomon")
@click.option("--debug", is_flag=True, help="Show the traceback of an error.")
def main(debug: bool) -> None:
    """Simulate clusters of up to thousands of machines.

    \b
    python -m priomon_sim scenarios/quick.yaml           run a scenario, results in results/quick/
    python -m priomon_sim scenarios/quick.yaml --seeds 1..5 --set gossip.fanout=2
    python -m priomon_sim show results/quick/quick.db    list the runs in a store

    A first word that is no verb is a scenario to run. Exit codes: 0 done, 1 failed, 2 usage or a
    bad scenario, 130 interrupted.
    """
    # Else Python takes a large world apart before it ends, which takes seconds.
    atexit.register(gc.freeze)


@main.command()
@SCENARIO_ARGUMENT
@SET_OPTION
@click.option(
    "--seed", type=click.IntRange(min=0), help="Seed of the run. [default: the scenario's]"
)
@click.option(
    "--seeds", metavar="FIRST..LAST", help="Run once for each seed of a range, such as 1..5."
)
@click.option(
    "--baseline",
    type=click.Path(path_type=Path),
    help="Compare bytes, lag and error with this scenario, which runs first unless stored.",
)
@OUTPUT_OPTION
@click.option("--details", is_flag=True, help="Print all measures instead of the short summary.")
@JSON_OPTION
@QUIET_OPTION
def run(
    scenario: Path,
    overrides: tuple[str, ...],
    seed: int | None,
    seeds: str | None,
    baseline: Path | None,
    output: Path | None,
    as_json: bool,
    quiet: bool,
    details: bool = False,
) -> None:
    """Run SCENARIO (the default verb): rows into a store, plots, a report, and a summary on the
    screen.

    \b
    python -m priomon_sim scenarios/loss20.yaml
    python -m priomon_sim run scenarios/loss20.yaml --baseline scenarios/baseline-demon.yaml
    """
    if seed is not None and seeds is not None:
        raise click.UsageError("--seed and --seeds exclude each other")
    chosen = load_scenarios(
        scenario, overrides if seed is None else (*overrides, f"seed={seed}"), seeds
    )
    baselines = (
        [] if baseline is None else [_load(baseline, [("seed", str(one.seed))]) for one in chosen]
    )
    folder = output or Path("results") / chosen[0].name
    make_folder(folder)

    from priomon_sim.runner.experiment import run_all
    from priomon_sim.runner.progress import run_progress

    again = [str(folder / "scenario.yaml"), *(["--seeds", seeds] if seeds else [])]
    command = ["python", "-m", "priomon_sim", *(sys.argv[1:] if baselines else again)]
    summaries = run_all(chosen, baselines, folder, lambda one: run_progress(one, quiet), command)
    if as_json:
        click.echo(
            json.dumps(summaries[0] if seeds is None else {"runs": summaries}, allow_nan=False)
        )
    elif not quiet:
        from priomon_sim.cli.tables import print_details, print_overview

        if details:
            print_details(summaries)
        else:
            print_overview(summaries)
        click.echo(f"report: {summaries[0]['report']}")


@main.command()
@SCENARIO_ARGUMENT
@SET_OPTION
def validate(scenario: Path, overrides: tuple[str, ...]) -> None:
    """Check SCENARIO and what it refers to (graph, trace) without running it."""
    from priomon_sim.runner.build import available_memory, plan_cluster

    checked = _load(scenario, parse_overrides(overrides))
    plan = plan_cluster(checked)
    size = f"{checked.nodes:,} nodes, {plan.graph.edge_count:,} edges, {checked.duration / 1e9:g} s"
    click.echo(
        f"{scenario}: ok: {size}, {ceil(plan.peak_memory / 1e6):,} MB of memory, "
        f"hash {checked.hash}"
    )
    if plan.peak_memory > (left := available_memory()):
        click.echo(
            f"note: it cannot run here: this machine has {left / 1e6:,.0f} MB of memory left"
        )
    for note in plan.notes:
        click.echo(f"note: {note}")


@main.command()
@DATABASE_ARGUMENT
@JSON_OPTION
def show(database: Path, as_json: bool) -> None:
    """List the runs in a store."""
    from priomon_results.store import Store
    from priomon_sim.cli.tables import print_runs

    with Store(database, readonly=True) as store:
        runs = store.runs()
    if as_json:
        click.echo(json.dumps([asdict(run) for run in runs]))
    else:
        print_runs(runs)


@main.command()
@DATABASE_ARGUMENT
@RUNS_OPTION
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Folder of the pictures. [default: plots beside the store]",
)
@figure_options
def plot(database: Path, numbers: tuple[int, ...], output: Path | None, **how: Any) -> None:
    """Draw the plots of stored runs as PNG and SVG, or for a paper.

    \b
    python -m priomon_sim plot results/quick/quick.db --width "85 mm" --no-title
    """
    from priomon_results.plots.run import draw_all
    from priomon_results.store import Store

    folder = output or database.parent / "plots"
    make_folder(folder)
    with Store(database, readonly=True) as store:
        for picture in draw_all(store, numbers or [store.run().id], folder, **how):
            click.echo(picture)


@main.command()
@DATABASE_ARGUMENT
@RUNS_OPTION
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Folder of the report. [default: the store's]",
)
def report(database: Path, numbers: tuple[int, ...], output: Path | None) -> None:
    """Draw the plots of stored runs and write their report, one self-contained HTML file."""
    from priomon_results.store import Store
    from priomon_sim.runner.experiment import write_outputs

    folder = output or database.parent
    make_folder(folder)
    with Store(database, readonly=True) as store:
        click.echo(
            write_outputs(
                store,
                numbers or [store.run().id],
                folder,
                ["python", "-m", "priomon_sim", *sys.argv[1:]],
            )
        )


@main.command()
@DATABASE_ARGUMENT
@click.argument("table")
@RUN_OPTION
@click.option(
    "--format",
    "form",
    type=click.Choice(["csv", "json", "parquet"]),
    default="csv",
    show_default=True,
    help="Format of the rows.",
)
@click.option("-o", "--output", default="-", show_default="standard output", help="File to write.")
def export(database: Path, table: str, number: int | None, form: Any, output: str) -> None:
    """Write a TABLE of a run as CSV, JSON or Parquet.

    \b
    python -m priomon_sim export results/loss20/loss20.db sample -o sample.csv
    """
    from priomon_results.files import export_table as write
    from priomon_results.store import Store

    with Store(database, readonly=True) as store:
        rows = write(store, store.run(number).id, table, form, output)
    if output != "-":
        click.echo(f"{rows} rows in {output}", err=True)


for verb in (
    compare,
    sweep,
    points,
    sweep_plot,
    tournament,
    tune,
    saving,
    check,
    fuzz,
    incidents,
    why,
    play,
    compile_,
):
    main.add_command(verb)


@main.command()
def schema() -> None:
    """Print the JSON Schema of a scenario file, for editors."""
    from priomon_sim.scenario.document import schema as describe

    click.echo(json.dumps(describe(), indent=2))


@main.group()
def bench() -> None:
    """Measure how fast the simulator is."""


NODES_OPTION = click.option(
    "--nodes", type=click.IntRange(min=2), default=1000, show_default=True, help="Number of nodes."
)
SECONDS_OPTION = click.option(
    "--seconds", type=click.IntRange(min=1), default=60, show_default=True, help="Virtual time."
)
LOSS_OPTION = click.option(
    "--loss",
    type=click.FloatRange(0, 1),
    default=0.2,
    show_default=True,
    help="Share of datagrams that are lost.",
)


@bench.command()
@NODES_OPTION
@SECONDS_OPTION
@LOSS_OPTION
@JSON_OPTION
def exchange(as_json: bool, **size: Any) -> None:
    """Time bare exchanges: every node publishes in every round, nothing is filtered, measured or
    stored.
    """
    _measure("exchange", as_json, **size)


@bench.command()
@NODES_OPTION
@SECONDS_OPTION
@LOSS_OPTION
@JSON_OPTION
def clock(as_json: bool, **size: Any) -> None:
    """Time the same events with nothing in them: what the clock costs before the protocol runs."""
    _measure("clock", as_json, **size)


@bench.command()
@NODES_OPTION
@SECONDS_OPTION
@JSON_OPTION
def store(as_json: bool, **size: Any) -> None:
    """Time the store: one row per node and second, in batches as runs do it, and with a commit for
    each.
    """
    from tempfile import TemporaryDirectory

    with TemporaryDirectory() as folder:
        _measure("store", as_json, folder=Path(folder), **size)


def _measure(name: str, as_json: bool, **arguments: Any) -> None:
    """Run a benchmark and print its figures."""
    from priomon_sim.runner import bench

    figures = getattr(bench, name)(**arguments)
    if as_json:
        click.echo(json.dumps(figures))
        return
    for key, value in figures.items():
        click.echo(
            f"{key.replace('_', ' '):26} {f'{value:,.4g}' if isinstance(value, float) else value}"
        )


def load_scenarios(path: Path, overrides: Sequence[str], seeds: str | None) -> list[Scenario]:
    """The scenario at `path`, once for each seed of a range FIRST..LAST if there is one.

    Raises `ScenarioError`, `click.UsageError`.
    """
    settings = parse_overrides(overrides)
    return (
        [_load(path, [*settings, ("seed", str(seed))]) for seed in parse_seed_range(seeds)]
        if seeds
        else [_load(path, settings)]
    )


def _load(path: Path, overrides: Sequence[tuple[str, str]]) -> Scenario:
    from priomon_sim.scenario.document import load

    return load(path, overrides)
