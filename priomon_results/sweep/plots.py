"""Pictures of a sweep: measures over one setting, in a colour for each value of another, or as a
heat map where those are many.

Where more than two settings vary, each has a panel of its own, in which points that share its value
are put together.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

import numpy as np

from priomon_results.formatting import format_count, format_number
from priomon_results.measure.catalog import resolve_measure_name
from priomon_results.plots.chart import PALETTE, Axis, Chart, Panel
from priomon_results.stats.quantiles import interval_name
from priomon_results.sweep.store import SweepError
from priomon_results.sweep.table import (
    SweepRow,
    SweepTable,
    Value,
    format_setting,
    group_estimates,
    is_number,
    main_measures,
    with_unit,
)

MAX_LINES = 6  # in one panel; a setting with more values makes a heat map
MAX_LABELLED_CELLS = 60  # cells of a heat map that are written out
CATEGORY_OFFSET = 0.08  # between points of one category, whose neighbours are 1 away
MAX_TICKS = 8  # on an axis; more values get ticks of their own choice
# A setting and a measure that span a larger factor get a log axis.
SETTING_LOG_FACTOR, MEASURE_LOG_FACTOR = 8, 20


def plot_overview(table: SweepTable) -> Chart:
    """The main measures over the settings that vary."""
    measures, paths = main_measures(table), table.dimensions()
    if not measures or not paths:
        return _chart(table, [], reason="No measure varies between complete points.")
    if len(paths) > 2:
        return plot_lines(
            table, [(path, measure) for measure in measures for path in paths], columns=len(paths)
        )
    if len(paths) == 2 and min(len(table.levels(path)) for path in paths) > MAX_LINES:
        return plot_heat_map(table, paths[0], paths[1], measures)
    # Numbers and many values go along the axis, the other setting makes the lines.
    x, *others = sorted(
        paths,
        key=lambda path: (all(map(is_number, table.levels(path))), len(table.levels(path))),
        reverse=True,
    )
    return plot_lines(table, [(x, measure) for measure in measures], others[0] if others else None)


def plot_lines(
    table: SweepTable, panels: Sequence[tuple[str, str]], by: str | None = None, columns: int = 2
) -> Chart:
    """A panel for each setting and measure, with a colour for each value of the setting `by`."""
    drawn = [line_panel(table, table.rows_of(measure), x, by) for x, measure in panels]
    whole = len(table.dimensions()) <= len({panels[0][0], by} - {None})
    how = (
        describe_points(table)
        if whole
        else "point: median of points with this value, bar: their quartiles"
    )
    return _chart(table, drawn, how, columns)


def describe_points(table: SweepTable) -> str:
    """How to read a picture whose points have several seeds."""
    return (
        f"point: median of the seeds, bar: {interval_name(table.seeds)}"
        if table.seeds > 1
        else "one seed"
    )


def line_panel(table: SweepTable, rows: Sequence[SweepRow], x: str, by: str | None) -> Panel:
    """Rows of one measure over the setting `x`, with a colour for each value of `by`.

    Lines join values of numbers only.
    """
    levels = table.levels(x)
    numeric = all(map(is_number, levels))
    places = {
        value: float(value) if numeric else float(index) for index, value in enumerate(levels)
    }
    values = [value for row in rows for value in (row.median, *row.interval) if value is not None]
    names = (
        {places[value]: table.label(x, value) for value in levels}
        if len(levels) <= MAX_TICKS
        else None
    )
    across = (
        fit_axis(with_unit(x, table.sweep.units[x]), places.values(), SETTING_LOG_FACTOR, names)
        if numeric
        else _names(table, x, levels)
    )
    panel = Panel(across, fit_axis("", values))
    panel.y.label = with_unit(rows[0].measure, rows[0].unit) if rows else ""
    groups = table.levels(by) if by else [None]
    for index, value in enumerate(groups):
        found = group_estimates(
            (row for row in rows if by is None or row.axes.get(by) == value), [x]
        )
        known = [
            (places[each], *found[each,])
            for each in levels
            if (each,) in found and math.isfinite(found[each,].median)
        ]
        if known:
            at, low, median, high = np.transpose(known)
            colour = PALETTE[index % len(PALETTE)]
            if numeric:
                panel.line(at, median, colour, width=1.2)
            else:
                at += CATEGORY_OFFSET * (index - (len(groups) - 1) / 2)
            panel.line(np.column_stack([at, at]), np.column_stack([low, high]), colour, width=2)
            panel.dots(
                at,
                median,
                colour,
                format_setting(by, value, table.sweep.units[by])
                if by and value is not None
                else "",
                width=7,
            )
    return panel


def plot_heat_map(table: SweepTable, x: str, y: str, measures: Sequence[str]) -> Chart:
    """Each measure as the depth of a colour over two settings."""
    across, up = table.levels(x), table.levels(y)
    panels = []
    for measure in measures:
        panel = Panel(
            _names(table, x, across),
            _names(table, y, up),
            with_unit(measure, table.measures[measure]),
        )
        values = {
            key: found.median
            for key, found in group_estimates(table.rows_of(measure), [x, y]).items()
        }
        known = [value for value in values.values() if math.isfinite(value)]
        low, high = min(known, default=0.0), max(known, default=0.0)
        for (one, other), value in values.items():
            column, row = across.index(one), up.index(other)
            shade = 0.0 if math.isinf(value) else 0.05 + 0.5 * (value - low) / ((high - low) or 1.0)
            text = "never" if math.isinf(value) else format_number(value)
            written = len(values) <= MAX_LABELLED_CELLS
            label = text if value in (low, high) and not written and len(measures) == 1 else ""
            panel.area([column - 0.5, column + 0.5], row - 0.5, row + 0.5, PALETTE[0], label, shade)
            if written:
                panel.notes.append((column - 0.4, row - 0.1, text))
        panels.append(panel)
    return _chart(table, panels, "medians of the seeds; dark: large")


def plot_measure(table: SweepTable, x: str, y: str, by: str | None = None) -> Chart:
    """The measure `y` over the setting `x`, with a colour for each value of `by`.

    Raises `SweepError` for a setting that does not vary, and `SettingError` for a measure that the
    sweep does not have.
    """
    for path in filter(None, (x, by)):
        if path not in table.paths:
            raise SweepError(
                f"{path}: the sweep does not vary this setting; it varies {', '.join(table.paths)}"
            )
    y = resolve_measure_name(y, table.measures)
    return (
        plot_heat_map(table, x, by, [y])
        if by and len(table.levels(by)) > len(PALETTE)
        else plot_lines(table, [(x, y)], by)
    )


def fit_axis(
    label: str,
    values: Iterable[float],
    wide: float = MEASURE_LOG_FACTOR,
    names: dict[float, str] | None = None,
) -> Axis:
    """An axis with room for all values: a log one where they differ by a larger factor than `wide`."""
    known = [value for value in values if math.isfinite(value)]
    low, high = min(known, default=0.0), max(known, default=1.0)
    if low > 0 and high > wide * low:
        return Axis(label, low / 1.2, high * 1.2, log=True, names=names)
    margin = 0.05 * (high - low) or 1.0
    return Axis(
        label, low - margin if names else min(0.0, low - margin), high + margin, names=names
    )


def _names(table: SweepTable, path: str, levels: Sequence[Value]) -> Axis:
    """The axis of a heat map, on which every value has as much room."""
    step = math.ceil(len(levels) / MAX_TICKS)
    names = {
        float(index): table.label(path, levels[index]) for index in range(0, len(levels), step)
    }
    return Axis(with_unit(path, table.sweep.units[path]), -0.5, len(levels) - 0.5, names=names)


def _chart(
    table: SweepTable, panels: list[Panel], how: str = "", columns: int = 2, reason: str = ""
) -> Chart:
    rows = [row for row in table.rows if not row.is_baseline]
    caption = [
        format_count(len({row.point for row in rows}), "point"),
        format_count(table.seeds, "seed"),
        f"PrioMon {table.sweep.code_version}",
        how,
    ]
    title = f"Sweep of {table.sweep.scenario}"
    return Chart(
        title,
        " · ".join(filter(None, caption)),
        panels,
        max(min(columns, len(panels)), 1),
        260,
        reason,
    )
