"""What verbs of the command line share: arguments, options, and how they are read."""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

import click

POOL_KINDS = ("processes", "serial", "dask")


def _where(context: click.Context, parameter: click.Parameter, value: str) -> str:
    if value in POOL_KINDS or (value.startswith("dask://") and len(value) > len("dask://")):
        return value
    raise click.BadParameter(
        f"found {value!r}, expected {', '.join(POOL_KINDS)} or dask://HOST:PORT"
    )


SCENARIO_ARGUMENT = click.argument("scenario", type=click.Path(path_type=Path))
SET_OPTION = click.option(
    "--set",
    "overrides",
    multiple=True,
    metavar="PATH=VALUE",
    help="Change a setting, such as gossip.fanout=3. May be repeated.",
)
DATABASE_ARGUMENT = click.argument("database", type=click.Path(path_type=Path))
JSON_OPTION = click.option(
    "--json", "as_json", is_flag=True, help="Print one JSON document on stdout instead of a table."
)
OUTPUT_OPTION = click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Folder of the results. [default: results/NAME]",
)
QUIET_OPTION = click.option(
    "--quiet", is_flag=True, help="No progress and no table; errors still show."
)


def sweep_options(verb: Callable[..., None]) -> Callable[..., None]:
    """The options of a verb that runs the points of a sweep."""
    for option in (
        QUIET_OPTION,
        JSON_OPTION,
        OUTPUT_OPTION,
        click.option(
            "--jobs",
            type=click.IntRange(min=1),
            help="Workers on this machine. [default: one per core]",
        ),
        click.option(
            "--on",
            default="processes",
            show_default=True,
            metavar="WHERE",
            callback=_where,
            help="Where to run: processes (of this machine), serial (in this process), "
            "dask (a local cluster) or dask://HOST:PORT (any "
            "cluster).",
        ),
    ):
        verb = option(verb)
    return verb


def figure_options(verb: Callable[..., None]) -> Callable[..., None]:
    """The options of a verb that draws pictures, as `save` has them."""
    width = click.option(
        "--width",
        default="",
        metavar="WIDTH",
        help="Width on paper, such as '85 mm' for a column: writes PDF and SVG.",
    )
    return width(
        click.option(
            "--title/--no-title",
            default=True,
            help="Title and caption in the picture. [default: with them]",
        )(verb)
    )


def count_workers(on: str, jobs: int | None) -> int:
    """How many runs are computed at a time on this machine."""
    return 1 if on == "serial" else jobs or len(os.sched_getaffinity(0))


def start_workers(on: str) -> None:
    """Start the process that workers are forked from, if runs will be there: it loads the simulator
    while this one does the same.
    """
    if on == "processes":
        from priomon_sim.runner.pools import start_fork_server

        start_fork_server()


def parse_overrides(overrides: Sequence[str]) -> list[tuple[str, str]]:
    """(Path, value) of what was given as PATH=VALUE."""
    split = [override.partition("=")[::2] for override in overrides]
    for (path, _), text in zip(split, overrides, strict=True):
        if not path or "=" not in text:
            raise click.UsageError(f"--set {text}: expected PATH=VALUE, such as gossip.fanout=3")
    return split


def parse_seed_range(text: str) -> range:
    """The seeds that were given as FIRST..LAST."""
    first, dots, last = text.partition("..")
    if not (dots and first.isdecimal() and last.isdecimal() and int(first) <= int(last)):
        raise click.UsageError(f"--seeds {text}: expected FIRST..LAST, such as 1..5")
    return range(int(first), int(last) + 1)


def current_command() -> str:
    """The command that was typed, for reports that tell how to repeat it."""
    return shlex.join(["python", "-m", "priomon_sim", *sys.argv[1:]])


def make_folder(folder: Path) -> None:
    """Make a folder for results. Raises `OutputError`."""
    from priomon_results.files import OutputError

    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise OutputError(
            f"{folder}: cannot make this folder ({error.strerror}); choose another with -o"
        ) from error
