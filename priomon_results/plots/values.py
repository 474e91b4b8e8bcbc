"""Plots the way of one node's values, with a row for each metric and a column for each run.

Where a long run has left values out, the lines are interrupted, and dots show the known ones.
"""

import math
import re
from collections.abc import Mapping, Sequence
from itertools import chain

from priomon_core.errors import SettingError
from priomon_results.plots.chart import Chart, create_time_axis, share_axes
from priomon_results.plots.groups import Groups, filter_groups, make_chart, select_metrics
from priomon_results.plots.value_panel import ValuePanel
from priomon_results.schema import RunRows
from priomon_results.values.series import NO_VALUES, Series, has_values, read_series

MAX_COLUMNS = 3
PANEL_HEIGHT_PX = 175
SINGLE_PANEL_HEIGHT_PX = 320
THINNED_NOTE = "some values were not stored, but the lowest and highest of every interval were"
GAPS_NOTE = "the band and the lines are interrupted where values are missing"
REFRESH_NOTE = "alarms and periodic refreshes are published even within the bound"
CROWDED_NOTE = "choose a shorter time range to see single samples"


def plot_values(
    groups: Groups, node: str = "", metric: str = "", start: float = 0.0, end: float = math.inf
) -> Chart:
    """Plot a followed node from `start` to `end` (s), with one run of each group.

    The default is the metrics of the first node that all runs follow. Raises `SettingError` for a
    node, metric or range without values.
    """
    runs = _choose_runs(groups)
    if not runs:
        return make_chart("Values", groups, seeds_note="", reason=NO_VALUES)
    followed = {label: read_series(run) for label, run in runs.items()}
    node = _choose_node(node, [*followed.values()])
    columns = {label: nodes[node] for label, nodes in followed.items() if node in nodes}
    *_, last = runs.values()
    metrics, omission = select_metrics(_choose_metrics(metric, [*columns.values()]), last.run)
    end = _limit_range(start, end, [*runs.values()])

    peers = {series.peer for column in columns.values() for series in column.values()}
    peer = peers.pop() if len(peers) == 1 else "its peer"
    drawn = []
    for name in metrics:
        row = [ValuePanel(each[name], peer, start, end, len(columns)) for each in columns.values()]
        for label, each in zip(columns, row, strict=True):
            each.panel.x = create_time_axis(start, end, name == metrics[-1])
            if len(groups) > 1:
                each.panel.title = f"{label}\n{each.panel.title}"
        share_axes([each.panel for each in row])
        for each in row:
            each.panel.shares_axes = False  # or a restyled chart would share them between rows
            each.annotate(is_top=name == metrics[0])
        drawn += row

    notes = [f"{node} is not shown for {label}" for label in groups if label not in columns]
    notes += [f"{omission}; `plot --metric` draws any other"] * bool(omission)
    notes.append(CROWDED_NOTE if any(each.is_crowded for each in drawn) else REFRESH_NOTE)
    notes += [THINNED_NOTE] * any(each.is_thinned for each in drawn)
    notes += [GAPS_NOTE] * any(each.has_gaps for each in drawn)
    height = PANEL_HEIGHT_PX + 35 * (len(columns) - 1)
    return make_chart(
        f"What {node} measured, what its filter published, and what {peer} believed",
        {label: [runs[label]] for label in columns},
        [each.panel for each in drawn],
        " · ".join(notes),
        columns=len(columns),
        height=height if len(metrics) > 1 else SINGLE_PANEL_HEIGHT_PX,
        reason="" if drawn else "The runs have no metric in common.",
    )


def _choose_runs(groups: Groups) -> dict[str, RunRows]:
    """Return a run with values from each group, if possible with one seed, and so one workload."""
    usable = [*filter_groups(groups, has_values).items()][:MAX_COLUMNS]
    seeds = [run.run.seed for _, group in usable for run in group]
    return {
        label: max(group, key=lambda run: (seeds.count(run.run.seed), run.run.seed))
        for label, group in usable
    }


def _choose_node(wanted: str, followed: Sequence[Mapping[str, object]]) -> str:
    names = [*chain(*reversed(followed))]
    if not wanted:
        return max(names, key=names.count)
    if wanted in names:
        return wanted
    for name in names:  # as in scenarios, node3 also means node003, and shops selects shops-7
        if wanted in (re.sub(r"(?<!\d)0+(?=\d+$)", "", name), re.sub(r"-\d+$", "", name)):
            return name
    raise SettingError(
        f"the run did not follow {wanted!r}, but {', '.join(dict.fromkeys(names))}; "
        f"run it again with --set measure.follow={wanted}"
    )


def _choose_metrics(wanted: str, columns: Sequence[Mapping[str, Series]]) -> list[str]:
    shared = [name for name in columns[0] if all(name in column for column in columns)]
    if wanted and wanted not in shared:
        raise SettingError(f"there is no metric {wanted!r}; expected one of {', '.join(shared)}")
    return [wanted] if wanted else shared


def _limit_range(start: float, end: float, runs: Sequence[RunRows]) -> float:
    """Return the end of the range that all runs cover. Raises `SettingError` if it is empty."""
    duration = min(run.run.virtual_seconds or 1e-9 for run in runs)
    if start >= duration:
        raise SettingError(f"the range starts at {start:g} s, but the run ends at {duration:g} s")
    if start >= end:
        raise SettingError(
            f"the range ends at {end:g} s, expected more than its start, {start:g} s"
        )
    return min(end, duration)
