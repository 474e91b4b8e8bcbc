"""Plots convergence, traffic, and the share of samples that the filter publishes."""

import math
from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_results.formatting import format_bytes
from priomon_results.measure.built_in import BYTES_KEY
from priomon_results.measure.dissemination import SHARES
from priomon_results.plots.chart import (
    MUTED,
    PALETTE,
    TEXT,
    Axis,
    Chart,
    Floats,
    Panel,
    create_share_axis,
    create_time_axis,
    format_percent_tick,
)
from priomon_results.plots.colours import assign_colours
from priomon_results.plots.distribution import SHARE_LABELS
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import (
    Curve,
    Groups,
    draw_bands,
    groups_with_rows,
    make_chart,
    select_metrics,
    totals_after_warmup,
)
from priomon_results.schema import Rows, RunRows
from priomon_results.stats.quantiles import (
    Estimate,
    finite_or_none,
    interval_name,
    median,
    median_interval,
    quantiles,
)

PUBLISHED_COLOUR = PALETTE[1]
FILTERED_COLOUR = "#BFD3E6"
LOG_AXIS_FACTOR = 20  # use a log axis if the traffic differs by more than this factor
BAR_HALF_HEIGHT = 0.3  # in rows
MAX_SHARE_STEPS = 300  # in a longer run, a step covers several probes


def bar_panel(names: Sequence[str], x: Axis) -> Panel:
    """Return a panel for horizontal bars, with one row per name from top to bottom."""
    rows = Axis(low=len(names) - 0.5, high=-0.5, names=dict(enumerate(names)))
    return Panel(x, rows, has_bars=True)


def draw_bar(
    panel: Panel, row: int, start: float, end: float, colour: str, label: str = ""
) -> None:
    """Draw a horizontal bar in a row of a `bar_panel`."""
    panel.area([start, end], row - BAR_HALF_HEIGHT, row + BAR_HALF_HEIGHT, colour, label, opacity=1)


def plot_traffic_by_strategy(groups: Groups) -> Chart:
    """Plot the median traffic per node of each group, with its confidence interval."""
    title = "Network traffic by strategy"
    traffic = {}
    for label, members in groups.items():
        values = [run.run.summary[BYTES_KEY] for run in members if run.run.summary.get(BYTES_KEY)]
        if values:
            low, high = median_interval(values)
            traffic[label] = Estimate(low, median(values), high)
    if not traffic:
        return make_chart(
            title, groups, reason="No run has finished, so there is no traffic to compare."
        )

    medians = [estimate.median for estimate in traffic.values()]
    axis = Axis("sent per node and second", formatter=format_bytes)
    if max(medians) > LOG_AXIS_FACTOR * min(medians):
        axis.log = True
        axis.low = 10.0 ** math.floor(math.log10(min(medians) / 2))
        axis.high = 4 * max(medians)
    else:
        axis.high = 1.2 * max(estimate.high for estimate in traffic.values())
    panel = bar_panel(list(traffic), axis)
    colours = assign_colours(members[0].run.strategy for members in groups.values())
    for row, (label, estimate) in enumerate(traffic.items()):
        colour = colours[groups[label][0].run.strategy]
        draw_bar(panel, row, axis.low, estimate.median, colour)
        panel.line([estimate.low, estimate.high], [row, row], TEXT)
        text = f"{format_bytes(estimate.median)}/s"
        panel.notes.append((estimate.high, row + BAR_HALF_HEIGHT / 2, text))
    seeds = max(map(len, groups.values()))
    note = f"bar: median of the seeds, line: {interval_name(seeds)}"
    return make_chart(title, groups, [panel], seeds_note=note, height=60 + 45 * len(traffic))


def plot_published_filtered(run: RunRows) -> Chart:
    """Plot how many samples of each metric were published and how many were filtered."""
    title = "Published and filtered samples"
    rows = totals_after_warmup(run, _read_sample_counts(run), "published", "filtered")
    totals = (rows["published"] + rows["filtered"]).tolist()
    if not any(totals):
        return make_chart(title, {"": [run]}, reason="No count of published samples was stored.")
    axis = Axis("samples taken by all nodes", high=1.3 * max(totals))
    panel = bar_panel(rows["metric"].tolist(), axis)
    for row, (published, total) in enumerate(zip(rows["published"].tolist(), totals, strict=True)):
        draw_bar(panel, row, 0, published, PUBLISHED_COLOUR, "published")
        draw_bar(panel, row, published, total, FILTERED_COLOUR, "filtered")
        text = f"{published / max(total, 1) * 100:.1f}%"
        panel.notes.append((total, row + BAR_HALF_HEIGHT / 2, text))
    return make_chart(title, {"": [run]}, [panel], height=60 + 35 * len(totals))


def plot_convergence(groups: Groups) -> Chart:
    """Plot the share of node pairs that know each other over time, with a dot at convergence."""
    title = "Convergence: how soon every node knows every other node"
    sampled = groups_with_rows(groups, "sample")
    if not sampled:
        return make_chart(title, groups, reason="No samples of the coverage were stored.")
    panel = Panel(create_time_axis(), create_share_axis("pairs that know each other (coverage)"))
    curves: dict[str, list[Curve]] = {}
    ends = []  # the curve is flat after convergence, so show only a little of that
    for label, members in sampled.items():
        converged = finite_or_none(
            median([run.run.summary.get("convergence_seconds") for run in members])
        )
        label += ": not converged" if converged is None else f": converged at {converged:.3g} s"
        curves[label] = [_coverage_curve(run) for run in members]
        last = max(float(times[-1]) for times, _ in curves[label])
        ends.append(last if converged is None else min(last, 1.5 * converged))
        if converged is not None:
            panel.dots([converged], [1.0], MUTED)
    draw_bands(panel, curves)
    if len(sampled) == 1:
        mark_faults(panel, *sampled.values())
    panel.x.high = max(ends)
    return make_chart(title, sampled, [panel])


def plot_traffic(groups: Groups) -> Chart:
    """Plot the traffic per node over time. A single run also shows the range over its nodes."""
    title = "Network traffic over time"
    sampled = groups_with_rows(groups, "sample")
    if not sampled:
        return make_chart(
            title, groups, reason="Fewer than two samples of the traffic were stored."
        )
    panel = Panel(create_time_axis(), Axis("sent per node and second", formatter=format_bytes))
    curves = {label: [traffic_curve(run) for run in members] for label, members in sampled.items()}
    draw_bands(panel, curves)
    if len(sampled) == 1:
        (members,) = sampled.values()
        if len(members) == 1:
            _draw_node_range(panel, members[0])
        mark_faults(panel, members)
    means = [float(np.mean([sent.mean() for _, sent in members])) for members in curves.values()]
    if max(means) > LOG_AXIS_FACTOR * min(means) > 0:
        panel.y.log = True
        panel.y.low = min(means) / 10
    return make_chart(title, sampled, [panel])


def plot_published_over_time(run: RunRows) -> Chart:
    """Plot the share of each metric's samples that the filter published, over time.

    The overall share in each panel's title excludes the warm-up.
    """
    title = "Share of the samples published, over time"
    rows = _read_sample_counts(run)
    names, note = select_metrics([*map(str, dict.fromkeys(rows["metric"]))], run.run)
    if not names:
        return make_chart(title, {"": [run]}, reason="No samples of the filter were stored.")
    totals = totals_after_warmup(run, rows, "published", "filtered")
    panels = []
    for name in names:
        is_metric = totals["metric"] == name
        total_published, total_filtered = (
            int(totals[column][is_metric].sum()) for column in ("published", "filtered")
        )
        indexes = np.flatnonzero(rows["metric"] == name)
        indexes = indexes[_step_ends(rows["t"][indexes])]
        indexes = indexes[:: -1 - len(indexes) // MAX_SHARE_STEPS][::-1]  # keeps the last
        published, filtered = (
            np.diff(rows[column][indexes], prepend=0) for column in ("published", "filtered")
        )
        panel = Panel(
            create_time_axis(),
            Axis(high=1.0, formatter=format_percent_tick),
            (
                f"{name}: {total_published / max(total_published + total_filtered, 1) * 100:.1f}% "
                "published"
            ),
        )
        times = np.repeat(np.append(0.0, rows["t"][indexes]), 2)[1:-1]
        share = np.repeat(published / np.maximum(published + filtered, 1), 2)
        panel.area(times, 0, share, PUBLISHED_COLOUR, "published", 1)
        panel.area(times, share, 1, FILTERED_COLOUR, "filtered", 1)
        panels.append(panel)
    return make_chart(title, {"": [run]}, panels, note, columns=min(len(panels), 2), height=180)


def _read_sample_counts(run: RunRows) -> Rows:
    return run.rows("metric_sample", "t", "metric", "published", "filtered")


def _coverage_curve(run: RunRows) -> Curve:
    """Return the coverage (the share of node pairs that know each other) over time.

    The curve has a point at each probe and at the convergence time. A simulation records further
    points until then.
    """
    sample = run.rows("sample")
    points = dict(run.run.summary.get("coverage_curve") or _estimate_early_coverage(run))
    points.setdefault(0.0, 0.0)
    points.update(zip(sample["t"].tolist(), sample["coverage"].tolist(), strict=True))
    converged = run.run.summary.get("convergence_seconds")
    if converged is not None:
        points[converged] = 1.0
    times, coverage = np.array(sorted(points.items())).T
    return times, coverage


def _estimate_early_coverage(run: RunRows) -> list[tuple[float, float]]:
    """Estimate the coverage before the first probe, from the first updates of a sample of nodes.

    This is for live runs and older results. It counts an update only from when half of the nodes
    have it, so there is no estimate unless all updates got that far before the first probe.
    """
    updates = run.rows("update_spread")
    # [shares, origins]: when each origin's first update reached 50%, 99% and all of the nodes.
    reached = updates["published_t"] + [updates[column] for column in SHARE_LABELS]
    reached = reached[:, updates["version"] == 1]
    first_probe = run.rows("sample")["t"][0]
    if not (reached[0] < first_probe).all():
        return []
    times = np.unique(np.append(0.0, reached))
    times = times[times < first_probe]
    origins_reached = (reached[..., None] <= times).sum(axis=1)
    coverage = np.diff(SHARES, prepend=0.0) @ origins_reached / max(reached.shape[1], 1)
    return list(zip(times.tolist(), coverage.tolist(), strict=True))


def traffic_curve(run: RunRows) -> Curve:
    """Return the mean bytes per second sent by a running node, over time."""
    sample = run.rows("sample")
    ends = _step_ends(sample["t"])
    times, sent, live = (sample[column][ends] for column in ("t", "bytes_sent", "live"))
    return _rate_curve(times, np.diff(sent, prepend=0) / np.maximum(live, 1))


def _draw_node_range(panel: Panel, run: RunRows) -> None:
    """Shade the range of traffic from the median running node to the busiest."""
    rows = run.rows("node_sample", "t", "bytes_sent", "lag")
    times, counts = np.unique(rows["t"], return_counts=True)
    if len(times) < 2 or len(set(counts.tolist())) > 1:
        return
    ends = _step_ends(times)
    sent, lags = (rows[column].reshape(len(times), -1) for column in ("bytes_sent", "lag"))
    is_running = np.isfinite(lags)[ends]  # only running nodes have a lag
    amounts = np.where(is_running, np.diff(sent[ends], axis=0, prepend=0), np.inf)
    amounts.sort()
    running = is_running.sum(axis=1)
    ranges = np.zeros((len(ends), 2))
    for count in np.unique(running[running > 0]):
        ranges[running == count] = quantiles(amounts[running == count, :count].T, [0.5, 1.0]).T
    steps, low = _rate_curve(times[ends], ranges[:, 0])
    _, high = _rate_curve(times[ends], ranges[:, 1])
    panel.area(steps, low, high, MUTED, "from the median node to the busiest")


def _step_ends(times: Floats) -> NDArray[np.intp]:
    """Return the indexes of the sample times at which the steps of a rate curve end.

    The final sample can come just after the previous one. Such a short step would look like a spike
    or a dip, so it is merged with the step before.
    """
    spans = np.diff(times, prepend=0.0)
    short = len(times) > 1 and spans[-1] < 0.9 * spans[-2]
    return np.delete(np.arange(len(times)), -2) if short else np.arange(len(times))


def _rate_curve(times: Floats, amounts: Floats) -> Curve:
    """Convert per-interval totals to a step curve of rates. The intervals end at `times`."""
    spans = np.diff(times, prepend=0.0)
    nonempty = spans > 0
    edges = np.append(0.0, times[nonempty])
    return np.repeat(edges, 2)[1:-1], np.repeat(amounts[nonempty] / spans[nonempty], 2)
