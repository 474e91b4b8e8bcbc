"""Plots that show every node: what each sends, and who is left behind."""

from __future__ import annotations

import math
from collections.abc import Sequence

import numpy as np

from priomon_results.formatting import format_bytes
from priomon_results.plots.chart import LINE_HEIGHT_PX, PALETTE, Axis, Chart, Floats, Panel, Shape
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import Groups, make_chart, totals_after_warmup
from priomon_results.schema import RunRows
from priomon_results.stats.quantiles import median

LAG_COLOURS = (
    (2.0, "#DDE6EE"),
    (5.0, "#F6C85F"),
    (10.0, "#EE8A3C"),
    (30.0, "#C8432B"),
    (math.inf, "#5B1A2E"),
)  # seconds up to which, and a colour
MAX_ROWS = 120  # of a map; more nodes share a line, which shows the one that lags most
MAX_COLUMNS = 240
MAX_NODE_LABELS = 10
MAP_HEIGHT_PX = 400  # px of all lines


def plot_traffic_by_node(groups: Groups) -> Chart:
    """What each node sends per second, from the one that sends least to the busiest."""
    title = "What each node sends"
    panel = Panel(
        Axis(
            "nodes, from the one that sends least",
            high=1.0,
            names={0.02: "least", 0.5: "median", 0.97: "busiest"},
        )
    )
    panel.y = Axis("sent per second", formatter=format_bytes)
    for index, (label, members) in enumerate(groups.items()):
        rates = [_rates(run) for run in members]
        sent = np.sort(np.concatenate([each for each in rates if len(each)] or [np.zeros(0)]))
        if len(sent):
            middle, most = median(sent), sent[-1]
            panel.line(
                np.linspace(0, 1, len(sent)),
                sent,
                PALETTE[index % len(PALETTE)],
                f"{label}: busiest {most / middle:.2g} times the median",
            )
    return make_chart(
        title,
        groups,
        [panel] if panel.shapes else [],
        reason="" if panel.shapes else "No traffic of the nodes was stored.",
    )


def plot_lag_by_node(run: RunRows) -> Chart:
    """A line for each node, dark while what it holds of the others is old."""
    title = "Who is left behind, and when"
    rows = run.rows("node_sample", "t", "node", "lag")
    times, nodes = np.unique(rows["t"]), np.unique(rows["node"])
    if not np.isfinite(rows["lag"]).any():
        return make_chart(title, {"": [run]}, reason="No lag of the nodes was stored.")
    lags = np.full((len(nodes), len(times)), np.nan)
    lags[np.searchsorted(nodes, rows["node"]), np.searchsorted(times, rows["t"])] = rows["lag"]
    known = run.rows("node", "node", "name")
    by_number = dict(zip(known["node"].tolist(), known["name"].tolist(), strict=True))
    names = np.array([by_number.get(node, "") for node in nodes.tolist()])
    order = np.argsort(names, kind="stable")[::-1]  # the first name is at the top
    names, lags = names[order], lags[order]
    behind = np.fmax(lags - LAG_COLOURS[0][0], 0.0).sum(axis=1)
    across, along = -(-len(nodes) // MAX_ROWS), -(-len(times) // MAX_COLUMNS)
    lags = _worst_of(_worst_of(lags, across).T, along).T
    edges = np.append(times[::along], times[-1] + (times[-1] - times[0]) / max(len(times) - 1, 1))
    panel = Panel(
        Axis("time since the start (s)", low=float(edges[0]), high=float(edges[-1])),
        Axis("nodes", high=float(len(lags))),
    )
    panel.y.names = _worst(
        names.tolist(), behind, across, len(lags) * LINE_HEIGHT_PX / MAP_HEIGHT_PX
    )
    low = 0.0
    for limit, colour in LAG_COLOURS:
        label = f"{low:g} to {limit:g} s" if math.isfinite(limit) else f"{low:g} s and more"
        line, step = np.nonzero((lags > low) & (lags <= limit) if low else lags <= limit)
        x, y = (
            np.column_stack([edges[step], edges[step + 1]]),
            np.repeat(line[:, None] + 0.5, 2, axis=1),
        )
        if len(line):
            panel.shapes.append(
                Shape(x, y, colour, f"mean lag {label}", width=MAP_HEIGHT_PX / len(lags) + 0.5)
            )
        low = limit
    mark_faults(panel, [run])
    note = (
        f"each line is {across} nodes, of which it shows the one that lags most"
        if across > 1
        else "white: does not run"
    )
    return make_chart(title, {"": [run]}, [panel], note, height=MAP_HEIGHT_PX + 60)


def _rates(run: RunRows) -> Floats:
    # The columns that `traffic` has read.
    rows = totals_after_warmup(
        run, run.rows("node_sample", "t", "bytes_sent", "lag"), "t", "bytes_sent"
    )
    return np.asarray(rows["bytes_sent"] / np.maximum(rows["t"], 1e-9))


def _worst(names: Sequence[str], behind: Floats, across: int, apart: float) -> dict[float, str]:
    """The names of some nodes that are most `behind`, each at its line of `across` nodes and
    `apart` from the others.
    """
    named: dict[float, str] = {}
    for node in np.argsort(-behind, kind="stable")[: np.count_nonzero(behind)].tolist():
        line = node // across + 0.5
        if len(named) < MAX_NODE_LABELS and all(abs(line - other) >= apart for other in named):
            named[line] = names[node]
    return named


def _worst_of(lags: Floats, size: int) -> Floats:
    """The largest value of every `size` lines, NaN where there is none."""
    padded = np.full((-(-len(lags) // size) * size, lags.shape[1]), np.nan)
    padded[: len(lags)] = lags
    return np.asarray(np.fmax.reduce(padded.reshape(-1, size, lags.shape[1]), axis=1))
