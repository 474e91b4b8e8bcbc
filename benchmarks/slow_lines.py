"""Measure how a cluster copes with slow lines: python benchmarks/slow_lines.py [--nodes N] [--seed
S] KBIT_PER_SECOND...
"""

from __future__ import annotations

import argparse
import math

import priomon_sim as sim


def measure(speed: int, nodes: int, seed: int) -> str:
    """Run a cluster with one critical and one low-priority metric for two minutes, and describe the
    second minute.
    """
    run = sim.run(
        nodes=nodes,
        seed=seed,
        duration="120 s",
        measure={"after": "60 s"},
        start="known",
        network={"bandwidth": f"{speed} kbit/s", "queue": "4 kB", "latency": "20 ms"},
        gossip={"sealed": True},
        detection={"detector": "swim"},
        metrics={
            "memory": {"priority": "critical", "bound": 1},
            "storage": {"priority": "low", "bound": 1},
            "cpu": {"enabled": False},
            "network": {"enabled": False},
        },
        workload={
            "kind": "synthetic",
            "memory": {"model": "random-walk", "deviation": 0.2},
            "storage": {"model": "random-walk", "deviation": 1},
        },
        quiet=True,
    )
    critical = run.dissemination_seconds_by_class["critical"]["t99"] or math.inf
    low_lag = run.lag_seconds_by_class["low"]["p99"]
    deaths = run.summary["detection"]["accused"]["death"]
    return (
        f"{speed} kbit/s: critical to 99% {critical:.1f} s, low lag p99 {low_lag:.1f} s, "
        f"dropped {run.loss:.1%}, false deaths {deaths}"
    )


def main() -> None:
    """Print one line for each speed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("speeds", type=int, nargs="+", metavar="KBIT_PER_SECOND")
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    for speed in arguments.speeds:
        print(measure(speed, arguments.nodes, arguments.seed), flush=True)


if __name__ == "__main__":
    main()
