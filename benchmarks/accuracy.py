"""Measure how the filter, packet loss and latency affect the share of values within their bound.

python benchmarks/accuracy.py
"""

from pathlib import Path
from typing import Any

import priomon_sim as sim

SCENARIO = Path(__file__).parent.parent / "scenarios/loss20.yaml"
COMMON: dict[str, Any] = {
    "nodes": 200,
    "start": "known",
    "duration": "40 s",
    "measure": {"after": "20 s"},
}
CASES: dict[str, dict[str, Any]] = {
    "the demo's network": {},
    "without the filter": {"filter": "none"},
    "without loss": {"network": {"loss": "0%"}},
    "without loss, 1 ms of latency": {"network": {"loss": "0%", "latency": "1 ms"}},
}

if __name__ == "__main__":
    for name, settings in CASES.items():
        run = sim.run(SCENARIO, quiet=True, **COMMON | settings)
        accuracy = run.within_bound
        print(
            f"| {name} | {accuracy['share']:.1%} | {accuracy['by_metric']['cpu']:.1%} "
            f"| {run.delivery['p50']:.2f} s | {run.bytes_per_node_per_second:,.0f} B/s |"
        )
