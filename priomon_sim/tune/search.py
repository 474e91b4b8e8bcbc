"""The search: candidates with one seed each, then a race of the best with more, by successive
halving.

What is saved on candidates that will not win is seeds, and nothing else. All candidates meet the
same first seed, so the same graph, load and luck, and a run with it counts in the end too; shorter
runs would be cheaper still, but they judge some candidates otherwise (results/README.md). After the
first seed a third goes on with up to three times the seeds, and so forth. What is chosen has met
the goals with all seeds, so whoever leads with fewer is run with the others first.

A search is a sweep that chooses its next points. Every result is stored as it comes, and found
there when the same search is begun again.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from priomon_core.errors import PriomonError, SettingError
from priomon_results.measure.catalog import Goal, Measure
from priomon_results.stats.quantiles import median
from priomon_results.store import Store
from priomon_results.sweep.store import planned_points, reset_failed_points
from priomon_sim.scenario.document import Scenario, load, read_source, validate_source
from priomon_sim.scenario.sweep import Sweep
from priomon_sim.scenario.units import DURATION
from priomon_sim.scenario.workload import Trace
from priomon_sim.sweeps.goals import available_measures, find_measure, parse_goals
from priomon_sim.sweeps.plan import BaseScenario, Plan, Point, fill_missing_values
from priomon_sim.sweeps.run import ProgressCallback, RunCounts, SweepPool, run_sweep, store_plan
from priomon_sim.tune.space import Candidate, Scores, SearchSpace, make_search_space

# Of the candidates, one in so many goes on to the next rung, with so many times the seeds.
REDUCTION_FACTOR = 3
GOLDEN_RATIO = 0.618  # its multiples spread evenly over the time between two samples


class TuneError(PriomonError):
    """The search found nothing that could be run."""


@dataclass(frozen=True, slots=True)
class TuningProblem:
    """What is searched, and for what. `plan` says how to run it and has no points yet."""

    plan: Plan
    space: SearchSpace
    objective: Measure

    @property
    def goals(self) -> Sequence[Goal]:
        """What has to hold."""
        return self.plan.goals

    @property
    def tradeoff_index(self) -> int:
        """The index of the goal whose measure is weighed against the objective."""
        return next(
            index for index, goal in enumerate(self.goals) if goal.measure != self.objective
        )


def load_problem(
    path: Path,
    overrides: Sequence[tuple[str, str]],
    goals: Sequence[str],
    minimise: str,
    kept: Sequence[str],
    seeds: range | int,
) -> TuningProblem:
    """The problem of the scenario file at `path`, after `--set` pairs; `seeds` may be a number of
    them, from the scenario's on.

    Raises `ScenarioError` and `SettingError`.
    """
    source, _ = read_source(path, [*overrides, *_steady(load(path, overrides))])
    scenario = validate_source(source, path.parent)
    known = available_measures(scenario)
    wanted = parse_goals(goals, known)
    try:
        objective = find_measure(minimise, known)
    except SettingError as error:
        raise SettingError(f"--minimise {minimise}: {error}") from None
    if all(goal.measure == objective for goal in wanted):
        raise SettingError(
            f"--goal: found no goal but on {minimise}, which is minimised; "
            "expected one on what that must not harm"
        )
    base = BaseScenario(source, path.parent, (scenario.sweep or Sweep()).time_limit)
    space = make_search_space(base, scenario, wanted, kept)
    if isinstance(seeds, int):
        seeds = range(scenario.seed, scenario.seed + seeds)
    return TuningProblem(Plan(base, scenario, space.paths, [], seeds, wanted), space, objective)


def _steady(scenario: Scenario) -> list[tuple[str, str]]:
    """Settings that keep a search from gaining by what it measures.

    Where a scenario samples once per period, a longer period would measure less, and look better
    for it; so would looks that always come as long after the samples, because they miss whatever is
    faster than that.
    """
    sample_every, look_every = (
        scenario.sample_every or scenario.gossip.period,
        scenario.measure.every,
    )
    fixed = {"sample_every": sample_every}
    if isinstance(scenario.workload, Trace) and scenario.workload.every is None:
        fixed["workload.every"] = scenario.gossip.period
    if sample_every % look_every == 0 or look_every % sample_every == 0:
        fixed["measure.every"] = round(GOLDEN_RATIO * look_every)
    return [(path, DURATION.format(time)) for path, time in fixed.items()]


@dataclass(frozen=True, slots=True)
class Trial:
    """A candidate and what it came to. Trials are the better the smaller their `rank`.

    `worst` has for each goal what its measure was with the seed that serves it least, `misses` by
    which share of its limit that misses it. `cost` is the median of the objective. All are infinite
    where a run failed or never came to a value.
    """

    number: int
    candidate: Candidate
    seeds: int
    worst: tuple[float, ...]
    misses: tuple[float, ...]
    cost: float
    error: str = ""

    @property
    def feasible(self) -> bool:
        """Whether all goals are met with every seed that was run, and none failed."""
        return not any(self.misses) and math.isfinite(self.cost)

    @property
    def rank(self) -> tuple[float, float, int]:
        """By how much the goals are missed in all, then the objective; of equals, the one that was
        tried first.
        """
        return sum(self.misses) if math.isfinite(self.cost) else math.inf, self.cost, self.number


def search(
    problem: TuningProblem,
    choose: Callable[[Scores], Iterator[list[Candidate]]],
    store: Store,
    pool: SweepPool,
    progress: ProgressCallback,
    more: Callable[[], bool] = lambda: True,
) -> tuple[list[Trial], int]:
    """All trials, the best one first, and how many runs they took now.

    `choose` makes batches of candidates from the scores of those before. `more` is asked before
    each batch but the first whether there is time for it. The best trial has been run with all
    seeds. What failed in an earlier search gets another chance.

    Raises `TuneError` if all have failed, and what `run_sweep` raises; what is stored by then is
    not run again.
    """
    plan, planned, runs = problem.plan, dict[Candidate, int](), 0  # with how many seeds

    def run(candidates: Iterable[Candidate], seeds: int) -> list[Trial]:
        """Run candidates with so many seeds, as far as that is not stored; returns all trials."""
        nonlocal runs
        planned.update(dict.fromkeys(candidates, seeds))
        sweep, before = store_plan(replace(plan, points=_points(problem, planned)), store), runs

        def show(state: RunCounts) -> None:
            progress(RunCounts(before + state.total, before + state.done, state.failed))

        runs += run_sweep(sweep, store, pool, show, ["pending"]).total
        return sorted(_trials(problem, planned, store, sweep), key=lambda trial: trial.rank)

    reset_failed_points(store, store_plan(plan, store))
    trials: list[Trial] = []
    scores: dict[Candidate, tuple[float, float]] = {}
    batches = choose(scores)
    while (not trials or more()) and (batch := next(batches, None)):
        trials = run(batch, 1)
        scores |= {trial.candidate: trial.rank[:2] for trial in trials}
    seeds, going_on, every = 1, len(trials), len(plan.seeds)
    while seeds < every:
        seeds, going_on = (
            min(REDUCTION_FACTOR * seeds, every),
            math.ceil(going_on / REDUCTION_FACTOR),
        )
        trials = run((trial.candidate for trial in trials[:going_on]), seeds)
    while trials[0].seeds < every:
        trials = run([trials[0].candidate], every)
    if not math.isfinite(trials[0].cost):
        why = trials[0].error or "no run failed, but it was never reached"
        raise TuneError(
            f"none of {len(trials)} trials came to a value of {problem.objective.name}; {why}"
        )
    return trials, runs


def _points(problem: TuningProblem, planned: Mapping[Candidate, int]) -> list[Point]:
    settings = problem.plan.scenario.dump()
    return [
        Point(
            number,
            fill_missing_values(problem.space.values(candidate), problem.plan.paths, settings),
            seeds=seeds,
        )
        for number, (candidate, seeds) in enumerate(planned.items(), 1)
    ]


def _trials(
    problem: TuningProblem, planned: Mapping[Candidate, int], store: Store, sweep: int
) -> Iterator[Trial]:
    """What candidates came to, with errors in the bounds that the scenario asks for."""
    values: dict[tuple[int, str], list[float | None]] = defaultdict(list)
    for number, name, value in store.query(
        "SELECT number, measure, value FROM point_measure WHERE sweep = ?", sweep
    ):
        values[number, name].append(value)
    errors = {point.number: point.error for point in planned_points(store, sweep, ["failed"])}
    for number, (candidate, seeds) in enumerate(planned.items(), 1):
        width = dict(candidate).get("bounds", 1.0)

        def found(
            measure: Measure, number: int = number, seeds: int = seeds, width: float = width
        ) -> list[float | None]:
            factor = width if measure.unit == "bounds" else 1.0
            known = [
                None if value is None else value * factor for value in values[number, measure.name]
            ]
            return known + [None] * (seeds - len(known))  # runs that failed have no values

        worst = tuple(goal.worst(found(goal.measure)) for goal in problem.goals)
        misses = tuple(
            goal.shortfall(value) for goal, value in zip(problem.goals, worst, strict=True)
        )
        yield Trial(
            number,
            candidate,
            seeds,
            worst,
            misses,
            median(found(problem.objective)),
            errors.get(number, ""),
        )
