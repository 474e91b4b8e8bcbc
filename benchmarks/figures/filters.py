"""The parts that publish the error of the filters against their traffic."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from benchmarks.figures.commands import sweep
from benchmarks.figures.pages import ROOT, publish_picture

NEZHA_DAY = "2023-01-29"
# The variable NEZHA can name another file.
NEZHA = ROOT / f"scenarios/traces/nezha-{NEZHA_DAY}.csv.gz"
VOLATILE = "{kind: trace, path: traces/workstation.csv.gz, random_window: true}"


def workstation(folder: Path) -> None:
    """Draw the curves for the shipped trace."""
    publish_picture(sweep("filters", folder) / "plots/sweep-error.svg", "filters-workstation")


def with_periods(folder: Path) -> None:
    """Draw the curves of a larger cluster, with and without the filter."""
    publish_picture(sweep("filter-period", folder) / "plots/sweep-error.svg", "filter-period")


def jumps(folder: Path) -> None:
    """Draw the curves with and without `jump`, for quiet and for volatile machines."""
    for machines, options in (("quiet", []), ("volatile", ["--set", f"workload={VOLATILE}"])):
        sweep("jumps", folder, shlex.join([*options, "-o", f"{machines}/jumps"]))
        publish_picture(folder / machines / "jumps/plots/sweep-known.svg", f"jumps-{machines}")


def find_nezha(day: str = NEZHA_DAY) -> Path | None:
    """Return the file of one day of the data set Nezha, or say that it has not been downloaded."""
    path = Path(os.environ.get("NEZHA", NEZHA)).resolve()
    path = path.with_name(path.name.replace(NEZHA_DAY, day))
    if not path.is_file():
        print(f"skipped, because {path} is missing; see scenarios/traces/README.md")
        return None
    return path
