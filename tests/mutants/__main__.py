"""The command behind `make mutants`. CONTRIBUTING.md says how to use it."""

from __future__ import annotations

import signal
import sys
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from tests.mutants.faults import Fault, draw_faults
from tests.mutants.ranking import Ranking
from tests.mutants.sandbox import BrokenTestsError, Sandbox, list_files


@click.command()
@click.argument("targets", nargs=-1, type=click.Path(exists=True, path_type=Path))
@click.option("--seed", default=1, show_default=True, help="Selects the sample of faults.")
@click.option("--count", default=40, type=click.IntRange(1), show_default=True, help="Sample size.")
@click.option("--only", metavar="NAME,...", default="", help="Plant only these faults of the seed.")
@click.option("--seconds", default=10.0, show_default=True, help="CPU time for each fault's tests.")
@click.option("--slow", is_flag=True, help="Also run the tests that are marked `verify`.")
def main(
    targets: tuple[Path, ...], seed: int, count: int, only: str, seconds: float, slow: bool
) -> None:
    """Plant faults in TARGETS (packages, folders or files), and show those that no test catches."""
    files = list_files()
    sources = {path: path.read_text("utf-8") for path in files if path.suffix == ".py"}
    chosen = {
        path: text
        for path, text in sources.items()
        if any(path.resolve().is_relative_to(target.resolve()) for target in targets)
    }
    names = only.replace(",", " ").split()
    faults = list(islice(draw_faults(chosen, seed, names), len(names) or count))
    if missing := set(names) - {fault.name for fault in faults}:
        raise click.UsageError(
            f"seed {seed} has no fault {', '.join(sorted(missing))} in these files; "
            "use the seed that found it, unless its line has changed since"
        )
    if not faults:
        raise click.UsageError("found no code to change; try `make mutants IN=priomon_core`")

    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)  # clean up as after Ctrl-C
    with TemporaryDirectory(prefix="mutants-") as folder:
        try:
            try_faults(faults, Ranking(sources), Sandbox(Path(folder), files, seconds, slow), seed)
        except BrokenTestsError as error:
            sys.exit(f"The tests fail even without a fault:\n{error}")


def try_faults(faults: list[Fault], ranking: Ranking, sandbox: Sandbox, seed: int) -> None:
    """Print the outcome of each fault, and then the totals, even after Ctrl-C."""
    caught, undecided, uncaught = 0, 0, []
    try:
        for number, fault in enumerate(faults, 1):
            click.echo(
                f"[{number}/{len(faults)}] {fault.name} {fault.path}:{fault.line} ", nl=False
            )
            outcome = sandbox.try_fault(fault, ranking.order_tests(fault))
            if outcome.failed is not None:
                caught += 1
                click.echo(f"caught by {outcome.failed}")
                continue
            uncaught.append(fault.name)
            if unrun := outcome.unrun & ranking.find_relevant_tests(fault):
                undecided += 1
                click.echo(f"NOT DECIDED: no time was left for {len(unrun)} relevant tests")
            else:
                click.echo(f"SURVIVED {outcome.tests_run} tests")
            click.echo(fault.diff())
    finally:
        click.echo(f"\nThe tests caught {caught} of {caught + len(uncaught)} faults.")
        if uncaught:
            click.echo(f"Survived: {len(uncaught) - undecided}. Not decided: {undecided}.")
            options = f"--seed {seed} --only {','.join(uncaught)} --slow --seconds 60"
            click.echo(f"To try these against more tests: {options}")
        for test in sorted(sandbox.unreliable):
            click.echo(f"Left out, because it fails without a fault: {test}")


main()
