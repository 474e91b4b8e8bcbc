"""Print how soon all survivors know of a crash, by the share of nodes that crash together.

Usage: python -m benchmarks.failures.crash_shares [--seeds FIRST..LAST] [NODES ...]

The scenario is failures.yaml. Times are in virtual seconds: the median and the longest over the
crashed nodes of all runs.
"""

from __future__ import annotations

import argparse
import math
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import priomon_sim as sim
from benchmarks.networks import SCENARIOS
from benchmarks.tables import format_table
from priomon_results.stats.quantiles import median
from priomon_sim.cli.options import parse_seed_range

CRASHED = {"One node": "1", "10%": "10%", "50%": "50%", "90%": "90%"}
SIZES = (20, 100, 200)


def crash(nodes: int, crashed: str, seed: int) -> Any:
    """Run the scenario, in which the `crashed` nodes stop at once."""
    return sim.run(
        SCENARIOS / "failures.yaml",
        quiet=True,
        seed=seed,
        nodes=nodes,
        duration="45 s",
        faults=[{"kind": "crash", "at": "15 s", "nodes": crashed}],
        measure={"every": "1 s", "spread_origins": 1},
    )


def format_times(runs: Sequence[Any]) -> str:
    """Return the median and the longest time until all survivors knew of a crash."""
    query = "SELECT seconds_to_all FROM failures"
    times = [time or math.inf for run in runs for (time,) in run.db.execute(query)]
    return f"{median(times):.1f} ({max(times):.1f})"


def peak_traffic(run: Any) -> float:
    """Return the bytes that the average survivor sent in the busiest second."""
    samples = run.db.execute("SELECT t, bytes_sent, live FROM sample ORDER BY t")
    rates: list[float] = [
        (sent - earlier) / (t - since) / live
        for (since, earlier, _), (t, sent, live) in pairwise(samples)
    ]
    return max(rates)


def main() -> None:
    """Print the table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sizes", nargs="*", type=int, default=SIZES, metavar="NODES")
    parser.add_argument("--seeds", default="101..101", metavar="FIRST..LAST")
    arguments = parser.parse_args()
    seeds = parse_seed_range(arguments.seeds)
    rows = []
    for nodes in arguments.sizes:
        by_share = [[crash(nodes, crashed, seed) for seed in seeds] for crashed in CRASHED.values()]
        runs = [run for share in by_share for run in share]
        false_deaths = sum(run.detection["accused"]["death"] for run in runs)
        peak = max(map(peak_traffic, runs)) / 1000
        rows.append([str(nodes), *map(format_times, by_share), str(false_deaths), f"{peak:.0f}"])
    print(format_table(["Nodes", *CRASHED, "False deaths", "Peak kB/s"], rows))


if __name__ == "__main__":
    main()
