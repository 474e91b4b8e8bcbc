"""The plot of the bandwidth saving: a bar for the baseline, and one for each step from there to the
run.
"""

from __future__ import annotations

import math

from priomon_results.formatting import format_bytes, format_less_or_more, format_percent
from priomon_results.measure.saving import Saving, find_saving, variants_of
from priomon_results.plots.chart import MUTED, PALETTE, Axis, Chart, Panel
from priomon_results.plots.groups import make_chart
from priomon_results.plots.traffic import BAR_HALF_HEIGHT
from priomon_results.schema import RunRows


def plot_saving(run: RunRows) -> Chart:
    """Plot the saving of a run."""
    found = find_saving(run.run.strategy, variants_of(run.run))
    if found is None:
        return make_chart(
            "Bandwidth saving",
            {"": [run]},
            reason="No traffic to compare with the baseline was stored.",
        )
    return saving_chart(found, make_chart("", {"": [run]}).caption)


def saving_chart(found: Saving, caption: str) -> Chart:
    """Plot the traffic after each step on a logarithmic axis, with the factor and the accuracy
    beside it.
    """
    traffic = [step.bytes_per_second for step in found.steps]
    low = 10.0 ** math.floor(math.log10(min(traffic) / 2))
    across = Axis(
        "sent per node and second (logarithmic)",
        low,
        8 * max(traffic),
        log=True,
        formatter=format_bytes,
    )
    panel = Panel(
        across,
        Axis(
            low=len(traffic) - 0.5,
            high=-0.5,
            names={row: step.name for row, step in enumerate(found.steps)},
        ),
    )
    for row, step in enumerate(found.steps):
        panel.area(
            [low, step.bytes_per_second],
            row - BAR_HALF_HEIGHT,
            row + BAR_HALF_HEIGHT,
            PALETTE[0] if row else MUTED,
            opacity=1,
        )
        note = f"{format_bytes(step.bytes_per_second)}/s"
        if row:
            note += f", {format_less_or_more(traffic[row - 1] / traffic[row])}"
        panel.notes.append((step.bytes_per_second, row + BAR_HALF_HEIGHT / 2, note))
    title = f"Bandwidth saving: {format_less_or_more(found.total)} traffic than the baseline"
    if (within_bound := found.steps[-1].within_bound) is not None:
        title += f", with {format_percent(within_bound)} of the values within their bound"
    return Chart(title, caption, [panel], height=60 + 45 * len(traffic))
