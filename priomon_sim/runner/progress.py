"""Progress on stderr, and how long it will still take.

Nothing is shown where stderr is no terminal, or `quiet` is true.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from priomon_sim.cli.install import warn_if_not_compiled

if TYPE_CHECKING:
    from priomon_sim.scenario.document import Scenario
    from priomon_sim.sweeps.run import RunCounts


@contextmanager
def sweep_progress(name: str, quiet: bool) -> Iterator[Callable[[RunCounts], None]]:
    """A function to call with the state of many runs."""
    with _bar(name, quiet) as update:

        def show(state: RunCounts) -> None:
            failed = f" ({state.failed:,} failed)" if state.failed else ""
            update(
                total=state.total,
                completed=state.done,
                description=name + failed,
                figures=f"{state.done:,} of {state.total:,}",
            )

        yield show


@contextmanager
def run_progress(
    scenario: Scenario, quiet: bool, doing: str = ""
) -> Iterator[Callable[[int], None]]:
    """A function to call now and then with the run's time (ns), after its nodes are made."""
    what, duration = (
        f"{scenario.name} (seed {scenario.seed}) {doing}".rstrip(),
        scenario.duration / 1e9,
    )

    def show(now: int) -> None:
        update(
            total=duration,
            completed=now / 1e9,
            description=what,
            figures=f"{now / 1e9:.0f} of {duration:g} s",
        )

    with _bar(f"{what}: making {scenario.nodes:,} nodes", quiet) as update:
        yield show


@contextmanager
def _bar(what: str, quiet: bool) -> Iterator[Callable[..., None]]:
    """A bar that moves until its total is known, and the function that updates it."""
    if not quiet:
        warn_if_not_compiled()
    if quiet or not sys.stderr.isatty():
        yield lambda **state: None
        return
    from rich.console import Console  # a short run would wait for it
    from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn

    columns = (
        TextColumn("{task.description}"),
        BarColumn(),
        TextColumn("{task.fields[figures]}"),
        TimeRemainingColumn(),
    )
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        yield partial(bar.update, bar.add_task(what, total=None, figures=""))
