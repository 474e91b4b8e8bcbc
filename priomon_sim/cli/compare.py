"""The verb `compare`: two groups of runs in overlaid pictures and in a table with tolerances."""

from __future__ import annotations

from pathlib import Path

import click

from priomon_sim.cli.options import JSON_OPTION

EXIT_DIFFERENT, EXIT_INCONCLUSIVE = 1, 3  # exit codes


@click.command()
@click.argument("first", type=click.Path(path_type=Path))
@click.argument("second", type=click.Path(path_type=Path), required=False)
@click.option(
    "--run",
    "numbers",
    type=int,
    multiple=True,
    help="Id of a run of the only store; repeated: compare no others.",
)
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Folder of the pictures. [default: compare beside the first store]",
)
@JSON_OPTION
@click.pass_context
def compare(
    context: click.Context,
    first: Path,
    second: Path | None,
    numbers: tuple[int, ...],
    output: Path | None,
    as_json: bool,
) -> None:
    """Compare the runs of two groups, in one store or with those of a SECOND one.

    In one store, live runs are compared with simulated ones of the same scenario if it has both,
    else the two scenarios or code versions that were run last. Of two stores, each gives the
    scenario that was run last. A group is all complete runs that differ in the seed alone. Of two
    stores of sweeps, the sweeps that were begun last are compared run by run: what differs by more
    than chance explains is shown.

    \b
    python -m priomon_sim compare results/loss20/loss20.db
    python -m priomon_sim compare results/before/quick.db results/after/quick.db --json

    Exit codes: 0 all measures inside their tolerances, 1 one is outside, 2 there is nothing that
    can be compared, 3 one is beyond its tolerance, but so few seeds may differ as much by chance,
    or the host of a live run was overloaded.
    """
    if second is not None and numbers:
        raise click.UsageError("--run chooses runs of one store; with two stores leave it out")
    if second is not None and second.resolve() == first.resolve():
        raise click.UsageError(
            f"{second}: both stores are the same; give it once to compare the runs in it"
        )
    from priomon_results.compare import compare_stores
    from priomon_results.store import Store
    from priomon_results.sweep.compare import compare_sweeps, is_sweep_store
    from priomon_sim.cli.tables import print_findings

    if second is not None:
        with Store(first, readonly=True) as a, Store(second, readonly=True) as b:
            if is_sweep_store(a) and is_sweep_store(b):
                sweeps = compare_sweeps(a, b)
                print_findings(sweeps.findings(), as_json)
                context.exit(EXIT_DIFFERENT if sweeps.significant else 0)
    found = compare_stores(first, second, numbers, output or first.parent / "compare")
    print_findings(found.findings(), as_json)
    if found.outside and found.inconclusive:
        context.exit(EXIT_INCONCLUSIVE)
    context.exit(EXIT_DIFFERENT if found.outside else EXIT_INCONCLUSIVE if found.unsure else 0)
