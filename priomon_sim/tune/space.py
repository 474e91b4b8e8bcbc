"""What tuning may change, and which settings a choice stands for.

An axis is searched only where it can do what the goals ask without breaking what nobody asked to
change. A bound is a promise to those who read the values, and so is the longest silence, which says
how old an unchanged value may look. So bounds are searched only if a goal limits an error, which
then counts in the bounds that the scenario asks for, and silences only if a goal limits the age.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from priomon_core.config import SECOND, STRATEGIES
from priomon_core.errors import SettingError
from priomon_results.measure.catalog import SETTLED_ERROR, Goal
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.errors import ScenarioError, unknown_name_message
from priomon_sim.scenario.units import DURATION, Values
from priomon_sim.sweeps.plan import BaseScenario

FACTORS = (0.25, 0.35, 0.5, 0.7, 1.0, 1.4, 2.0, 2.8, 4.0)  # of what the scenario says
# Choices, and the strategies that an axis matters to (none: all).
GOSSIP_AXES: Mapping[str, tuple[tuple[Any, ...], tuple[str, ...]]] = {
    "fanout": ((1, 2, 3, 4), ()),
    "flushes": ((1, 2, 3, 4, 6, 8), ("rumor",)),
    "degree": ((3, 4, 6, 8, 12, 16), ("tree",)),
}

Candidate = tuple[tuple[str, Any], ...]
"""The names of axes with a choice for each, for all axes that matter to the candidate's strategy.
"""
Scores = Mapping[Candidate, tuple[float, float]]
"""By how much each candidate that was tried missed the goals, and its cost; the smaller the better.
"""


@dataclass(frozen=True, slots=True)
class Axis:
    """Choices in their order, each with the settings that it stands for; `own` is the scenario's.

    An axis matters to some strategies only, or to all of them if none is named.
    """

    name: str
    choices: Mapping[Any, Values]
    original: Any
    strategies: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SearchSpace:
    """All combinations of the choices of all axes.

    `strategy` is the scenario's, for a space in which that is no axis.
    """

    axes: tuple[Axis, ...]
    strategy: str

    @property
    def paths(self) -> tuple[str, ...]:
        """The settings that any choice decides."""
        return tuple(
            dict.fromkeys(
                path
                for axis in self.axes
                for settings in axis.choices.values()
                for path in settings
            )
        )

    def candidate(self, **choices: Any) -> Candidate:
        """The candidate with these choices, and the scenario's own on all other axes."""
        whole = {axis.name: choices.get(axis.name, axis.original) for axis in self.axes}
        strategy = whole.get("strategy", self.strategy)
        return tuple(
            (axis.name, whole[axis.name])
            for axis in self.axes
            if not axis.strategies or strategy in axis.strategies
        )

    def neighbours(self, candidate: Candidate) -> list[Candidate]:
        """The candidates one step away: the next choice of an axis either way, or any other
        strategy.
        """
        chosen, found = dict(candidate), dict[Candidate, None]()
        for axis in self.axes:
            if axis.name in chosen:
                choices = [*axis.choices]
                here = choices.index(chosen[axis.name])
                near = choices if axis.name == "strategy" else choices[max(0, here - 1) : here + 2]
                found |= {self.candidate(**chosen | {axis.name: choice}): None for choice in near}
        found.pop(candidate, None)
        return [*found]

    def values(self, candidate: Candidate) -> Values:
        """The settings of a candidate."""
        axes = {axis.name: axis for axis in self.axes}
        return {
            path: value
            for name, choice in candidate
            for path, value in axes[name].choices[choice].items()
        }


def make_search_space(
    base: BaseScenario, scenario: Scenario, goals: Sequence[Goal], kept: Collection[str]
) -> SearchSpace:
    """The axes that the goals leave open, without those that are `kept`, and without choices that
    the scenario cannot take.

    Raises `SettingError` if there is no axis of a name in `kept`, or none is left.
    """

    def is_possible(values: Values) -> bool:
        try:
            base.variant(values, scenario.seed)
        except ScenarioError:
            return False
        return True

    axes = [*_axes(scenario, goals)]
    for name in kept:
        if name not in [axis.name for axis in axes]:
            raise SettingError(
                f"--keep {name}: {unknown_name_message('axis', name, [axis.name for axis in axes])}"
            )
    several = []
    for axis in axes:
        choices = {
            choice: values
            for choice, values in axis.choices.items()
            if choice == axis.original or is_possible(values)
        }
        if axis.name not in kept and len(choices) > 1:
            several.append(Axis(axis.name, choices, axis.original, axis.strategies))
    if not several:
        raise SettingError(f"--keep {', '.join(kept)}: nothing is left to tune; expected fewer")
    return SearchSpace(tuple(several), scenario.gossip.strategy)


def _axes(scenario: Scenario, goals: Sequence[Goal]) -> Iterator[Axis]:
    gossip = scenario.gossip

    def axis(name: str, choices: Iterable[Any], own: Any, strategies: tuple[str, ...] = ()) -> Axis:
        return Axis(
            name, {choice: {f"gossip.{name}": choice} for choice in choices}, own, strategies
        )

    yield axis("strategy", (gossip.strategy, *STRATEGIES.built_in), gossip.strategy)
    period = DURATION.format(gossip.period)
    yield axis(
        "period",
        (period if factor == 1 else _rounded(gossip.period * factor) for factor in FACTORS),
        period,
    )
    for name, (choices, strategies) in GOSSIP_AXES.items():
        own = getattr(gossip, name)
        yield axis(name, sorted({*choices, own}), own, strategies)
    names = {goal.measure.name for goal in goals}
    if any("error" in name for name in names):
        yield Axis("bounds", {factor: _bounds(factor, scenario) for factor in _widths(goals)}, 1.0)
    if any(name.startswith("age ") for name in names):
        yield Axis("silences", {factor: _silences(factor, scenario) for factor in FACTORS}, 1.0)


def _rounded(nanoseconds: float) -> str:
    """A duration of two digits."""
    return DURATION.format(max(1, int(float(f"{nanoseconds:.2g}"))))


def _widths(goals: Sequence[Goal]) -> list[float]:
    """How many times as wide as asked for bounds may be. A bounded filter uses its bound up, so the
    largest error limits them.

    Narrower ones cost bytes. They can only help where the error of updates under way counts too.
    """
    largest = [goal for goal in goals if goal.measure.name == SETTLED_ERROR]
    most = min((goal.limit for goal in largest if goal.relation == "<="), default=FACTORS[-1])
    only_largest = len(largest) == sum("error" in goal.measure.name for goal in goals)
    least = min(1.0, most) if only_largest else FACTORS[0]
    return sorted({1.0, *(factor for factor in FACTORS if least <= factor <= most)})


def _bounds(factor: float, scenario: Scenario) -> Values:
    """The bounds of all metrics, `factor` times as wide on the scale of each."""
    metrics = scenario.enabled_metrics()
    bounds = {
        metric.name: metric.bound**factor if metric.scale == "log" else metric.bound * factor
        for metric in metrics
    }
    return {f"metrics.{name}.bound": float(f"{bound:.6g}") for name, bound in bounds.items()}


def _silences(factor: float, scenario: Scenario) -> Values:
    """The longest silences of all metrics, `factor` times as long."""
    return {
        f"metrics.{metric.name}.silence": DURATION.format(
            round(metric.longest_silence * factor * SECOND)
        )
        for metric in scenario.enabled_metrics()
    }
