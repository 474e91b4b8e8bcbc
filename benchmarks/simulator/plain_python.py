"""Measure how much longer a simulation takes as plain Python than compiled.

    python -m benchmarks.simulator.plain_python         30, 100 and 300 nodes; about a minute
    python -m benchmarks.simulator.plain_python 1000    other sizes; this one takes several minutes

Each run is the first 20 s of loss20-calm.yaml. The last column is the estimate that the simulator
prints before a long run as plain Python.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from benchmarks.tables import format_table
from priomon_core import IS_COMPILED
from priomon_sim.host.plain_python import estimate_slowdown

PROGRAM = """
import sys, time
from priomon_sim import load
from priomon_sim import run
scenario = load("scenarios/loss20-calm.yaml", nodes=int(sys.argv[1]), duration="20 s")
started = time.process_time()
run(scenario, quiet=True)
print(time.process_time() - started)
"""


def measure_cpu_seconds(nodes: int, pure: str) -> float:
    """Return the processor time of a run in a new process, without its imports."""
    command = [sys.executable, "-c", PROGRAM, str(nodes)]
    environment = os.environ | {"PRIOMON_PURE": pure}
    return float(subprocess.check_output(command, env=environment, cwd=Path(__file__).parents[2]))


if __name__ == "__main__":
    if not IS_COMPILED:
        sys.exit("compile the simulator first: python -m priomon_sim compile")
    rows = []
    for nodes in [*map(int, sys.argv[1:])] or [30, 100, 300]:
        compiled, plain = measure_cpu_seconds(nodes, ""), measure_cpu_seconds(nodes, "1")
        ratios = f"{plain / compiled:.1f}", str(estimate_slowdown(nodes))
        rows.append((f"{nodes:,}", f"{compiled:.1f} s", f"{plain:.1f} s", *ratios))
    print(format_table(("Nodes", "Compiled", "Plain Python", "Ratio", "Estimated ratio"), rows))
