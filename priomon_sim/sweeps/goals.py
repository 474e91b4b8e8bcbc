"""Goals of tuning and of tournaments as people write them, such as `lag_p99 <= 3 s`.

Measures have their names from the table of measures, with underscores for whatever is no letter or
digit.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_results.measure import catalog as table
from priomon_results.measure.catalog import (
    SINGULAR_UNITS,
    Goal,
    Measure,
    measure_identifier,
    resolve_measure_name,
)
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.units import DURATION, NUMBER, RATE, SIZE, Quantity

GOAL_PATTERN = re.compile(
    rf"\s*(?P<name>[^<>=]+?)\s*(?P<relation><=|>=)\s*(?P<limit>{NUMBER})\s*(?P<unit>\S.*?)?\s*"
)
GOAL_SYNTAX = "expected a measure, <= or >=, and a limit, such as lag_p99 <= 3 s"
CUSTOM_MEASURE_HINT = (
    "Custom measures (count_event, record_value) cannot be used here, "
    "because other strategies do not record them; "
    "to compare them, run a sweep and read it with `points`"
)
# And how many base units one is.
QUANTITIES: dict[str, tuple[Quantity, int]] = {
    "s": (DURATION, SECOND),
    "B/s": (RATE, 1),
    "B": (SIZE, 1),
}


def available_measures(scenario: Scenario) -> dict[str, Measure]:
    """What can be a goal in variants of a scenario, by identifier."""
    lines = [
        *(table.COLD_START_ENTRIES if scenario.start == "cold" else ()),
        *table.COMMON_ENTRIES,
        *table.DELIVERY_ENTRIES,
        *table.ACCURACY_ENTRIES,
    ]
    for priority in sorted({metric.priority for metric in scenario.enabled_metrics()}):
        lines += table.priority_entries(priority.name.lower())
    if any(metric.alarm is not None for metric in scenario.enabled_metrics()):
        lines += table.ALARM_ENTRIES
    if scenario.detection.detector != "none":
        lines += table.DETECTION_ENTRIES
    if scenario.queries is not None:
        lines += table.QUERY_ENTRIES
    found = [
        *table.measures_in(lines),
        *(
            table.metric_error_measure(metric.name, metric.unit)
            for metric in scenario.enabled_metrics()
        ),
    ]
    return {measure_identifier(measure.name): measure for measure in found}


def find_measure(text: str, known: Mapping[str, Measure]) -> Measure:
    """The measure that is called `text`. Raises `SettingError` that lists all."""
    try:
        return known[resolve_measure_name(text, known)]
    except SettingError as error:
        raise SettingError(f"{error}. {CUSTOM_MEASURE_HINT}") from None


def parse_goals(texts: Sequence[str], known: Mapping[str, Measure]) -> list[Goal]:
    """The goals in texts, each one or several with commas between them. Raises `SettingError`."""
    return [_parse(text, known) for several in texts for text in several.split(",")]


def _parse(text: str, known: Mapping[str, Measure]) -> Goal:
    match = GOAL_PATTERN.fullmatch(text)
    if match is None:
        raise SettingError(f"goal {text.strip()!r}: {GOAL_SYNTAX}")
    try:
        measure = find_measure(match["name"], known)
        return Goal(
            measure, match["relation"], _limit(match["limit"], match["unit"] or "", measure)
        )
    except SettingError as error:
        raise SettingError(f"goal {text.strip()!r}: {error}") from None


def _limit(number: str, unit: str, measure: Measure) -> float:
    """The limit in the unit of the measure.

    Raises `SettingError` for a unit that it does not have.
    """
    if unit and measure.unit in QUANTITIES:
        kind, worth = QUANTITIES[measure.unit]
        return kind.parse(f"{number} {unit}") / worth
    value = float(number)
    if not math.isfinite(value):
        raise SettingError(f"found {number}, expected a number that can be reached")
    if unit in (measure.unit, SINGULAR_UNITS.get(measure.unit, measure.unit)):
        return value
    if measure.unit == "" and unit == "%":
        return value / 100
    expected = (
        f"a limit in {measure.unit}"
        if measure.unit
        else "a plain number or %, which this measure has"
    )
    raise SettingError(f"found {f'{number} {unit}'.strip()}, expected {expected}")
