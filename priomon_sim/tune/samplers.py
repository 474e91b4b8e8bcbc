"""Which candidates are tried next.

Two thirds come from Optuna's tree-structured Parzen estimator, or without Optuna from a Latin
hypercube. The rest are steps from the best candidate so far to those beside it, because few samples
of a large space hit the best place itself. The scenario as it is comes first.

Candidates come in batches whose size does not depend on how many can be run at once. So they follow
from the scenario, the goals and the results alone, and a search that was interrupted takes the same
way again.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from importlib import import_module
from itertools import chain
from typing import Any

from priomon_core.errors import PriomonError
from priomon_sim.scenario.units import sample_unit_cube
from priomon_sim.tune.space import Candidate, Scores, SearchSpace

MIN_OPTUNA = 5  # the first major version with Trial.set_constraint
BATCH_SIZE = 8
EXPLORATION_SHARE = 2 / 3  # of the trials, before the steps
# Suggestions in a row that are known already, after which the estimator has no new ones.
MAX_REPEATS = 100
MAX_MISS = 1e9  # an infinite one would spoil the estimator's arithmetic


class SamplerError(PriomonError):
    """A sampler cannot be used here."""


def propose_candidates(
    sampler: str | None, space: SearchSpace, trials: int, seed: int, scores: Scores
) -> Iterator[list[Candidate]]:
    """Batches of candidates, `trials` in all if there are so many. `scores` has to hold those of a
    batch before the next is asked for.

    `sampler` is `tpe` or `sample_latin`; None: the first of them that can be used. Raises
    `SamplerError`.
    """
    explored = math.ceil(EXPLORATION_SHARE * trials)
    optuna = None if sampler == "latin" else _usable_optuna()
    if optuna is None and sampler == "tpe":
        raise SamplerError(
            f"--sampler tpe needs Optuna {MIN_OPTUNA} or later; in a clone of PrioMon: "
            "pip install '.[tune]'"
        )
    first = (
        sample_tpe(optuna, space, explored, seed, scores)
        if optuna
        else sample_latin(space, explored, seed)
    )
    return chain(first, search_locally(space, trials, scores))


def _usable_optuna() -> Any:
    """Return the module `optuna`, or None if it is missing or too old."""
    try:
        optuna = import_module("optuna")
    except ImportError:
        return None
    major = int(optuna.__version__.partition(".")[0])
    return optuna if major >= MIN_OPTUNA else None


def sample_latin(space: SearchSpace, trials: int, seed: int) -> Iterator[list[Candidate]]:
    """A Latin hypercube over all axes, so that each choice of an axis is met its share of the
    times.
    """
    found = {space.candidate(): None}
    for point in sample_unit_cube([axis.name for axis in space.axes], trials - 1, seed, latin=True):
        choices = {
            axis.name: [*axis.choices][int(point[axis.name] * len(axis.choices))]
            for axis in space.axes
        }
        found[space.candidate(**choices)] = None
    for first in range(0, len(found), BATCH_SIZE):
        yield [*found][first : first + BATCH_SIZE]


def sample_tpe(
    optuna: Any, space: SearchSpace, trials: int, seed: int, scores: Scores
) -> Iterator[list[Candidate]]:
    """What Optuna's estimator suggests, with the goals as a constraint."""
    optuna.logging.set_verbosity(optuna.logging.WARNING)
    study = optuna.create_study(sampler=optuna.samplers.TPESampler(seed=seed))
    study.enqueue_trial({axis.name: [*axis.choices].index(axis.original) for axis in space.axes})

    def suggested(trial: Any) -> Candidate:
        choices = {}
        for axis in space.axes:
            indices = range(len(axis.choices))
            categorical = axis.name == "strategy"
            index = (
                trial.suggest_categorical(axis.name, indices)
                if categorical
                else trial.suggest_int(axis.name, 0, indices[-1])
            )
            choices[axis.name] = [*axis.choices][index]
        return space.candidate(**choices)

    def tell(trial: Any, candidate: Candidate) -> None:
        miss, cost = scores.get(candidate, (math.inf, math.inf))
        if math.isfinite(cost):
            trial.set_constraint("goals", min(miss, MAX_MISS))
            study.tell(trial, cost)
        else:
            study.tell(trial, state=optuna.trial.TrialState.FAIL)

    while True:
        asked: dict[Candidate, Any] = {}
        repeats = 0
        while len(asked) < min(BATCH_SIZE, trials - len(scores)) and repeats < MAX_REPEATS:
            trial = study.ask()
            candidate = suggested(trial)
            if candidate in scores or candidate in asked:
                repeats += 1
                tell(trial, candidate)
            else:
                asked[candidate] = trial
        if not asked:
            return
        yield [*asked]
        for candidate, trial in asked.items():
            tell(trial, candidate)


def search_locally(space: SearchSpace, trials: int, scores: Scores) -> Iterator[list[Candidate]]:
    """New candidates beside the best one so far."""
    while len(scores) < trials:
        best = min(scores, key=scores.__getitem__)
        new = [candidate for candidate in space.neighbours(best) if candidate not in scores]
        if not new:
            return
        yield new[: min(BATCH_SIZE, trials - len(scores))]
