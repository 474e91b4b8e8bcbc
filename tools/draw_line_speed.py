"""Draw the lag in a sweep of scenarios/line-speed.yaml, for docs/design/bandwidth.md.

Usage: python tools/draw_line_speed.py results/line-speed/line-speed-sweep.db
"""

from __future__ import annotations

import json
import sys
from collections import defaultdict
from pathlib import Path

from priomon_results.plots.chart import PALETTE, Axis, Chart, Panel
from priomon_results.plots.render import save_chart
from priomon_results.store import Store

PICTURE = Path(__file__).parents[1] / "docs/pictures/line-speed.png"

Curves = dict[tuple[int, float], dict[float, float]]


def read_curves(path: Path) -> Curves:
    """Return the lag by line speed in kbit/s, for each cluster size and queue length in bytes."""
    curves: Curves = defaultdict(dict)
    with Store(path) as store:
        points = store.query("SELECT axes, summary FROM point WHERE status = 'complete'")
    for axes_json, summary_json in points:
        axes = json.loads(axes_json)
        speed = axes["network.bandwidth"] * 8 / 1000
        lag = json.loads(summary_json)["lag_seconds"]["p99"]
        curves[axes["nodes"], axes["network.queue"]][speed] = lag
    return curves


def main() -> None:
    """Draw one curve for each cluster size and queue length."""
    curves = read_curves(Path(sys.argv[1]))
    sizes = sorted({nodes for nodes, _ in curves})
    shortest_queue = min(queue for _, queue in curves)
    ticks = {float(2**power): str(2**power) for power in range(2, 9)}
    panel = Panel(
        Axis("line speed (kbit/s)", low=4, high=256, log=True, names=ticks),
        Axis("lag, 99th percentile (s)", low=0.1, high=300, log=True),
    )
    for (nodes, queue), lags in sorted(curves.items()):
        speeds = sorted(lags)
        panel.line(
            speeds,
            [lags[speed] for speed in speeds],
            PALETTE[sizes.index(nodes)],
            f"{nodes} nodes, {queue / 1000:g} kB queue",
            dash="" if queue == shortest_queue else "6 4",
        )
    svg, _ = save_chart(Chart("Lag on slow lines", "", [panel]), PICTURE.with_suffix(""))
    svg.unlink()


if __name__ == "__main__":
    main()
