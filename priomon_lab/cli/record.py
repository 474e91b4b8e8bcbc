"""The verb `record`: this machine's metrics in a file that scenarios can replay."""

from __future__ import annotations

import json
import math
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import click

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError

if TYPE_CHECKING:
    from priomon_lab.recorder import Recording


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
    help="Seconds between two rows.",
)
@click.option(
    "--seconds",
    type=click.FloatRange(min=0.01),
    default=600.0,
    show_default=True,
    help="How long to record.",
)
@click.option("--force", is_flag=True, help="Replace FILE if it exists.")
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="At the end print {rows, seconds, skipped, file} on stdout.",
)
def record(file: str, every: float, seconds: float, force: bool, as_json: bool) -> None:
    """Record this machine's cpu, memory, network and storage into FILE.

    FILE is CSV, compressed if its name ends in .gz; "-" is standard output. Ctrl-C ends the
    recording early and keeps its rows.
    """
    for length in (every, seconds):
        if not math.isfinite(length):
            raise click.UsageError(f"{length} is not a length of time")
    if seconds < every:
        raise click.UsageError(
            f"--seconds {seconds:g} leaves no room for a row --every {every:g} s"
        )
    if as_json and file == "-":
        raise click.UsageError("--json and the rows cannot both go to standard output; name a file")

    from priomon_lab import recorder

    try:
        with (
            recorder.open_sink(file, force) as sink,
            recorder.Clock() as clock,
            _progress(seconds, every) as progress,
        ):
            done = recorder.record(
                sink, round(every * SECOND), round(seconds * SECOND), clock, progress=progress
            )
    except PriomonError as error:
        raise click.ClickException(str(error)) from error
    late = f", {done.skipped} skipped because their time had passed" if done.skipped else ""
    click.echo(f"{done.rows} rows over {done.seconds:.1f} s in {file}{late}", err=True)
    if as_json:
        click.echo(json.dumps(done._asdict() | {"file": file}))


@contextmanager
def _progress(seconds: float, every: float) -> Iterator[Callable[[Recording], None]]:
    """A bar on a terminal, one line otherwise; both on stderr, because stdout may carry the rows."""
    label = f"recording a row every {every:g} s for {seconds:g} s"
    with click.progressbar(length=int(seconds / every), label=label, file=sys.stderr) as bar:
        yield lambda done: bar.update(done.rows + done.skipped - bar.pos)
