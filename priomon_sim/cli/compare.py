"""The subcommand `compare`, which compares two groups of runs or two sweeps."""

from pathlib import Path

import click

from priomon_sim.cli.options import JSON_OPTION, STRICT_OPTION, output_option
lazy from priomon_results.comparison.groups import CompareError
lazy from priomon_results.comparison.runs import compare_stores
lazy from priomon_results.comparison.sweeps import compare_stored_sweeps
lazy from priomon_sim.cli.tables import print_findings

EXIT_DIFFERENT = 1
EXIT_NOT_COMPARABLE = 2
EXIT_INCONCLUSIVE = 3


@click.command()
@click.argument("first", type=click.Path(path_type=Path))
@click.argument("second", type=click.Path(path_type=Path), required=False)
@click.option(
    "--run",
    "run_ids",
    type=int,
    multiple=True,
    help="Compare only the runs with these IDs. Repeat it for each run. Needs a single database.",
)
@output_option("Folder for the plots. [default: compare/ next to the first database]")
@click.option("--details", is_flag=True, help="Print all measures.")
@STRICT_OPTION
@JSON_OPTION
@click.pass_context
def compare(
    context: click.Context,
    first: Path,
    second: Path | None,
    run_ids: tuple[int, ...],
    output: Path | None,
    details: bool,
    as_json: bool,
    strict: bool = False,
) -> None:
    """Compare two groups of runs, or two sweeps.

    A group consists of all complete runs that differ only in their seed. The output names what
    differs between the groups, and what got better or worse.

    With one database, live runs are compared with simulated runs of the same scenario, if it has
    both. Otherwise, the two latest scenarios, code versions or sweeps are compared.

    With two databases, the latest scenario of each is compared. If both contain sweeps, their
    latest sweeps are compared in the same way, and other significant differences are listed.

    \b
    python -m priomon_sim compare results/loss20/loss20.db
    python -m priomon_sim compare before/quick.db after/quick.db --json

    Exit codes: 0 all measures are within their tolerances, 1 a measure is not, 2 the runs cannot
    be compared, 3 inconclusive (too few seeds, or the host of a live run was overloaded).
    """
    if second is not None and run_ids:
        raise click.UsageError("--run works only with a single database")
    if second is not None and second.resolve() == first.resolve():
        raise click.UsageError(
            f"{second}: both databases are the same file; give it once to compare the runs in it"
        )
    if not run_ids and (sweeps := compare_stored_sweeps(first, second)):
        print_findings(sweeps.findings(), as_json)
        context.exit(EXIT_DIFFERENT if sweeps.significant else 0)
    folder = output or first.parent / "compare"
    try:
        comparison = compare_stores(first, second, run_ids, folder, strict)
    except CompareError as error:
        if error.trade is None or as_json:
            raise
        print_findings(error.trade.findings())
        click.echo(f"no plots and no verdict on tolerances: {error}", err=True)
        context.exit(EXIT_NOT_COMPARABLE)
    print_findings(comparison.findings(details), as_json)
    if not comparison.inside:
        context.exit(EXIT_INCONCLUSIVE if comparison.inconclusive else EXIT_DIFFERENT)
