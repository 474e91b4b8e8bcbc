"""Simulate faults of the tree's root, and print how they affect the healthy nodes.

Usage: python -m benchmarks.failures.sick_root [--seeds FIRST..LAST]

Times are in virtual seconds: the median over the seeds, and their range.
"""

from __future__ import annotations

import argparse
import math
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np

import priomon_sim as sim
from benchmarks.networks import AGENTS, Settings, faults, mesh
from benchmarks.tables import format_table
from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median, quantile
from priomon_sim.cli.options import parse_seed_range
from priomon_sim.network.identities import node_identities

NODES = 60
FAULT_AT_SECONDS = 20
CRASH_AT_SECONDS = 40
PROBE_EVERY_SECONDS = 0.9  # not the period, so that the probes meet all phases of a round
ROOT, *HEALTHY = [identity.name for identity in node_identities(NODES)]  # sorted by key
CLUSTER = AGENTS | mesh(NODES) | {"duration": "75 s", "measure": {"every": "25 s"}}


def at_root(kind: str, *later: int, **settings: Any) -> list[Settings]:
    """Return a fault of the root, which is repeated at the `later` times."""
    return list(faults(kind, FAULT_AT_SECONDS, *later, nodes=ROOT, **settings)["faults"])


FAULTS = {
    "is healthy": [],
    "cannot receive": at_root("partition", direction="in"),
    "is cut off for 4 s in every 6 s": at_root("partition", *range(26, 70, 6), lasts=4),
    "slows to 8 kbit/s": at_root("degrade", conditions={"bandwidth": "8 kbit/s"}),
    "runs for 0.3 s between stalls of 3 s": at_root("starve", blocked=3, running=0.3),
}


def measure_lag(root_faults: Sequence[Settings], seed: int) -> float:
    """Return the lag p99 between the healthy nodes, from the first fault on."""
    lags: list[float] = []

    def probe(env: Any, cluster: Any) -> Iterator[Any]:
        driver = cluster._driver
        healthy = np.flatnonzero(np.isin(cluster.nodes, HEALTHY))
        yield env.timeout(FAULT_AT_SECONDS)
        while True:
            for origin in healthy:
                versions = driver.versions[healthy[healthy != origin], origin]
                outdated = versions[versions < driver.publications.newest[origin]]
                missed_at = driver.publications.times[origin, outdated + 1]
                lags.extend((driver.now - missed_at) / SECOND)
                lags.extend([0.0] * (len(versions) - len(outdated)))
            yield env.timeout(PROBE_EVERY_SECONDS)

    sim.run(
        defaults="simulator",
        quiet=True,
        seed=seed,
        faults=root_faults,
        processes=[probe],
        restarts=0,
        **CLUSTER,
    )
    return quantile(lags, 0.99)


def measure_detection(root_faults: Sequence[Settings], seed: int) -> float:
    """Return the time until half of the nodes have detected the crash of another node."""
    crash = {"kind": "crash", "at": CRASH_AT_SECONDS, "nodes": HEALTHY[-1]}
    run = sim.run(
        defaults="simulator", quiet=True, seed=seed, faults=[*root_faults, crash], **CLUSTER
    )
    return (run.detection["seconds"]["t50"] or {}).get("p50") or math.inf


def format_times(times: Sequence[float]) -> str:
    """Return the median and the range."""
    return f"{median(times):.1f} [{min(times):.1f} {max(times):.1f}]"


def main() -> None:
    """Print the table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", default="101..101", metavar="FIRST..LAST")
    seeds = parse_seed_range(parser.parse_args().seeds)
    rows = []
    for name, root_faults in FAULTS.items():
        lags = [measure_lag(root_faults, seed) for seed in seeds]
        detections = [measure_detection(root_faults, seed) for seed in seeds]
        rows.append([name, format_times(lags), format_times(detections)])
    print(format_table(["The root", "Lag p99", "Another crash is detected"], rows))


if __name__ == "__main__":
    main()
