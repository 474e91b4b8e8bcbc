"""Plots that show individual nodes: their traffic and their lag."""

import math
from collections import Counter, defaultdict
from collections.abc import Sequence

import numpy as np

from priomon_results.formatting import format_bytes, format_number
from priomon_results.plots.chart import (
    LINE_HEIGHT_PX,
    MUTED,
    PALETTE,
    Axis,
    Chart,
    Floats,
    Panel,
    Shape,
    create_time_axis,
)
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import Groups, make_chart, totals_after_warmup
from priomon_results.plots.node_groups import has_node_groups, split_by_group
from priomon_results.schema import RunRows
from priomon_results.stats.quantiles import median

# The upper limit of each lag range in seconds, and its colour.
LAG_COLOURS = (
    (2.0, "#DDE6EE"),
    (5.0, "#F6C85F"),
    (10.0, "#EE8A3C"),
    (30.0, "#C8432B"),
    (math.inf, "#5B1A2E"),
)
# The lag heat map's size limit. With more nodes or samples, a cell shows the worst of several.
MAX_ROWS = 120
MAX_COLUMNS = 240
MAX_NODE_LABELS = 10
MAP_HEIGHT_PX = 400
GROUP_STRIP_SHARE = 0.02  # of the heat map's width
NAMED_BUSIEST_NODES = 3


def plot_traffic_by_node(groups: Groups) -> Chart:
    """Plot each node's traffic, sorted from the quietest node to the busiest.

    The nodes of the last scenario get the colours of their groups, and the busiest are named.
    """
    title = "Traffic by node"
    names = {0.02: "quietest", 0.5: "median", 0.97: "busiest"}
    panel = Panel(
        Axis("nodes, sorted by traffic", high=1.0, names=names),
        Axis("sent per second", formatter=format_bytes),
    )
    for index, (label, members) in enumerate(groups.items()):
        ranked = sorted(each for run in members for each in _list_send_rates(run))
        if not ranked:
            continue
        rates, nodes = map(np.array, zip(*ranked, strict=True))
        positions = np.linspace(0, 1, len(rates))
        panel.title = f"Busiest{f' in {label}' * (len(groups) > 1)}: {_name_busiest(ranked)}"
        if typical := median(rates):
            factor = format_number(round(rates[-1] / typical, 1))
            label += f": the busiest node sends {factor} times the median"
        if index < len(groups) - 1 or not has_node_groups(members[-1]):
            panel.series(positions, rates, PALETTE[index % len(PALETTE)], label)
            continue
        panel.line(positions, rates, MUTED, label, 1)
        panel.x.low, panel.x.high = -0.01, 1.01  # room for the first and the last marker
        for name, colour, is_member in split_by_group(members[-1].run, nodes):
            panel.markers(positions[is_member], rates[is_member], colour, name, 7)
    if not panel.shapes:
        return make_chart(title, groups, reason="No traffic by node was stored.")
    return make_chart(title, groups, [panel])


def _name_busiest(ranked: Sequence[tuple[float, str]]) -> str:
    """Name the last of these nodes. A node of several seeds counts with its highest rate."""
    highest = Counter({name: rate for rate, name in ranked}).most_common(NAMED_BUSIEST_NODES)
    return ", ".join(f"{name} ({format_bytes(rate)}/s)" for name, rate in highest)


def plot_lag_by_node(run: RunRows) -> Chart:
    """Plot a heat map of each node's mean lag over time."""
    title = "Lag by node over time"
    rows = run.rows("node_sample", "t", "node", "lag")
    if not np.isfinite(rows["lag"]).any():
        return make_chart(title, {"": [run]}, reason="No lag by node was stored.")
    times = np.unique(rows["t"])
    nodes = np.unique(rows["node"])
    lags = np.full((len(nodes), len(times)), np.nan)
    lags[np.searchsorted(nodes, rows["node"]), np.searchsorted(times, rows["t"])] = rows["lag"]

    node_rows = run.rows("node", "node", "name")
    name_of = dict(zip(node_rows["node"].tolist(), node_rows["name"].tolist(), strict=True))
    names = np.array([name_of.get(node, "") for node in nodes.tolist()])
    order = np.argsort(names, kind="stable")[::-1]  # the first name is at the top
    names = names[order]
    lags = lags[order]
    excess_lag = np.fmax(lags - LAG_COLOURS[0][0], 0.0).sum(axis=1)

    nodes_per_row = math.ceil(len(nodes) / MAX_ROWS)
    probes_per_column = math.ceil(len(times) / MAX_COLUMNS)
    cells = _merge_rows(_merge_rows(lags, nodes_per_row).T, probes_per_column).T
    probe_interval = (times[-1] - times[0]) / max(len(times) - 1, 1)
    edges = np.append(times[::probes_per_column], times[-1] + probe_interval)
    rows_per_label = len(cells) * LINE_HEIGHT_PX / MAP_HEIGHT_PX
    labels = _label_worst_nodes(names.tolist(), excess_lag, nodes_per_row, rows_per_label)
    panel = Panel(
        create_time_axis(float(edges[0]), float(edges[-1])),
        Axis("nodes", high=float(len(cells)), names=labels),
    )
    _draw_cells(panel, cells, edges)
    for name, colour, is_member in split_by_group(run.run, names):  # members are adjacent
        panel.x.low = float(edges[0] - GROUP_STRIP_SHARE * (edges[-1] - edges[0]))
        low, high = (np.flatnonzero(is_member)[[0, -1]] + [0, 1]) / nodes_per_row
        panel.area([panel.x.low, edges[0]], low, high, colour, name, opacity=1)
    mark_faults(panel, [run])
    note = "white: the node is not running"
    if nodes_per_row > 1:
        note = f"each row shows the worst of {nodes_per_row} nodes"
    return make_chart(title, {"": [run]}, [panel], note, height=MAP_HEIGHT_PX + 60)


def _draw_cells(panel: Panel, cells: Floats, edges: Floats) -> None:
    """Draw the lag heat map, with one rectangle for the adjacent cells of a row and a colour."""
    low = 0.0
    for high, colour in LAG_COLOURS:
        in_range = cells <= high
        if low:
            in_range &= cells > low
        changes = np.diff(in_range.astype(int), prepend=0, append=0)
        rows, starts = np.nonzero(changes > 0)
        _, ends = np.nonzero(changes < 0)
        if len(rows):
            x = edges[np.column_stack([starts, ends, ends, starts])]
            y = rows[:, None] + np.array([0.0, 0.0, 1.0, 1.0])
            label = f"{low:g} to {high:g} s" if math.isfinite(high) else f"over {low:g} s"
            panel.shapes.append(Shape(x, y, colour, f"mean lag {label}"))
        low = high


def _list_send_rates(run: RunRows) -> list[tuple[float, str]]:
    """Return the bytes that each node sent per second of uptime after the warm-up, and its name."""
    # Ask for the same columns as `plot_traffic`, so that the cached rows are reused.
    samples = run.rows("node_sample", "t", "bytes_sent", "lag")
    totals = totals_after_warmup(run, samples, "t", "bytes_sent")
    if not len(totals["t"]):
        return []
    end, seconds = samples["t"].max(), totals["t"][0]
    downtime = _sum_downtime(run, end - seconds, end)
    names = run.rows("node")["name"].tolist() or [f"node {n}" for n in range(len(totals["t"]))]
    return [
        (sent / uptime, name)
        for name, sent in zip(names, totals["bytes_sent"].tolist(), strict=False)
        if (uptime := seconds - downtime[name]) > 1e-6
    ]


def _sum_downtime(run: RunRows, start: float, end: float) -> defaultdict[str, float]:
    """Return for how long each node was not running from `start` to `end` (s), by its name."""
    faults = run.rows("fault")
    downtime: defaultdict[str, float] = defaultdict(float)
    columns = (faults[column].tolist() for column in ("kind", "who", "t", "until"))
    for kind, name, at, until in zip(*columns, strict=True):
        if kind == "join":
            downtime[name] += max(0, at - start)
        elif kind in ("crash", "leave"):
            downtime[name] += max(0, np.fmin(until, end) - max(at, start))
    return downtime


def _label_worst_nodes(
    names: Sequence[str], excess_lag: Floats, nodes_per_row: int, min_distance: float
) -> dict[float, str]:
    """Return axis labels for the nodes that lagged most, at least `min_distance` rows apart."""
    labels: dict[float, str] = {}
    for node in np.argsort(-excess_lag, kind="stable")[: np.count_nonzero(excess_lag)].tolist():
        row = node // nodes_per_row + 0.5
        has_room = all(abs(row - other) >= min_distance for other in labels)
        if has_room and len(labels) < MAX_NODE_LABELS:
            labels[row] = names[node]
    return labels


def _merge_rows(values: Floats, size: int) -> Floats:
    """Replace each group of `size` rows by its maximum, ignoring NaN."""
    padded = np.full((math.ceil(len(values) / size) * size, values.shape[1]), np.nan)
    padded[: len(values)] = values
    return np.asarray(np.fmax.reduce(padded.reshape(-1, size, values.shape[1]), axis=1))
