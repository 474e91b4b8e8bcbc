"""Runs as plots show them: in groups that differ in the seed alone, each as a median with a band
between the quartiles.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import numpy as np

from priomon_core.metrics import BUILT_IN
from priomon_results.formatting import short_class_name
from priomon_results.plots.chart import PALETTE, Chart, Floats, Panel
from priomon_results.schema import Rows, Run, RunRows
from priomon_results.stats.quantiles import QUARTILES, quantiles

Groups = Mapping[str, Sequence[RunRows]]
Curve = tuple[Floats, Floats]
UNITS = {metric.name: metric.unit for metric in BUILT_IN}


def group_by_scenario(runs: Sequence[RunRows]) -> dict[str, list[RunRows]]:
    """Runs that differ in the seed alone, under a label that tells them from the others."""
    groups: dict[tuple[str, str, str, str], list[RunRows]] = {}
    for rows in runs:
        run = rows.run
        groups.setdefault((run.scenario, run.mode, run.scenario_hash, run.code_version), []).append(
            rows
        )
    labelled = {}
    for (scenario, mode, content, version), members in groups.items():
        label = (
            f"{scenario} "
            f"({short_class_name(members[0].run.strategy)}{', live' if mode == 'live' else ''})"
        )
        if label in labelled:
            label += f" {content[:6]} {version}"
        labelled[label] = members
    return labelled


def make_chart(
    title: str,
    groups: Groups,
    panels: Sequence[Panel] = (),
    note: str = "",
    several: str = "line: median of the seeds, band: quartiles",
    **layout: Any,
) -> Chart:
    """A chart whose caption says of which runs it is, and how to read it; `several` is about more
    than one seed.
    """
    runs = [run.run for members in groups.values() for run in members]
    seeds = max(map(len, groups.values()), default=0)
    return Chart(
        title,
        " · ".join(filter(None, [describe_runs(runs), several if seeds > 1 else "", note])),
        [*panels],
        **layout,
    )


def _start(run: RunRows) -> float:
    """Seconds at the beginning of a run that its figures leave out."""
    return float((run.run.summary.get("start_up") or {"seconds": 0.0})["seconds"])


def rows_after_warmup(run: RunRows, table: str, time: str = "t") -> Rows:
    """The rows of a table that figures are about, by the column of their `time`: those of the start
    of the run are left out.
    """
    rows = run.rows(table)
    return {name: column[rows[time] >= _start(run)] for name, column in rows.items()}


def totals_after_warmup(run: RunRows, rows: Rows, *counters: str) -> Rows:
    """The last rows of a table of samples, whose `counters` begin after the start of the run."""
    last, first = (
        {name: column[rows["t"] == t] for name, column in rows.items()}
        for t in (rows["t"].max(initial=0.0), _start(run))
    )
    return last | {name: last[name] - first[name] for name in counters if len(first[name])}


def describe_runs(runs: Sequence[Run]) -> str:
    """Scenarios, nodes, seeds and code versions of what is drawn, each named once."""
    if not runs:
        return ""
    seeds = sorted({run.seed for run in runs})
    parts = [
        ", ".join(dict.fromkeys(run.scenario for run in runs)),
        ", ".join(f"{nodes:,}" for nodes in sorted({run.nodes for run in runs})) + " nodes",
        f"seed {seeds[0]}"
        if len(seeds) == 1
        else f"{len(seeds)} seeds ({seeds[0]} to {seeds[-1]})",
        "PrioMon " + ", ".join(sorted({run.code_version for run in runs})),
    ]
    if any(run.mode == "live" for run in runs):
        parts.insert(1, "live")
    unfinished = sum(run.status != "complete" for run in runs)
    if unfinished:
        parts.append(
            "not complete" if len(runs) == 1 else f"{unfinished} of {len(runs)} runs not complete"
        )
    return " · ".join(parts)


def has_cold_start(runs: Iterable[RunRows]) -> bool:
    """Whether nodes had yet to meet each other in any of these runs."""
    return any(run.run.summary.get("start") != "known" for run in runs)


def groups_with_rows(groups: Groups, table: str) -> Groups:
    """The runs that have two rows or more in a table, and the groups that have such runs."""
    found = {
        label: [run for run in members if len(run.rows(table)["t"]) > 1]
        for label, members in groups.items()
    }
    return {label: members for label, members in found.items() if members}


def draw_bands(panel: Panel, groups: Mapping[str, Sequence[Curve]]) -> None:
    """Draw groups of curves: the first full and broad, the others dashed on top of it, so that they
    show where they agree.
    """
    for index, (label, curves) in enumerate(groups.items()):
        colour = PALETTE[index % len(PALETTE)]
        x, (low, median, high) = quartile_curves(curves)
        if len(curves) > 1:
            panel.area(x, low, high, colour)
            label += f", {len(curves)} seeds"
        panel.line(
            x, median, colour, label, *((2, "6 3") if index else (3 if len(groups) > 1 else 2,))
        )


def quartile_curves(curves: Sequence[Curve]) -> Curve:
    """Places (shape [k]) and the lower quartile, median and upper quartile of the curves (shape [3,
    k]), as far as all of them go.
    """
    if len(curves) == 1:
        return curves[0][0], np.tile(curves[0][1], (3, 1))
    end = min(x[-1] for x, _ in curves)
    places = [x[x <= end] for x, _ in curves]
    # Just before them, so that they stay upright.
    jumps = [np.nextafter(x[1:][np.diff(x) == 0], -np.inf) for x in places]
    grid = np.unique(np.concatenate([*places, *jumps]))
    return grid, quantiles(np.array([np.interp(grid, x, y) for x, y in curves]), QUARTILES)


def cumulative_curve(times: Floats, end: float) -> Curve:
    """The share of some events that had happened by each time up to `end`; nan stands for what did
    not happen.
    """
    there = np.sort(times[~np.isnan(times)])
    return np.repeat([0.0, *there, end], 2)[1:-1], np.repeat(
        np.arange(len(there) + 1) / len(times), 2
    )


def metric_unit(run: Run, metric: str) -> str:
    """The unit of a metric: what the scenario says, else what is built in, else nothing."""
    described = run.parameters.get("metrics", {}).get(metric, {})
    return str(described.get("unit") or UNITS.get(metric, ""))
