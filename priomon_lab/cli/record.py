"""Implements the `record` command, which saves this machine's metrics for scenarios to replay."""

import json
import math
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import click

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
lazy from priomon_lab import recorder
lazy from priomon_lab.recorder import Recording


@click.command(
    epilog="""\b
Examples:
  python -m priomon_lab record --every 1 --seconds 600 out.csv
  python -m priomon_lab record --seconds 10 - | head -3"""
)
@click.argument("file")
@click.option(
    "--every",
    type=click.FloatRange(min=0.01),
    default=1.0,
    show_default=True,
    help="Seconds between rows.",
)
@click.option(
    "--seconds",
    type=click.FloatRange(min=0.01),
    default=600.0,
    show_default=True,
    help="Duration of the recording.",
)
@click.option("--force", is_flag=True, help="Replace FILE if it exists.")
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="Print {rows, seconds, skipped, file} on stdout at the end.",
)
def record(file: str, every: float, seconds: float, force: bool, as_json: bool) -> None:
    """Record this machine's built-in metrics into FILE.

    FILE is CSV, compressed if its name ends in .gz; "-" is standard output. Ctrl-C ends the
    recording early and keeps its rows.
    """
    for length in (every, seconds):
        if not math.isfinite(length):
            raise click.UsageError(f"{length} is not a valid duration")
    if seconds < every:
        raise click.UsageError(f"--seconds {seconds:g} is shorter than --every {every:g}")
    if as_json and file == "-":
        raise click.UsageError("--json needs standard output; write the rows to a file")

    try:
        with (
            recorder.open_sink(file, force) as sink,
            recorder.Clock() as clock,
            _progress(seconds, every) as progress,
        ):
            recording = recorder.record(
                sink, round(every * SECOND), round(seconds * SECOND), clock, progress=progress
            )
    except PriomonError as error:
        raise click.ClickException(str(error)) from error
    skipped_note = (
        f", {recording.skipped} skipped because they were late" if recording.skipped else ""
    )
    click.echo(
        f"{recording.rows} rows over {recording.seconds:.1f} s in {file}{skipped_note}", err=True
    )
    if as_json:
        click.echo(json.dumps(recording._asdict() | {"file": file}))


@contextmanager
def _progress(seconds: float, every: float) -> Iterator[Callable[[Recording], None]]:
    """Show a progress bar on stderr, because the CSV output may go to stdout."""
    label = f"recording a row every {every:g} s for {seconds:g} s"
    with click.progressbar(length=int(seconds / every), label=label, file=sys.stderr) as bar:
        yield lambda recording: bar.update(recording.rows + recording.skipped - bar.pos)
