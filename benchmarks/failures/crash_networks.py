"""Print how soon all survivors know of the last of many crashes, on sparse or slow networks.

Usage: python -m benchmarks.failures.crash_networks [--seeds FIRST..LAST]

Times are in virtual seconds: the median and the longest over the runs.
"""

from __future__ import annotations

import argparse
import math
from collections.abc import Iterable
from typing import Any

import networkx as nx

import priomon_sim as sim
from benchmarks.networks import AGENTS, Settings, mesh
from benchmarks.tables import format_table
from priomon_results.stats.quantiles import median
from priomon_sim.cli.options import parse_seed_range


def crash(nodes: Iterable[int], at: int, wait: int) -> Settings:
    """Return a run in which these nodes crash, and which then lasts `wait` more seconds."""
    names = ", ".join(f"node{node:02}" for node in nodes)
    return {"faults": [{"kind": "crash", "at": at, "nodes": names}], "duration": at + wait}


def overlay(graph: Any, crashed: Iterable[int]) -> Settings:
    """Return a run on a graph whose survivors stay connected."""
    topology = nx.convert_node_labels_to_integers(graph)
    return mesh(len(graph)) | {"topology": topology} | crash(crashed, 30, 60)


SLOW_LINE = mesh(groups=[{"nodes": "node03", "bandwidth": "8 kbit/s"}])
CASES = {
    "10 adjacent nodes of a ring of 40": overlay(nx.cycle_graph(40), range(10)),
    "10 adjacent nodes of a grid of 36": overlay(nx.grid_2d_graph(6, 6), range(10)),
    "3 leaves of a star of 40": overlay(nx.star_graph(39), [11, 20, 37]),
    "one of two linked racks of 8": overlay(nx.barbell_graph(8, 0), range(8, 16)),
    "one half of a binary tree of 31": overlay(
        nx.balanced_tree(2, 4), [1, 3, 4, *range(7, 11), *range(15, 23)]
    ),
    "24 of 30, with round trips of 0.4 s": mesh(latency="200 ms") | crash(range(24), 50, 60),
    # The slow line needs two minutes to recover from the cluster's start.
    "24 of 30, one of them at 8 kbit/s": SLOW_LINE | crash(range(24), 170, 150),
}


def measure(case: Settings, seed: int) -> tuple[list[float], int]:
    """Return the sorted times until all survivors knew of each crash, and the false deaths."""
    settings = AGENTS | case | {"measure": {"every": "10 s", "spread_origins": 1}}
    run = sim.run(defaults="simulator", quiet=True, seed=seed, **settings)
    times = [time or math.inf for (time,) in run.db.execute("SELECT seconds_to_all FROM failures")]
    return sorted(times), run.detection["accused"]["death"]


def main() -> None:
    """Print the table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", default="101..101", metavar="FIRST..LAST")
    seeds = parse_seed_range(parser.parse_args().seeds)
    rows = []
    for name, case in CASES.items():
        runs, false_deaths = zip(*(measure(case, seed) for seed in seeds), strict=True)
        columns = [median(times) for times in runs], [max(times) for times in runs]
        cells = [f"{median(column):.0f} ({max(column):.0f})" for column in columns]
        rows.append([name, *cells, str(sum(false_deaths))])
    print(format_table(["Crashed", "Typical crash", "Last crash", "False deaths"], rows))


if __name__ == "__main__":
    main()
