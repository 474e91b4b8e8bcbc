"""Measure the processor time and the peak memory of runs without replicas, with their reports.

python benchmarks/large_runs.py [million] [ten-million] [lean]
"""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).parent.parent
# The overrides of scenarios/million.yaml.
CASES = {
    "million": [],
    "ten-million": ["nodes=10000000"],
    "lean": ["nodes=100000", "gossip={strategy: 'examples.epidemics:PushSumNode'}"],
}


def measure(overrides: list[str]) -> tuple[float, float]:
    """Return the processor time (s) and the peak memory (MB) of the whole command, on Linux."""
    with TemporaryDirectory() as folder:
        command = [sys.executable, "-m", "priomon_sim", "scenarios/million.yaml", "-o", folder]
        command += ["--quiet", *(f"--set={override}" for override in overrides)]
        with subprocess.Popen(command, cwd=ROOT) as process:
            _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit("the run failed")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6


if __name__ == "__main__":
    results = {name: measure(CASES[name]) for name in sys.argv[1:] or CASES}
    first, (first_seconds, first_megabytes) = next(iter(results.items()))
    for name, (seconds, megabytes) in results.items():
        ratios = f"{seconds / first_seconds:.1f} and {megabytes / first_megabytes:.1f}"
        print(f"{name}: {seconds:.1f} s, {megabytes:,.0f} MB ({ratios} times {first})")
