"""Measures what each priority costs, and compares the default filter with `bounded`.

    python -m benchmarks.gossip.priority_filter [SEED...]

Figures are medians, by default of three seeds.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_core.metrics import BUILT_IN
from priomon_results.measure.built_in import PRIORITIES
from priomon_results.stats.quantiles import median

SCENARIOS = Path(__file__).parents[2] / "scenarios"
SEEDS = [*map(int, sys.argv[1:])] or [601, 602, 603]
LAN = {
    "nodes": 300,
    "duration": "120 s",
    "start": "known",
    "network": {"latency": "1 ms"},
    "workload": {"kind": "trace", "path": str(SCENARIOS / "traces/workstation.csv.gz")},
    "measure": {"after": "30 s"},
}


def measure(label: str, **settings: Any) -> tuple[str, str, str]:
    """Return a row with the traffic and the CPU's accuracy under these settings."""
    runs = [
        sim.run(defaults="simulator", **LAN, **settings, seed=seed, quiet=True).summary
        for seed in SEEDS
    ]
    traffic = median([run["bytes_per_node_per_second"] for run in runs])
    accuracy = median([run["truth"]["metrics"]["cpu"]["accuracy"] for run in runs])
    return label, f"{traffic:,.0f} B/s", f"{accuracy:.1%}"


def main() -> None:
    rows = []
    for priority in PRIORITIES:
        metrics = {metric.name: {"priority": priority} for metric in BUILT_IN}
        rows.append(measure(f"all metrics {priority}", metrics=metrics))
    for name in ("weighted", "bounded"):
        rows.append(measure(f"default priorities, `{name}`", filter=name))
    print(format_table(("Case", "Sent per node", "CPU accuracy"), rows))


if __name__ == "__main__":
    main()
