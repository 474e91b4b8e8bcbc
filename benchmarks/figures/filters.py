"""The parts that publish the error of the filters against their traffic."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping
from pathlib import Path

from benchmarks.figures.commands import sweep
from benchmarks.figures.pages import ROOT, publish_picture
from benchmarks.figures.simulations import read_sweep
from benchmarks.tables import format_table
from priomon_results.measure.names import DETECTION_TIME
from priomon_results.sweep.table import Value

NEZHA_DAY = "2023-01-29"
# The variable NEZHA can name another file.
NEZHA = ROOT / f"scenarios/traces/nezha-{NEZHA_DAY}.csv.gz"
MEASURES = {
    "bytes per node": "Sent per node (B/s)",
    "cpu: mean error": "Mean error (points)",
    "cpu: true error p99": "Error p99 (points)",
    DETECTION_TIME: "Detection time (s)",
}
JUMP_MEASURES = {
    "bytes per node": "Sent per node (B/s)",
    "spike time": "Slowest jump known after (s)",
    "cpu: mean error": "Mean error (points)",
}
VOLATILE = "{kind: trace, path: traces/workstation.csv.gz, random_window: true}"
# The pictures of filters.yaml have all points, and its tables only these.
TABULATED_SECONDS = (2, 10)
TABULATED_BOUNDS = (5, 40)


def workstation(folder: Path) -> str:
    """Draw the curves for the shipped trace, and return their points."""
    return _publish(sweep("filters", folder), "filters-workstation")


def with_periods(folder: Path) -> str:
    """Draw the curves of a larger cluster, with and without the filter, and return their points."""
    return _publish(sweep("filter-period", folder), "filter-period")


def jumps(folder: Path) -> str:
    """Draw the curves with and without `jump` for quiet and volatile machines, and their ends."""
    rows = []
    for machines, options in (("quiet", []), ("volatile", ["--set", f"workload={VOLATILE}"])):
        sweep("jumps", folder, shlex.join([*options, "-o", f"{machines}/jumps"]))
        results = folder / machines / "jumps"
        publish_picture(results / "plots/sweep-known.svg", f"jumps-{machines}")
        for point in read_sweep(results).points():
            axes = point["bytes per node"].axes
            if axes["gossip.period"] in (1, 10):
                setting = (
                    str(axes["metrics.cpu.jump"]).removesuffix(".0"),
                    f"{axes['gossip.period']:g} s",
                )
                rows.append((machines, *setting, *(str(point[name]) for name in JUMP_MEASURES)))
    return format_table(("Machines", "`jump`", "Period", *JUMP_MEASURES.values()), rows)


def find_nezha(day: str = NEZHA_DAY) -> Path | None:
    """Return the file of one day of the data set Nezha, or say that it has not been downloaded."""
    path = Path(os.environ.get("NEZHA", NEZHA)).resolve()
    path = path.with_name(path.name.replace(NEZHA_DAY, day))
    if not path.is_file():
        print(f"skipped, because {path} is missing; see scenarios/traces/README.md")
        return None
    return path


def nezha(folder: Path) -> str | None:
    """Draw the curves for the data set Nezha, and return their points."""
    if not (path := find_nezha()):
        return None
    options = shlex.join(["--set", f"workload.path={path}"])
    return _publish(sweep("filters", folder, options), "filters-nezha")


def _is_tabulated(axes: Mapping[str, Value]) -> bool:
    if "sample_every" not in axes:
        return True
    if axes["filter"] != "none":
        return axes["metrics.cpu.bound"] in TABULATED_BOUNDS
    if axes["sample_every"] == "period":
        return axes["gossip.period"] in (1, *TABULATED_SECONDS)
    return axes["sample_every"] in TABULATED_SECONDS


def _publish(results: Path, picture: str) -> str:
    publish_picture(results / "plots/sweep-error.svg", picture)
    rows = []
    table = read_sweep(results)
    curves = table.levels("description")
    for point in sorted(
        table.points(), key=lambda each: curves.index(each["bytes per node"].axes["description"])
    ):
        axes = point["bytes per node"].axes
        if not _is_tabulated(axes):
            continue
        if "sample_every" not in axes:
            setting = f"`{axes['filter']}`, period {axes['gossip.period']:g} s"
        elif axes["filter"] == "none" and axes["sample_every"] == "period":
            setting = f"no filter, period {axes['gossip.period']:g} s"
        elif axes["filter"] == "none":
            setting = f"a sample every {axes['sample_every']:g} s"
        else:
            setting = f"`{axes['filter']}`, bound {axes['metrics.cpu.bound']:g}"
        rows.append((setting, *(str(point[name]) for name in MEASURES)))
    return format_table(("Setting", *MEASURES.values()), rows)
