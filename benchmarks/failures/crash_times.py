"""Print how soon a cluster notices an unplugged machine, and the longest gap that one survives.

Usage: python -m benchmarks.failures.crash_times [--seeds FIRST..LAST]

Each run unplugs ten of 40 nodes on a LAN, one at a time. Times are in virtual seconds: the median
of the runs' medians, and the longest of all.
"""

from __future__ import annotations

import argparse
import math
from collections.abc import Sequence
from typing import Any

import numpy as np

import priomon_sim as sim
from benchmarks.networks import AGENTS, IDLE, Settings, mesh
from benchmarks.tables import format_table
from priomon_results.stats.quantiles import median
from priomon_sim.cli.options import parse_seed_range

CLUSTER = AGENTS | mesh(40, latency="1 ms")
CLUSTER |= {"duration": "240 s", "measure": {"every": "20 s", "spread_origins": 1}}
WORKLOADS: dict[str, Settings] = {"idle": IDLE, "busy": {}}
FAULT_EVERY_SECONDS = 21.3  # not a multiple of the period, so that the faults meet all its phases
GAP_STEP_SECONDS = 0.5
FIRST_GAP_SECONDS = 5.0  # about the shortest suspicion, which any node survives


def unplug(workload: Settings, seed: int, gap: float | None = None) -> Any:
    """Unplug ten nodes, for `gap` seconds or for good, and return the summary of the detection."""
    fault: Settings = {"kind": "crash"}
    if gap is not None:
        fault = {"kind": "degrade", "lasts": gap, "conditions": {"loss": "100%"}}
    faults = [
        fault | {"at": f"{25 + FAULT_EVERY_SECONDS * i:.1f} s", "nodes": f"node{4 * i + 1:02}"}
        for i in range(10)
    ]
    return sim.run(
        defaults="simulator", quiet=True, seed=seed, faults=faults, **CLUSTER, **workload
    ).detection


def find_longest_gap(workload: Settings, seeds: Sequence[int]) -> float:
    """Return the longest gap after which no node was declared dead, or NaN if there is none."""
    survived = math.nan
    for gap in np.arange(FIRST_GAP_SECONDS, FAULT_EVERY_SECONDS, GAP_STEP_SECONDS).tolist():
        if any(unplug(workload, seed, gap)["cut_off_deaths"]["nodes"] for seed in seeds):
            break
        survived = gap
    return survived


def format_times(runs: Sequence[Any], stage: str) -> str:
    """Return the median and the longest time until a stage of the detection."""
    times = [run["seconds"][stage] for run in runs]
    typical = median([time["p50"] or math.inf for time in times])
    return f"{typical:.1f} ({max(time['max'] or math.inf for time in times):.1f})"


def main() -> None:
    """Print the table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", default="101..101", metavar="FIRST..LAST")
    seeds = parse_seed_range(parser.parse_args().seeds)
    rows = []
    for name, workload in WORKLOADS.items():
        runs = [unplug(workload, seed) for seed in seeds]
        times = [format_times(runs, stage) for stage in ("suspected", "t100")]
        rows.append([name, *times, f"{find_longest_gap(workload, seeds):.1f}"])
    print(format_table(["Machines", "First suspected", "Dead on all nodes", "Gap survived"], rows))


if __name__ == "__main__":
    main()
