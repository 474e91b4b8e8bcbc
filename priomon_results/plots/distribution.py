"""How measures are distributed: lag, age and error over all pairs of nodes, dissemination over all
updates; how soon alarms are known, and what reads take.

Lag, age and error are drawn as the share of pairs that *exceed* a value, on a log axis, because it
is the tail that hurts and a plain cumulative curve squeezes it into the last pixel. Median and 99th
percentile are where the curve crosses 50 % and 1 %.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from itertools import chain
from typing import Any, Literal

import numpy as np

from priomon_results.plots.chart import (
    MUTED,
    PALETTE,
    TEXT,
    Axis,
    Chart,
    Panel,
    format_percent_tick,
)
from priomon_results.plots.groups import (
    Curve,
    Groups,
    cumulative_curve,
    draw_bands,
    make_chart,
    metric_unit,
    rows_after_warmup,
)
from priomon_results.schema import RunRows
from priomon_results.stats.quantiles import kaplan_meier_weights, median

TITLES = {
    "lag": "Lag: for how long observers miss the newest update",
    "age": "Age of Information: how old the values are that observers hold",
}
SHARE_LABELS = {"t50": "half of the nodes", "t99": "99 % of the nodes", "t100": "all nodes"}
LOG_AXIS_FACTOR = 200  # a largest error of more than this many medians gets a log axis
MIN_SHARE = 1e-5  # the y axis never goes below this share


def plot_distribution(groups: Groups, measure: Literal["lag", "age"]) -> Chart:
    """The share of pairs (and probes) whose lag or age exceeds a value."""
    curves = {
        label: [curve for run in members if (curve := _exceeding(run, measure))]
        for label, members in groups.items()
    }
    if not all(curves.values()):
        return make_chart(
            TITLES[measure], groups, reason=f"No distribution of the {measure} was stored."
        )
    last = max(float(values[-1]) for members in curves.values() for values, _ in members)
    panel = Panel(Axis(f"{measure} (s)", high=last))
    # Above its last value a run exceeds nowhere, and below its first one everywhere.
    draw_bands(
        panel,
        {
            label: [(np.append(x, last), np.append(y, 0.0)) for x, y in members]
            for label, members in curves.items()
        },
    )
    return make_chart(TITLES[measure], groups, [_of_shares(panel)])


def plot_errors_in_bounds(run: RunRows) -> Chart:
    """The share of pairs whose error exceeds a multiple of the bound: a curve per metric, and one
    for all that miss no update.
    """
    title = "Error: how far held values are from the truth, in multiples of the bound"
    panel = Panel(Axis("error, in bounds of the metric", low=0.05, log=True))
    for index, name in enumerate(metrics := _metrics(run, "error_in_bounds")):
        if curve := _exceeding(run, "error_in_bounds", name):
            panel.line(*curve, PALETTE[index % len(PALETTE)], name)
    if settled := _exceeding(run, "settled_error", None):
        panel.line(*settled, TEXT, "all metrics, where no update is missing", 2.5, "2 3")
    panel.line([1, 1], [-math.inf, math.inf], TEXT, width=1.2, dash="5 3")
    panel.notes.append((1.0, 0.6, "the bound"))
    return _if_any(title, run, [_of_shares(panel)] if metrics else [])


def plot_errors(run: RunRows) -> Chart:
    """The same in the units of the metrics, with a panel for each."""
    panels = []
    for index, name in enumerate(_metrics(run, "error")):
        values, above = _exceeding(run, "error", name) or (np.zeros(1), np.ones(1))
        panel = Panel(Axis(f"error of {name} ({metric_unit(run.run, name)})"))
        panel.line(values, above, PALETTE[index % len(PALETTE)])
        middle = float(values[above <= 0.5].min())
        if middle > 0 and values.max() > LOG_AXIS_FACTOR * middle:
            panel.x.log, panel.x.low = True, middle / 10
        panels.append(_of_shares(panel))
    return _if_any(
        "Error: how far held values are from the truth, in each metric's unit",
        run,
        panels,
        columns=2,
        height=220,
    )


def plot_dissemination(groups: Groups) -> Chart:
    """The share of the followed updates that had reached 50, 99 and 100 % of the nodes within a
    time after their publication.
    """
    title = "How long an update takes to reach the nodes"
    updates = {
        label: [rows_after_warmup(run, "update_spread", "published_t") for run in members]
        for label, members in groups.items()
    }
    runs = [*chain(*updates.values())]
    if not all(len(rows["t50"]) for rows in runs):
        return make_chart(title, groups, reason="No update was followed in this run.")
    end = (
        max(float(np.nanmax(rows[column], initial=0.0)) for rows in runs for column in SHARE_LABELS)
        or 1.0
    )
    panels = []
    for column, nodes in SHARE_LABELS.items():
        times = {label: [rows[column] for rows in members] for label, members in updates.items()}
        middle = (
            (
                ": median "
                f"{median(np.concatenate([one for each in times.values() for one in each])):.3g} s"
            )
            if len(groups) == 1
            else ""
        )
        panel = Panel(
            Axis("time since publication (s)", high=end),
            Axis(high=1.02, formatter=format_percent_tick),
            f"to {nodes}{middle}",
        )
        draw_bands(
            panel,
            {
                label: [cumulative_curve(each, end) for each in members]
                for label, members in times.items()
            },
        )
        panels.append(panel)
    return make_chart(
        title,
        groups,
        panels,
        "what is missing to 100 % was still under way at the end",
        columns=3,
        height=260,
    )


def _metrics(run: RunRows, measure: str) -> list[str]:
    rows = run.rows("distribution")
    return list(
        dict.fromkeys(rows["metric"][(rows["measure"] == measure) & (rows["count"] > 0)].tolist())
    )


def _exceeding(run: RunRows, measure: str, metric: str | None = "") -> Curve | None:
    """Values, rising, and the share of the counts above each; straight between the edges of a bin.
    None if nothing was counted.

    Without a `metric` all are counted together.
    """
    rows = run.rows("distribution")
    mine = (
        (rows["measure"] == measure)
        & ((rows["metric"] == metric) | (metric is None))
        & (rows["count"] > 0)
    )
    if not mine.any():
        return None
    edges, bins = np.unique(
        np.column_stack([rows["low"], rows["high"]])[mine], axis=0, return_inverse=True
    )
    count = np.bincount(bins.ravel(), rows["count"][mine])
    above = np.append(np.cumsum(count[::-1])[::-1], 0) / count.sum()
    return edges.ravel(), np.column_stack([above[:-1], above[1:]]).ravel()


def _of_shares(panel: Panel) -> Panel:
    """Give a panel the axis of its shares: from 100 % down to what its curves need, with median and
    99th percentile marked.
    """
    lowest = min((float(shape.y[shape.y > 0].min()) for shape in panel.shapes), default=1.0)
    panel.y = Axis(
        "pairs above the value",
        max(MIN_SHARE, 10 ** math.floor(math.log10(min(lowest, 0.01) / 2))),
        1.1,
        True,
        format_percent_tick,
    )
    for share, name in ((0.5, "median"), (0.01, "99th percentile")):
        panel.line([-math.inf, math.inf], [share, share], MUTED, width=1, dash="2 3")
        panel.notes.append((math.inf, share, name))
    return panel


def _if_any(title: str, run: RunRows, panels: list[Panel], **layout: Any) -> Chart:
    return make_chart(
        title,
        {"": [run]},
        panels,
        reason="" if panels else "No distribution of the error was stored.",
        **layout,
    )


def plot_alarms(groups: Groups) -> Chart:
    """The share of the alarms that 99 % of the nodes know within a time after the crossing."""
    title = "How soon an alarm is known to 99 % of the nodes"
    curves = {
        label: [curve for run in members if (curve := _known(run))]
        for label, members in groups.items()
    }
    curves = {label: found for label, found in curves.items() if found}
    if not curves:
        return make_chart(title, groups, reason="No alarm was followed in this run.")
    within = [
        found["within"]
        for members in groups.values()
        for run in members
        if (found := run.run.summary.get("alarm_seconds"))
    ]
    limit = max(within, default=0.0)
    last = max(float(times[-1]) for found in curves.values() for times, _ in found)
    panel = Panel(
        Axis("time since the crossing (s)", high=max(last, 1.2 * limit)),
        Axis("alarms known so far", high=1.02, formatter=format_percent_tick),
    )
    draw_bands(panel, curves)
    panel.line([limit, limit], [-math.inf, math.inf], TEXT, width=1.2, dash="5 3")
    panel.notes.append((limit, 0.1, f"wanted: {limit:g} s"))
    return make_chart(
        title, groups, [panel], "alarms of the last seconds count as far as they were followed"
    )


def has_alarms(runs: Iterable[RunRows]) -> bool:
    """Whether a value crossed an alarm in any of these runs."""
    return any((run.run.summary.get("alarm_seconds") or {}).get("count") for run in runs)


def _known(run: RunRows) -> Curve | None:
    """The share of a run's alarms that are known after each time."""
    rows = rows_after_warmup(run, "update_spread", "published_t")
    mine = rows["alarm"] == 1
    if not mine.any():
        return None
    times, counts = kaplan_meier_weights(
        rows["t99"][mine], (run.run.virtual_seconds or math.inf) - rows["published_t"][mine]
    )
    known = np.isfinite(times)
    share = np.cumsum(counts)[known] / counts.sum()
    return np.repeat(np.append(0.0, times[known]), 2)[1:], np.repeat(np.append(0.0, share), 2)[:-1]


QUERY_PANELS = {
    "latency": "latency (s)",
    "messages": "messages per read",
    "age": "age of the answer (s)",
}


def plot_queries(groups: Groups) -> Chart:
    """The reads of each scenario: distributions of what they took, cost and returned."""
    title = "What reads through other nodes take, cost and return"
    found = {
        label: [rows for run in members if len((rows := rows_after_warmup(run, "query"))["t"])]
        for label, members in groups.items()
    }
    found = {label: members for label, members in found.items() if members}
    if not found:
        return make_chart(
            title, groups, reason="No read of a node through others is stored for this run."
        )
    panels = []
    for column, label in QUERY_PANELS.items():
        curves = {}
        for name, members in found.items():
            ok = np.concatenate([rows["ok"] for rows in members])
            values = [rows[column].astype(float) for rows in members]
            end = max(float(np.nanmax(each, initial=0.0)) for each in values)
            curves[f"{name}: {ok.mean() * 100:.5g} % of {len(ok):,} reads met their level"] = [
                cumulative_curve(each, end) for each in values
            ]
        panels.append(Panel(Axis(label), Axis(high=1.02, formatter=format_percent_tick)))
        draw_bands(panels[-1], curves)
    return make_chart(
        title,
        groups,
        panels,
        "a curve that ends below 100 %: reads that found nothing",
        columns=3,
        height=260,
    )
