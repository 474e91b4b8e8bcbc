"""The verb `play`: a run as a page that shows it, in one file."""

from __future__ import annotations

from pathlib import Path

import click

from priomon_core.errors import SettingError
from priomon_sim.cli.options import QUIET_OPTION, SET_OPTION, make_folder, parse_overrides

SQLITE_MAGIC = b"SQLite format 3\0"


@click.command()
@click.argument("run", type=click.Path(path_type=Path))
@SET_OPTION
@click.option(
    "--seed", type=click.IntRange(min=0), help="Seed of the run. [default: the scenario's]"
)
@click.option(
    "--run",
    "number",
    type=int,
    help="Id of a run in the store, as `show` lists them. [default: the latest complete one]",
)
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="The page. [default: play.html beside the store, or in results/NAME]",
)
@click.option("--open", "opens", is_flag=True, help="Show the page in a browser.")
@QUIET_OPTION
def play(
    run: Path,
    overrides: tuple[str, ...],
    seed: int | None,
    number: int | None,
    output: Path | None,
    opens: bool,
    quiet: bool,
) -> None:
    """Write a page on which RUN, a store, its folder or a scenario, can be watched: one HTML file
    that works offline.

    \b
    python -m priomon_sim play results/partition/partition.db --open
    python -m priomon_sim play scenarios/partition.yaml --set nodes=300 -o partition.html
    """
    run = _in_folder(run) if run.is_dir() else run
    path = (
        _of_store(run, number, output, overrides, seed)
        if _is_store(run)
        else _of_scenario(run, number, output, overrides, seed, quiet)
    )
    click.echo(path)
    if opens:
        click.launch(str(path.resolve()))


def _in_folder(folder: Path) -> Path:
    stores = sorted(folder.glob("*.db"))
    if len(stores) != 1:
        raise SettingError(
            f"{folder}: found {len(stores)} stores in this folder, expected one; "
            "give a store or a scenario"
        )
    return stores[0]


def _is_store(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            return file.read(len(SQLITE_MAGIC)) == SQLITE_MAGIC
    except FileNotFoundError:
        raise SettingError(
            f"{path}: there is no such file; give a store, such as results/quick/quick.db, "
            "or a scenario"
        ) from None


def _of_store(
    path: Path,
    number: int | None,
    output: Path | None,
    overrides: tuple[str, ...],
    seed: int | None,
) -> Path:
    from priomon_results.recording import write_run_player
    from priomon_results.store import Store

    if overrides or seed is not None:
        raise SettingError(
            f"{path}: a stored run cannot be changed; use --set and --seed with a scenario"
        )
    page = output or path.parent / "play.html"
    make_folder(page.parent)
    with Store(path, readonly=True) as store:
        run = store.run(number)
        if write_run_player(store, run.id, page) is None:
            raise SettingError(
                f"{path}: run {run.id} was not recorded; run {run.scenario} again, "
                "or play the scenario itself"
            )
    return page


def _of_scenario(
    path: Path,
    number: int | None,
    output: Path | None,
    overrides: tuple[str, ...],
    seed: int | None,
    quiet: bool,
) -> Path:
    from priomon_results.recording import write_player
    from priomon_sim.runner.experiment import record_replay
    from priomon_sim.runner.progress import run_progress
    from priomon_sim.scenario.document import load

    if number is not None:
        raise SettingError(f"{path}: --run chooses a run of a store, and this is a scenario")
    scenario = load(
        path, parse_overrides(overrides if seed is None else (*overrides, f"seed={seed}"))
    )
    page = output or Path("results") / scenario.name / "play.html"
    make_folder(page.parent)
    with run_progress(scenario, quiet) as progress:
        recording = record_replay(scenario, progress)
    write_player(recording, scenario.name, page)
    return page
