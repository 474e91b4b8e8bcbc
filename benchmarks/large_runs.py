"""Measure the processor time and the peak memory of large runs, with their reports.

    python -m benchmarks.large_runs [CASE...] [--against CHECKOUT] [--repeats N]

The other checkout must be compiled and have its own .venv. Both use cached bytecode, as an
installation does. The two runs take turns several times a second, so that they meet the same load.
"""

import argparse
import os
import shlex
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.tables import format_table
from benchmarks.turns import run_in_turns

ROOT = Path(__file__).parent.parent
MILLION = "scenarios/million.yaml"
OWN_SCENARIOS = ROOT / "benchmarks/scenarios"  # the other checkout may not have them
HOURS = str(OWN_SCENARIOS / "hours.yaml")
EARLY_CRASH = "--set=faults=[{kind: crash, at: 60 s, nodes: 1}]"
CASES = {
    "million": [MILLION],
    "churn": [
        MILLION,
        "--set=faults=[{kind: churn, at: 0, per_minute: 600000, down: 5 s, steady: false}]",
    ],
    "ten-million": [MILLION, "--set=nodes=10000000"],
    "lean": [str(OWN_SCENARIOS / "lean.yaml")],
    "loss20": ["scenarios/loss20.yaml"],
    "loss20-calm": [str(ROOT / "scenarios/loss20-calm.yaml")],
    "ten-thousand": [
        "scenarios/quick.yaml",
        "--set=nodes=10000",
        "--set=start=known",
        "--set=duration=10s",
        "--set=detection.detector=swim",
    ],
    "failures": ["scenarios/failures.yaml"],
    "stalls": [
        "scenarios/failures.yaml",
        "--set=faults=[{kind: starve, at: 15 s, nodes: 10%, blocked: 3 s, running: 1 s}]",
    ],
    "hours": [HOURS],
    "hours-crash": [HOURS, EARLY_CRASH],
    "thirty-hours": [HOURS, EARLY_CRASH, "--set=duration=30h"],
    "day": [str(OWN_SCENARIOS / "day.yaml")],
    "shops": [str(OWN_SCENARIOS / "shops.yaml")],
    "calm-sweep": ["sweep", str(OWN_SCENARIOS / "calm-sweep.yaml"), "--on=serial"],
}
PUBLISHED_CASES = (
    "million",
    "churn",
    "ten-million",
    "lean",
    "loss20",
    "ten-thousand",
    "day",
    "hours-crash",
)

Cost = tuple[float, float]  # the processor time (s) and the peak memory (MB)


def measure(checkouts: list[Path], arguments: list[str]) -> list[Cost]:
    """Return the cost of the whole command in each checkout, on Linux."""
    with TemporaryDirectory() as folder:
        commands = []
        for index, checkout in enumerate(checkouts):
            python = sys.executable if checkout == ROOT else str(checkout / ".venv/bin/python")
            command = shlex.join(
                [python, "-m", "priomon_sim", *arguments, "-o", f"{folder}/{index}"]
            )
            # --quiet would leave out the run without the filter.
            commands.append((["sh", "-c", f"exec {command} >/dev/null"], checkout))
        try:
            usages = run_in_turns(commands)
        except subprocess.CalledProcessError as error:
            sys.exit(f"this failed: {error.cmd[-1]}")
    return [(each.ru_utime + each.ru_stime, each.ru_maxrss * 1024 / 1e6) for each in usages]


def main() -> None:
    """Print the lowest cost of each case, and its ratio to that of the other checkout."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", help=", ".join(CASES))
    parser.add_argument("--against", type=Path)
    parser.add_argument("--repeats", type=int, default=1)
    options = parser.parse_args()
    checkouts = [ROOT, options.against.resolve()] if options.against else [ROOT]
    measure(checkouts, [MILLION, "--set=nodes=2", "--set=duration=1s"])  # fills the cache
    rows = []
    for case in options.cases or PUBLISHED_CASES:
        rounds = [measure(checkouts, CASES[case]) for _ in range(options.repeats)]
        ours, *theirs = map(min, zip(*rounds, strict=True))
        ratios = [f"{a / b:.2f}" for other in theirs for a, b in zip(ours, other, strict=True)]
        rows.append([f"`{case}`", f"{ours[0]:.1f} s", f"{ours[1]:,.0f} MB", *ratios])
    ratio_headings = ["Time ratio", "Memory ratio"] if options.against else []
    print(format_table(["Case", "CPU time", "Peak memory", *ratio_headings], rows))


if __name__ == "__main__":
    with TemporaryDirectory() as cache:
        os.environ.update(PYTHONPYCACHEPREFIX=cache, PYTHONDONTWRITEBYTECODE="")
        main()
