"""Plots of runs in which nodes fail, and the marks of faults in plots against time."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

import numpy as np

from priomon_results.plots.chart import PALETTE, TEXT, Axis, Chart, Panel, format_percent_tick
from priomon_results.plots.groups import cumulative_curve, make_chart
from priomon_results.schema import RunRows
from priomon_results.stats.quantiles import median

MAX_STOP_LINES = 12  # more stops than this are dots at the foot of a plot
SPAN_COLOURS = {
    "partition": PALETTE[3],
    "pause": PALETTE[4],
    "starve": TEXT,
    "degrade": PALETTE[5],
    "skew": PALETTE[2],
}
STOP_STYLES = {"crash": (TEXT, "5 3"), "leave": (PALETTE[2], "2 3")}
DETECTION_CURVES = (
    ("suspected", "first suspicion", 4),
    ("first", "first node holds it dead", 5),
    ("t50", "half of the nodes", 2),
    ("t99", "99 % of the nodes", 0),
    ("t100", "all nodes", 1),
)


def plot_detection(run: RunRows) -> Chart:
    """Share of the crashes that had become known so far, within a time after the crash."""
    title = "How soon the others know that a node has crashed"
    rows = run.rows("detection")
    crashes = (rows["kind"] == "crash") & (rows["audience"] > 0)
    if not crashes.any():
        return make_chart(
            title, {"": [run]}, reason="No crash of a node that others knew was stored."
        )
    end = (
        1.03
        * max(
            float(np.nanmax(rows[column][crashes], initial=0.0))
            for column, _, _ in DETECTION_CURVES
        )
        or 1.0
    )
    panel = Panel(
        Axis("time since the crash (s)", high=end),
        Axis("crashes known so far", high=1.02, formatter=format_percent_tick),
    )
    for column, label, colour in DETECTION_CURVES:
        if column == "t99" and np.array_equal(
            rows["t99"][crashes], rows["t100"][crashes], equal_nan=True
        ):
            continue  # of fewer than 100 nodes 99 % are all
        middle = median(rows[column][crashes])
        known = f"median {middle:.3g} s" if math.isfinite(middle) else "no more than half"
        panel.line(
            *cumulative_curve(rows[column][crashes], end), PALETTE[colour], f"{label}: {known}"
        )
    note = (
        f"{crashes.sum():,} crashes; a curve that ends below 100 % has crashes that never got so "
        "far"
    )
    return make_chart(title, {"": [run]}, [panel], note)


def plot_alive(run: RunRows) -> Chart:
    """Nodes that run over time, and how many the nodes themselves hold alive."""
    title = "How many nodes live, and how many the nodes believe to live"
    sample, belief = run.rows("sample"), run.rows("belief")
    if not len(sample["t"]):
        return make_chart(title, {"": [run]}, reason="No samples of the nodes were stored.")
    panel = Panel(
        Axis("time since the start (s)", high=float(sample["t"][-1]) or None),
        Axis("nodes", high=run.run.nodes * 1.05),
    )
    if len(belief["t"]):
        panel.area(belief["t"], belief["low"], belief["high"], PALETTE[0], "believed: all nodes")
        panel.line(belief["t"], belief["median"], PALETTE[0], "believed: median of the nodes")
    panel.steps(sample["t"], sample["live"], PALETTE[1], "run and do not stand still", 1.5, "5 2")
    mark_faults(panel, [run])
    return make_chart(title, {"": [run]}, [panel])


def mark_faults(panel: Panel, runs: Sequence[RunRows]) -> None:
    """Show the faults that all these runs had at the same times: stops as upright lines or dots,
    what lasted as shades.
    """
    common = set.intersection(*(_faults(run) for run in runs))
    last = max(float(run.rows("sample")["t"][-1]) for run in runs)
    for kind, colour in SPAN_COLOURS.items():
        for begin, end in _merged(
            (begin, min(end, last))
            for found, begin, end in common
            if found == kind and begin < last
        ):
            panel.area([begin, end], -math.inf, math.inf, colour, kind, 0.18)
    for kind, (colour, dash) in STOP_STYLES.items():
        times = sorted({begin for found, begin, _ in common if found == kind})
        if len(times) > MAX_STOP_LINES:
            panel.dots(times, np.zeros(len(times)), colour, kind, 5)
        elif times:
            panel.line(
                np.column_stack([times, times]),
                [[-math.inf, math.inf]] * len(times),
                colour,
                kind,
                1,
                dash,
            )


def _faults(run: RunRows) -> set[tuple[str, float, float]]:
    """(Kind, begin, end) of the faults of a run; infinite where there is no end."""
    rows = run.rows("fault")
    ends = np.where(np.isnan(rows["until"]), np.inf, rows["until"])
    return {*zip(rows["kind"].tolist(), rows["t"].tolist(), ends.tolist(), strict=True)}


def _merged(spans: Iterable[tuple[float, float]]) -> list[tuple[float, float]]:
    """The same times without overlaps, so that no shade is darker for being drawn twice."""
    merged: list[tuple[float, float]] = []
    for begin, end in sorted(spans):
        if merged and begin <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(merged[-1][1], end)
        else:
            merged.append((begin, end))
    return merged
