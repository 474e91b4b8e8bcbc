"""Plots the bandwidth saving, with one bar for the baseline and one for each optimization."""

from __future__ import annotations

import math

from priomon_results.formatting import format_bytes, format_less_or_more, format_percent
from priomon_results.measure.catalog import describe_yardstick
from priomon_results.measure.saving import Saving, explain_missing_factors, find_saving, variants_of
from priomon_results.plots.chart import MUTED, PALETTE, Axis, Chart
from priomon_results.plots.groups import describe_runs, make_chart
from priomon_results.plots.traffic import BAR_HALF_HEIGHT, bar_panel, draw_bar
from priomon_results.schema import RunRows


def plot_saving(run: RunRows) -> Chart:
    """Plot a run's bandwidth saving over the baseline as a bar chart."""
    saving = find_saving(run.run.strategy, variants_of(run.run))
    if saving is None:
        reason = explain_missing_factors(run.run.strategy, variants_of(run.run))
        reason = reason.partition(". ")[0] or "No traffic to compare with the baseline was stored."
        return make_chart("Bandwidth saving", {"": [run]}, reason=reason)
    return saving_chart(saving, describe_runs([run.run]))


def saving_chart(saving: Saving, caption: str) -> Chart:
    """Plot the traffic after each optimization as log-scale bars, with the reduction factors."""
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
    title = f"Bandwidth saving: {format_less_or_more(saving.total)} traffic than the baseline"
    last = saving.steps[-1]
    if last.accuracy is not None:
        title += f", with {format_percent(last.accuracy)} of the values within their bound"
        title += describe_yardstick([last.summary])
    return Chart(title, f"{caption} · {saving.basis()}", [panel], height=60 + 60 * len(traffic))
