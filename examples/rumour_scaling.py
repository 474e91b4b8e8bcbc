"""Plots the time until a pushed rumour has reached all nodes, from 100 nodes to a million.

python -m examples.rumour_scaling    # writes results/rumour/scaling.png and .svg
"""

from math import log, log2

import priomon_sim as sim


def expected_rounds(nodes: float) -> float:
    """Return the mean number of rounds in the synchronous model (Doerr and Kuennemann 2014)."""
    return log2(nodes) + log(nodes) + 1.18


if __name__ == "__main__":
    sweep = sim.sweep(
        name="rumour",
        nodes=100,
        duration="45 s",
        together=True,  # as in the model: all nodes start their rounds at the same time
        gossip={"strategy": "priomon_sim.protocols:Push", "period": "1 s", "step": "50 ms"},
        grid={"nodes": [100, 1000, 10_000, 100_000, 1_000_000]},
        folder="results/rumour",
    )
    figure = sweep.plot("nodes", "time to inform all mean", theory=expected_rounds)
    figure.save("results/rumour/scaling.png")
    figure.save("results/rumour/scaling.svg")
