"""Chooses the candidates that a search tries.

The unchanged scenario comes first. Two thirds of the trials come from Optuna's tree-structured
Parzen estimator (TPE), or from a Latin hypercube if Optuna is not installed. The rest is a local
search around the best candidate, because a few samples of a large space rarely hit the optimum.

The batch size does not depend on the number of workers. The candidates therefore depend only on the
scenario, the goals and the results, and a resumed search proposes the same ones again.
"""

import math
from collections.abc import Iterator
from importlib import import_module
from itertools import batched, chain
from typing import Any

from priomon_core.errors import PriomonError
from priomon_sim.scenario.units import sample_unit_cube
from priomon_sim.tune.space import Candidate, Scores, SearchSpace

MIN_OPTUNA = 5  # the first major version with Trial.set_constraint
BATCH_SIZE = 8
EXPLORATION_SHARE = 2 / 3  # the fraction of trials before the local search starts
MAX_REPEATS = 100  # duplicate suggestions per batch, after which TPE counts as exhausted
MAX_MISS = 1e9  # TPE cannot handle an infinite constraint violation


class SamplerError(PriomonError):
    """The requested sampler is not available."""


def propose_candidates(
    sampler: str | None, space: SearchSpace, trials: int, seed: int, scores: Scores
) -> Iterator[list[Candidate]]:
    """Return an iterator over batches of candidates, with at most `trials` candidates in total.

    The caller must add the results of each batch to `scores` before it takes the next. `sampler` is
    "tpe", "latin", or None for TPE if it is available. Raises `SamplerError`.
    """
    exploration_trials = math.ceil(EXPLORATION_SHARE * trials)
    optuna = None if sampler == "latin" else _usable_optuna()
    if optuna is not None:
        exploration = sample_tpe(optuna, space, exploration_trials, seed, scores)
    elif sampler == "tpe":
        raise SamplerError(
            f"--sampler tpe needs Optuna {MIN_OPTUNA} or later; in a clone of PrioMon: "
            "pip install '.[tune]'"
        )
    else:
        exploration = sample_latin(space, exploration_trials, seed)
    return chain(exploration, search_locally(space, trials, scores))


def _usable_optuna() -> Any:
    """Return the module `optuna`, or None if it is missing or too old."""
    try:
        optuna = import_module("optuna")
    except ImportError:
        return None
    major = int(optuna.__version__.partition(".")[0])
    return optuna if major >= MIN_OPTUNA else None


def sample_latin(space: SearchSpace, trials: int, seed: int) -> Iterator[list[Candidate]]:
    """Yield batches from a Latin hypercube, which covers each axis evenly."""
    candidates = [space.candidate()]
    names = [axis.name for axis in space.axes]
    for point in sample_unit_cube(names, trials - 1, seed, latin=True):
        choices = {}
        for axis in space.axes:
            index = int(point[axis.name] * len(axis.choices))
            choices[axis.name] = list(axis.choices)[index]
        candidates.append(space.candidate(**choices))
    yield from map(list, batched(dict.fromkeys(candidates), BATCH_SIZE, strict=False))


def sample_tpe(
    optuna: Any, space: SearchSpace, trials: int, seed: int, scores: Scores
) -> Iterator[list[Candidate]]:
    """Yield batches that Optuna's TPE sampler suggests, with the goals as a constraint."""
    optuna.logging.set_verbosity(optuna.logging.WARNING)
    study = optuna.create_study(sampler=optuna.samplers.TPESampler(seed=seed))
    study.enqueue_trial({axis.name: list(axis.choices).index(axis.original) for axis in space.axes})

    def report(trial: Any, candidate: Candidate) -> None:
        miss, cost = scores.get(candidate, (math.inf, math.inf))
        if math.isfinite(cost):
            trial.set_constraint("goals", min(miss, MAX_MISS))
            study.tell(trial, cost)
        else:
            study.tell(trial, state=optuna.trial.TrialState.FAIL)

    while True:
        batch: dict[Candidate, Any] = {}
        repeats = 0
        while len(batch) < min(BATCH_SIZE, trials - len(scores)) and repeats < MAX_REPEATS:
            trial = study.ask()
            candidate = _suggest_candidate(trial, space)
            if candidate in scores or candidate in batch:
                repeats += 1
                report(trial, candidate)
            else:
                batch[candidate] = trial
        if not batch:
            return
        yield list(batch)
        for candidate, trial in batch.items():
            report(trial, candidate)


def _suggest_candidate(trial: Any, space: SearchSpace) -> Candidate:
    """Return the candidate settings that an Optuna trial picks from the search space.

    Optuna treats the strategy as categorical, and the choices of every other setting as ordered.
    """
    choices = {}
    for axis in space.axes:
        if axis.name == "strategy":
            index = trial.suggest_categorical(axis.name, range(len(axis.choices)))
        else:
            index = trial.suggest_int(axis.name, 0, len(axis.choices) - 1)
        choices[axis.name] = list(axis.choices)[index]
    return space.candidate(**choices)


def search_locally(space: SearchSpace, trials: int, scores: Scores) -> Iterator[list[Candidate]]:
    """Yield batches of untried neighbours of the best candidate, until there are none left."""
    while len(scores) < trials:
        best = min(scores, key=scores.__getitem__)
        untried = [candidate for candidate in space.neighbours(best) if candidate not in scores]
        if not untried:
            return
        yield untried[: min(BATCH_SIZE, trials - len(scores))]
