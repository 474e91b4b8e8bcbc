"""Measures what keeping runs apart adds to the CPU time of a sweep of 100 small runs.

python benchmarks/sweep_overhead.py
"""

import os
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import ClassVar

import priomon_sim as sim
from priomon_results.sweep.store import Point
from priomon_sim.protocols import Cyclon
from priomon_sim.runner.pools import Pool
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.run import make_pool
from priomon_sim.sweeps.worker import run_point

RUNS = 100


class Stateless(Cyclon):
    """A protocol that keeps all of its state in its nodes."""


class Stateful(Cyclon):
    """A protocol that changes a class attribute, and so needs a new process for each run."""

    seen: ClassVar[set[int]] = set()

    def begin(self, peers):
        self.seen.add(self.me)
        super().begin(peers)


def measure_seconds(pool, runs=RUNS):
    """Return the CPU time of this process and its children for some runs."""
    started = sum(os.times()[:4])
    with closing(pool):
        for seed in range(runs):
            if error := pool.compute(Point(1, seed, {}, {})).error:
                raise SystemExit(error)
    return sum(os.times()[:4]) - started


def main():
    """Print the time of each protocol with and without isolation."""
    for protocol in (Stateful, Stateless):
        scenario = sim.load(nodes=20, duration="10 s", gossip={"strategy": protocol})
        base = BaseScenario(scenario.source(), Path())
        shared = Pool(partial(run_point, base))
        measure_seconds(shared, 1)  # a warm-up
        Stateful.seen.clear()
        isolated = measure_seconds(make_pool(base, "serial", 1))
        plain = measure_seconds(shared)
        print(f"{protocol.__name__}: {isolated:.1f} s / {plain:.1f} s = {isolated / plain:.2f}")


if __name__ == "__main__":
    main()
