"""Tests of parsing and evaluating goals."""

from __future__ import annotations

import math
from collections.abc import Callable

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_results.measure.built_in import COLD_START_ENTRIES, COMMON_ENTRIES
from priomon_results.measure.catalog import measures_in
from priomon_sim.scenario.document import Scenario
from priomon_sim.sweeps.goals import (
    Goal,
    available_measures,
    find_measure,
    measure_identifier,
    parse_goals,
)

KNOWN = {
    measure_identifier(measure.name): measure
    for measure in measures_in([*COLD_START_ENTRIES, *COMMON_ENTRIES])
}
NANOSECONDS = st.integers(0, 10**17).map(lambda ns: ns / 1e9)
RATES = st.floats(0.125, 1e14)
OTHERS = st.floats(allow_nan=False, allow_infinity=False)


def parse_goal(text: str) -> Goal:
    (goal,) = parse_goals([text], KNOWN)
    return goal


@st.composite
def goals(draw: st.DrawFn) -> Goal:
    measure = draw(st.sampled_from([*KNOWN.values()]))
    limits = {"s": NANOSECONDS, "B/s": RATES, "B": st.integers(1, 10**12).map(float)}.get(
        measure.unit, OTHERS
    )
    return Goal(measure, draw(st.sampled_from(["<=", ">="])), draw(limits))


@given(goals())
def test_goal_round_trips_through_text(goal: Goal) -> None:
    assert parse_goal(str(goal)) == goal


@given(st.lists(goals(), min_size=1, max_size=4), st.sampled_from([",", " , ", ",\n"]))
def test_goals_can_be_separated_by_commas(several: list[Goal], comma: str) -> None:
    assert parse_goals([comma.join(map(str, several))], KNOWN) == several
    assert parse_goals([str(goal) for goal in several], KNOWN) == several


@given(st.text())
def test_arbitrary_text_parses_or_raises_a_goal_error(text: str) -> None:
    try:
        parse_goals([text], KNOWN)
    except SettingError as error:
        assert str(error).startswith("goal ")
    else:
        assert "<=" in text or ">=" in text


@given(goals(), st.floats(allow_nan=False))
def test_distance_from_a_goal_is_zero_exactly_when_the_goal_is_met(
    goal: Goal, value: float
) -> None:
    met = value <= goal.limit if goal.relation == "<=" else value >= goal.limit
    assume(met or abs(value - goal.limit) > 1e-300)  # smaller distances vanish in a share
    assert (goal.shortfall(value) == 0) == met


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("lag_p99 <= 3 s", 3.0),
        ("lag_p99<=250ms", 0.25),
        ("lag p99 <= 2 min", 120.0),
        ("bytes <= 4 kbit/s", 500.0),
        ("bytes_per_message <= 1 kB", 1000.0),
        ("error_max <= 1 bound", 1.0),
        ("error_p99 <= 1.5 bounds", 1.5),
        ("coverage_at_the_end >= 99%", 0.99),
        ("coverage_at_the_end >= 1", 1.0),
        ("published <= 20%", 20.0),
        ("convergence <= 10 rounds", 10.0),
    ],
)
def test_limits_are_converted_to_the_unit_of_the_measure(text: str, limit: float) -> None:
    assert parse_goal(text).limit == limit


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("lag_p99", "expected a measure, <= or >=, and a limit"),
        ("lag_p99 < 3 s", "expected a measure, <= or >=, and a limit"),
        ("lag_p99 <= 3", "found 3, expected a limit in s"),
        ("lag_p99 <= 3 rounds", "expected a duration in s, ms"),
        ("lag_p99 <= -3 s", "expected a duration from"),
        ("bytes <= 3", "expected a limit in B/s"),
        ("error_p99 <= 3 s", "found 3 s, expected a limit in bounds"),
        ("redundancy <= 3 times", "expected a plain number or a percentage"),
        ("published <= 1e999%", "expected a finite number"),
        ("lag_p98 <= 3 s", "unknown measure 'lag_p98'; did you mean lag_p99?"),
        ("pigs <= 3 s", "expected one of convergence, convergence_time, coverage_at_the_end"),
    ],
)
def test_invalid_goal_is_explained(text: str, message: str) -> None:
    with pytest.raises(SettingError, match=r"^goal ") as caught:
        parse_goal(text)
    assert message in str(caught.value)


def test_custom_measure_is_rejected_with_the_reason() -> None:
    with pytest.raises(
        SettingError,
        match=r"unknown measure 'hops mean'.*Custom measures .* cannot be used here.*run a sweep",
    ):
        parse_goal("hops mean <= 3")


def test_goal_is_judged_by_the_worst_value_among_the_seeds() -> None:
    assert parse_goal("lag_p99 <= 3 s").worst([1.0, 2.0]) == 2.0
    assert parse_goal("coverage_at_the_end >= 1").worst([1.0, 0.5]) == 0.5
    assert parse_goal("lag_p99 <= 3 s").worst([1.0, None]) == math.inf
    assert (
        parse_goal("coverage_at_the_end >= 1").shortfall(
            parse_goal("coverage_at_the_end >= 1").worst([None])
        )
        == math.inf
    )


def test_goal_shortfall_is_relative_to_its_limit() -> None:
    assert parse_goal("lag_p99 <= 2 s").shortfall(3.0) == 0.5
    assert parse_goal("coverage_at_the_end >= 50%").shortfall(0.25) == 0.5
    assert parse_goal("redundancy <= 0").shortfall(0.25) == 0.25


def test_available_measures_depend_on_the_scenario(scenario: Callable[..., Scenario]) -> None:
    plain = available_measures(scenario())
    assert {"bytes_per_node", "lag_p99", "settled_error", "cpu_error_p99"} <= plain.keys()
    assert plain["cpu_error_p99"].unit == "%"
    assert not {"false_deaths", "query_success", "saving"} & plain.keys()
    more = available_measures(
        scenario(
            "detection.detector=swim", "queries={level: majority}", "metrics.cpu.enabled=false"
        )
    )
    assert {"false_deaths", "99_hold_it_dead", "query_success"} <= more.keys()
    assert find_measure("detection_time", more) is find_measure("99_hold_it_dead", more)
    assert "cpu_error_p99" not in more


def test_bytes_is_short_for_bytes_per_node() -> None:
    assert find_measure("bytes", KNOWN).name == "bytes per node"
    assert find_measure("traffic", KNOWN).name == "bytes per node"
