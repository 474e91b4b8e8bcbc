"""Plots the filter's cut in traffic, and below it the steps of the saving vs. JSON."""

import math

from priomon_results.formatting import (
    format_bytes,
    format_factor,
    format_less_or_more,
    format_percent,
)
from priomon_results.measure.catalog import describe_yardstick
from priomon_results.measure.saving import (
    Saving,
    explain_missing_factors,
    find_cut,
    find_saving,
    variants_of,
)
from priomon_results.measure.traffic_cut import TrafficCut, has_filtered
from priomon_results.plots.chart import MUTED, PALETTE, Axis, Chart, Panel
from priomon_results.plots.groups import describe_runs, make_chart
from priomon_results.plots.traffic import BAR_HALF_HEIGHT, bar_panel, draw_bar
from priomon_results.schema import RunRows

ROOM_FOR_NOTES = 1.7  # the length of a linear axis, in longest bars


def plot_saving(run: RunRows) -> Chart:
    """Plot a run's traffic cut, and its saving vs. JSON if that was measured or asked for."""
    variants, cut = variants_of(run.run), find_cut(run.run)
    saving = find_saving(run.run.strategy, variants) if len(variants) > 1 or not cut else None
    if not (cut or saving):
        reason = explain_missing_factors(run.run.strategy, variants)
        reason = reason.partition(". ")[0] or "No traffic to compare with the baseline was stored."
        return make_chart("Traffic cut", {"": [run]}, reason=reason)
    return saving_chart(saving, describe_runs([run.run]), cut)


def saving_chart(saving: Saving | None, caption: str, cut: TrafficCut | None = None) -> Chart:
    """Plot the `cut`, which is by default that of the `saving`, and then the saving's steps."""
    cut = cut or (saving.cut if saving else None)
    title, panels = "The filter is off", []
    if cut:
        title = f"Traffic cut{' (simulated)' * cut.is_from_simulation}: "
        title += f"{format_factor(cut.factor)} by the filter{cut.describe_price()}"
        panels.append(_cut_panel(cut))
    elif saving and has_filtered(saving.steps[-1].summary):
        title = "The filter's traffic cut was not measured"
    if saving:
        panels.append(_steps_panel(saving))
        caption += f" · {saving.basis()}"
    return Chart(title, caption, panels, height=90 + 35 * (len(saving.steps) if saving else 2))


def _cut_panel(cut: TrafficCut) -> Panel:
    """Return the traffic and the accuracy without and with the filter."""
    sides = (cut.without_filter, cut.with_filter)
    longest = max(side.bytes_per_node_per_second for side in sides)
    label = f"sent per node and second{cut.describe_seconds()}"
    axis = Axis(label, 0, ROOM_FOR_NOTES * longest, formatter=format_bytes)
    panel = bar_panel(["without the filter", "with the filter"], axis)
    for row, side in enumerate(sides):
        traffic = side.bytes_per_node_per_second
        draw_bar(panel, row, 0, traffic, PALETTE[0] if row else MUTED)
        note = f"{format_bytes(traffic)}/s"
        if side.accuracy is not None:
            note += f", accuracy {format_percent(side.accuracy)}"
        panel.notes.append((traffic, row + BAR_HALF_HEIGHT / 2, note))
    return panel


def _steps_panel(saving: Saving) -> Panel:
    """Return the traffic after each optimization as log-scale bars, with the reduction factors."""
    traffic = [step.bytes_per_second for step in saving.steps]
    low = 10.0 ** math.floor(math.log10(min(traffic) / 2))
    x_axis = Axis(
        "sent per node and second (logarithmic)",
        low,
        8 * max(traffic),
        log=True,
        formatter=format_bytes,
    )
    panel = bar_panel([step.name for step in saving.steps], x_axis)
    for row, step in enumerate(saving.steps):
        draw_bar(panel, row, low, step.bytes_per_second, PALETTE[0] if row else MUTED)
        note = f"{format_bytes(step.bytes_per_second)}/s"
        if row:
            note += f", {format_less_or_more(traffic[row - 1] / traffic[row])}"
        panel.notes.append((step.bytes_per_second, row + BAR_HALF_HEIGHT / 2, note))
    panel.title = f"Saving vs. JSON: {format_factor(saving.total)}"
    last = saving.steps[-1]
    if last.accuracy is not None:
        panel.title += f", with {format_percent(last.accuracy)} of the values within their bound"
        panel.title += describe_yardstick([last.summary])
    return panel
