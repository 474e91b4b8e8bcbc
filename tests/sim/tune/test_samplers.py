"""Tests of the samplers that propose candidates for tuning."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from pathlib import Path

import optuna
import pytest

from priomon_sim.tune import samplers
from priomon_sim.tune.samplers import (
    BATCH_SIZE,
    SamplerError,
    propose_candidates,
    sample_latin,
    sample_tpe,
    search_locally,
)
from priomon_sim.tune.search import load_problem
from priomon_sim.tune.space import Candidate, SearchSpace
from tests.support.sim_cli import hide_imports

Scores = dict[Candidate, tuple[float, float]]
Search = Callable[[Scores], Iterator[list[Candidate]]]

OVERRIDES = [("gossip.strategy", "scuttlebutt")]


@pytest.fixture
def space(small: Path) -> SearchSpace:
    return load_problem(small, OVERRIDES, ["lag_p99 <= 3 s"], "bytes", [], 1).space


def score(space: SearchSpace, candidate: Candidate) -> tuple[float, float]:
    """Return a score that favours the tree and the longest period that still meets the goal."""
    chosen = dict(candidate)
    position = [*space.axes[1].choices].index(chosen["period"])
    return max(0.0, position - 5.0), 100.0 - 8 * position + 20 * (chosen["fanout"] - 1) + 30 * (
        chosen["strategy"] != "tree"
    )


def collect_candidates(space: SearchSpace, search: Search) -> list[Candidate]:
    scores: Scores = {}
    asked: list[Candidate] = []
    for batch in search(scores):
        assert len(batch) <= BATCH_SIZE
        scores |= {candidate: score(space, candidate) for candidate in batch}
        asked += batch
    return asked


def best(space: SearchSpace, asked: list[Candidate]) -> float:
    return min(cost for miss, cost in (score(space, candidate) for candidate in asked) if not miss)


@pytest.mark.parametrize("name", ["tpe", "latin"])
def test_search_starts_with_the_scenario_and_is_reproducible(space: SearchSpace, name: str) -> None:
    asked = collect_candidates(space, lambda scores: propose_candidates(name, space, 20, 1, scores))
    assert asked[0] == space.candidate()
    assert 14 < len(asked) == len({*asked}) <= 20
    assert (
        collect_candidates(space, lambda scores: propose_candidates(name, space, 20, 1, scores))
        == asked
    )
    assert (
        collect_candidates(space, lambda scores: propose_candidates(name, space, 20, 2, scores))
        != asked
    )


def test_search_with_one_trial_runs_the_unchanged_scenario(space: SearchSpace) -> None:
    assert collect_candidates(space, lambda scores: sample_latin(space, 1, 1)) == [
        space.candidate()
    ]
    assert collect_candidates(space, lambda scores: sample_tpe(optuna, space, 1, 1, scores)) == [
        space.candidate()
    ]


@pytest.mark.verify
def test_tpe_never_repeats_a_candidate_and_finds_the_optimum(space: SearchSpace) -> None:
    asked = collect_candidates(space, lambda scores: sample_tpe(optuna, space, 60, 1, scores))
    assert len({*asked}) == 60
    assert best(space, asked) == 60.0


def test_tpe_continues_after_failed_trials(space: SearchSpace) -> None:
    scores: Scores = {}
    for batch in sample_tpe(optuna, space, 3 * BATCH_SIZE, 1, scores):
        scores |= {
            candidate: (math.inf, math.inf if index % 2 else 1.0)
            for index, candidate in enumerate(batch)
        }
    assert len(scores) == 3 * BATCH_SIZE


def test_tpe_stops_when_the_space_is_exhausted(small: Path) -> None:
    space = load_problem(
        small,
        OVERRIDES,
        ["lag_p99 <= 3 s"],
        "bytes",
        ["period", "strategy", "flushes", "degree"],
        1,
    ).space
    scores: Scores = {}
    for batch in sample_tpe(optuna, space, 50, 1, scores):
        scores |= dict.fromkeys(batch, (0.0, 1.0))
    assert sorted(scores) == [(("fanout", fanout),) for fanout in (1, 2, 3, 4)]


@pytest.mark.parametrize("name", ["tpe", "latin"])
def test_local_search_reaches_the_optimum(space: SearchSpace, name: str) -> None:
    asked = collect_candidates(space, lambda scores: propose_candidates(name, space, 48, 3, scores))
    assert best(space, asked) == 60.0
    assert len({*asked}) <= 48


def test_local_search_follows_the_best_trial_and_ignores_failed_ones(space: SearchSpace) -> None:
    failed = space.neighbours(space.candidate())[0]
    scores = {space.candidate(): score(space, space.candidate()), failed: (math.inf, math.inf)}
    asked = []
    for batch in search_locally(space, 60, scores):
        scores |= {candidate: score(space, candidate) for candidate in batch}
        asked += batch
    assert {*asked[: len(space.neighbours(space.candidate())) - 1]} == {
        *space.neighbours(space.candidate())
    } - {failed}
    assert len({*asked}) == len(asked)
    assert best(space, asked) == 60.0


def test_latin_hypercube_is_the_fallback_without_optuna(
    space: SearchSpace, monkeypatch: pytest.MonkeyPatch
) -> None:
    def asked(name: str | None) -> list[Candidate]:
        return collect_candidates(
            space, lambda scores: propose_candidates(name, space, 20, 1, scores)
        )

    plain = asked("latin")
    assert asked(None) == asked("tpe") != plain
    hide_imports(monkeypatch, samplers)
    assert asked(None) == plain
    with pytest.raises(SamplerError, match=r"pip install '\.\[tune\]'"):
        asked("tpe")


def test_optuna_before_version_5_counts_as_missing(space, monkeypatch):
    monkeypatch.setattr(optuna, "__version__", "4.5.0")
    assert next(propose_candidates(None, space, 12, 1, {})) == next(sample_latin(space, 8, 1))
    with pytest.raises(SamplerError, match="needs Optuna 5 or later"):
        propose_candidates("tpe", space, 12, 1, {})
