"""Plots the distributions of lag, age, error, dissemination time, alarm delay and quorum reads.

Lag, age and error are drawn as the share of node pairs that *exceed* a value, on a logarithmic
axis. The tail matters most, and a plain cumulative curve would squeeze it into the last pixel. The
median and the 99th percentile are where the curve crosses 50% and 1%.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import Literal

import numpy as np

from priomon_results.formatting import format_percent, format_seconds
from priomon_results.measure.alarms import FOLLOWED_OUTCOMES
from priomon_results.measure.catalog import describe_yardstick
from priomon_results.plots.chart import (
    HEADROOM,
    MUTED,
    PALETTE,
    TEXT,
    Axis,
    Chart,
    Panel,
    create_share_axis,
    format_percent_tick,
)
from priomon_results.plots.groups import (
    Curve,
    Groups,
    cumulative_curve,
    draw_bands,
    extend_curves,
    filter_groups,
    make_chart,
    metric_unit,
    rows_after_warmup,
    select_metrics,
)
from priomon_results.plots.node_groups import read_node_weights
from priomon_results.schema import Rows, RunRows
from priomon_results.stats.quantiles import finite_or_none, kaplan_meier_weights, median, quantile

TITLES = {
    "lag": "Lag: how far behind a node's view is",
    "age": "Age of Information: how old a node's values are",
}
SHARE_LABELS = {"t50": "half of the nodes", "t99": "99% of the nodes", "t100": "all nodes"}
QUERY_PANELS = {
    "latency": "latency (s)",
    "messages": "messages per read",
    "age": "age of the answer (s)",
}
LOG_AXIS_FACTOR = 200  # use a log axis if the largest error exceeds this many times the median
MIN_SHARE = 1e-5  # the lower limit of the y axis
NO_ERRORS = "No distribution of the error was stored."


def plot_distribution(groups: Groups, measure: Literal["lag", "age"]) -> Chart:
    """Plot the share of node pairs whose lag or age exceeds each value."""
    title = TITLES[measure]
    curves = {}
    for label, members in groups.items():
        found = [_tail_curve(run, measure) for run in members]
        curves[label] = [curve for curve in found if curve is not None]
    if not all(curves.values()):
        return make_chart(title, groups, reason=f"No distribution of the {measure} was stored.")
    end = max(float(values[-1]) for values, _ in chain(*curves.values()))
    # Extend every curve to the end of the axis: no pair exceeds a run's largest value.
    for label, group_curves in curves.items():
        curves[label] = [(np.append(x, end), np.append(y, 0.0)) for x, y in group_curves]
    panel = Panel(Axis(f"{measure} (s)", high=end))
    draw_bands(panel, curves)
    _add_tail_axis(panel)
    return make_chart(title, groups, [panel])


def plot_errors_in_bounds(run: RunRows) -> Chart:
    """Plot each metric's error distribution, in multiples of the metric's error bound.

    An extra curve combines all metrics, but counts only nodes that had received every update.
    """
    title = "Error of the nodes' values, in multiples of the error bound"
    title += describe_yardstick([run.run.summary])
    metrics, note = select_metrics(_stored_metrics(run, "error_in_bounds"), run.run)
    if not metrics:
        return make_chart(title, {"": [run]}, reason=NO_ERRORS)
    panel = Panel(Axis("error (multiples of the metric's bound)", low=0.05, log=True))
    for index, name in enumerate(metrics):
        if curve := _tail_curve(run, "error_in_bounds", name):
            panel.series(*curve, PALETTE[index % len(PALETTE)], name)
    if settled := _tail_curve(run, "settled_error", None):
        panel.line(*settled, TEXT, "all metrics, the filter alone", 2.5, "2 3")
    panel.line([1, 1], [-math.inf, math.inf], TEXT, width=1.2, dash="5 3")
    panel.notes.append((1.0, 0.6, "the bound"))
    _add_tail_axis(panel)
    return make_chart(title, {"": [run]}, [panel], note)


def plot_errors(run: RunRows) -> Chart:
    """Plot the error of each metric in its own unit, with one panel per metric."""
    title = "Error of the nodes' values, in each metric's unit"
    title += describe_yardstick([run.run.summary])
    panels = []
    metrics, note = select_metrics(_stored_metrics(run, "error"), run.run)
    for index, name in enumerate(metrics):
        values, share_above = _tail_curve(run, "error", name) or (np.zeros(1), np.ones(1))
        panel = Panel(Axis(f"error of {name} ({metric_unit(run.run, name)})"))
        panel.line(values, share_above, PALETTE[index % len(PALETTE)])
        median_error = float(values[share_above <= 0.5].min())
        if median_error > 0 and values.max() > LOG_AXIS_FACTOR * median_error:
            panel.x.log = True
            panel.x.low = median_error / 10
        _add_tail_axis(panel)
        panels.append(panel)
    if not panels:
        return make_chart(title, {"": [run]}, reason=NO_ERRORS)
    return make_chart(title, {"": [run]}, panels, note, columns=2, height=220)


def plot_dissemination(groups: Groups) -> Chart:
    """Plot the distribution of the time that updates take to reach 50%, 99% and all nodes."""
    title = "Dissemination time: how long an update takes to reach the nodes"
    updates = {label: [_read_updates(run) for run in members] for label, members in groups.items()}
    runs = list(chain(*updates.values()))
    if not all(len(rows["t50"]) for rows in runs):
        return make_chart(title, groups, reason="No update was tracked in this run.")
    longest = max(
        float(np.nanmax(rows[column], initial=0.0)) for rows in runs for column in SHARE_LABELS
    )
    end = longest or 1.0

    def draw(curves: Mapping[str, Sequence[Curve]], heading: str = "") -> Panel:
        panel = Panel(
            Axis("time since publication (s)", high=HEADROOM * end),
            create_share_axis("share of the updates"),
            heading,
        )
        draw_bands(panel, curves)
        return panel

    def list_curves(members: Sequence[Rows], column: str) -> list[Curve]:
        return [cumulative_curve(rows[column], end, rows.get("weight")) for rows in members]

    def name_with_median(column: str) -> str:
        typical = median([quantile(rows[column], 0.5, rows.get("weight")) for rows in runs])
        return f"to {SHARE_LABELS[column]}: median {format_seconds(finite_or_none(typical))}"

    if len(groups) == 1:  # the colours are free to tell the shares of the nodes apart
        panels = [draw({name_with_median(each): list_curves(runs, each) for each in SHARE_LABELS})]
    else:
        panels = [
            draw(
                {label: list_curves(each, column) for label, each in updates.items()}, f"to {nodes}"
            )
            for column, nodes in SHARE_LABELS.items()
        ]
    note = "a curve ends below 100% if updates were still spreading at the end"
    return make_chart(title, groups, panels, note, columns=len(panels), height=260)


def _read_updates(run: RunRows) -> Rows:
    """Return the tracked updates after the warm-up, with their `weight` if the run has groups."""
    if (weights := read_node_weights(run)) is None:
        return rows_after_warmup(run, "update_spread", "published_t", *SHARE_LABELS)
    rows = rows_after_warmup(run, "update_spread", "published_t", "origin", *SHARE_LABELS)
    return rows | {"weight": weights[rows["origin"]]}


def plot_alarms(groups: Groups) -> Chart:
    """Plot the distribution of the time that alarms take to reach 99% of the nodes."""
    title = "Time until an alarm reaches 99% of the nodes"
    summaries = [run.run.summary for run in chain(*groups.values())]
    title += describe_yardstick(summaries)
    has_truth = all("truth" in summary for summary in summaries)
    curves = {}
    deadline = 0.0
    for label, members in groups.items():
        if found := [curve for run in members if (curve := _alarm_curve(run, has_truth))]:
            curves[label] = found
        for run in members:
            if alarms := run.run.summary.get("alarm_seconds"):
                # Older releases did not store this.
                deadline = max(deadline, alarms.get("within", 0.0))
    if not curves:
        return make_chart(title, groups, reason="No alarm was tracked in this run.")
    longest = max(float(times[-1]) for times, _ in chain(*curves.values()))
    end = max(longest, 1.2 * deadline)
    curves = {label: extend_curves(found, end) for label, found in curves.items()}
    began = "the threshold was crossed" if has_truth else "the alarm was published"
    panel = Panel(Axis(f"time since {began} (s)", high=end), create_share_axis("alarms delivered"))
    draw_bands(panel, curves)
    panel.line([deadline, deadline], [-math.inf, math.inf], TEXT, width=1.2, dash="5 3")
    panel.notes.append((deadline, 0.1, f"deadline: {deadline:g} s"))
    note = "alarms that are still spreading count for as long as observed"
    if has_truth:
        note += "; missed ones never arrive"
    return make_chart(title, groups, [panel], note)


def has_alarms(runs: Iterable[RunRows]) -> bool:
    """Return whether a value crossed an alarm threshold in any of the runs."""
    summaries = (run.run.summary for run in runs)
    alarms = (each.get("truth", {}).get("alarms", each.get("alarm_seconds")) for each in summaries)
    return any(each and each.get("count") for each in alarms)


def plot_queries(groups: Groups) -> Chart:
    """Plot the distributions of the latency, message count and answer age of quorum reads."""
    title = "Quorum reads: latency, cost and age of the answer"
    all_reads = {
        label: [rows_after_warmup(run, "query") for run in members]
        for label, members in groups.items()
    }
    reads = filter_groups(all_reads, lambda rows: len(rows["t"]) > 0)
    if not reads:
        return make_chart(title, groups, reason="No quorum read was stored.")
    panels = []
    for column, axis_label in QUERY_PANELS.items():
        curves = {}
        for label, members in reads.items():
            success = format_percent(median([rows["ok"].mean() for rows in members]))
            count = median([len(rows["ok"]) for rows in members])
            label += f": {success} of {count:,.0f} reads succeeded"
            by_run = [rows[column].astype(float) for rows in members]
            end = max(float(np.nanmax(values, initial=0.0)) for values in by_run)
            curves[label] = [cumulative_curve(values, end) for values in by_run]
        panel = Panel(Axis(axis_label), create_share_axis())
        draw_bands(panel, curves)
        panels.append(panel)
    note = "a curve ends below 100% if some reads got no answer"
    return make_chart(title, groups, panels, note, columns=3, height=260)


def _histogram_rows(run: RunRows, measure: str) -> Rows:
    """Return the table that has a measure. Older results have errors only against the samples."""
    is_true = measure in ("error", "error_in_bounds") and "truth" in run.run.summary
    return run.rows("true_error" if is_true else "distribution")


def _stored_metrics(run: RunRows, measure: str) -> list[str]:
    """Return the metrics that have a stored distribution of `measure`."""
    rows = _histogram_rows(run, measure)
    selected = (rows["measure"] == measure) & (rows["count"] > 0)
    return list(dict.fromkeys(rows["metric"][selected].tolist()))


def _tail_curve(run: RunRows, measure: str, metric: str | None = "") -> Curve | None:
    """Return the complementary CDF of a stored histogram, or None if the histogram is empty.

    If `metric` is None, the histograms of all metrics are combined.
    """
    rows = _histogram_rows(run, measure)
    selected = (rows["measure"] == measure) & (rows["count"] > 0)
    if metric is not None:
        selected &= rows["metric"] == metric
    if not selected.any():
        return None
    all_edges = np.column_stack([rows["low"], rows["high"]])[selected]
    edges, bins = np.unique(all_edges, axis=0, return_inverse=True)
    counts = np.bincount(bins.ravel(), rows["count"][selected])
    above = np.append(np.cumsum(counts[::-1])[::-1], 0) / counts.sum()
    return edges.ravel(), np.column_stack([above[:-1], above[1:]]).ravel()


def _add_tail_axis(panel: Panel) -> None:
    """Give a panel a logarithmic percentage y axis, with lines at the median and the p99."""
    lowest = min((float(shape.y[shape.y > 0].min()) for shape in panel.shapes), default=1.0)
    low = max(MIN_SHARE, 10 ** math.floor(math.log10(min(lowest, 0.01) / 2)))
    panel.y = Axis("pairs above the value", low, 1.1, log=True, formatter=format_percent_tick)
    for share, name in ((0.5, "median"), (0.01, "99th percentile")):
        panel.line([-math.inf, math.inf], [share, share], MUTED, width=1, dash="2 3")
        panel.notes.append((math.inf, share, name))


def _alarm_curve(run: RunRows, has_truth: bool) -> Curve | None:
    """Return the CDF of a run's alarm delivery times, or None if the run had no alarms.

    With `has_truth`, they start at the true crossing, and otherwise at the publication.
    """
    if has_truth:
        rows = rows_after_warmup(run, "alarm")
        began, is_followed = rows["t"], np.isin(rows["outcome"], FOLLOWED_OUTCOMES)
        seen = int(np.count_nonzero(rows["outcome"] != "missed")) / max(len(began), 1)
    else:
        rows = rows_after_warmup(run, "update_spread", "published_t")
        began, is_followed, seen = rows["published_t"], rows["alarm"] == 1, 1.0
    if not is_followed.any():
        return (np.zeros(1), np.zeros(1)) if len(began) and not seen else None
    observed_for = (run.run.virtual_seconds or math.inf) - began[is_followed]
    if has_truth:
        observed_for[rows["outcome"][is_followed] == "overtaken"] = math.inf
    delays, weights = kaplan_meier_weights(rows["t99"][is_followed], observed_for)
    delivered = np.isfinite(delays)
    times = np.append(0.0, delays[delivered])
    shares = np.append(0.0, seen * np.cumsum(weights)[delivered] / weights.sum())
    return np.repeat(times, 2)[1:], np.repeat(shares, 2)[:-1]
