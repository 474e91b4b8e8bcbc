"""Parses the goals of tuning and tournaments, such as `lag_p99 <= 3 s`.

A goal names a measure from the catalog, with underscores in place of spaces and punctuation.
"""

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_results.measure import catalog
from priomon_results.measure.catalog import resolve_measure_name
from priomon_results.measure.entry import SINGULAR_UNITS, Goal, Measure
from priomon_results.measure.names import measure_identifier
from priomon_results.measure.purposes import BUILT_IN_PURPOSES
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.units import DURATION, NUMBER, RATE, SIZE, Quantity

GOAL_PATTERN = re.compile(
    rf"\s*(?P<name>[^<>=]+?)\s*(?P<relation><=|>=)\s*(?P<limit>{NUMBER})\s*(?P<unit>\S.*?)?\s*"
)
GOAL_SYNTAX = "expected a measure, <= or >=, and a limit, such as lag_p99 <= 3 s"
CUSTOM_MEASURE_HINT = (
    "Custom measures (count_event, record_value) cannot be used here, "
    "because other strategies do not record them; to compare them, "
    "run a sweep and read it with `points`"
)
# For each unit of a measure: the quantity that parses a limit, and the unit's size in base units.
QUANTITIES: dict[str, tuple[Quantity, int]] = {
    "s": (DURATION, SECOND),
    "B/s": (RATE, 1),
    "B": (SIZE, 1),
    "GB": (SIZE, 10**9),
}


def available_measures(scenario: Scenario) -> dict[str, Measure]:
    """Return the measures that goals for this scenario can use, keyed by identifier."""
    return {measure_identifier(measure.name): measure for measure in _list_measures(scenario)}


def refuse_ambiguous(scenario: Scenario, chosen: Iterable[Measure]) -> None:
    """Raise `SettingError` if a measure of a group has taken another measure's identifier."""
    measures = _list_measures(scenario) if scenario.groups and not scenario.is_stored_copy else []
    for measure in chosen:
        identifier = measure_identifier(measure.name)
        for other in measures:
            if other.name != measure.name and measure_identifier(other.name) == identifier:
                raise SettingError(
                    f"{identifier} can mean {measure.name!r} or {other.name!r}; "
                    "give the group another name"
                )


def _list_measures(scenario: Scenario) -> list[Measure]:
    units = {metric.name: metric.unit for metric in scenario.enabled_metrics()}
    settings = scenario.dump()
    entries = catalog.built_in_entries(
        catalog.Subjects(units, [*scenario.groups], BUILT_IN_PURPOSES)
    )
    measures = catalog.measures_in(each for each in entries if each.applies.to_scenario(settings))
    return measures + [catalog.metric_error_measure(name, unit) for name, unit in units.items()]


def find_measure(text: str, known: Mapping[str, Measure]) -> Measure:
    """Return the measure with this name or label. Raises `SettingError`, which lists the labels."""
    with suppress(SettingError):
        return known[resolve_measure_name(text, known)]
    by_label = {measure_identifier(measure.label): measure for measure in known.values()}
    try:
        return by_label[resolve_measure_name(text, by_label)]
    except SettingError as error:
        raise SettingError(f"{error}. {CUSTOM_MEASURE_HINT}") from None


def parse_goals(texts: Sequence[str], known: Mapping[str, Measure]) -> list[Goal]:
    """Parse texts that each contain one or more comma-separated goals. Raises `SettingError`."""
    return [_parse_goal(part, known) for text in texts for part in text.split(",")]


def _parse_goal(text: str, known: Mapping[str, Measure]) -> Goal:
    match = GOAL_PATTERN.fullmatch(text)
    if match is None:
        raise SettingError(f"goal {text.strip()!r}: {GOAL_SYNTAX}")
    try:
        measure = find_measure(match["name"], known)
        limit = _parse_limit(match["limit"], match["unit"] or "", measure)
    except SettingError as error:
        raise SettingError(f"goal {text.strip()!r}: {error}") from None
    return Goal(measure, match["relation"], limit)


def _parse_limit(number: str, unit: str, measure: Measure) -> float:
    """Convert a limit to the measure's unit. Raises `SettingError` if the units do not match."""
    if unit and measure.unit in QUANTITIES:
        quantity, unit_size = QUANTITIES[measure.unit]
        return quantity.parse(f"{number} {unit}") / unit_size
    value = float(number)
    if not math.isfinite(value):
        raise SettingError(f"found {number}, expected a finite number")
    if unit in (measure.unit, SINGULAR_UNITS.get(measure.unit, measure.unit)):
        return value
    if measure.unit == "" and unit == "%":
        return value / 100
    found = f"{number} {unit}".strip()
    expected = f"a limit in {measure.unit}" if measure.unit else "a plain number or a percentage"
    raise SettingError(f"found {found}, expected {expected}")
