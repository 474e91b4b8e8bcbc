"""Plots the measures that a user's code has recorded, and the plots that a scenario defines."""

from collections.abc import Callable, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

from priomon_core.errors import SettingError
from priomon_results.measure.curves import MeasureCurve, all_curves, custom_curves
from priomon_results.plots.chart import Chart, Panel
from priomon_results.plots.curves import (
    CurveGroups,
    curve_panel,
    default_view,
    describe_bands,
    resolve_curve_name,
)
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import Groups, make_chart
from priomon_results.plots.spec import VIEWS, PlotSpec, save_plots, scenario_plots
from priomon_results.schema import RunRows
from priomon_results.stats.estimates import Statistic

MAX_PANELS = 6


def has_custom_measures(runs: Sequence[RunRows]) -> bool:
    """Return whether any of the runs has recorded a custom measure."""
    return any(run.run.summary.get("custom_measures") for run in runs)


def plot_custom_measures(groups: Groups) -> Chart:
    """Plot each custom measure: a running total, a mean per probe, or a distribution."""
    summaries = [run.run.summary for run in chain(*groups.values())]
    names = [*dict.fromkeys(chain(*(summary.get("custom_measures", ()) for summary in summaries)))]
    if not names:
        return make_chart("Custom measures", groups, reason="No custom measure was stored.")
    curves = _read_curves(groups, custom_curves)
    panels = [
        _draw(name, default_view(name, curves), groups, curves) for name in names[:MAX_PANELS]
    ]
    note = f"the first {MAX_PANELS} of {len(names)} measures" if len(names) > MAX_PANELS else ""
    return make_chart("Custom measures", groups, panels, note, _describe_bands(groups))


def plot_runs(groups: Groups, spec: PlotSpec) -> Chart:
    """Plot a time series or a distribution. Raises `SettingError` for an unknown measure."""
    if spec.x and spec.x not in VIEWS:
        raise SettingError(f"x: found {spec.x!r}, expected {', '.join(VIEWS)}")
    curves = _read_curves(groups, all_curves)
    view = spec.x or default_view(spec.y, curves)
    measure = resolve_curve_name(spec.y, view, curves)
    panel = _draw(measure, view, groups, curves, spec.statistic)
    note = _describe_bands(groups, spec.statistic)
    return spec.restyle(make_chart(measure, groups, [panel], seeds_note=note))


def run_plots(run: RunRows) -> dict[str, PlotSpec]:
    """Return the plots that a run's scenario defines, except those that need a sweep."""
    specs = scenario_plots(run.run.parameters)
    return {name: spec for name, spec in specs.items() if spec.x in ("", *VIEWS)}


def save_run_plots(groups: Groups, folder: Path, **options: Any) -> list[Path]:
    """Save the plots that the last run's scenario defines, and return the files."""
    *_, last = chain(*groups.values())
    return save_plots(run_plots(last), lambda spec: plot_runs(groups, spec), folder, **options)


def _read_curves(groups: Groups, extract: Callable[..., list[MeasureCurve]]) -> CurveGroups:
    return {
        label: [extract(run.run.summary, run.rows) for run in runs]
        for label, runs in groups.items()
    }


def _draw(
    measure: str, view: str, groups: Groups, curves: CurveGroups, statistic: Statistic = "median"
) -> Panel:
    panel = curve_panel(measure, view, curves, statistic)
    if view == "time" and panel.shapes:
        mark_faults(panel, [*chain(*groups.values())])
    return panel


def _describe_bands(groups: Groups, statistic: Statistic = "median") -> str:
    return describe_bands(max(map(len, groups.values())), statistic)
