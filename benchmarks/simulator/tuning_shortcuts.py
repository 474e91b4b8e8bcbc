"""Measure whether cheaper runs rank tuning candidates like full runs with several seeds.

python benchmarks/simulator/tuning_shortcuts.py [CANDIDATES]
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
from priomon_sim.tune.search import TuningProblem, load_problem
from priomon_sim.tune.space import Candidate

SCENARIO = """
nodes: 24
duration: 60 s
defaults: simulator
start: known
network: {latency: {kind: uniform, low: 5 ms, high: 50 ms}, loss: 5%}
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
    """Return the tuning problem, with `settings` applied to the scenario."""
    return load_problem(path, settings, GOALS, "bytes", [], SEEDS)


def evaluate(
    found: TuningProblem, candidates: Sequence[Candidate], seeds: Sequence[int]
) -> Figures:
    """Return each candidate's median bytes and largest lag p99 over `seeds`."""
    result = []
    for candidate in candidates:
        outcomes = [
            run_point(found.plan.base, Point(0, seed, found.space.values(candidate), {}))
            for seed in seeds
        ]
        summaries: list[dict[str, Any]] = [json.loads(outcome.summary) for outcome in outcomes]
        bytes_ = median([entry["bytes_per_node_per_second"] for entry in summaries])
        result.append((bytes_, max(entry["lag_seconds"]["p99"] for entry in summaries)))
    return result


def rank_correlation(ours: Sequence[float], theirs: Sequence[float]) -> float:
    """Return Kendall's tau-a: 1 if both lists have the same order, 0 if they are unrelated."""
    signs = [
        _sign(ours[a] - ours[b]) * _sign(theirs[a] - theirs[b])
        for a, b in combinations(range(len(ours)), 2)
    ]
    return sum(signs) / len(signs)


def _sign(value: float) -> int:
    return (value > 0) - (value < 0)


def main(path: Path, count: int) -> None:
    """Write the scenario to `path`, and print the results for `count` candidates."""
    path.write_text(SCENARIO, "utf-8")
    full = problem(path, [])
    candidates = [candidate for batch in sample_latin(full.space, count, 1) for candidate in batch]
    truth = evaluate(full, candidates, SEEDS)
    (goal,) = full.goals
    print(
        f"{len(candidates)} candidates, against {len(SEEDS)} seeds: bytes, lag p99, "
        "candidates with a different verdict"
    )
    for name, settings in CHEAPER.items():
        cheap = evaluate(problem(path, settings), candidates, SEEDS[:1])
        ranks = [
            rank_correlation([entry[index] for entry in truth], [entry[index] for entry in cheap])
            for index in (0, 1)
        ]
        flips = sum(
            bool(goal.shortfall(a[1])) != bool(goal.shortfall(b[1]))
            for a, b in zip(truth, cheap, strict=True)
        )
        print(f"{name}: {ranks[0]:.2f}, {ranks[1]:.2f}, {flips}", flush=True)


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(Path(folder) / "site.yaml", int(sys.argv[1]) if len(sys.argv) > 1 else 16)
