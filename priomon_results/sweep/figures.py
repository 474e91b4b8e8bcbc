"""Draws the plots of a sweep that a user asks for, including time series and distributions."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from priomon_results.measure.names import measure_identifier
from priomon_results.measure.purposes import PURPOSES_KEY
from priomon_results.plots.chart import PALETTE, Chart, share_axes
from priomon_results.plots.curves import (
    CurveGroups,
    curve_panel,
    default_view,
    describe_bands,
    resolve_curve_name,
)
from priomon_results.plots.spec import VIEWS, PlotSpec, save_plots, scenario_plots
from priomon_results.store import Store
from priomon_results.sweep.plots import MAX_PANELS, check_varied, plot_measure, sweep_chart
from priomon_results.sweep.purposes import plot_sweep_purposes
from priomon_results.sweep.store import (
    Point,
    SweepError,
    describe_custom_measures,
    planned_points,
    read_curves,
)
from priomon_results.sweep.table import SweepTable
from priomon_results.sweep.trade_off import plot_trade_off


def plot_sweep(
    store: Store, table: SweepTable, spec: PlotSpec, theory: Callable[[float], float] | None = None
) -> Chart:
    """Draw the plot that `spec` describes. Raises `SweepError` and `SettingError`."""
    table = table.with_statistic(spec.statistic)
    chart = _plot_one_measure(store, table, spec, theory)
    has_columns = len(chart.panels) > 1
    for measure in spec.beside:
        other = replace(spec, y=measure, y_label="", y_scale="auto", y_min="auto", y_max="auto")
        chart.panels += _plot_one_measure(store, table, other, None).panels
        if not has_columns:
            chart.columns = 2 if len(chart.panels) <= 4 else 3
    return chart


def _plot_one_measure(
    store: Store, table: SweepTable, spec: PlotSpec, theory: Callable[[float], float] | None
) -> Chart:
    is_custom = any(measure_identifier(name).startswith(PURPOSES_KEY) for name in table.custom)
    if spec.x in table.paths and measure_identifier(spec.y) == PURPOSES_KEY and not is_custom:
        check_varied(table, spec.by)
        return spec.restyle(plot_sweep_purposes(store, table, [*filter(None, [spec.x, spec.by])]))
    if spec.x in table.paths:
        return spec.restyle(plot_measure(table, spec.x, spec.y, spec.by or None, theory))
    if theory is not None:
        raise SweepError("a theoretical curve needs a setting on the x axis")
    if spec.x and spec.x not in VIEWS:
        return spec.restyle(plot_trade_off(table, spec.x, spec.y, spec.by))
    return spec.restyle(_plot_curves(store, table, spec))


def save_sweep_plots(store: Store, table: SweepTable, folder: Path, **options: Any) -> list[Path]:
    """Save the plots that the sweep's scenario defines, and return the files.

    Their names have a prefix, because a single run of the scenario draws into the same folder.
    """
    specs = {f"sweep-{name}": spec for name, spec in scenario_plots(table.sweep.parameters).items()}
    return save_plots(specs, lambda spec: plot_sweep(store, table, spec), folder, **options)


def plot_custom_curves(store: Store, table: SweepTable) -> Chart | None:
    """Plot the custom measures with a line per point, unless there are more points than colours."""
    if not table.custom or len(table.points()) > len(PALETTE):
        return None
    names = [*describe_custom_measures(store, table.sweep.id)][:MAX_PANELS]
    groups = _read_lines(store, table, _complete_runs(store, table), table.dimensions())
    panels = [curve_panel(name, default_view(name, groups), groups) for name in names]
    return sweep_chart(table, panels, describe_bands(table.seeds))


def _plot_curves(store: Store, table: SweepTable, spec: PlotSpec) -> Chart:
    """Plot a line per value of one setting, and a panel per combination of the others."""
    check_varied(table, spec.by)
    dimensions = table.dimensions(first=spec.by) or table.paths[:1]
    by = spec.by or dimensions[0]
    others = [path for path in dimensions if path != by]
    runs_by_title = _group_runs(table, _complete_runs(store, table), others)
    if len(runs_by_title) > MAX_PANELS or len(table.levels(by)) > len(PALETTE):
        raise SweepError(
            f"found {len(runs_by_title)} panels of {len(table.levels(by))} lines, expected at most "
            f"{MAX_PANELS} of {len(PALETTE)}; choose another setting with `by`, or run the sweep "
            "with fewer values, which reuses the stored runs"
        )
    lines = {title: _read_lines(store, table, runs, [by]) for title, runs in runs_by_title.items()}
    all_runs = {"": [run for groups in lines.values() for runs in groups.values() for run in runs]}
    view = spec.x or default_view(spec.y, all_runs)
    measure = resolve_curve_name(spec.y, view, all_runs)
    # Every panel gets every label, in the same order, so that all panels use the same colours.
    labels: CurveGroups = {label: [] for groups in lines.values() for label in groups}
    panels = []
    for title, groups in lines.items():
        panels.append(curve_panel(measure, view, {**labels, **groups}, table.statistic))
        panels[-1].title = title
    share_axes(panels)
    return sweep_chart(table, panels, describe_bands(table.seeds, table.statistic))


def _complete_runs(store: Store, table: SweepTable) -> list[Point]:
    runs = planned_points(store, table.sweep.id, ["complete"])
    return sorted((run for run in runs if not run.is_baseline), key=lambda run: run.number)


def _group_runs(
    table: SweepTable, runs: Sequence[Point], paths: Sequence[str]
) -> dict[str, list[Point]]:
    """Group runs by their values of some settings, and label each group with those values."""
    groups: dict[str, list[Point]] = {}
    for run in runs:
        label = ", ".join(table.legend(path, run.axes[path]) for path in paths if path in run.axes)
        groups.setdefault(label, []).append(run)
    return groups


def _read_lines(
    store: Store, table: SweepTable, runs: Sequence[Point], paths: Sequence[str]
) -> CurveGroups:
    return {
        label: [read_curves(store, run.id) for run in group]
        for label, group in _group_runs(table, runs, paths).items()
    }
