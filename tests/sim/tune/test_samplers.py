"""Samplers: where they begin, that they never ask twice, that they come to the optimum, that they
need no Optuna.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from pathlib import Path

import optuna
import pytest

from priomon_sim.tune import samplers as tune_candidates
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

Scores = dict[Candidate, tuple[float, float]]
Search = Callable[[Scores], Iterator[list[Candidate]]]

OWN = [("gossip.strategy", "scuttlebutt")]


@pytest.fixture
def space(small: Path) -> SearchSpace:
    return load_problem(small, OWN, ["lag_p99 <= 3 s"], "bytes", [], 1).space


def without_optuna(monkeypatch: pytest.MonkeyPatch) -> None:
    def missing(name: str) -> None:
        raise ImportError(name)

    monkeypatch.setattr(tune_candidates, "import_module", missing)


def score(space: SearchSpace, candidate: Candidate) -> tuple[float, float]:
    """Longer periods are cheaper, and from the sixth on they miss a goal; no strategy is as cheap
    as the tree.
    """
    chosen = dict(candidate)
    place = [*space.axes[1].choices].index(chosen["period"])
    return max(0.0, place - 5.0), 100.0 - 8 * place + 20 * (chosen["fanout"] - 1) + 30 * (
        chosen["strategy"] != "tree"
    )


def walk(space: SearchSpace, search: Search) -> list[Candidate]:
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
def test_a_search_begins_with_the_scenario_itself_and_is_repeatable(
    space: SearchSpace, name: str
) -> None:
    asked = walk(space, lambda scores: propose_candidates(name, space, 20, 1, scores))
    assert asked[0] == space.candidate()
    assert 14 < len(asked) == len({*asked}) <= 20
    assert walk(space, lambda scores: propose_candidates(name, space, 20, 1, scores)) == asked
    assert walk(space, lambda scores: propose_candidates(name, space, 20, 2, scores)) != asked


def test_one_trial_is_the_scenario_itself(space: SearchSpace) -> None:
    assert walk(space, lambda scores: sample_latin(space, 1, 1)) == [space.candidate()]
    assert walk(space, lambda scores: sample_tpe(optuna, space, 1, 1, scores)) == [
        space.candidate()
    ]


def test_the_estimator_never_asks_twice_and_comes_to_the_best(space: SearchSpace) -> None:
    asked = walk(space, lambda scores: sample_tpe(optuna, space, 60, 1, scores))
    assert len({*asked}) == 60
    assert best(space, asked) == 60.0


def test_what_failed_does_not_stop_the_estimator(space: SearchSpace) -> None:
    scores: Scores = {}
    for batch in sample_tpe(optuna, space, 3 * BATCH_SIZE, 1, scores):
        scores |= {
            candidate: (math.inf, math.inf if index % 2 else 1.0)
            for index, candidate in enumerate(batch)
        }
    assert len(scores) == 3 * BATCH_SIZE


def test_the_estimator_ends_where_nothing_new_is_left(small: Path) -> None:
    space = load_problem(
        small, OWN, ["lag_p99 <= 3 s"], "bytes", ["period", "strategy", "flushes", "degree"], 1
    ).space
    scores: Scores = {}
    for batch in sample_tpe(optuna, space, 50, 1, scores):
        scores |= dict.fromkeys(batch, (0.0, 1.0))
    assert sorted(scores) == [(("fanout", fanout),) for fanout in (1, 2, 3, 4)]


@pytest.mark.parametrize("name", ["tpe", "latin"])
def test_steps_from_the_best_lead_to_the_place_itself(space: SearchSpace, name: str) -> None:
    asked = walk(space, lambda scores: propose_candidates(name, space, 48, 3, scores))
    assert best(space, asked) == 60.0
    assert len({*asked}) <= 48


def test_steps_go_from_one_best_to_the_next_and_never_from_what_failed(space: SearchSpace) -> None:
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


def test_without_optuna_the_hypercube_is_searched(
    space: SearchSpace, monkeypatch: pytest.MonkeyPatch
) -> None:
    def asked(name: str | None) -> list[Candidate]:
        return walk(space, lambda scores: propose_candidates(name, space, 20, 1, scores))

    plain = asked("latin")
    assert asked(None) == asked("tpe") != plain
    without_optuna(monkeypatch)
    assert asked(None) == plain
    with pytest.raises(SamplerError, match=r"pip install '\.\[tune\]'"):
        asked("tpe")


def test_optuna_before_version_5_counts_as_missing(space, monkeypatch):
    monkeypatch.setattr(optuna, "__version__", "4.5.0")
    assert next(tune_candidates.propose_candidates(None, space, 12, 1, {})) == next(
        tune_candidates.sample_latin(space, 8, 1)
    )
    with pytest.raises(tune_candidates.SamplerError, match="needs Optuna 5 or later"):
        tune_candidates.propose_candidates("tpe", space, 12, 1, {})
