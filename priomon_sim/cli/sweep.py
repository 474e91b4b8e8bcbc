"""The verbs of many runs: `sweep`, `tournament` and `saving` run them, `points` writes their table,
`sweep-plot` draws it.
"""

from __future__ import annotations

import json
import re
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from priomon_sim.cli.options import (
    DATABASE_ARGUMENT,
    SCENARIO_ARGUMENT,
    SET_OPTION,
    count_workers,
    current_command,
    figure_options,
    make_folder,
    parse_overrides,
    start_workers,
    sweep_options,
)

if TYPE_CHECKING:
    from priomon_sim.sweeps.plan import Plan

EXIT_RUNS_FAILED = 3  # exit code
MAX_LISTED_POINTS = 20  # lines of a list that may be long
SWEEP_OPTION = click.option(
    "--sweep",
    "number",
    type=int,
    help="Id of a sweep in the store. [default: the one that was begun last]",
)


@click.command()
@SCENARIO_ARGUMENT
@SET_OPTION
@click.option(
    "--dry-run",
    is_flag=True,
    help="List the points and estimate the time from one pilot run; store nothing.",
)
@click.option(
    "--only-failed", is_flag=True, help="Run the points again that failed, and no others."
)
@click.option(
    "--limit",
    type=click.IntRange(min=1),
    help="Plan this many points at most, drawn evenly from all.",
)
@sweep_options
@click.pass_context
def sweep(
    context: click.Context,
    /,
    scenario: Path,
    overrides: tuple[str, ...],
    dry_run: bool,
    only_failed: bool,
    limit: int | None,
    **how: Any,
) -> None:
    """Run the variants of SCENARIO that its key `sweep` describes, each with several seeds.

    What is stored is not run again: after an interruption, a crash or a change of the values the
    same command goes on. Where strategies vary, the report tells which one wins (see `tournament`).

    \b
    python -m priomon_sim sweep scenarios/fanout-loss.yaml --dry-run
    python -m priomon_sim sweep scenarios/fanout-loss.yaml
    python -m priomon_sim sweep scenarios/fanout-loss.yaml --on dask://10.0.0.1:8786

    Exit codes: 0 done, 1 it could not go on (disk, cluster), 2 usage or a bad scenario, 3 done but
    some points failed, 130 interrupted.
    """
    if not dry_run:
        start_workers(how["on"])
    from priomon_sim.sweeps.plan import load_plan

    planned = load_plan(scenario, parse_overrides(overrides), limit)
    if dry_run:
        _dry_run(planned, count_workers(how["on"], how["jobs"]), how["as_json"])
    else:
        _run(context, planned, f"{planned.scenario.name}-sweep.db", only_failed=only_failed, **how)


tournament = click.Command(
    "tournament",
    params=sweep.params,
    callback=sweep.callback,
    help="""Run the sweep of SCENARIO, whose points differ in their strategy, and tell which strategy wins where, and overall.

    The goal (key `sweep.goal`) says what is good enough. Of the strategies that hold it in a setting, the one with the fewest bytes wins
    there; overall, of those that hold it in every setting, the one with the fewest bytes over the winner's, as a geometric mean.
    It is a `sweep` like any other, with the same store and options.

    \b
    python -m priomon_sim tournament scenarios/tournament.yaml
    python -m priomon_sim tournament scenarios/tournament.yaml --set 'sweep.goal=lag_p99 <= 3 s'""",
)


@click.command()
@SCENARIO_ARGUMENT
@SET_OPTION
@sweep_options
@click.pass_context
def saving(
    context: click.Context, /, scenario: Path, overrides: tuple[str, ...], **how: Any
) -> None:
    """Measure how much of the bandwidth saving of SCENARIO comes from the encoding, the protocol
    and the priority filter.

    Runs the scenario with and without the filter, and the baseline, on the same workload and seed.
    Prints each factor with the accuracy and the lag. Stored runs are not repeated, and later
    reports of the scenario include the result.

    \b
    python -m priomon_sim saving scenarios/loss20.yaml
    python -m priomon_sim saving scenarios/loss20.yaml --set gossip.strategy=scuttlebutt
    """
    start_workers(how["on"])
    from priomon_sim.scenario.document import load
    from priomon_sim.sweeps.plan import load_plan, saving_sweep

    settings = parse_overrides(overrides)
    planned = load_plan(scenario, [*settings, saving_sweep(load(scenario, settings))])
    _run(context, planned, f"{planned.scenario.name}.db", **how)


def _run(
    context: click.Context,
    planned: Plan,
    database: str,
    *,
    on: str,
    jobs: int | None,
    output: Path | None,
    as_json: bool,
    quiet: bool,
    only_failed: bool = False,
) -> None:
    """Run what is missing of a sweep, or what failed, write its report and print what it came to."""
    folder = output or Path("results") / planned.scenario.name
    make_folder(folder)
    from priomon_results.store import Store
    from priomon_sim.runner.pools import make_pool
    from priomon_sim.runner.progress import sweep_progress
    from priomon_sim.sweeps.resume import explain_restart
    from priomon_sim.sweeps.run import describe_failures, run_sweep, store_plan

    with Store(folder / database) as store:
        if not quiet and (reason := explain_restart(planned, store)):
            click.echo(f"note: {reason}", err=True)
        number = store_plan(planned, store)
        with (
            closing(make_pool(planned.base, on, count_workers(on, jobs))) as pool,
            sweep_progress(planned.scenario.name, quiet) as progress,
        ):
            state = run_sweep(
                number, store, pool, progress, ["failed"] if only_failed else ["pending", "failed"]
            )
        from priomon_results.formatting import NO_FINDINGS, Findings
        from priomon_results.measure.saving import find_saving, load_saving_runs, saving_findings
        from priomon_results.plots.saving import saving_chart
        from priomon_results.sweep.frontier import tournament_charts
        from priomon_results.sweep.report import write_sweep_report
        from priomon_results.sweep.store import planned_points
        from priomon_results.sweep.table import point_section, read_table
        from priomon_results.sweep.tournament import STRATEGY_PATH, rank_strategies

        verb, scenario, table = context.info_name, planned.scenario, read_table(store, number)
        findings, charts = NO_FINDINGS, {}
        if verb == "saving":
            beside = load_saving_runs(
                store, scenario.hash, planned.base.code_version, scenario.seed
            )
            findings = saving_findings(scenario.gossip.strategy, beside) or findings
            if found := find_saving(scenario.gossip.strategy, beside):
                charts = {
                    "saving": saving_chart(
                        found, f"{scenario.name} · {scenario.nodes:,} nodes · seed {scenario.seed}"
                    )
                }
        elif verb == "tournament" or len(table.levels(STRATEGY_PATH)) > 1:
            verdict = rank_strategies(table, planned.goals)
            findings, charts = verdict.findings(), tournament_charts(verdict)
        shown = findings.sections or [point_section(table, MAX_LISTED_POINTS)]
        failures, report = planned_points(store, number, ["failed"]), folder / f"{verb}.html"
        write_sweep_report(store, table, report, current_command(), findings, charts)
    if as_json or not quiet:
        from priomon_sim.cli.tables import print_findings

        told = [
            {"axes": point.axes, "seed": point.seed, "error": point.error} for point in failures
        ]
        count, runs = sum(not point.is_baseline for point in planned.points), state.total
        failed = f"{state.failed:,} failed, " if state.failed else ""
        done = (
            f"{runs - state.failed:,} runs done now, {failed}{len([*planned.runs()]) - runs:,} "
            "were stored already"
        )
        about = {
            "sweep": number,
            "points": count,
            "runs": runs,
            "failures": told,
            "database": str(store.path),
            "report": str(report),
        }
        sentences = [*findings.sentences, done, f"report: {report}"]
        print_findings(Findings(sentences, shown, about | findings.document), as_json)
    if failures:
        click.echo(
            (
                f"{len(failures):,} runs failed; they are kept as failed, "
                "and --only-failed repeats them:"
            ),
            err=True,
        )
        click.echo("\n".join(describe_failures(failures)), err=True)
        context.exit(EXIT_RUNS_FAILED)


def _dry_run(planned: Plan, jobs: int, as_json: bool) -> None:
    from priomon_results.formatting import Section, format_count, format_duration
    from priomon_sim.cli.tables import print_section
    from priomon_sim.sweeps.run import estimate_duration

    runs = len([*planned.runs()])
    pilot, pilot_seconds, seconds = estimate_duration(planned, jobs)
    if as_json:
        points = [
            {"point": point.number, "is_baseline": point.is_baseline, "parameters": point.values}
            for point in planned.points
        ]
        figures = {
            "runs": runs,
            "workers": jobs,
            "pilot_seconds": pilot_seconds,
            "seconds": seconds,
        }
        click.echo(json.dumps({"points": points, "seeds": list(planned.seeds)} | figures))
        return
    rows = [
        (str(point.number), str(point) + (" (baseline)" if point.is_baseline else ""))
        for point in planned.points
    ]
    listed = (
        f"the first {MAX_LISTED_POINTS} of {len(rows):,} points"
        if len(rows) > MAX_LISTED_POINTS
        else format_count(len(rows), "point")
    )
    print_section(
        Section(
            f"{planned.scenario.name}: {listed}",
            ("point", "values"),
            rows[:MAX_LISTED_POINTS],
            text_columns=2,
        )
    )
    click.echo(f"{len(planned.points):,} points, {len(planned.seeds)} seeds each: {runs:,} runs")
    click.echo(
        f"about {format_duration(seconds)} on {format_count(jobs, 'worker')}: "
        f"the pilot ({pilot}) took {pilot_seconds:.2g} s, "
        "the others are scaled by nodes, rounds and fan-out"
    )


@click.command()
@DATABASE_ARGUMENT
@SWEEP_OPTION
@click.option(
    "--format",
    "form",
    type=click.Choice(["table", "csv", "json", "parquet"]),
    default="table",
    show_default=True,
    help="Format: a table on the screen has the main measures, the others all.",
)
@click.option("-o", "--output", default="-", show_default="standard output", help="File to write.")
def points(database: Path, number: int | None, form: Any, output: str) -> None:
    """Write the points of a sweep: a row per point and measure, with median, quartiles and interval
    over the seeds.

    \b
    python -m priomon_sim points results/fanout-loss/fanout-loss-sweep.db
    python -m priomon_sim points results/fanout-loss/fanout-loss-sweep.db --format csv -o points.csv
    """
    from priomon_results.files import write_columns
    from priomon_results.store import Store
    from priomon_results.sweep.table import point_section, read_table, table_columns
    from priomon_sim.cli.tables import print_section

    if form == "table" and output != "-":
        raise click.UsageError(
            "a table is for the screen; choose --format csv, json or parquet for a file"
        )
    with Store(database, readonly=True) as store:
        table = read_table(store, number)
    if form == "table":
        print_section(point_section(table))
    else:
        write_columns(table_columns(table), form, output)


@click.command("sweep-plot")
@DATABASE_ARGUMENT
@SWEEP_OPTION
@click.option(
    "--x",
    metavar="PATH",
    help="The setting along the axis; with --y, one picture of these instead of the overview.",
)
@click.option(
    "--y", metavar="MEASURE", help="The measure, as `points` names it, such as 'lag p99'."
)
@click.option(
    "--by",
    metavar="PATH",
    help="A second setting: a colour for each of its values, or a heat map where they are many.",
)
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Folder of the pictures. [default: plots beside the store]",
)
@figure_options
def sweep_plot(
    database: Path,
    number: int | None,
    x: str | None,
    y: str | None,
    by: str | None,
    output: Path | None,
    **how: Any,
) -> None:
    """Draw a sweep as PNG and SVG, or for a paper: an overview that suits its shape, or a measure
    over the settings that you choose.

    \b
    python -m priomon_sim sweep-plot results/fanout-loss/fanout-loss-sweep.db --width "85 mm"
    python -m priomon_sim sweep-plot results/fanout-loss/fanout-loss-sweep.db --x network.loss --y "lag p99" --by gossip.fanout
    """
    from priomon_results.plots.render import save_chart
    from priomon_results.store import Store
    from priomon_results.sweep.plots import plot_measure, plot_overview
    from priomon_results.sweep.table import read_table

    if (x is None) != (y is None) or (by is not None and x is None):
        raise click.UsageError("--x and --y go together, and --by needs both")
    folder = output or database.parent / "plots"
    make_folder(folder)
    with Store(database, readonly=True) as store:
        table = read_table(store, number)
    chart = plot_measure(table, x, y, by) if x and y else plot_overview(table)
    name = (
        re.sub(r"[^\w-]+", "-", f"sweep {y} over {x}" + (f" by {by}" if by else ""))
        if x
        else "sweep"
    )
    for picture in save_chart(chart, folder / name, **how):
        click.echo(picture)
