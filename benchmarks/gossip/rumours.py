"""Measure what rumours gain and cost: the delay of alarms, and the traffic.

python -m benchmarks.gossip.rumours
"""

from pathlib import Path
from typing import Any

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_results.stats.quantiles import median

SEEDS = (9301, 9302, 9303)
TRACE = Path(__file__).parents[2] / "scenarios/traces/workstation.csv.gz"
CLUSTER: dict[str, Any] = {
    "nodes": 100,
    "duration": "50 s",
    "start": "known",
    "network": {"latency": {"kind": "uniform", "low": "10 ms", "high": "100 ms"}, "loss": "20%"},
    "metrics": {"memory": {"alarm": 95}},
    "workload": {"kind": "trace", "path": str(TRACE), "every": "1 s"},
    "measure": {"after": "15 s", "spread_origins": 100},
    "quiet": True,
}
STRATEGIES = {
    "`priomon.plugins:Scuttlebutt`, without rumours": "priomon.plugins:Scuttlebutt",
    "`scuttlebutt`": "scuttlebutt",
    "`tree`": "tree",
}
HEADINGS = ("Alarms", "Strategy", "Median", "p99", "Sent per node")


def list_spikes(count: int, seconds: float) -> list[dict[str, Any]]:
    """Return faults that raise an alarm on each of some nodes, spread over this many seconds."""
    spike = {"kind": "spike", "nodes": 1, "metric": "memory", "value": 99}
    return [spike | {"at": round(20.4 + seconds * i / count, 3)} for i in range(count)]


def run(strategy: str, faults: list[dict[str, Any]], seed: int) -> sim.Run:
    """Simulate the cluster."""
    return sim.run(seed=seed, gossip={"strategy": strategy}, faults=faults, **CLUSTER)


def format_cells(runs: list[sim.Run]) -> tuple[str, ...]:
    """Return the medians of the runs' alarm delays and traffic."""
    delays = [each.truth["alarms"]["reaction_seconds"] for each in runs]
    seconds = (median([each[key] for each in delays]) for key in ("p50", "p99"))
    traffic = median([each.bytes_per_node_per_second for each in runs])
    return *(f"{each:.2f} s" for each in seconds), f"{traffic:,.0f} B/s"


if __name__ == "__main__":
    rows = []
    for count in (10, 100):
        for label, strategy in STRATEGIES.items():
            runs = [run(strategy, list_spikes(count, 25), seed) for seed in SEEDS]
            rows.append((f"{count} in 25 s", label, *format_cells(runs)))
    crashed = []
    for seed in SEEDS:
        root = sim.run(seed=seed, **CLUSTER | {"duration": "20 s"}).tree["root"]
        crash = {"kind": "crash", "at": 20.3, "nodes": root}
        crashed.append(run("tree", [crash, *list_spikes(10, 3)], seed))
    rows.append(("10 just after the root crashes", "`tree`", *format_cells(crashed)))
    print(format_table(HEADINGS, rows))
