"""Print what `suspicion_unit` gains at a long period, and how many pauses it turns into deaths.

Usage: python -m benchmarks.failures.quick_verdicts [--seeds FIRST..LAST]

Each run crashes or pauses five of 30 nodes, one at a time, with 2% packet loss. Times are in
virtual seconds until all nodes know: the median and the longest.
"""

from __future__ import annotations

import argparse
from typing import Any

import priomon_sim as sim
from benchmarks.failures.crash_shares import format_times
from benchmarks.networks import AGENTS, mesh
from benchmarks.tables import format_table
from priomon_sim.cli.options import parse_seed_range
from priomon_sim.runner.building.replicas import build_simulation

SETTINGS = [(10, "period"), (10, "3 s"), (10, "1 s"), (60, "period"), (60, "3 s")]
PAUSE_SECONDS = (8, 30)
FAULTS = 5
FAULT_EVERY_PERIODS = 12.2  # not a whole number, so that the faults meet all phases of a round


def load_faults(period: int, unit: str, seed: int, **fault: Any) -> Any:
    """Return a scenario in which one node after another has the same fault."""
    *times, end = (round(FAULT_EVERY_PERIODS * period * (i + 1)) for i in range(FAULTS + 1))
    settings = {
        "duration": end,
        "gossip": {"sealed": True, "period": period},
        "workload": {"kind": "synthetic", "every": period},
        "detection": {"detector": "swim", "suspicion_unit": unit},
        "measure": {"every": 10 * period, "spread_every": period, "spread_origins": 1},
        "faults": [fault | {"at": at, "nodes": f"node{6 * i:02}"} for i, at in enumerate(times)],
    }
    return sim.load(defaults="simulator", seed=seed, **AGENTS | mesh(loss="2%") | settings)


def count_deaths(scenario: Any) -> int:
    """Return how many nodes any peer declared dead. A summary leaves out the paused ones."""
    driver = build_simulation(scenario).driver
    driver.clock.run_to(scenario.duration)
    views = (node.detection.membership.peer_states for node in driver.nodes if node.detection)
    return len({key for view in views for key, peer in view.items() if peer.returns})


def main() -> None:
    """Print the table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", default="101..101", metavar="FIRST..LAST")
    seeds = parse_seed_range(parser.parse_args().seeds)
    rows = []
    for period, unit in SETTINGS:
        crashes = [
            sim.run(load_faults(period, unit, seed, kind="crash"), quiet=True) for seed in seeds
        ]
        row = [f"{period} s", unit, format_times(crashes)]
        for seconds in PAUSE_SECONDS:
            runs = (load_faults(period, unit, seed, kind="pause", lasts=seconds) for seed in seeds)
            deaths = sum(map(count_deaths, runs))
            row.append(f"{deaths} of {FAULTS * len(seeds)}")
        rows.append(row)
    pauses = [f"Deaths from pauses of {seconds} s" for seconds in PAUSE_SECONDS]
    print(format_table(["Period", "`suspicion_unit`", "Crash known to all", *pauses], rows))


if __name__ == "__main__":
    main()
