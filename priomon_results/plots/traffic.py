"""What gossip brings and costs: coverage and bytes over time, bytes by strategy, and which samples
were worth publishing.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_results.formatting import format_bytes
from priomon_results.measure.dissemination import SHARES
from priomon_results.plots.chart import (
    MUTED,
    PALETTE,
    TEXT,
    Axis,
    Chart,
    Floats,
    Panel,
    format_percent_tick,
)
from priomon_results.plots.distribution import SHARE_LABELS
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import (
    Curve,
    Groups,
    draw_bands,
    groups_with_rows,
    make_chart,
    totals_after_warmup,
)
from priomon_results.schema import RunRows
from priomon_results.stats.quantiles import (
    finite_or_none,
    interval_name,
    median,
    median_interval,
    quantiles,
)

PUBLISHED_COLOUR, FILTERED_COLOUR = PALETTE[1], "#BFD3E6"
LOG_AXIS_FACTOR = 20  # traffic that differs by a larger factor gets a log axis
BAR_HALF_HEIGHT = 0.3  # half the thickness of a bar, whose neighbours are 1 away


def plot_traffic_by_strategy(groups: Groups) -> Chart:
    """Bytes per node and second of each scenario and strategy: the median over the seeds, and its
    interval.
    """
    title, key = "Network traffic by strategy", "bytes_per_node_per_second"
    found = {
        label: [run.run.summary[key] for run in members if run.run.summary.get(key)]
        for label, members in groups.items()
    }
    costs = {
        label: (median(values), *median_interval(values))
        for label, values in found.items()
        if values
    }
    if not costs:
        return make_chart(
            title, groups, reason="No run has come to its end, so there is no traffic to compare."
        )
    medians = [middle for middle, _, _ in costs.values()]
    panel = _bars(
        [*costs],
        Axis(
            "sent per node and second",
            formatter=format_bytes,
            high=1.2 * max(high for _, _, high in costs.values()),
        ),
    )
    if max(medians) > LOG_AXIS_FACTOR * min(medians):
        panel.x.log, panel.x.low = True, 10.0 ** math.floor(math.log10(min(medians) / 2))
        panel.x.high = 4 * max(medians)
    strategies = list(dict.fromkeys(groups[label][0].run.strategy for label in costs))
    for row, (label, (middle, low, high)) in enumerate(costs.items()):
        colour = PALETTE[strategies.index(groups[label][0].run.strategy) % len(PALETTE)]
        panel.area(
            [panel.x.low, middle], row - BAR_HALF_HEIGHT, row + BAR_HALF_HEIGHT, colour, opacity=1
        )
        panel.line([low, high], [row, row], TEXT)
        panel.notes.append((high, row + BAR_HALF_HEIGHT / 2, f"{format_bytes(middle)}/s"))
    seeds = max(map(len, groups.values()))
    return make_chart(
        title,
        groups,
        [panel],
        several=f"bar: median of the seeds, line: {interval_name(seeds)}",
        height=60 + 45 * len(costs),
    )


def plot_published_filtered(run: RunRows) -> Chart:
    """Samples of each metric, split into published and filtered."""
    title = "Samples published, and samples filtered as close enough"
    rows = totals_after_warmup(run, run.rows("metric_sample"), "published", "filtered")
    counts = {
        name: (int(a), int(b))
        for name, a, b in zip(
            *(rows[key] for key in ("metric", "published", "filtered")), strict=True
        )
    }
    most = max(map(sum, counts.values()), default=0)
    if not most:
        return make_chart(title, {"": [run]}, reason="No count of published samples was stored.")
    panel = _bars([*counts], Axis("samples taken by all nodes", high=1.3 * most))
    for row, (published, filtered) in enumerate(counts.values()):
        total = published + filtered
        panel.area(
            [0, published],
            row - BAR_HALF_HEIGHT,
            row + BAR_HALF_HEIGHT,
            PUBLISHED_COLOUR,
            "published",
            1,
        )
        panel.area(
            [published, total],
            row - BAR_HALF_HEIGHT,
            row + BAR_HALF_HEIGHT,
            FILTERED_COLOUR,
            "filtered",
            1,
        )
        panel.notes.append(
            (total, row + BAR_HALF_HEIGHT / 2, f"{published / max(total, 1) * 100:.1f} %")
        )
    return make_chart(title, {"": [run]}, [panel], height=60 + 35 * len(counts))


def _bars(names: Sequence[str], x: Axis) -> Panel:
    """A panel with a row for each name, the first one at the top."""
    return Panel(x, Axis(low=len(names) - 0.5, high=-0.5, names=dict(enumerate(names))))


TIME_LABEL = "time since the start (s)"
MAX_PANELS = 8  # panels for more metrics than this would be too small to read


def plot_convergence(groups: Groups) -> Chart:
    """Coverage over time, with a dot where it is complete."""
    title = "Convergence: how soon every node knows every other node"
    found = groups_with_rows(groups, "sample")
    if not found:
        return make_chart(title, groups, reason="No samples of the coverage were stored.")
    panel = Panel(
        Axis(TIME_LABEL),
        Axis("pairs that know each other (coverage)", high=1.02, formatter=format_percent_tick),
    )
    curves: dict[str, list[Curve]] = {}
    ends = []  # what follows after all is known is a flat line; leave enough of it to be seen
    for label, members in found.items():
        complete = finite_or_none(
            median([run.run.summary.get("convergence_seconds") for run in members])
        )
        label += ": not complete" if complete is None else f": complete at {complete:.3g} s"
        curves[label] = [_coverage(run) for run in members]
        last = max(float(times[-1]) for times, _ in curves[label])
        ends.append(last if complete is None else min(last, 1.5 * complete))
        if complete is not None:
            panel.dots([complete], [1.0], MUTED)
    draw_bands(panel, curves)
    if len(found) == 1:
        mark_faults(panel, *found.values())
    panel.x.high = max(ends)
    return make_chart(title, found, [panel])


def plot_traffic(groups: Groups) -> Chart:
    """Bytes sent per node and second over time; for a single run with the range from the median
    node to the busiest.
    """
    title = "Network traffic that the gossip costs"
    found = groups_with_rows(groups, "sample")
    if not found:
        return make_chart(
            title, groups, reason="Fewer than two samples of the traffic were stored."
        )
    panel = Panel(Axis(TIME_LABEL), Axis("sent per node and second", formatter=format_bytes))
    curves = {label: [_rate(run) for run in members] for label, members in found.items()}
    draw_bands(panel, curves)
    if len(found) == 1:
        (members,) = found.values()
        if len(members) == 1:
            _node_range(panel, members[0])
        mark_faults(panel, members)
    means = [float(np.mean([sent.mean() for _, sent in members])) for members in curves.values()]
    if max(means) > LOG_AXIS_FACTOR * min(means) > 0:
        panel.y.log, panel.y.low = True, min(means) / 10
    return make_chart(title, found, [panel])


def plot_published_over_time(run: RunRows) -> Chart:
    """A panel per metric: the share of its samples that was published.

    Its title leaves out the start, as all figures do.
    """
    title = "Which share of the samples was worth publishing, over time"
    rows = run.rows("metric_sample")
    names = list(dict.fromkeys(rows["metric"].tolist()))
    if not names:
        return make_chart(title, {"": [run]}, reason="No samples of the filter were stored.")
    after = totals_after_warmup(run, run.rows("metric_sample"), "published", "filtered")
    panels = []
    for name in names[:MAX_PANELS]:
        settled = after["metric"] == name
        worth, rest = (int(after[column][settled].sum()) for column in ("published", "filtered"))
        mine = np.flatnonzero(rows["metric"] == name)
        mine = mine[_steps(rows["t"][mine])]
        published, filtered = (
            np.diff(rows[column][mine], prepend=0) for column in ("published", "filtered")
        )
        panel = Panel(
            Axis(TIME_LABEL),
            Axis(high=1.0, formatter=format_percent_tick),
            f"{name}: {worth / max(worth + rest, 1) * 100:.1f} % published",
        )
        times = np.repeat(np.append(0.0, rows["t"][mine]), 2)[1:-1]
        share = np.repeat(published / np.maximum(published + filtered, 1), 2)
        panel.area(times, 0, share, PUBLISHED_COLOUR, "published", 1)
        panel.area(times, share, 1, FILTERED_COLOUR, "filtered", 1)
        panels.append(panel)
    note = (
        f"{len(names) - MAX_PANELS} more metrics are not shown" if len(names) > MAX_PANELS else ""
    )
    return make_chart(title, {"": [run]}, panels, note, columns=min(len(panels), 2), height=180)


def _coverage(run: RunRows) -> Curve:
    """Coverage at each probe, and when it was complete.

    Before the first probe it is estimated from the updates that were followed.
    """
    sample, spread = run.rows("sample"), run.rows("update_spread")
    reached = (spread["published_t"] + [spread[column] for column in SHARE_LABELS])[
        :, spread["version"] == 1
    ]
    looks = np.unique(np.append(0.0, reached))
    looks = looks[looks < sample["t"][0]]
    shares = (
        np.diff(SHARES, prepend=0.0)
        @ (reached[..., None] <= looks).sum(axis=1)
        / max(reached.shape[1], 1)
    )
    known = dict(
        zip(
            [*looks.tolist(), *sample["t"].tolist()],
            [*shares.tolist(), *sample["coverage"].tolist()],
            strict=True,
        )
    )
    if (complete := run.run.summary.get("convergence_seconds")) is not None:
        known[complete] = 1.0
    times, coverage = np.array(sorted(known.items())).T
    return times, coverage


def _rate(run: RunRows) -> Curve:
    """Bytes per node and second, as the mean of the nodes that live."""
    sample = run.rows("sample")
    ends = _steps(sample["t"])
    return _per_second(
        sample["t"][ends],
        np.diff(sample["bytes_sent"][ends], prepend=0) / np.maximum(sample["live"][ends], 1),
    )


def _node_range(panel: Panel, run: RunRows) -> None:
    """The range of bytes per second from the median node to the busiest, among those that live."""
    rows = run.rows("node_sample", "t", "bytes_sent", "lag")
    times, counts = np.unique(rows["t"], return_counts=True)
    if len(times) < 2 or len(set(counts.tolist())) > 1:
        return
    ends = _steps(times)
    sent, lags = (rows[column].reshape(len(times), -1)[ends] for column in ("bytes_sent", "lag"))
    # Only nodes that live have a lag.
    pairs = zip(np.diff(sent, axis=0, prepend=0), np.isfinite(lags), strict=True)
    ranges = np.nan_to_num([quantiles(amounts[live], [0.5, 1.0]) for amounts, live in pairs])
    (steps, low), (_, high) = (_per_second(times[ends], amounts) for amounts in ranges.T)
    panel.area(steps, low, high, MUTED, "from the median node to the busiest")


def _steps(times: Floats) -> NDArray[np.intp]:
    """The probes that end a step.

    The last one is made when the run ends: a step from a moment before would look like a rise or a
    fall.
    """
    spans = np.diff(times, prepend=0.0)
    short = len(times) > 1 and spans[-1] < 0.9 * spans[-2]
    return np.delete(np.arange(len(times)), -2) if short else np.arange(len(times))


def _per_second(times: Floats, amounts: Floats) -> Curve:
    """What came up to each time since the one before, per second, as steps from the start on."""
    spans = np.diff(times, prepend=0.0)
    later = spans > 0
    return np.repeat(np.append(0.0, times[later]), 2)[1:-1], np.repeat(
        amounts[later] / spans[later], 2
    )
