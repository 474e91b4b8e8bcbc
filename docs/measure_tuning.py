"""Measures which cheaper runs rank candidates as full runs with several seeds do: the table "Tuning
with less" in results/README.md.

python docs/measure_tuning.py [CANDIDATES]
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from itertools import combinations
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from priomon_results.stats.quantiles import median
from priomon_results.sweep.store import Point
from priomon_sim.sweeps.worker import run_point
from priomon_sim.tune.samplers import sample_latin
from priomon_sim.tune.search import TuningProblem
from priomon_sim.tune.search import load_problem as pose
from priomon_sim.tune.space import Candidate

SCENARIO = """
nodes: 24
duration: 60 s
start: known
network: {latency: {kind: uniform, low: 5 ms, high: 50 ms}, loss: 5 %}
workload: {kind: synthetic}
"""
GOALS = ["lag_p99 <= 2 s"]
SEEDS = range(1, 4)
CHEAPER = {
    "one seed": [],
    "one seed, a third of the time": [("duration", "20 s")],
    "one seed, a third of the nodes": [("nodes", "8")],
}

Figures = list[tuple[float, float]]  # bytes and lag p99 of each candidate


def problem(path: Path, settings: Sequence[tuple[str, str]]) -> TuningProblem:
    """What is tuned, with other settings of the scenario."""
    return pose(path, settings, GOALS, "bytes", [], SEEDS)


def figures(found: TuningProblem, candidates: Sequence[Candidate], seeds: Sequence[int]) -> Figures:
    """Median bytes and the largest lag p99 over some seeds."""
    result = []
    for candidate in candidates:
        outcomes = [
            run_point(found.plan.base, Point(0, seed, found.space.values(candidate), {}))
            for seed in seeds
        ]
        summaries: list[dict[str, Any]] = [json.loads(outcome.summary) for outcome in outcomes]
        bytes_ = median([one["bytes_per_node_per_second"] for one in summaries])
        result.append((bytes_, max(one["lag_seconds"]["p99"] for one in summaries)))
    return result


def order(ours: Sequence[float], theirs: Sequence[float]) -> float:
    """Kendall's rank correlation of two rows of figures, tau-a: 1 for the same order, 0 for none."""
    signs = [
        _sign(ours[a] - ours[b]) * _sign(theirs[a] - theirs[b])
        for a, b in combinations(range(len(ours)), 2)
    ]
    return sum(signs) / len(signs)


def _sign(value: float) -> int:
    return (value > 0) - (value < 0)


def main(path: Path, count: int) -> None:
    """Print the table of `count` candidates, with the scenario written to `path`."""
    path.write_text(SCENARIO, "utf-8")
    whole = problem(path, [])
    candidates = [candidate for batch in sample_latin(whole.space, count, 1) for candidate in batch]
    truth = figures(whole, candidates, SEEDS)
    (goal,) = whole.goals
    print(
        f"{len(candidates)} candidates, against {len(SEEDS)} seeds: bytes, lag p99, "
        "goals judged otherwise"
    )
    for name, settings in CHEAPER.items():
        cheap = figures(problem(path, settings), candidates, SEEDS[:1])
        ranks = [
            order([one[index] for one in truth], [one[index] for one in cheap]) for index in (0, 1)
        ]
        flips = sum(
            bool(goal.shortfall(a[1])) != bool(goal.shortfall(b[1]))
            for a, b in zip(truth, cheap, strict=True)
        )
        print(f"{name}: {ranks[0]:.2f}, {ranks[1]:.2f}, {flips}", flush=True)


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(Path(folder) / "site.yaml", int(sys.argv[1]) if len(sys.argv) > 1 else 16)
