"""Compare the processor time of six tiny runs on a trace of 42,000 rows with that of one run.

python -m benchmarks.simulator.trace_parsing
"""

from __future__ import annotations

import os
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import priomon_sim as sim

MACHINES = 42


def time_sweep(runs: int, rows: int) -> float:
    """Return the processor seconds of a sweep on a new trace with `rows` rows per machine."""
    random = Random(runs)
    lines = ["node,time_s,cpu,memory,network,storage"]
    for machine in range(MACHINES):
        lines += [f"m{machine},{t},{100 * random.random():.2f},40,0,50" for t in range(rows)]
    with TemporaryDirectory() as folder:
        path = Path(folder, "trace.csv")
        path.write_text("\n".join(lines), "utf-8")
        workload = {"kind": "trace", "path": path}
        started = sum(os.times()[:4])  # with child processes
        sim.sweep(
            defaults="simulator",
            nodes=4,
            duration=5,
            workload=workload,
            grid={"nodes": [4]},
            seeds=runs,
            quiet=True,
        )
        return sum(os.times()[:4]) - started


if __name__ == "__main__":
    time_sweep(1, 10)  # imports
    one, six = time_sweep(1, 1000), time_sweep(6, 1000)
    print(f"one run: {one:.2f} s; six runs: {six:.2f} s; ratio: {six / one:.2f}")
