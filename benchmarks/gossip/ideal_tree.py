"""Compare the demo with a model of an ideal tree, on the same recording and network.

python -m benchmarks.gossip.ideal_tree

The ideal tree is balanced, forwards each update at once, and resends a lost one after the longest
round trip. An update goes up to the root and down again. Both copies of a push take the same time.
As in the demo, a change first waits up to a second for a sample.
"""

from pathlib import Path

import numpy as np
from numpy.typing import NDArray

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_core.config import SECOND
from priomon_core.filter import Publisher
from priomon_core.metrics import CPU
from priomon_results.stats.quantiles import median

SCENARIOS = Path(__file__).parents[2] / "scenarios"
SEEDS = (701, 702, 703)
PATHS = 100_000

# As in loss20-calm.yaml
NODES = 1000
DEGREE = 8
LOSS = 0.2
MIN_LATENCY, MAX_LATENCY = 0.01, 0.1

HEADINGS = ("Design", "CPU accuracy", "Median latency", "Lag p99", "Sent per node")


def balanced_depths() -> list[int]:
    """Return each node's distance from the root, if every inner node has `DEGREE` links."""
    depths = [0] + [1] * DEGREE
    for index in range(NODES - len(depths)):
        parent = 1 + index // (DEGREE - 1)
        depths.append(depths[parent] + 1)
    return depths


def ideal_latencies(copies: int) -> NDArray[np.float64]:
    """Return the seconds that updates take between random pairs of nodes."""
    random = np.random.default_rng(0)
    hops = random.choice(balanced_depths(), (2, PATHS)).sum(axis=0)
    path_of_hop = np.repeat(np.arange(PATHS), hops)
    resends = random.negative_binomial(1, 1 - LOSS**copies, path_of_hop.size)
    seconds = resends * 2 * MAX_LATENCY + random.uniform(MIN_LATENCY, MAX_LATENCY, resends.size)
    return np.bincount(path_of_hop, seconds).astype(np.float64)


def share_within_bound(latencies: NDArray[np.float64]) -> float:
    """Return the share of the time for which filtered CPU values that are so late are accurate."""
    recording = SCENARIOS / "traces/workstation.csv.gz"
    samples = np.genfromtxt(recording, delimiter=",", names=True)["cpu_percent"]
    publisher = Publisher([CPU])
    published: list[float] = []
    for second, sample in enumerate(samples):
        changes = publisher.select([sample], second * SECOND)
        published.append(CPU.value(changes[0][1]) if changes else published[-1])
    reactions = latencies + np.random.default_rng(1).random(len(latencies))
    delays = range(int(reactions.max()) + 2)
    shares = [np.mean(abs(np.roll(published, delay) - samples) <= CPU.bound) for delay in delays]
    return float(np.interp(reactions, delays, shares).mean())


def ideal_row(name: str, copies: int) -> list[str]:
    """Return the row of the ideal tree."""
    latencies = ideal_latencies(copies)
    return [name, f"{share_within_bound(latencies):.1%}", f"{median(latencies):.2f} s", "", ""]


def simulated_row(priority: str) -> list[str]:
    """Return the medians of the demo, with this priority for CPU."""
    metrics = {"cpu": {"priority": priority}}
    runs = [
        sim.run(SCENARIOS / "loss20-calm.yaml", seed=s, metrics=metrics, quiet=True) for s in SEEDS
    ]
    return [
        f"PrioMon, CPU at {priority} priority",
        f"{median([run.truth['metrics']['cpu']['accuracy'] for run in runs]):.1%}",
        f"{median([run.delivery['p50'] for run in runs]):.2f} s",
        f"{median([run.lag_seconds['p99'] for run in runs]):.2f} s",
        f"{median([run.bytes_per_node_per_second for run in runs]):,.0f} B/s",
    ]


if __name__ == "__main__":
    rows = [
        simulated_row("high"),
        ideal_row("ideal tree, sending twice", 2),
        simulated_row("medium"),
        ideal_row("ideal tree, sending once", 1),
    ]
    print(format_table(HEADINGS, rows))
