"""Draws pictures/drift.png: what observers hold of a slow drift under `bounded` and under
`schedule`.

python docs/draw_drift.py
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

PICTURE = Path(__file__).parent / "pictures" / "drift.png"
SECONDS = 60
# % of the disk per sample: under half a bound, so two samples in a row never differ by one.
SLOPE = 0.4


def held(name: str, truth: Floats) -> Floats:
    """What an observer holds that lacks no publication, one value per sample of `truth` (one per
    second).
    """
    publisher = Publisher([replace(STORAGE, filter=name)])
    values = np.empty_like(truth)
    last = 0
    for second, value in enumerate(truth.tolist()):
        changes = publisher.select([value], second * SECOND)
        last = changes[0][1] if changes else last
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
        ("bounded", PALETTE[0], "bounded: compares with what it published last"),
        ("schedule", PALETTE[1], "schedule: compares with the sample before"),
    ):
        values = held(name, truth)
        panel.steps(
            times, values, colour, f"{label} (worst error {np.abs(values - truth).max():.3g})"
        )
    chart = Chart(
        "What observers hold of one slowly drifting series under two filters", "", [panel]
    )
    PICTURE.parent.mkdir(exist_ok=True)
    svg, _ = save_chart(chart, PICTURE.with_suffix(""))
    svg.unlink()


if __name__ == "__main__":
    main()
