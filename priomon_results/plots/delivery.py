"""Plots the share of updates that have reached a node, against the time since publication."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import cycle
from typing import NamedTuple

import numpy as np

from priomon_core.helpers.formatting import format_count
from priomon_core.metrics import Priority
from priomon_results.formatting import format_percent, format_seconds
from priomon_results.measure.catalog import describe_yardstick
from priomon_results.measure.delivery import comparable_priorities, reacting_priorities
from priomon_results.measure.latency import (
    REACTION_PREFIX,
    TRUE_PREFIX,
    delivery_curve,
    series_name,
)
from priomon_results.plots.chart import TEXT, Axis, Chart, Panel, create_share_axis
from priomon_results.plots.colours import PRIORITY_COLOURS
from priomon_results.plots.groups import (
    Curve,
    Groups,
    band_shares,
    draw_bands,
    extend_curves,
    make_chart,
    quartile_curves,
)
from priomon_results.schema import Run, RunRows
from priomon_results.stats.quantiles import median

SHOWN_SHARE = 0.999  # the time axis ends where every curve has reached this share
LOG_AXIS_FACTOR = 4  # a time axis that is longer than this many deadlines is logarithmic
MIN_LATENCY_SECONDS = 0.001  # the time axis of priorities starts no earlier
MARKED_SHARES = np.array([0.2, 0.5, 0.8])  # where the curves of priorities have markers
TIME_LABEL = "time since the update was published (s)"
NO_DATA = "No delivery of an update was stored."


class Timing(NamedTuple):
    """A way to time updates. `select` returns the priorities of which runs have enough updates."""

    title: str
    axis: str
    share: str
    series_prefix: str
    select: Callable[[Sequence[Run]], list[str]]


LATENCY = Timing(
    "Latency by priority: the share of updates that have reached a node",
    TIME_LABEL,
    "updates delivered",
    "",
    comparable_priorities,
)
REACTION = Timing(
    "Reaction time by priority: the share of changes that another node knows",
    "time since the value left its bound or crossed its alarm threshold (s)",
    "changes known",
    TRUE_PREFIX,
    reacting_priorities,
)


def plot_delivery(groups: Groups) -> Chart:
    """Plot the share of updates delivered against time, with one curve per group of runs."""
    title = "Delivery rate: the share of updates that have reached a node"
    curves = {}
    for label, runs in groups.items():
        if group_curves := _curves(runs, Priority):
            rate = median([run.run.summary.get("delivery", {}).get("rate") for run in runs])
            if math.isfinite(rate):
                label += f": {format_percent(rate)} in time"
            curves[label] = group_curves
    if not curves:
        return make_chart(title, groups, reason=NO_DATA)
    return make_chart(
        title, groups, [_panel(curves, [run for runs in groups.values() for run in runs])]
    )


def plot_priorities(runs: Sequence[RunRows], timing: Timing = LATENCY) -> Chart:
    """Plot one curve per priority for the last run's scenario, simulated and live if both ran."""
    same = [rows for rows in runs if rows.run.scenario_hash == runs[-1].run.scenario_hash]
    simulated, live = ([rows for rows in same if rows.run.mode == mode] for mode in ("sim", "live"))
    groups = {"simulated": simulated, "live": live} if simulated and live else {"": same}
    return plot_compared_priorities(groups, timing)


def plot_compared_priorities(groups: Groups, timing: Timing = LATENCY) -> Chart:
    """Plot each priority with its colour and marker: solid for one group, dashed for a second."""
    if timing is REACTION:
        summaries = [rows.run.summary for runs in groups.values() for rows in runs]
        timing = timing._replace(axis=timing.axis + describe_yardstick(summaries))
        if not all("truth" in summary for summary in summaries):
            timing = timing._replace(series_prefix=REACTION_PREFIX, share="published changes known")
    names = timing.select([rows.run for rows in min(groups.values(), key=len)])
    curves = {
        (name, group): found
        for name in names
        for group, runs in groups.items()
        if (found := _priority_curves(runs, name, timing.series_prefix))
    }
    end = max((times[-1] for found in curves.values() for times, _ in found), default=0.0)
    if not end:
        return make_chart(timing.title, groups, reason=NO_DATA)
    first = min(
        times[shares > 0].min(initial=end) for found in curves.values() for times, shares in found
    )
    start = min(max(first, MIN_LATENCY_SECONDS), end / 10)
    panel = Panel(Axis(timing.axis, low=start, high=end, log=True), create_share_axis(timing.share))
    styles = dict(zip(groups, cycle([(1.5, ""), (2.5, "6 3")]), strict=False))
    for (name, group), found in curves.items():
        colour = PRIORITY_COLOURS[name]
        extended = extend_curves(found, end)
        x, (low, middle, high) = quartile_curves(extended, band_shares(groups.values()))
        panel.area(x, low, high, colour, opacity=0.15)
        panel.line(x, middle, colour, "", *styles[group])
        marked = np.searchsorted(middle, MARKED_SHARES * middle[-1])
        panel.markers(x[marked], middle[marked], colour, name)
    for group in filter(None, groups):
        panel.line([start], [-1], TEXT, group, *styles[group])  # only for the legend
    note = _describe_missed(groups) if timing.series_prefix == TRUE_PREFIX else ""
    return make_chart(timing.title, groups, [panel], note)


def _priority_curves(runs: Sequence[RunRows], name: str, prefix: str) -> list[Curve]:
    """Return each run's curve of a priority. Missed changes are never known, so they lower it."""
    if prefix != TRUE_PREFIX:
        return _curves(runs, [Priority[name.upper()]], prefix)
    curves = []
    for run in runs:
        found = _curves([run], [Priority[name.upper()]], prefix)
        results = run.run.summary["truth"]["priorities"].get(name)
        if results and results["missed"]:
            [(times, shares)] = found or [(np.zeros(1), np.zeros(1))]
            found = [(times, shares * (1 - results["missed"] / results["changes"]))]
        curves += found
    return curves


def _describe_missed(groups: Groups) -> str:
    """Return the end of a caption, with the number of alarms that the curves cannot count."""
    alarms = (run.run.summary["truth"]["alarms"] for runs in groups.values() for run in runs)
    note = "a curve ends below 100% if changes were missed"
    if overtaken := sum(each.get("overtaken", 0) for each in alarms if each):
        note += f"; some nodes never saw {format_count(overtaken, 'overtaken alarm')}"
    return note


def has_deliveries(runs: Iterable[RunRows]) -> bool:
    """Return whether any of the runs measured a delivery."""
    return any(run.run.summary.get("delivery", {}).get("count") for run in runs)


def has_several_priorities(run: RunRows, timing: Timing = LATENCY) -> bool:
    """Return whether a run delivered enough updates of more than one priority."""
    return len(timing.select([run.run])) > 1


def _curves(runs: Iterable[RunRows], wanted: Iterable[Priority], prefix: str = "") -> list[Curve]:
    """Return the delivery curve of each run that has updates of the `wanted` priorities."""
    complete = [series_name(priority, True, prefix) for priority in wanted]
    pending = [series_name(priority, False, prefix) for priority in wanted]
    curves = []
    for run in runs:
        rows = run.rows("distribution")
        selected = (rows["measure"] == "spread") & np.isin(rows["metric"], complete + pending)
        if selected.any():
            times, shares = delivery_curve(
                rows["high"][selected],
                rows["count"][selected],
                np.isin(rows["metric"][selected], complete),
            )
            curves.append((np.append([0.0, times[0]], times), np.append([0.0, 0.0], shares)))
    return curves


def _panel(curves: Mapping[str, Sequence[Curve]], runs: Sequence[RunRows]) -> Panel:
    deadline = max(run.run.summary.get("delivery", {}).get("deadline", 0.0) for run in runs)
    end = 1.2 * deadline
    for group_curves in curves.values():
        for times, shares in group_curves:
            end = max(end, float(times[shares >= SHOWN_SHARE].min(initial=times[-1])))
    time_axis = Axis(TIME_LABEL, high=end)
    if end > LOG_AXIS_FACTOR * deadline > 0:
        time_axis.log = True
        time_axis.low = deadline / 100
    panel = Panel(time_axis, create_share_axis("updates delivered"))
    draw_bands(panel, {label: extend_curves(found, end) for label, found in curves.items()})
    panel.line([deadline, deadline], [-math.inf, math.inf], TEXT, width=1.2, dash="5 3")
    panel.notes.append((deadline, 0.05, f"deadline: {format_seconds(deadline)}"))
    return panel
