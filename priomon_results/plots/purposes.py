"""Plots traffic by purpose as stacked bars: for whole runs, by group, and over time."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain, cycle

import numpy as np

from priomon_core.purposes import Purpose
from priomon_results.formatting import format_bytes
from priomon_results.measure.purposes import (
    NOT_SPLIT,
    NOT_STORED,
    PURPOSES_KEY,
    UNSENT,
    average_purposes,
    sort_purposes,
)
from priomon_results.plots.chart import (
    HEADROOM,
    PALETTE,
    Axis,
    Chart,
    Floats,
    Panel,
    create_time_axis,
)
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import Groups, make_chart, warmup_seconds
from priomon_results.plots.traffic import BAR_HALF_HEIGHT, bar_panel, draw_bar
from priomon_results.schema import RunRows

TITLE = "Traffic by purpose"
AXIS_LABEL = "sent per node and second"
MAX_BARS = 60  # over time
WARMUP_FACTOR = 3  # a bar of the warm-up is cut off at this multiple of the highest later one

# Updates are blue, the cost of loss is red to yellow, and repair is green. Neighbours also differ
# in lightness.
COLOURS = {
    Purpose.ROUTINE_UPDATES.label: "#0072B2",
    Purpose.CRITICAL_UPDATES.label: "#56B4E9",
    Purpose.COPIES_OF_CRITICAL_UPDATES.label: "#D55E00",
    Purpose.COPIES_OF_HIGH_UPDATES.label: "#F5B04D",
    Purpose.RESENDS.label: "#8C2D04",
    Purpose.ACKS_AND_KEEPALIVES.label: "#F0E442",
    Purpose.BUILDING_THE_TREE.label: "#332288",
    Purpose.COMPARING_VERSIONS.label: "#9AD9BE",
    Purpose.REPAIR.label: "#009E73",
    Purpose.FAILURE_DETECTION.label: "#CC79A7",
    Purpose.CONGESTION_CONTROL.label: "#882255",
    Purpose.RELAYING.label: "#999933",
    Purpose.QUERIES.label: "#BBAAEE",
    Purpose.SHARED_STATE.label: "#115544",
    Purpose.FINDING_PATHS.label: "#DDCCAA",
    Purpose.RUMOURS.label: "#EE3377",
    Purpose.OTHER.label: "#555555",
    NOT_SPLIT: "#BBBBBB",
    UNSENT: "#888888",
}


def has_purposes(runs: Sequence[RunRows]) -> bool:
    """Return whether all of the runs have traffic, and have split it."""
    return all(run.run.summary.get(PURPOSES_KEY) for run in runs)


def _colour_purposes(purposes: Iterable[str]) -> dict[str, str]:
    """Return the purposes in their order, each with its colour. A user's own take the free ones."""
    names = sort_purposes(purposes)
    taken = {COLOURS.get(name) for name in names}
    free = cycle(each for each in dict.fromkeys([*PALETTE, *COLOURS.values()]) if each not in taken)
    return {name: COLOURS.get(name) or next(free) for name in names}


def stack_purposes(bars: Mapping[str, Mapping[str, float]]) -> Panel:
    """Return a panel with a stacked bar for each name, given its B/s by purpose."""
    widths = [sum(max(size, 0) for size in bar.values()) for bar in bars.values()]
    axis = Axis(AXIS_LABEL, high=1.15 * max(widths) or 1.0, formatter=format_bytes)
    panel = bar_panel([*bars], axis)
    ends = [0.0] * len(bars)
    for purpose, colour in _colour_purposes(chain(*bars.values())).items():
        for row, bar in enumerate(bars.values()):
            if (size := bar.get(purpose, 0.0)) > 0:
                draw_bar(panel, row, ends[row], ends[row] + size, colour, purpose)
                ends[row] += size
    for row, bar in enumerate(bars.values()):
        total = f"{format_bytes(sum(bar.values()))}/s"
        panel.notes.append((ends[row], row + BAR_HALF_HEIGHT / 2, total))
    return panel


def find_height(panel: Panel) -> int:
    """Return the height in pixels for a panel from `stack_purposes`."""
    return 60 + 40 * len(panel.y.names or ())


def plot_purposes(groups: Groups) -> Chart:
    """Plot a bar for each kind of run. A single kind also gets one for each group of nodes."""
    for run in chain(*groups.values()):
        if PURPOSES_KEY not in run.run.summary:
            return make_chart(TITLE, groups, reason=_explain_lack(run))
    summaries = {label: [run.run.summary for run in runs] for label, runs in groups.items()}
    bars = {label: average_purposes(each) for label, each in summaries.items()}
    if len(groups) == 1:
        [runs] = summaries.values()
        bars = {"all nodes": average_purposes(runs)}
        for name in runs[0].get("node_groups", ()):
            bars[name] = average_purposes([run["node_groups"][name] for run in runs])
    panel = stack_purposes(bars)
    return make_chart(
        TITLE, groups, [panel], seeds_note="bars: mean of the seeds", height=find_height(panel)
    )


def plot_purposes_over_time(run: RunRows) -> Chart:
    """Plot what a running node sends for each purpose, with a stacked bar for each interval."""
    title = f"{TITLE}, over time"
    rows = run.rows("purpose_sample")
    if not len(rows["t"]):
        return make_chart(title, {"": [run]}, reason=_explain_lack(run))
    ends = _choose_bar_ends(np.unique(rows["t"]), run.rows("fault", "t")["t"])
    edges = np.append(0.0, ends)
    node_seconds = np.diff(_count_node_seconds(run, edges))
    panel = Panel(create_time_axis(), Axis(AXIS_LABEL, formatter=format_bytes))
    mark_faults(panel, [run])  # first, so that its shading does not tint the bars
    times, top = np.repeat(edges, 2)[1:-1], np.zeros(len(ends))
    for purpose, colour in _colour_purposes(rows["purpose"].tolist()).items():
        chosen = (rows["purpose"] == purpose) & np.isin(rows["t"], ends)
        sent = np.bincount(
            ends.searchsorted(rows["t"][chosen]), rows["bytes_sent"][chosen], len(ends)
        )
        rates = np.maximum(np.diff(sent, prepend=0), 0) / np.where(node_seconds, node_seconds, 1)
        if rates.any():
            panel.area(times, np.repeat(top, 2), np.repeat(top + rates, 2), colour, purpose, 1)
        top = top + rates
    note, later = "", top[edges[:-1] >= warmup_seconds(run)].max(initial=0.0)
    panel.y.high = HEADROOM * top.max() or 1.0
    if 0 < WARMUP_FACTOR * later < top.max():
        panel.y.high = WARMUP_FACTOR * later
        note = f"the warm-up reaches {format_bytes(top.max())}/s, and is cut off"
    return make_chart(title, {"": [run]}, [panel], note)


def _explain_lack(run: RunRows) -> str:
    """Say why a run has no traffic by purpose."""
    if not run.run.summary:
        return "The run has not finished, so its traffic by purpose was not stored."
    return "No node has sent anything." if PURPOSES_KEY in run.run.summary else NOT_STORED


def _choose_bar_ends(times: Floats, faults: Floats) -> Floats:
    """Return the times that end a bar. One ends before each fault, unless there are too many."""
    before_faults = times[times.searchsorted(faults) - 1] if len(faults) <= MAX_BARS else ()
    shortest, ends = times[-1] / MAX_BARS, [0.0]
    for time in times[:-1].tolist():
        if min(time - ends[-1], times[-1] - time) >= shortest or time in before_faults:
            ends.append(time)
    return np.append(ends[1:], times[-1])


def _count_node_seconds(run: RunRows, times: Floats) -> Floats:
    """Return for how long all nodes together had been running at each time."""
    sample = run.rows("sample", "t", "live")
    seconds = np.cumsum(np.diff(sample["t"], prepend=0.0) * sample["live"])
    totals: Floats = np.interp(times, np.append(0.0, sample["t"]), np.append(0.0, seconds))
    return totals
