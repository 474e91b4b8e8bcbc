"""The plot of the bandwidth saving: a bar for the baseline, and one for each step from there to the run."""

from __future__ import annotations

import math

from priomon_results.plots.chart import MUTED, PALETTE, Axis, Chart, Panel
from priomon_results.plots.groups import chart_of
from priomon_results.plots.traffic import BAR
from priomon_results.saving import Saving, find_saving, protocols_of
from priomon_results.schema import RunRows
from priomon_results.words import in_bytes, less_or_more, percent


def saving(run: RunRows) -> Chart:
    """Plot the saving of a run."""
    found = find_saving(run.run.strategy, protocols_of(run.run))
    if found is None:
        return chart_of("Bandwidth saving", {"": [run]}, reason="No traffic to compare with the baseline was stored.")
    return saving_chart(found, chart_of("", {"": [run]}).caption)


def saving_chart(found: Saving, caption: str) -> Chart:
    """Plot the traffic after each step on a logarithmic axis, with the factor and the accuracy beside it."""
    traffic = [step.bytes_per_second for step in found.steps]
    low = 10.0 ** math.floor(math.log10(min(traffic) / 2))
    across = Axis("sent per node and second (logarithmic)", low, 8 * max(traffic), log=True, form=in_bytes)
    panel = Panel(across, Axis(low=len(traffic) - 0.5, high=-0.5, names={row: step.name for row, step in enumerate(found.steps)}))
    for row, step in enumerate(found.steps):
        panel.area([low, step.bytes_per_second], row - BAR, row + BAR, PALETTE[0] if row else MUTED, opacity=1)
        note = f"{in_bytes(step.bytes_per_second)}/s"
        if row:
            note += f", {less_or_more(traffic[row - 1] / traffic[row])}"
        panel.notes.append((step.bytes_per_second, row + BAR / 2, note))
    title = f"Bandwidth saving: {less_or_more(found.total)} traffic than the baseline"
    if (within_bound := found.steps[-1].within_bound) is not None:
        title += f", with {percent(within_bound)} of the values within their bound"
    return Chart(title, caption, [panel], height=60 + 45 * len(traffic))
