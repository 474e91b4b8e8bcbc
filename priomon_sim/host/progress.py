"""Progress bars on stderr. They are hidden if `quiet` is set or stderr is not a terminal."""

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from os import getpid
from time import monotonic

lazy from rich.console import Console
lazy from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn

from priomon_sim.host.plain_python import warn_if_not_compiled
from priomon_sim.inputs.progress import show_status
lazy from priomon_sim.scenario.document import Scenario

LOG_LINE_SECONDS = 15


@dataclass(slots=True)
class RunCounts:
    """The progress counters of a batch of runs. The field `done` also counts failed runs."""

    total: int
    done: int = 0
    failed: int = 0
    reused: int = 0  # stored earlier, and not part of `total`
    under_way: float = 0  # the sum of the finished shares of the running runs, if that is known


@contextmanager
def sweep_progress(
    name: str, quiet: bool, scenario: Scenario | None = None
) -> Iterator[Callable[[RunCounts], None]]:
    """Show a progress bar for a batch of runs, and yield the callback that updates it."""
    if not quiet:
        warn_if_not_compiled(scenario)
    with progress_bar(name, quiet) as update:

        def show(counts: RunCounts) -> None:
            failed = f" ({counts.failed:,} failed)" if counts.failed else ""
            update(
                total=counts.total,
                completed=counts.done + counts.under_way,
                description=name + failed,
                status=f"{counts.done:,} of {counts.total:,}",
            )

        yield show


@contextmanager
def run_progress(
    scenario: Scenario, quiet: bool, doing: str = ""
) -> Iterator[Callable[[int], None]]:
    """Show a progress bar for one run, and yield a callback that takes the run's time in ns.

    Until the first call, the bar says that the nodes are being created. The text `doing` is added
    to the bar's label.
    """
    if not quiet:
        warn_if_not_compiled(scenario)
    label = f"{scenario.name} (seed {scenario.seed}) {doing}".rstrip()
    duration = scenario.duration / 1e9
    with progress_bar(f"{label}: creating {scenario.nodes:,} nodes", quiet) as update:

        def show(now: int) -> None:
            update(
                total=duration,
                completed=now / 1e9,
                description=label,
                status=f"{now / 1e9:.0f} of {duration:g} s",
            )

        yield show


def print_notes(notes: Iterable[str], quiet: bool = False) -> None:
    """Print the notes of a run on stderr, for callers that print no summary."""
    if not quiet:
        for note in notes:
            print(f"note: {note}", file=sys.stderr)


@contextmanager
def compile_progress(quiet: bool) -> Iterator[Callable[[int, int], None]]:
    """Show the progress of compiling, and yield a callback that takes the modules done and all.

    Without a terminal, a line appears now and then, so that a log is not silent for minutes.
    """
    label = "compiling the simulator"
    last_line = monotonic()
    with progress_bar(label, quiet) as update:

        def show(done: int, total: int) -> None:
            nonlocal last_line
            status = f"{done} of {total} modules"
            update(total=total, completed=done, status=status)
            if not (quiet or sys.stderr.isatty()) and monotonic() > last_line + LOG_LINE_SECONDS:
                last_line = monotonic()
                print(f"{label}: {status}", file=sys.stderr)

        yield show


@contextmanager
def progress_bar(label: str, quiet: bool) -> Iterator[Callable[..., None]]:
    """Show a bar that pulses until its total is known, and yield the function that updates it."""
    if quiet or not sys.stderr.isatty():
        yield lambda **fields: None
        return
    columns = (
        TextColumn("{task.description}"),
        BarColumn(),
        TextColumn("{task.fields[status]}"),
        TimeRemainingColumn(),
    )
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        update = partial(bar.update, bar.add_task(label, total=None, status=""))
        # A forked worker inherits the variable, but must leave the bar and its lock alone.
        owner = getpid()
        token = show_status.set(lambda text: update(status=text) if getpid() == owner else None)
        try:
            yield update
        finally:
            show_status.reset(token)
