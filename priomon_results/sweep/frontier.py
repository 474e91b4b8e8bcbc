"""Points between two measures, of which both should be small: the strategies of a tournament, or
the trials of a search.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from priomon_results.plots.chart import MUTED, PALETTE, TEXT, Chart, Panel
from priomon_results.stats.quantiles import Estimate
from priomon_results.sweep.plots import describe_points, fit_axis, line_panel
from priomon_results.sweep.table import PointRows, format_setting
from priomon_results.sweep.tournament import BYTES_MEASURE, STRATEGY_PATH, Tournament

LAG_MEASURE, ONCE_MEASURE, NODES_PATH = "lag p99", "every update once", "nodes"
MAX_COLUMNS = 4
LOG_AXIS_FACTOR = 4  # a measure that spans a larger factor gets a log axis
BACKGROUND = "#ffffff"


class ScatterPoint(NamedTuple):
    """A point with the range of each measure, in the colour of its group.

    `ring` is the label of a ring around it, if it has one.
    """

    x: Estimate
    y: Estimate
    group: str
    filled: bool = True
    size: float = 8.0
    ring: str = ""


def plot_scatter(
    title: str,
    caption: str,
    panels: Mapping[str, Sequence[ScatterPoint]],
    x: str,
    y: str,
    columns: int = 1,
) -> Chart:
    """Points over the measures `x` and `y`, as the axes are labelled, in panels by their titles."""
    marks = [
        mark
        for found in panels.values()
        for mark in found
        if math.isfinite(mark.x.median) and math.isfinite(mark.y.median)
    ]
    if not marks:
        return Chart(title, caption, reason="Nothing came to both measures.")
    colours = dict(
        zip(dict.fromkeys(mark.group for mark in marks), PALETTE * len(marks), strict=False)
    )
    rings = dict(
        zip(dict.fromkeys(mark.ring for mark in marks if mark.ring), (MUTED, TEXT), strict=False)
    )
    drawn = []
    for name, found in panels.items():
        across, up = (
            fit_axis(label, [getattr(mark, side).median for mark in marks], LOG_AXIS_FACTOR)
            for label, side in ((x, "x"), (y, "y"))
        )
        panel = Panel(across, up, name)
        for mark in filter(marks.__contains__, found):
            colour, at = colours[mark.group], ([mark.x.median], [mark.y.median])
            panel.line([mark.x.low, mark.x.high], at[1] * 2, colour, width=1.5)
            panel.line(at[0] * 2, [mark.y.low, mark.y.high], colour, width=1.5)
            if mark.ring:
                panel.dots(*at, rings[mark.ring], mark.ring, mark.size + 8)
                panel.dots(*at, BACKGROUND, width=mark.size + 5)
            panel.dots(*at, colour, mark.group, mark.size)
            if not mark.filled:
                panel.dots(*at, BACKGROUND, width=mark.size - 3)
        drawn.append(panel)
    return Chart(title, caption, drawn, columns, 260 if len(drawn) > 1 else 460)


def plot_frontier(verdict: Tournament) -> Chart:
    """Bytes against lag: a panel for each setting, a point for each strategy; the lower left wins."""
    panels, limits, units = {}, [], verdict.table.sweep.units
    for setting in verdict.settings:
        place = dict(zip(verdict.paths, setting, strict=True))
        entries = [entry for entry in verdict.entries if entry.setting == setting]
        marks = [_mark(entry.figures, entry.strategy) for entry in entries]
        marks += [
            _mark(entry.unfiltered, entry.strategy, filled=False)
            for entry in entries
            if entry.unfiltered
        ]
        for figures in verdict.table.points():
            first = next(iter(figures.values()))
            if first.is_baseline and all(
                first.axes.get(path, value) == value for path, value in place.items()
            ):
                marks.append(_mark(figures, "baseline", filled=False))
        panels[
            ", ".join(format_setting(path, value, units[path]) for path, value in place.items())
        ] = marks
        limits.append(
            next(
                (
                    row.median
                    for entry in entries
                    if (row := entry.figures.get(ONCE_MEASURE)) and row.median
                ),
                math.inf,
            )
        )
    columns = min(MAX_COLUMNS, len(verdict.table.levels(verdict.paths[-1]))) if verdict.paths else 1
    caption = (
        f"PrioMon {verdict.table.sweep.code_version} · {describe_points(verdict.table)} · hollow: "
        "every sample published"
    )
    chart = plot_scatter(
        f"Bytes against lag: {verdict.table.sweep.scenario}",
        caption,
        panels,
        "B/s per node",
        f"{LAG_MEASURE} (s)",
        columns,
    )
    for panel, once in zip(chart.panels, limits, strict=False):
        if math.isfinite(once):
            panel.x.low = min(panel.x.low, min(limits) / 1.2)
            panel.line([once, once], [-math.inf, math.inf], MUTED, ONCE_MEASURE, 1, "5 3")
        for goal in verdict.goals:
            if goal.measure.name == LAG_MEASURE:
                panel.line(
                    [-math.inf, math.inf],
                    [goal.limit, goal.limit],
                    MUTED,
                    f"goal: {goal}",
                    1,
                    "2 3",
                )
    return chart


def plot_growth(verdict: Tournament) -> Chart:
    """Bytes over the number of nodes, with a line for each strategy and one for every update once:
    a panel for each other setting.
    """
    table, units = verdict.table, verdict.table.sweep.units
    settings: dict[str, list[PointRows]] = {}
    for entry in verdict.entries:
        others = [
            format_setting(path, value, units[path])
            for path, value in zip(verdict.paths, entry.setting, strict=True)
            if path != NODES_PATH
        ]
        settings.setdefault(", ".join(others), []).append(entry.figures)
    panels = []
    for title, points in settings.items():
        panel = line_panel(
            table,
            [figures[BYTES_MEASURE] for figures in points if BYTES_MEASURE in figures],
            NODES_PATH,
            STRATEGY_PATH,
        )
        once = {
            float(row.axes[NODES_PATH]): row.median
            for figures in points
            if (row := figures.get(ONCE_MEASURE)) and row.median
        }
        if once and panel.y.log:
            panel.y.low = min(panel.y.low, *once.values())
        panel.line([*once.keys()], [*once.values()], MUTED, ONCE_MEASURE, dash="5 3")
        panel.title = title
        panels.append(panel)
    caption = f"PrioMon {table.sweep.code_version} · {describe_points(table)}"
    return Chart(
        f"Bytes as the cluster grows: {table.sweep.scenario}", caption, panels, min(len(panels), 2)
    )


def tournament_charts(verdict: Tournament) -> dict[str, Chart]:
    """The pictures of a tournament, by their files' names."""
    return {"frontier": plot_frontier(verdict)} | (
        {"growth": plot_growth(verdict)} if NODES_PATH in verdict.paths else {}
    )


def _mark(figures: PointRows, group: str, *, filled: bool = True) -> ScatterPoint:
    """A point with the intervals of its measures."""

    def place(measure: str) -> Estimate:
        row = figures.get(measure)
        if row is None or row.median is None:
            return Estimate(math.inf, math.inf, math.inf)
        return Estimate(row.interval[0], row.median, row.interval[1])

    return ScatterPoint(place(BYTES_MEASURE), place(LAG_MEASURE), group, filled)
