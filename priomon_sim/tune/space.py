"""The search space of tuning: the axes that can change, and the settings behind each choice.

A metric's error bound and its maximum silence (the longest time between two publications) are
guarantees to its users, so tuning must not relax them unnoticed. Error bounds are varied only if a
goal limits an error, which is then measured in the scenario's original bounds. Maximum silences are
varied only if a goal limits the age of values.

A goal for the *true* error sees all that a bound or a priority costs, so it varies both, for the
metrics that it covers. These are the settings that `priomon apply` can change in a running cluster.
The gossip settings are varied only if there is another kind of goal.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from priomon_core.config import SECOND, STRATEGIES
from priomon_core.errors import SettingError
from priomon_core.metrics import Metric, Priority
from priomon_results.measure.catalog import measures_in
from priomon_results.measure.entry import Goal, Measure
from priomon_results.measure.families import truth_entries_for
from priomon_results.measure.group_entries import value_entries
from priomon_results.measure.names import SETTLED_ERROR
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.errors import ScenarioError, unknown_name_message
from priomon_sim.scenario.units import DURATION, Values
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.tune.rollout import is_detected

FACTORS = (0.25, 0.35, 0.5, 0.7, 1.0, 1.4, 2.0, 2.8, 4.0)  # applied to the scenario's own value
# For each gossip setting: its choices, and the strategies that it affects (empty means all).
GOSSIP_AXES: Mapping[str, tuple[tuple[Any, ...], tuple[str, ...]]] = {
    "fanout": ((1, 2, 3, 4), ()),
    "flushes": ((1, 2, 3, 4, 6, 8), ("rumor",)),
    "degree": ((3, 4, 6, 8, 12, 16), ("tree",)),
}
PRIORITY_SHIFTS = {"2 lower": 2, "1 lower": 1, "same": 0, "1 higher": -1, "2 higher": -2}

Candidate = tuple[tuple[str, Any], ...]
"""Pairs of axis name and choice, for the axes that affect the candidate's strategy."""
Scores = Mapping[Candidate, tuple[float, float]]
"""For each tried candidate: by how much it misses the goals, and its cost. Smaller is better."""


@dataclass(frozen=True, slots=True)
class Axis:
    """One dimension of the search space.

    `choices` maps each choice, in order, to the settings that it stands for. `original` is the
    scenario's own choice. The axis affects only `strategies`, or all strategies if that is empty.
    """

    name: str
    choices: Mapping[Any, Values]
    original: Any
    strategies: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SearchSpace:
    """The combinations of settings that the tuner can try, with one `Axis` per dimension.

    The field `strategy` is the gossip strategy to use if no axis varies the strategy.
    """

    axes: tuple[Axis, ...]
    strategy: str

    @property
    def paths(self) -> tuple[str, ...]:
        """The paths of all settings that the search can change."""
        choices = (settings for axis in self.axes for settings in axis.choices.values())
        return tuple(dict.fromkeys(path for settings in choices for path in settings))

    def candidate(self, **choices: Any) -> Candidate:
        """Return the candidate with the given choices, and the original ones on other axes."""
        complete = {axis.name: choices.get(axis.name, axis.original) for axis in self.axes}
        strategy = complete.get("strategy", self.strategy)
        return tuple(
            (axis.name, complete[axis.name])
            for axis in self.axes
            if not axis.strategies or strategy in axis.strategies
        )

    def neighbours(self, candidate: Candidate) -> list[Candidate]:
        """Return the candidates that differ by one step on one axis, or by their strategy."""
        current = dict(candidate)
        neighbours = []
        for axis in self.axes:
            if axis.name not in current:
                continue
            choices = list(axis.choices)
            if axis.name != "strategy":  # strategies have no order, so all are adjacent
                index = choices.index(current[axis.name])
                choices = choices[max(0, index - 1) : index + 2]
            neighbours += [self.candidate(**current | {axis.name: choice}) for choice in choices]
        return [neighbour for neighbour in dict.fromkeys(neighbours) if neighbour != candidate]

    def bound_factor(self, candidate: Candidate, metric: str) -> float:
        """Return how many times as wide as in the scenario a candidate makes a metric's bound."""
        choices = dict(candidate)
        for axis in self.axes:
            if f"metrics.{metric}.bound" in axis.choices[axis.original]:
                return float(choices[axis.name])
        return 1.0

    def values(self, candidate: Candidate) -> Values:
        """Return the scenario settings that a candidate stands for."""
        axes = {axis.name: axis for axis in self.axes}
        values: Values = {}
        for name, choice in candidate:
            values |= axes[name].choices[choice]
        return values


def make_search_space(
    base: BaseScenario,
    scenario: Scenario,
    goals: Sequence[Goal],
    fixed_axes: Collection[str],
    objective: Measure,
) -> SearchSpace:
    """Build the search space for the goals, without `fixed_axes` and without invalid choices.

    Raises `SettingError` if a name in `fixed_axes` is unknown, or if no axis is left.
    """

    def is_valid(values: Values) -> bool:
        try:
            base.variant(values, scenario.seed)
        except ScenarioError:
            return False
        return True

    gossip_axes = list(_make_gossip_axes(scenario))
    all_axes = list(_make_metric_axes(scenario, goals, objective))
    names = [axis.name for axis in (*gossip_axes, *all_axes)]
    true_errors, _ = _classify_true_measures(scenario)
    if not goals or any(goal.measure.name not in true_errors for goal in goals):
        all_axes = gossip_axes + all_axes
    for name in fixed_axes:
        if name not in names:
            raise SettingError(f"--keep {name}: {unknown_name_message('axis', name, names)}")
    axes = []
    for axis in all_axes:
        if axis.name in fixed_axes:
            continue
        choices = {
            choice: values
            for choice, values in axis.choices.items()
            if choice == axis.original or is_valid(values)
        }
        if len(choices) > 1:
            axes.append(replace(axis, choices=choices))
    if not axes:
        raise SettingError(
            f"--keep {', '.join(fixed_axes)}: nothing is left to tune; keep fewer settings fixed"
        )
    return SearchSpace(tuple(axes), scenario.gossip.strategy)


def _make_gossip_axes(scenario: Scenario) -> Iterator[Axis]:
    gossip = scenario.gossip
    # The built-in strategies spread metrics, so they cannot replace a protocol with another job.
    others = STRATEGIES.built_in if scenario.level == "replica" else ()
    yield _gossip_axis("strategy", (gossip.strategy, *others), gossip.strategy)

    period = DURATION.format(gossip.period)
    periods = [
        period if factor == 1 else _round_duration(gossip.period * factor) for factor in FACTORS
    ]
    yield _gossip_axis("period", periods, period)

    for name, (choices, strategies) in GOSSIP_AXES.items():
        original = getattr(gossip, name)
        yield _gossip_axis(name, sorted({*choices, original}), original, strategies)


def _classify_true_measures(scenario: Scenario) -> tuple[set[str], set[str]]:
    """Return the names of the true errors, and of the true measures that a bound defines."""
    units = {metric.name: metric.unit for metric in scenario.enabled_metrics()}
    entries = truth_entries_for(units, has_alarms=False)
    entries += [entry for group in scenario.groups for entry in value_entries(group, units)]
    names = {measure.name for measure in measures_in(entries)}
    errors = {name for name in names if "error" in name.rpartition(": ")[2]}
    return errors, names - errors


def _make_metric_axes(
    scenario: Scenario, goals: Sequence[Goal], objective: Measure
) -> Iterator[Axis]:
    true_errors, relative_to_bound = _classify_true_measures(scenario)
    judged = {goal.measure.name for goal in goals} | {objective.name}
    other_goals = [
        each for each in goals if each.measure.name not in true_errors | relative_to_bound
    ]
    has_sample_error = any("error" in goal.measure.name for goal in other_goals)
    # A wider bound would raise the accuracy without improving any value.
    widest = 1.0 if judged & relative_to_bound else FACTORS[-1]
    factors = [factor for factor in _bound_factors(goals) if factor <= widest]
    if objective.name in true_errors:
        factors = sorted({*factors, *(factor for factor in FACTORS if factor < 1)})

    def bounds_axis(name: str, metrics: Sequence[Metric]) -> Axis:
        choices = {factor: _scale_bounds(factor, metrics) for factor in factors}
        return Axis(name, choices if metrics else {1.0: {}}, 1.0)

    metrics = scenario.enabled_metrics()
    # In a real cluster, the bound of a custom metric is in each machine's settings file.
    adjustable = [each for each in metrics if is_detected(each) or not scenario.measured]
    covered = {name.rpartition(": ")[0] for name in judged & true_errors}  # "" stands for all
    if has_sample_error or "" in covered:
        yield bounds_axis("bounds", metrics if has_sample_error else adjustable)
    else:
        yield from (bounds_axis(f"{m.name}_bound", [m]) for m in adjustable if m.name in covered)
    if "" in covered:
        yield _priorities_axis("priorities", metrics)
    else:
        yield from (
            _priorities_axis(f"{m.name}_priority", [m]) for m in metrics if m.name in covered
        )
    if any(goal.measure.name.startswith("age ") for goal in goals):
        silences = {factor: _scale_silences(factor, scenario) for factor in FACTORS}
        yield Axis("silences", silences, 1.0)


def _gossip_axis(
    name: str, choices: Iterable[Any], original: Any, strategies: tuple[str, ...] = ()
) -> Axis:
    settings = {choice: {f"gossip.{name}": choice} for choice in choices}
    return Axis(name, settings, original, strategies)


def _priorities_axis(name: str, metrics: Sequence[Metric]) -> Axis:
    """Return an axis that shifts the priorities together, so that none overtakes another."""
    choices = {}
    for label, shift in PRIORITY_SHIFTS.items():
        if any(Priority.CRITICAL <= metric.priority + shift <= Priority.LOW for metric in metrics):
            choices[label] = {
                f"metrics.{metric.name}.priority": _shift_priority(metric.priority, shift)
                for metric in metrics
            }
    return Axis(name, choices, "same")


def _shift_priority(priority: Priority, shift: int) -> str:
    return Priority(min(max(priority + shift, Priority.CRITICAL), Priority.LOW)).name.lower()


def _round_duration(nanoseconds: float) -> str:
    """Format a duration with two significant digits."""
    return DURATION.format(max(1, int(float(f"{nanoseconds:.2g}"))))


def _bound_factors(goals: Sequence[Goal]) -> list[float]:
    """Return the factors by which the search may scale the metrics' error bounds.

    The filter withholds changes smaller than the error bound, so an error of that size remains
    after all updates have arrived. A goal for this remaining error (`SETTLED_ERROR`) therefore caps
    the factor. Factors below 1 cost traffic, and are tried only if an error goal may need them.
    """
    error_goals = [goal for goal in goals if "error" in goal.measure.name]
    settled_goals = [goal for goal in goals if goal.measure.name == SETTLED_ERROR]
    limits = [goal.limit for goal in settled_goals if goal.relation == "<="]
    highest = min(limits, default=FACTORS[-1])
    lowest = min(1.0, highest) if len(settled_goals) == len(error_goals) else FACTORS[0]
    return sorted({1.0, *(factor for factor in FACTORS if lowest <= factor <= highest)})


def _scale_bounds(factor: float, metrics: Iterable[Metric]) -> Values:
    """Return settings that make each metric's error bound `factor` times as wide on its scale."""
    values = {}
    for metric in metrics:
        bound = metric.bound**factor if metric.scale == "log" else metric.bound * factor
        values[f"metrics.{metric.name}.bound"] = float(f"{bound:.6g}")
    return values


def _scale_silences(factor: float, scenario: Scenario) -> Values:
    """Return settings that multiply each metric's longest time between updates by `factor`."""
    values = {}
    owners = [("", "", [*scenario.metrics])]
    owners += [(f"groups.{name}.", name, [*own.metrics]) for name, own in scenario.groups.items()]
    for prefix, group, names in owners:
        for metric in scenario.enabled_metrics(group):
            if metric.name in names:
                nanoseconds = round(metric.longest_silence * factor * SECOND)
                values[f"{prefix}metrics.{metric.name}.silence"] = DURATION.format(nanoseconds)
    return values
