"""Says when the simulator runs as plain Python, what that costs, and how to compile it."""

import os
import shlex
import sys
from collections.abc import Sequence
from functools import cache
from math import ceil
from pathlib import Path

from priomon_core import IS_COMPILED, ROOT
from priomon_sim.host.resources import count_compile_jobs
lazy from priomon_sim.scenario.document import Scenario

# The loops over all nodes gain most from compilation, so the slowdown grows with the cluster.
NODES_PER_ADDED_FACTOR = 33  # fitted to benchmarks/simulator/plain_python.py
LONG_RUN_NODE_ROUNDS = 2000  # several seconds as plain Python
# Processor times on one machine.
COMPILE_SECONDS = 120
REPLICA_ROUND_SECONDS = 500e-6  # one round of one compiled node
LEAN_ROUND_SAVED_SECONDS = 10e-6
SLOW_MACHINE_FACTOR = 2
IMAGE_MARKER = ROOT / ".image"  # the Dockerfile creates it; the image has no compiler
IMAGE_ADVICE = "build the image with COMPILE=yes (on Compose, put that line into .env)"


def estimate_slowdown(nodes: int) -> int:
    """Return roughly how many times as long a run with replicas takes as plain Python."""
    return round(float(f"{max(2, 1 + nodes / NODES_PER_ADDED_FACTOR):.1g}"))


def is_compiling_quicker(scenarios: Sequence[Scenario], runs: int = 1) -> bool:
    """Return whether compiling takes less time than it saves in `runs` runs like these."""
    saved = runs * sum(map(_estimate_saved_seconds, scenarios)) / max(1, len(scenarios))
    return saved > COMPILE_SECONDS / count_compile_jobs()


def _estimate_saved_seconds(scenario: Scenario) -> float:
    saved_per_round = {
        "replica": REPLICA_ROUND_SECONDS * (estimate_slowdown(scenario.nodes) - 1),
        "lean": LEAN_ROUND_SAVED_SECONDS,
        "array": 0,  # numpy does the work
    }
    return _count_node_rounds(scenario) * saved_per_round[scenario.level]


def describe_compile_time() -> str:
    """Return how long a first build takes on a slow machine with these cores."""
    minutes = ceil(SLOW_MACHINE_FACTOR * COMPILE_SECONDS / count_compile_jobs() / 60)
    return "a minute" if minutes == 1 else f"{minutes} minutes"


def warn_if_not_compiled(scenario: Scenario | None = None) -> None:
    """Print a note if the simulator is not compiled, unless PRIOMON_PURE asks for that."""
    if IS_COMPILED or os.environ.get("PRIOMON_PURE"):
        return
    cost = "which is several times slower"
    if scenario is not None and _is_long_run_with_replicas(scenario):
        cost = f"so this run will take roughly {estimate_slowdown(scenario.nodes)} times as long"
    elif sys.platform == "win32":
        return
    advice = "Windows cannot compile it, but WSL can."
    if IMAGE_MARKER.exists():
        advice = f"To compile it, {IMAGE_ADVICE}."
    elif sys.platform != "win32":
        advice = f"To compile it, run: {compile_command()}"
    _print_once(f"note: the simulator is running as plain Python, {cost}. {advice}")


def compile_command() -> str:
    """Return a shell command that compiles the copy of PrioMon that is running.

    A clone can exist beside an installed copy, and the current folder decides which one runs.
    `python -m` in a copy's own folder always finds that copy.
    """
    command = shlex.join([sys.executable, "-m", "priomon_sim", "compile"])
    return command if Path().samefile(ROOT) else f"(cd {shlex.quote(str(ROOT))} && {command})"


def _is_long_run_with_replicas(scenario: Scenario) -> bool:
    return scenario.level == "replica" and _count_node_rounds(scenario) >= LONG_RUN_NODE_ROUNDS


def _count_node_rounds(scenario: Scenario) -> float:
    return scenario.nodes * scenario.duration / scenario.gossip.period


@cache
def _print_once(note: str) -> None:
    print(note, file=sys.stderr)
