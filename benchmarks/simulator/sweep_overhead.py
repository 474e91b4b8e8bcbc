"""Measures what a sweep adds to the CPU time of its runs: keeping them apart, and planning them.

    python benchmarks/simulator/sweep_overhead.py [--against CHECKOUT]

With another checkout, it compares whole sweeps instead, in a worker and including all processes.
That checkout must be compiled and have its own .venv.
"""

import argparse
import json
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from timeit import repeat
from typing import ClassVar

import priomon_sim as sim
from priomon_results.sweep.store import Point
from priomon_sim.protocols import Cyclon
from priomon_sim.sweeps.plan import BaseScenario, load_plan
from priomon_sim.sweeps.run import make_pool
from priomon_sim.sweeps.worker import run_point
from priomon_sim.workers.pools import Pool

RUNS = 100
POINTS = 300
TURNS = 3
STRATEGIES = ("study:Stateful", "study:Stateless", "tree")
USERS_MODULE = """
from priomon_sim.protocols import Cyclon

class Stateless(Cyclon):
    pass

class Stateful(Cyclon):
    seen = set()

    def begin(self, peers):
        self.seen.add(self.me)
        super().begin(peers)
"""
# Runs a sweep, and prints the CPU time of all processes. Those that have ended count as children.
TIME_SWEEP = """
import psutil
from priomon_sim.cli.main import main
main("sweep study.yaml --jobs 1 --quiet".split(), standalone_mode=False)
processes = [psutil.Process(), *psutil.Process().children(recursive=True)]
print(sum(sum(process.cpu_times()[:4]) for process in processes))
"""


class Stateless(Cyclon):
    """A protocol that keeps all of its state in its nodes."""


class Stateful(Cyclon):
    """A protocol that changes a class attribute, which is restored after each run."""

    seen: ClassVar[set[int]] = set()

    def begin(self, peers):
        self.seen.add(self.me)
        super().begin(peers)


def measure_seconds(pool, seed):
    """Return the CPU time of one run."""
    Stateful.seen.clear()
    started = time.process_time()
    if error := pool.compute(Point(1, seed, {}, {})).error:
        raise SystemExit(error)
    return time.process_time() - started


def measure_planning(sweep):
    """Return the shortest of three CPU times for reading and planning a sweep."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "sweep.yaml")
        path.write_text(json.dumps({"nodes": 3, "duration": "2 s", "sweep": sweep}))
        return min(repeat(partial(load_plan, path), timer=time.process_time, repeat=3, number=1))


def compare_planning():
    """Print the time for planning the same points as `list` and as `zip`."""
    points = [
        {"network.loss": n / 1000, "network.latency": f"{n} ms", "metrics.cpu.bound": n / 10}
        for n in range(1, POINTS + 1)
    ]
    zipped = measure_planning({"zip": {key: [each[key] for each in points] for key in points[0]}})
    listed = measure_planning({"list": points})
    print(f"list / zip: {listed:.2f} s / {zipped:.2f} s = {listed / zipped:.2f}")


def compare_isolation():
    """Print the time of each protocol with and without isolation."""
    for protocol in (Stateful, Stateless):
        scenario = sim.load(
            defaults="simulator", nodes=20, duration="10 s", gossip={"strategy": protocol}
        )
        base = BaseScenario(scenario.source(), Path())
        shared = Pool(partial(run_point, base))
        measure_seconds(shared, 1)  # a warm-up
        pool = make_pool(base, "serial", 1)
        isolated = plain = 0.0
        for seed in range(RUNS):  # in turns, so that a change of the machine's load affects both
            isolated += measure_seconds(pool, seed)
            plain += measure_seconds(shared, seed)
        print(f"{protocol.__name__}: {isolated:.1f} s / {plain:.1f} s = {isolated / plain:.2f}")


def measure_sweep(python, strategy):
    """Return the CPU time of the command that sweeps `RUNS` small runs."""
    sweep = {"grid": {"network.loss": [0, 0.1]}, "seeds": RUNS // 2}
    settings = {"nodes": 20, "duration": "10 s", "gossip": {"strategy": strategy}, "sweep": sweep}
    with TemporaryDirectory() as folder:
        Path(folder, "study.py").write_text(USERS_MODULE)
        Path(folder, "study.yaml").write_text(json.dumps(settings))
        return float(subprocess.check_output([python, "-c", TIME_SWEEP], cwd=folder))


def compare_checkouts(other, strategies):
    """Print the shortest time of each sweep here and in another checkout, measured in turns."""
    pythons = sys.executable, other.absolute() / ".venv/bin/python"
    for strategy in strategies:
        turns = [[measure_sweep(python, strategy) for python in pythons] for _ in range(TURNS)]
        ours, theirs = map(min, zip(*turns, strict=True))
        print(f"{strategy}: {ours:.2f} s / {theirs:.2f} s = {ours / theirs:.2f}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--against", type=Path)
    parser.add_argument("strategies", nargs="*", default=STRATEGIES)
    options = parser.parse_args()
    if options.against:
        compare_checkouts(options.against, options.strategies)
    else:
        compare_isolation()
        compare_planning()
