"""Helpers for plotting groups of runs that differ only in their seed.

A group is drawn as its median, with a band between the quartiles. Beside a single run, the band is
the whole range instead, because half of all runs lie outside the quartiles.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from typing import Any

import numpy as np

from priomon_core.metrics import BUILT_IN
from priomon_results.formatting import short_class_name
from priomon_results.plots.chart import PALETTE, Chart, Floats, Panel
from priomon_results.schema import Rows, Run, RunRows
from priomon_results.slowdown import add_slowdown
from priomon_results.stats.quantiles import QUARTILES, quantiles

MOST_OF_MANY_METRICS = 4  # are drawn if there are more metrics than colours

Groups = Mapping[str, Sequence[RunRows]]
type Curve = tuple[Floats, Floats]
RANGE = (0.0, 0.5, 1.0)
UNITS = {metric.name: metric.unit for metric in BUILT_IN}


def group_by_scenario(runs: Sequence[RunRows]) -> dict[str, list[RunRows]]:
    """Group runs that differ only in their seed, and give each group a distinct label."""
    groups: dict[tuple[str, str, str, str], list[RunRows]] = {}
    for rows in runs:
        run = rows.run
        key = (run.scenario, run.mode, run.scenario_hash, run.code_version)
        groups.setdefault(key, []).append(rows)
    labelled = {}
    run_live = {rows.run.scenario for rows in runs if rows.run.mode == "live"}
    for (scenario, mode, scenario_hash, version), members in groups.items():
        details = short_class_name(members[0].run.strategy)
        if mode == "live":
            details += ", live"
        elif scenario in run_live:
            details += ", simulated"
        label = f"{scenario} ({details})"
        if label in labelled:
            label += f" {scenario_hash[:6]} {version}"
        labelled[label] = members
    return labelled


def make_chart(
    title: str,
    groups: Groups,
    panels: Sequence[Panel] = (),
    note: str = "",
    seeds_note: str | None = None,
    **layout: Any,
) -> Chart:
    """Return a chart whose caption describes the runs.

    `note` is appended to the caption, and so is `seeds_note` if a group has several seeds.
    """
    runs = [run.run for members in groups.values() for run in members]
    seeds = max(map(len, groups.values()), default=0)
    if seeds_note is None:
        band = "range" if band_shares(groups.values()) == RANGE else "quartiles"
        seeds_note = f"line: median of the seeds, band: {band}"
    return Chart(
        title,
        " · ".join(filter(None, [describe_runs(runs), seeds_note if seeds > 1 else "", note])),
        [*panels],
        **layout,
    )


def warmup_seconds(run: RunRows) -> float:
    """Return the length in seconds of the warm-up that the run's statistics exclude."""
    return float((run.run.summary.get("start_up") or {"seconds": 0.0})["seconds"])


def rows_after_warmup(run: RunRows, table: str, time: str = "t", *only: str) -> Rows:
    """Return the rows of a table whose column `time` is after the warm-up; see `RunRows`."""
    rows = run.rows(table, time, *only) if only else run.rows(table)
    return {name: column[rows[time] >= warmup_seconds(run)] for name, column in rows.items()}


def totals_after_warmup(run: RunRows, rows: Rows, *counters: str) -> Rows:
    """Return a table's last rows, with each cumulative counter restarted at the end of the warm-up.

    `counters` names the columns that hold such counters.
    """

    def rows_at(time: float) -> Rows:
        return {name: column[rows["t"] == time] for name, column in rows.items()}

    last = rows_at(rows["t"].max(initial=0.0))
    first = rows_at(warmup_seconds(run))
    return last | {name: last[name] - first[name] for name in counters if len(first[name])}


def describe_runs(runs: Sequence[Run]) -> str:
    """Return a caption with the scenarios, cluster sizes, seeds and versions of some runs."""
    if not runs:
        return ""
    seeds = sorted({run.seed for run in runs})
    seeds_text = f"seed {seeds[0]}"
    if len(seeds) > 1:
        seeds_text = f"{len(seeds)} seeds ({seeds[0]} to {seeds[-1]})"
    parts = [
        ", ".join(dict.fromkeys(run.scenario for run in runs)),
        ", ".join(f"{nodes:,}" for nodes in sorted({run.nodes for run in runs})) + " nodes",
        seeds_text,
        "PrioMon " + ", ".join(sorted({run.code_version for run in runs})),
    ]
    if live := [run.summary for run in runs if run.mode == "live"]:
        parts.insert(1, add_slowdown("live", *live))
    unfinished = sum(run.status != "complete" for run in runs)
    if unfinished:
        parts.append(
            "not complete" if len(runs) == 1 else f"{unfinished} of {len(runs)} runs not complete"
        )
    return " · ".join(parts)


def has_cold_start(runs: Iterable[RunRows]) -> bool:
    """Return whether the nodes started without knowing each other in any of the runs."""
    return any(run.run.summary.get("start") != "known" for run in runs)


def groups_with_rows(groups: Groups, table: str) -> Groups:
    """Keep only the runs that have at least two rows in a table."""
    return filter_groups(groups, lambda run: len(run.rows(table)["t"]) > 1)


def filter_groups[T](
    groups: Mapping[str, Sequence[T]], keep: Callable[[T], bool]
) -> dict[str, list[T]]:
    """Keep the group members for which `keep` is true, and drop groups that become empty."""
    filtered = {label: list(filter(keep, members)) for label, members in groups.items()}
    return {label: members for label, members in filtered.items() if members}


def band_shares(groups: Iterable[Sized]) -> Sequence[float]:
    """Return the quantiles for the lower edge, the line and the upper edge of the groups' bands."""
    return RANGE if 1 in map(len, groups) else QUARTILES


def draw_bands(panel: Panel, groups: Mapping[str, Sequence[Curve]]) -> None:
    """Draw the median and the band of each group of curves.

    The first group is solid and the others are dashed, so that they stay visible where they
    overlap.
    """
    for index, (label, curves) in enumerate(groups.items()):
        colour = PALETTE[index % len(PALETTE)]
        x, (low, median, high) = quartile_curves(curves, band_shares(groups.values()))
        if len(curves) > 1:
            panel.area(x, low, high, colour)
            label += f", {len(curves)} seeds"
        panel.series(x, median, colour, label, width=3 if index == 0 and len(groups) > 1 else 2)


def quartile_curves(curves: Sequence[Curve], shares: Sequence[float] = QUARTILES) -> Curve:
    """Return three quantiles of several curves, up to the end of the shortest curve.

    The result is the x values, shaped [k], and the quantiles at those values, shaped [3, k].
    """
    if len(curves) == 1:
        return curves[0][0], np.broadcast_to(curves[0][1], (3, len(curves[0][1])))
    end = min(x[-1] for x, _ in curves)
    x_values = [x[x <= end] for x, _ in curves]
    # Add a point just before each jump, so that interpolation keeps the jump vertical.
    jumps = [np.nextafter(x[1:][np.diff(x) == 0], -np.inf) for x in x_values]
    grid = np.unique(np.concatenate([*x_values, *jumps]))
    return grid, quantiles(np.array([np.interp(grid, x, y) for x, y in curves]), shares)


def extend_curves(curves: Sequence[Curve], end: float) -> list[Curve]:
    """Continue a group's cumulative curves at their last level, so that none cuts the band short.

    They continue to `end` if all have reached 100%, and otherwise to the group's last observation.
    """
    if not all(np.isclose(shares[-1], 1) for _, shares in curves):
        end = max(times[-1] for times, _ in curves)
    return [(x, y) if x[-1] >= end else (np.append(x, end), np.append(y, y[-1])) for x, y in curves]


def cumulative_curve(times: Floats, end: float, weights: Floats | None = None) -> Curve:
    """Return the empirical CDF of event `times` up to `end`. NaN means "never happened"."""
    weights = np.ones(len(times)) if weights is None else weights
    order = np.argsort(times)[: np.count_nonzero(~np.isnan(times))]
    happened, shares = times[order], np.append(0, weights[order].cumsum()) / weights.sum()
    return np.concatenate([[0.0], happened, [end]]).repeat(2)[1:-1], np.repeat(shares, 2)


def metric_unit(run: Run, metric: str) -> str:
    """Return a metric's unit from the scenario, falling back to the built-in unit or ""."""
    described = run.parameters.get("metrics", {}).get(metric, {})
    return str(described.get("unit") or UNITS.get(metric, ""))


def select_metrics(names: Sequence[str], run: Run) -> tuple[list[str], str]:
    """Return the metrics to draw in their order, and a note if some are left out."""
    if len(names) <= len(PALETTE):
        return [*names], ""
    truth = run.summary.get("truth", {}).get("metrics", {})
    spiking = {fault.get("metric") for fault in run.parameters.get("faults", ())}

    def rank(name: str) -> tuple[bool, float]:
        accuracy = truth.get(name, {}).get("accuracy")
        return name not in spiking, 1.0 if accuracy is None else accuracy

    chosen = sorted(names, key=rank)[:MOST_OF_MANY_METRICS]
    which = "those with spikes, then " * bool(spiking & {*names}) + "the least accurate"
    note = f"{len(chosen)} of {len(names)} metrics" + f": {which}" * bool(truth)
    return [name for name in names if name in chosen], note
