"""Plots the trade-off between two measures, to compare strategies or tuned settings."""

import math
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import NamedTuple

import numpy as np

from priomon_results.plots.chart import MUTED, TEXT, Chart, Panel, Shape, share_axes
from priomon_results.plots.colours import assign_colours
from priomon_results.stats.quantiles import Estimate
from priomon_results.sweep.plots import describe_points, explain_marks, fit_axis, line_panel
from priomon_results.sweep.table import PointRows, SweepTable, Value, format_setting
from priomon_results.sweep.tournament import BYTES_MEASURE, STRATEGY_PATH, Tournament

LAG_MEASURE = "lag p99"
ONCE_MEASURE = "every update once"
NODES_PATH = "nodes"
MAX_COLUMNS = 4
LOG_AXIS_FACTOR = 4  # a measure that spans a larger factor gets a log axis
BACKGROUND = "#ffffff"
RING_MARKERS = ((4, 45), (4, 0))  # a square and a diamond


class ScatterPoint(NamedTuple):
    """A scatter plot point with error bars, coloured by `group`.

    If `ring` is not empty, the point is framed, and `ring` is the frame's label in the legend.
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
    """Draw one scatter panel per title in `panels`. `x` and `y` are the axis labels."""
    points = [point for point in chain(*panels.values()) if _is_finite(point)]
    if not points:
        return Chart(title, caption, reason="No point has a value for both measures.")
    colours = assign_colours(point.group for point in points)
    rings = dict.fromkeys(point.ring for point in points if point.ring)
    ring_markers = dict(zip(rings, RING_MARKERS, strict=False))
    drawn = []
    for name, panel_points in panels.items():
        x_axis = fit_axis(x, [point.x.median for point in points], LOG_AXIS_FACTOR)
        y_axis = fit_axis(y, [point.y.median for point in points], LOG_AXIS_FACTOR)
        panel = Panel(x_axis, y_axis, name)
        for point in filter(_is_finite, panel_points):
            _draw_point(panel, point, colours[point.group], ring_markers.get(point.ring))
        drawn.append(panel)
    return Chart(title, caption, drawn, columns, 260 if len(drawn) > 1 else 460)


def _is_finite(point: ScatterPoint) -> bool:
    return math.isfinite(point.x.median) and math.isfinite(point.y.median)


def _draw_point(
    panel: Panel, point: ScatterPoint, colour: str, ring_marker: tuple[int, int] | None
) -> None:
    x = point.x.median
    y = point.y.median
    panel.line([point.x.low, point.x.high], [y, y], colour, width=1.5)
    panel.line([x, x], [point.y.low, point.y.high], colour, width=1.5)
    if point.ring:
        centre = np.array([[x]]), np.array([[y]])
        panel.shapes.append(Shape(*centre, TEXT, point.ring, point.size + 8, marker=ring_marker))
        panel.shapes.append(Shape(*centre, BACKGROUND, "", point.size + 5, marker=ring_marker))
    panel.dots([x], [y], colour, point.group, point.size)
    if not point.filled:
        panel.dots([x], [y], BACKGROUND, width=point.size - 3)


def plot_frontier(tournament: Tournament) -> Chart:
    """Plot traffic against lag, with a panel per configuration and a point per strategy."""
    table = tournament.table
    panels = {}
    once_traffic = []  # per panel, the traffic of sending every update once
    for setting in tournament.settings:
        values = dict(zip(tournament.paths, setting, strict=True))
        entries = [entry for entry in tournament.entries if entry.setting == setting]
        points = [_to_point(entry.figures, entry.strategy) for entry in entries]
        for entry in entries:
            if entry.unfiltered:
                points.append(_to_point(entry.unfiltered, entry.strategy, filled=False))
        panels[_describe_settings(table, values)] = points + _baseline_points(table, values)
        known = filter(None, (_once_traffic(entry.figures) for entry in entries))
        once_traffic.append(next(known, math.inf))

    columns = 1
    if tournament.paths:
        columns = min(MAX_COLUMNS, len(table.levels(tournament.paths[-1])))
    title = f"Traffic against lag: {table.sweep.scenario}"
    caption = f"{_caption(table)} · hollow: without the filter"
    chart = plot_scatter(title, caption, panels, "B/s per node", f"{LAG_MEASURE} (s)", columns)
    borders = [-math.inf, math.inf]
    for panel, once in zip(chart.panels, once_traffic, strict=False):
        if math.isfinite(once):
            panel.x.low = min(panel.x.low, min(once_traffic) / 1.2)
            panel.line([once, once], borders, MUTED, ONCE_MEASURE, 1, "5 3")
        for goal in tournament.goals:
            if goal.measure.name == LAG_MEASURE:
                panel.line(borders, [goal.limit, goal.limit], MUTED, f"goal: {goal}", 1, "2 3")
    return chart


def plot_growth(tournament: Tournament) -> Chart:
    """Plot traffic against cluster size, with a panel per combination of the other settings."""
    table = tournament.table
    by_title: dict[str, list[PointRows]] = {}
    for entry in tournament.entries:
        values = dict(zip(tournament.paths, entry.setting, strict=True))
        values.pop(NODES_PATH, None)
        by_title.setdefault(_describe_settings(table, values), []).append(entry.figures)
    panels = []
    for title, points in by_title.items():
        rows = [figures[BYTES_MEASURE] for figures in points if BYTES_MEASURE in figures]
        panel = line_panel(table, rows, NODES_PATH, STRATEGY_PATH)
        panel.title = title
        once_by_nodes = {}
        for figures in points:
            if once := _once_traffic(figures):
                once_by_nodes[float(figures[ONCE_MEASURE].axes[NODES_PATH])] = once
        if once_by_nodes and panel.y.log:
            panel.y.low = min(panel.y.low, *once_by_nodes.values())
        panel.line([*once_by_nodes], [*once_by_nodes.values()], MUTED, ONCE_MEASURE, dash="5 3")
        panels.append(panel)
    share_axes(panels)
    title = f"Traffic by cluster size: {table.sweep.scenario}"
    caption = _caption(table) + explain_marks(table, [BYTES_MEASURE])
    return Chart(title, caption, panels, min(len(panels), 2))


def tournament_charts(tournament: Tournament) -> dict[str, Chart]:
    """Return the charts of a tournament, keyed by file name."""
    charts = {"frontier": plot_frontier(tournament)}
    if NODES_PATH in tournament.paths:
        charts["growth"] = plot_growth(tournament)
    return charts


def _caption(table: SweepTable) -> str:
    return f"PrioMon {table.sweep.code_version} · {describe_points(table) or '1 seed'}"


def _describe_settings(table: SweepTable, values: Mapping[str, Value]) -> str:
    units = table.sweep.units
    return ", ".join(format_setting(path, value, units[path]) for path, value in values.items())


def _once_traffic(figures: PointRows) -> float | None:
    return figures[ONCE_MEASURE].median if ONCE_MEASURE in figures else None


def _baseline_points(table: SweepTable, values: Mapping[str, Value]) -> list[ScatterPoint]:
    """Return scatter points for the baseline runs whose settings match `values`.

    A setting that a baseline does not vary matches any value.
    """
    points = []
    for figures in table.points():
        row = next(iter(figures.values()))
        matches = all(row.axes.get(path, value) == value for path, value in values.items())
        if row.is_baseline and matches:
            points.append(_to_point(figures, "baseline", filled=False))
    return points


def _to_point(figures: PointRows, group: str, *, filled: bool = True) -> ScatterPoint:
    """Return the traffic and lag of a sweep point, with their confidence intervals."""

    def estimate(measure: str) -> Estimate:
        row = figures.get(measure)
        if row is None or row.median is None:
            return Estimate(math.inf, math.inf, math.inf)
        return Estimate(row.interval[0], row.median, row.interval[1])

    return ScatterPoint(estimate(BYTES_MEASURE), estimate(LAG_MEASURE), group, filled)
