"""Writes the files beside a run's database: a copy of the scenario, plots, a replay and a report.

All output of a scenario goes into one folder, which can be copied or deleted as a whole.
"""

import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from priomon_core.helpers.yaml_text import format_yaml
from priomon_results.files import replace_file
from priomon_results.protected import is_input
from priomon_results.store import Store
from priomon_sim.experiments.input_copies import InputCopies
from priomon_sim.scenario.document import Scenario
lazy from priomon_results.comparison.groups import CompareError
lazy from priomon_results.comparison.live_runs import STRICT
lazy from priomon_results.comparison.runs import Comparison, compare_stores
lazy from priomon_results.plots.run import draw_all, draw_saving, remove_earlier_plots
lazy from priomon_results.recording import write_run_player
lazy from priomon_results.report import write_report


def write_scenario(scenario: Scenario, path: Path) -> None:
    """Write a scenario as YAML with every setting spelled out. Raises `OutputError`."""
    if not is_input(path):  # a stored copy can run in its own folder
        write_settings(scenario.dump(path.parent), path)


def save_inputs(scenario: Scenario, folder: Path) -> None:
    """Save a scenario with copies of its input files and modules, so that it can be run again."""
    settings = InputCopies(folder).add(scenario)
    if not is_input(path := folder / "scenario.yaml"):
        write_settings(settings, path)


def write_settings(settings: dict[str, Any], path: Path, about: Iterable[str] = ()) -> None:
    """Write settings as YAML, below the comment lines `about`. Raises `OutputError`."""
    comments = "".join(f"# {line}\n" for line in about)
    replace_file(path, (comments + format_yaml(settings)).encode())


def write_outputs(
    store: Store,
    runs: Sequence[int],
    folder: Path,
    command: Sequence[str],
    comparison: Comparison | None = None,
    add_cut: Callable[[], None] = lambda: None,
    repeats: Mapping[int, str] | None = None,
    is_new: bool = True,
) -> Path:
    """Write the runs' plots and report, and the last run's replay. Return the report's path.

    `add_cut` stores the last run's traffic cut. It is called as late as possible, because the twin
    that measures the cut may still be running. `repeats` is as in `write_report`.
    If the run `is_new`, earlier plots are deleted.
    """
    if is_new:
        remove_earlier_plots(store, folder / "plots")
    # Leaving out the PNG files halves the time. The `plot` command writes them.
    pictures = draw_all(store, runs, folder / "plots", png=False)
    report = folder / "report.html"
    player = write_run_player(store, runs[-1], folder / "play.html")
    add_cut()
    pictures += draw_saving(store, runs[-1], folder / "plots", png=False)
    write_report(
        store,
        runs,
        report,
        pictures=pictures,
        command=shlex.join(command),
        player=player,
        comparison=comparison,
        repeats=repeats,
    )
    return report


def write_compared_outputs(
    store: Store,
    runs: Sequence[int],
    compared: Sequence[int],
    folder: Path,
    command: Sequence[str],
    repeats: Mapping[int, str] | None = None,
    is_new: bool = True,
) -> Comparison:
    """Compare the runs in `compared`, and write the outputs of `runs` with that verdict.

    Raises `CompareError` if there is no verdict. The other outputs are written even then.
    """
    strict = bool(store.run(runs[-1]).summary.get(STRICT))
    try:
        comparison = compare_stores(store.path, None, compared, folder / "compare", strict)
    except CompareError:
        write_outputs(store, runs, folder, command, is_new=is_new)
        raise
    write_outputs(store, runs, folder, command, comparison, repeats=repeats, is_new=is_new)
    return comparison
