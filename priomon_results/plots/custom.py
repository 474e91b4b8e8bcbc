"""Plots the measures that a user's protocol or SimPy process has recorded."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from priomon_results.plots.chart import HEADROOM, Axis, Chart, Floats, Panel
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import Curve, Groups, draw_bands, filter_groups, make_chart
from priomon_results.schema import RunRows

MAX_PANELS = 6
LOG_AXIS_FACTOR = 300  # use a log axis if the values differ by more than this factor


def has_custom_measures(runs: Sequence[RunRows]) -> bool:
    """Return whether any of the runs has recorded a custom measure."""
    return any(run.run.summary.get("custom_measures") for run in runs)


def plot_custom_measures(groups: Groups, only: str | None = None) -> Chart:
    """Plot each custom measure over time, or just the one named `only`.

    A counter shows its running total, and a recorded value shows its mean per sampling interval.
    """
    runs = [run for members in groups.values() for run in members]
    described = {
        name: details
        for run in runs
        for name, details in run.run.summary.get("custom_measures", {}).items()
        if only in (None, name)
    }
    panels = []
    for name, details in [*described.items()][:MAX_PANELS]:
        is_counter = details["kind"] == "counter"
        label = "total so far" if is_counter else "mean"
        if details["unit"]:
            label += f" ({details['unit']})"
        panel = Panel(
            Axis("time (s)"), Axis(label, low=min(0.0, details.get("min", details["total"]))), name
        )
        curves = {
            group: [_curve(run, name, is_counter) for run in members]
            for group, members in groups.items()
        }
        curves = filter_groups(curves, lambda curve: len(curve[0]) > 0)
        draw_bands(panel, curves)
        if curves:
            values = np.concatenate([y for members in curves.values() for _, y in members])
            _fit_axis(panel.y, values, allow_log=not is_counter and details["unit"] != "%")
            mark_faults(panel, runs)
        panels.append(panel)
    note = (
        f"the first {MAX_PANELS} of {len(described)} measures"
        if len(described) > MAX_PANELS
        else ""
    )
    if not panels:
        return make_chart("Custom measures", groups, reason="No custom measure was stored.")
    return make_chart("Custom measures", groups, panels, note)


def _fit_axis(axis: Axis, values: Floats, allow_log: bool) -> None:
    """Leave room above a curve, and use a log scale for values such as a shrinking error."""
    low, high = float(values.min()), float(values.max())
    if allow_log and high > LOG_AXIS_FACTOR * low > 0:
        axis.log, axis.low, axis.high = True, low / 1.5, high * 1.5
    elif high > 0:
        axis.high = HEADROOM * high


def _curve(run: RunRows, name: str, is_counter: bool) -> Curve:
    rows = run.rows("custom_sample")
    chosen = rows["measure"] == name
    times, totals = rows["t"][chosen], rows["total"][chosen]
    if not is_counter:
        # Repeat each point, so that a curve with a single point is drawn as a dot.
        return np.repeat(times, 2), np.repeat(totals / rows["count"][chosen], 2)
    probes = np.concatenate([[0.0], run.rows("sample")["t"]])
    running_total = np.concatenate([[0.0], totals.cumsum()])
    return probes, running_total[np.searchsorted(times, probes, side="right")]
