"""Converts a chart to a matplotlib figure with ordinary axes, on which a user can draw more."""

import math
from textwrap import fill
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.axis import Axis as TickedAxis
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, LogLocator, NullFormatter

from priomon_results.plots.chart import (
    GRID,
    MIN_PANEL_WIDTH_PX,
    MUTED,
    Axis,
    Chart,
    Floats,
    Panel,
    Shape,
)

PIXELS_PER_INCH = 96
POINTS_PER_PIXEL = 72 / PIXELS_PER_INCH
FONT_POINTS = 8.5
CHARACTER_WIDTH_PX = 6.5


def to_matplotlib(chart: Chart) -> Figure:
    """Return a figure with one `Axes` per panel, in the units of the data."""
    columns = max(min(chart.columns, int(chart.width / MIN_PANEL_WIDTH_PX)), 1)
    rows = max(math.ceil(len(chart.panels) / columns), 1)
    height = rows * min(chart.height, max(chart.width / columns, MIN_PANEL_WIDTH_PX))
    figure = Figure((chart.width / PIXELS_PER_INCH, height / PIXELS_PER_INCH), layout="constrained")
    characters = int(chart.width / CHARACTER_WIDTH_PX)
    if title := chart.title or chart.reason:
        figure.suptitle(fill(title, characters * 3 // 4), fontsize=1.25 * FONT_POINTS)
    if chart.caption:
        figure.supxlabel(fill(chart.caption, characters), fontsize=0.85 * FONT_POINTS, color=MUTED)
    for index, panel in enumerate(chart.panels):
        _draw_panel(figure.add_subplot(rows, columns, index + 1), panel)
    entries = {
        label: handle
        for axes in figure.axes
        for handle, label in zip(*axes.get_legend_handles_labels(), strict=True)
    }
    if entries:
        figure.axes[0].legend(entries.values(), entries.keys(), fontsize=FONT_POINTS)
    return figure


def _draw_panel(axes: Axes, panel: Panel) -> None:
    panel.fit_open_axes()
    axes.set(xscale="log" if panel.x.log else "linear", yscale="log" if panel.y.log else "linear")
    for shape in panel.shapes:
        _draw_shape(axes, shape, _make_finite(shape.x, panel.x), _make_finite(shape.y, panel.y))
    for x, y, text in panel.notes:
        axes.annotate(
            text, (x, y), (4, 3), textcoords="offset points", fontsize=FONT_POINTS, color=MUTED
        )
    for row, (colour, header) in enumerate(reversed(panel.headers.items())):
        for x, text in header:
            place, offset = ("data", "axes fraction"), (0, 2 + row * FONT_POINTS)
            axes.annotate(
                text,
                (x, 1),
                offset,
                place,
                "offset points",
                size=FONT_POINTS,
                ha="center",
                c=colour,
            )
    heading = "\n".join(filter(None, [panel.title, panel.subtitle]))
    axes.set_title(heading, loc="left", fontsize=FONT_POINTS, pad=6 + 9 * len(panel.headers))
    # An axis grows with what the user adds, unless it has been cropped.
    for name, axis, set_limits in (("x", panel.x, axes.set_xlim), ("y", panel.y, axes.set_ylim)):
        values = panel.finite_values("x" if name == "x" else "y")
        set_limits(axis.low, axis.end, auto=all(map(axis.shows, values)))
    _label_axis(axes.xaxis, panel.x)
    _label_axis(axes.yaxis, panel.y)
    axes.tick_params(labelsize=FONT_POINTS)
    axes.grid(color=GRID)
    axes.set(axisbelow=True, aspect="equal" if panel.is_map else "auto")


def _make_finite(values: Floats, axis: Axis) -> Floats:
    """Move infinite coordinates to the border."""
    return np.nan_to_num(values, nan=math.nan, posinf=axis.end, neginf=axis.low)


def _draw_shape(axes: Axes, shape: Shape, x: Floats, y: Floats) -> None:
    width = POINTS_PER_PIXEL * shape.width
    style: dict[str, Any] = {
        "color": shape.colour,
        "alpha": shape.opacity,
        "label": shape.label or None,
    }
    if shape.marker:
        corners, rotation = shape.marker
        hollow = "none" if shape.outline else None
        marker = corners, 0, -rotation
        axes.plot(x.ravel(), y.ravel(), ls="", marker=marker, ms=1.2 * width, mfc=hollow, **style)
    elif not width:
        for corners_x, corners_y in zip(np.atleast_2d(x), np.atleast_2d(y), strict=True):
            axes.fill(corners_x, corners_y, lw=0, **style)
    elif x.ndim == 2 and x.size and not (np.ptp(x, axis=1).any() or np.ptp(y, axis=1).any()):
        axes.plot(x[:, 0], y[:, 0], ls="", marker="o", ms=width, mew=0, **style)  # dots
    else:
        gap = np.full((len(np.atleast_2d(x)), 1), math.nan)  # between the lines
        x, y = (np.hstack([np.atleast_2d(each), gap]).ravel() for each in (x, y))
        dashes = [float(length) / shape.width for length in shape.dash.split()]
        axes.plot(x, y, lw=width, ls=(0, dashes) if dashes else "-", **style)


def _label_axis(ticked: TickedAxis, axis: Axis) -> None:
    ticked.set_label_text(axis.label, fontsize=FONT_POINTS)
    ticked.set_minor_formatter(NullFormatter())
    if axis.names is not None:
        ticked.set_ticks([*axis.names], [*axis.names.values()])
        return
    if axis.log and axis.end < 1000 * axis.low:  # powers of ten would be too few
        ticked.set_major_locator(LogLocator(subs=(1, 2, 5)))
    ticked.set_major_formatter(FuncFormatter(lambda value, _: axis.formatter(value)))
