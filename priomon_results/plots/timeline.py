"""Plots what faults did: the nodes' beliefs, their lag and their traffic on one axis of time."""

import math
from collections.abc import Iterable, Sequence
from itertools import chain

import numpy as np

from priomon_results.formatting import format_bytes
from priomon_results.plots.chart import PALETTE, TEXT, Axis, Chart, Panel, create_time_axis
from priomon_results.plots.faults import draw_alive, mark_faults
from priomon_results.plots.groups import (
    Groups,
    draw_bands,
    groups_with_rows,
    make_chart,
    quartile_curves,
)
from priomon_results.plots.traffic import traffic_curve
from priomon_results.schema import RunRows

TITLE = "Timeline of the faults"
PANEL_HEIGHT_PX = 135
MIN_NODES_SPAN = 10
TICK_CHARACTERS = 7  # as in "1.25 kB"; equal margins align the panels


def has_faults(runs: Iterable[RunRows]) -> bool:
    """Return whether any of the runs had a fault."""
    return any(len(run.rows("fault")["t"]) for run in runs)


def plot_timeline(groups: Groups) -> Chart:
    """Plot a single run in detail, or else the median and the band of each group."""
    sampled = groups_with_rows(groups, "sample")
    if not sampled:
        return make_chart(TITLE, groups, reason="Fewer than two samples were stored.")
    runs = [*chain(*sampled.values())]
    alive = Panel(y=_fit_nodes_axis(runs), title="Nodes")
    lag = Panel(title="Lag of the node that is furthest behind (s)")
    traffic = Panel(y=Axis(formatter=format_bytes), title="Mean traffic per node and second")
    if len(runs) == 1:
        sampled = {"": runs}
        draw_alive(alive, runs[0])
    else:
        if believing := groups_with_rows(sampled, "belief"):
            alive.title = "Nodes that the median node considers alive"
            _draw_column(alive, believing, "belief", "median")
        _draw_running(alive, sampled)
    _draw_column(lag, sampled, "sample", "lag_max")
    draw_bands(traffic, {label: [*map(traffic_curve, group)] for label, group in sampled.items()})

    has_lag = all(np.isfinite(run.rows("sample")["lag_max"]).any() for run in runs)
    panels = [alive, lag, traffic] if has_lag else [alive, traffic]
    end = max(float(run.rows("sample")["t"][-1]) for run in runs)
    for panel in panels:
        panel.x = create_time_axis(end=end, has_label=panel is traffic)
        panel.y.min_characters = TICK_CHARACTERS
        mark_faults(panel, *sampled.values())
        _mark_agreement(panel, runs)
    return make_chart(TITLE, sampled, panels, height=PANEL_HEIGHT_PX)


def _fit_nodes_axis(runs: Sequence[RunRows]) -> Axis:
    """Return an axis on which even a few stopped nodes of a large cluster can be seen."""
    most = fewest = max(run.run.nodes for run in runs)
    for run in runs:
        belief, first_fault = run.rows("belief"), run.rows("fault")["t"].min(initial=math.inf)
        counts = np.append(run.rows("sample")["live"], belief["low"][belief["t"] >= first_fault])
        fewest = min(fewest, int(counts.min()))
    span = max(2 * (most - fewest), MIN_NODES_SPAN)
    return (
        Axis(low=most - span, high=most + span / 10) if 2 * span < most else Axis(high=1.05 * most)
    )


def _draw_column(panel: Panel, groups: Groups, table: str, column: str) -> None:
    curves = {
        label: [(run.rows(table)["t"], np.nan_to_num(run.rows(table)[column])) for run in group]
        for label, group in groups.items()
    }
    draw_bands(panel, curves)


def _draw_running(panel: Panel, groups: Groups) -> None:
    for group in groups.values():
        curves = [(run.rows("sample")["t"], run.rows("sample")["live"]) for run in group]
        times, (_, median, _) = quartile_curves(curves)
        panel.steps(times, median, TEXT, "running and not paused", 1)


def _mark_agreement(panel: Panel, runs: Sequence[RunRows]) -> None:
    agreement = runs[0].run.summary.get("agreement")
    if len(runs) == 1 and agreement and agreement["seconds"] is not None:
        at = agreement["since"] + agreement["seconds"]
        panel.line([at, at], [-math.inf, math.inf], PALETTE[2], "all agree again")
