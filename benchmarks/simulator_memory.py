"""Compare the peak memory of a 600 s and a 20 s run of loss20 with 200 nodes.

It also prints the estimate that `validate` gives for each.

    python benchmarks/simulator_memory.py
"""

import os
import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

SCENARIO = Path(__file__).parent.parent / "scenarios/loss20.yaml"


def measure(seconds: int) -> float:
    """Run the scenario, print its peak memory beside the estimate, and return the peak in MB."""
    arguments = [str(SCENARIO), "--set", "nodes=200", "--set", f"duration={seconds} s"]
    validated = subprocess.check_output(
        [sys.executable, "-m", "priomon_sim", "validate", *arguments], text=True
    )
    with TemporaryDirectory() as folder:
        process = subprocess.Popen(
            [sys.executable, "-m", "priomon_sim", *arguments, "--quiet", "-o", folder]
        )
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit("the run failed")
    peak = usage.ru_maxrss * 1024 / 1e6
    estimate = re.findall(r"([0-9,]+) MB of memory", validated)[0]
    print(f"{seconds} s: peak {peak:.0f} MB, estimate {estimate} MB")
    return peak


if __name__ == "__main__":
    short, long = measure(20), measure(600)
    print(f"ratio: {long / short:.2f}")
