"""Draws the time series or the distribution of a measure, over several seeds."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain

import numpy as np

from priomon_core.errors import SettingError
from priomon_results.formatting import with_finished_runs, with_unit
from priomon_results.measure.catalog import resolve_measure_name
from priomon_results.measure.curves import MeasureCurve
from priomon_results.plots.chart import Axis, Floats, Panel, format_percent_tick
from priomon_results.plots.colours import assign_colours
from priomon_results.stats.estimates import Statistic, estimate_mean
from priomon_results.stats.quantiles import interval_name, median_interval, quantiles

MAX_HISTOGRAM_SPAN = 200  # integers that span more than this are drawn as a CDF
LOG_AXIS_FACTOR = 300  # a time series whose values differ by more than this gets a log axis

type CurveGroups = Mapping[str, Sequence[Sequence[MeasureCurve]]]
"""The curves of each run, for groups of runs that differ only in their seed, by label."""


def default_view(measure: str, groups: CurveGroups) -> str:
    """Return "distribution" if the measure has one, and otherwise "time"."""
    return "distribution" if measure in _all_curves("distribution", groups) else "time"


def resolve_curve_name(text: str, view: str, groups: CurveGroups) -> str:
    """Return the measure that a user's `text` names. Raises `SettingError` if it has no curve."""
    shape = "time series" if view == "time" else "distribution"
    names = _all_curves(view, groups)
    if not names:
        raise SettingError(f"cannot plot {text!r}: no {shape} was stored")
    try:
        return resolve_measure_name(text, names)
    except SettingError as error:
        raise SettingError(f"cannot plot a {shape}: {error}") from None


def describe_bands(seeds: int, statistic: Statistic = "median") -> str:
    """Return the caption that explains the lines and bands."""
    text = f"line: {statistic} of the seeds, band: {interval_name(seeds, statistic)}"
    return text if seeds > 1 else ""


def curve_panel(
    measure: str, view: str, groups: CurveGroups, statistic: Statistic = "median"
) -> Panel:
    """Draw a line and a band for each group. `view` is one of `spec.VIEWS`."""
    curves = {
        label: [_curves_in_view(view, run).get(measure) for run in runs]
        for label, runs in groups.items()
    }
    present = [curve for curve in chain(*curves.values()) if curve]
    if not present:
        return Panel(notes=[(0.0, 0.5, f"no run has recorded {measure}")])
    if view == "time":
        return _series_panel(present[0], curves, statistic)
    values = np.concatenate([curve.x for curve in present])
    return _distribution_panel(present[0], values, curves, view == "cdf", statistic)


def _curves_in_view(view: str, curves: Iterable[MeasureCurve]) -> dict[str, MeasureCurve]:
    over_time = view == "time"
    return {curve.measure: curve for curve in curves if (curve.kind != "distribution") == over_time}


def _all_curves(view: str, groups: CurveGroups) -> dict[str, MeasureCurve]:
    return _curves_in_view(view, chain(*chain(*groups.values())))


def _series_panel(
    example: MeasureCurve, groups: Mapping[str, Sequence[MeasureCurve | None]], statistic: Statistic
) -> Panel:
    """Draw values over time. A run ranks as "never" until its first value, and keeps its last."""
    panel = Panel(Axis("time (s)", is_time=True), Axis(with_unit(example.measure, example.unit)))
    is_counter = example.kind == "counter"
    missing = example._replace(y=np.full(len(example.x), 0.0 if is_counter else np.nan))
    for label, colour in assign_colours(groups).items():
        curves = [curve or missing for curve in groups[label]]
        if not curves:
            continue
        times = np.unique(np.concatenate([curve.x for curve in curves]))
        values = [np.interp(times, curve.x, curve.y, left=np.nan) for curve in curves]
        finished = sum(is_counter or curve is not missing for curve in curves)
        legend = with_finished_runs(label, finished, len(curves))
        _draw_band(panel, times, values, colour, legend, statistic)

    if any(shape.marker for shape in panel.shapes):  # the border would cut a marker in half
        panel.x.fit(panel.finite_values("x"))
    drawn = panel.finite_values("y")
    is_wide = len(drawn) > 0 and drawn.max() > LOG_AXIS_FACTOR * drawn.min() > 0
    panel.y.fit(drawn, log=bool(is_wide) and not is_counter and example.unit != "%")
    return panel


def _distribution_panel(
    example: MeasureCurve,
    values: Floats,
    groups: Mapping[str, Sequence[MeasureCurve | None]],
    cumulative: bool,
    statistic: Statistic,
) -> Panel:
    """Draw a histogram if all `values` are integers in a small range, and otherwise a CDF."""
    cumulative = cumulative or bool(np.any(values % 1) or np.ptp(values) > MAX_HISTOGRAM_SPAN)
    y_label = "cumulative share" if cumulative else "share"
    panel = Panel(
        Axis(with_unit(example.measure, example.unit)), Axis(y_label, formatter=format_percent_tick)
    )
    for label, colour in assign_colours(groups).items():
        curves = [curve for curve in groups[label] if curve]
        x = np.unique(np.concatenate([curve.x for curve in curves] or [np.empty(0)]))
        if cumulative or not curves:
            # Each value is a step, from the share below it to the share that includes it.
            shares = [_cumulative_shares(curve, x).repeat(2)[1:-1] for curve in curves]
            x = x.repeat(2)
        else:
            # Each integer is a bar of width 1, and the outline starts and ends at 0.
            x = np.arange(x[0], x[-1] + 1)
            shares = [np.pad(np.diff(_cumulative_shares(each, x)).repeat(2), 1) for each in curves]
            x = np.append(x - 0.5, x[-1] + 0.5).repeat(2)
        legend = with_finished_runs(label, len(curves), len(groups[label]))
        _draw_band(panel, x, shares, colour, legend, statistic)
    panel.x.fit(panel.finite_values("x"))
    return panel


def _cumulative_shares(curve: MeasureCurve, limits: Floats) -> Floats:
    """Return 0, followed by the share of a distribution that is at most each of `limits`."""
    shares = np.append(0.0, curve.y.cumsum() / curve.y.sum())
    return np.append(0.0, shares[np.searchsorted(curve.x, limits, side="right")])


def _draw_band(
    panel: Panel, x: Floats, runs: Sequence[Floats], colour: str, label: str, statistic: Statistic
) -> None:
    """Draw a statistic of the runs' values at each `x`, with its interval."""
    values = np.reshape(runs, (len(runs), len(x)))
    middle = quantiles(values, [0.5])[0] if statistic == "median" or not runs else values.mean(0)
    known = np.isfinite(middle)
    x, middle = x[known], middle[known]
    find_interval = median_interval if statistic == "median" else estimate_mean
    intervals = map(find_interval, values.T[known])
    low, high = np.reshape([(each[0], each[-1]) for each in intervals], (-1, 2)).T
    if len(x) <= 1:
        panel.markers(x, middle, colour, label)
        panel.line(np.column_stack([x, x]), np.column_stack([low, high]), colour)
        return
    if len(runs) > 1:
        panel.area(x, low, high, colour)
    panel.series(x, middle, colour, label)
