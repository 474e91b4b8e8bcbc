"""Draw docs/pictures/drift.png, which shows how two filters track a slow drift.

python tools/draw_drift.py
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import numpy as np

from priomon_core.config import SECOND
from priomon_core.filter import Publisher
from priomon_core.metrics import STORAGE
from priomon_results.plots.chart import PALETTE, TEXT, Axis, Chart, Floats, Panel
from priomon_results.plots.render import save_chart

PICTURE = Path(__file__).parents[1] / "docs/pictures/drift.png"
SECONDS = 60
# Percentage points per sample. Consecutive samples differ by less than half the error bound.
SLOPE = 0.4


def published_values(name: str, truth: Floats) -> Floats:
    """Return the last published value at each sample of `truth`, using the filter `name`."""
    publisher = Publisher([replace(STORAGE, filter=name)])
    values = np.empty_like(truth)
    last = 0
    for second, value in enumerate(truth.tolist()):
        changes = publisher.select([value], second * SECOND)
        if changes:
            last = changes[0][1]
        values[second] = STORAGE.value(last)
    return values


def main() -> None:
    times = np.arange(SECONDS, dtype=np.float64)
    truth = 40.0 + SLOPE * times
    panel = Panel(
        Axis("time (s)", high=SECONDS - 1),
        Axis("storage used (%), one sample per second", low=36, high=68),
    )
    panel.area(
        times, truth - STORAGE.bound, truth + STORAGE.bound, PALETTE[0], "truth ± bound", 0.18
    )
    panel.line(times, truth, TEXT, "truth", 1.2)
    for name, colour, label in (
        ("bounded", PALETTE[0], "bounded: compares with the last published value"),
        ("schedule", PALETTE[1], "schedule: compares with the previous sample"),
    ):
        values = published_values(name, truth)
        panel.steps(
            times, values, colour, f"{label} (worst error {np.abs(values - truth).max():.3g})"
        )
    chart = Chart("A slow drift, as other nodes see it with two filters", "", [panel])
    PICTURE.parent.mkdir(exist_ok=True)
    svg, _ = save_chart(chart, PICTURE.with_suffix(""))
    svg.unlink()


if __name__ == "__main__":
    main()
