"""The types that declare a measure, read it from a run, and set a goal for it.

A `CatalogEntry` says everything about a measure, and `Measure.reading` returns its value in a run,
or the reason why there is none. Every view of the results derives from these two.
"""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from priomon_results.formatting import (
    NO_CHANGES,
    NOT_YET,
    PLACEHOLDER,
    format_bytes,
    format_number,
    format_percent,
    format_seconds,
)
from priomon_results.measure.names import (
    SHARE_MEASURES,
    measure_identifier,
    measure_label,
)

Summary = Mapping[str, Any]
Settings = Mapping[str, Any]  # a whole scenario, as a run stores it

SINGULAR_UNITS = {"bounds": "bound", "rounds": "round", "times": "time"}
# Only a measure in one of these units can be "never". The view `point_table` lists them too.
TIME_UNITS = ("ns", "us", "µs", "ms", "s", "seconds", "min", "h", "rounds", "periods")


class Missing(StrEnum):
    """The reason why a run has no value for a measure, in the words that tables show."""

    NEVER = "never"  # a time that never came, which ranks after all values
    NO_VALUE = "no value"  # of any other measure; medians leave such a run out, and goals fail it
    NOT_YET = NOT_YET  # ranks like "never", but the run ended too soon to tell
    NOTHING_TO_TIME = NO_CHANGES  # medians and goals leave such a run out
    NOT_STORED = "not stored"  # the run's release or protocol does not have the measure


@dataclass(frozen=True, slots=True)
class Condition:
    """Says when a measure applies: `to_run` after a run, and `to_scenario` before it.

    `to_scenario` lets `tune` refuse a goal at once, so it must be true if any seed may have the
    measure. A run to which the measure does not apply reads as `otherwise`. Tables omit the
    measure unless `has_events` is true for one of their runs.
    """

    to_run: Callable[[Summary], object] = lambda _: True
    to_scenario: Callable[[Settings], object] = lambda _: True
    otherwise: Missing = Missing.NOTHING_TO_TIME
    has_events: Callable[[Summary], object] = lambda _: True


ALWAYS = Condition()


@dataclass(frozen=True, slots=True)
class HeadlineRule:
    """Makes a measure a headline, with which every view leads, in the order of `position`.

    In a run's summary, `text` follows the value. `chance` is how much two seeds of a small, short
    scenario may differ: in points for a percentage, and otherwise as a factor.
    """

    position: float
    text: str | Callable[[Summary], str] = ""
    chance: float = 2.0
    same_seed_chance: float | None = None  # if runs with the same seed differ less
    part: str = ""  # of an entry with several; by default the first
    kind: str = ""  # shared by related headlines, such as all reaction times; by default the label
    metric: str = ""  # if it covers only one metric
    group: str = ""  # if it covers only one group of nodes
    is_alarm: bool = False  # if it covers only the alarms
    is_about_faults: bool = False  # a run's summary begins with these
    is_in_sentence: bool = False  # a run's summary gives it with its event, and not in a row
    is_fallback: bool = False  # only for runs that lack the headlines by metric
    is_secondary: bool = False  # tables of all headlines have it, but no view leads with it
    is_shown: Callable[[Summary], object] = lambda _: True


@dataclass(frozen=True, slots=True)
class Tolerance:
    """The allowed difference between two values: absolute if `unit` is set, else relative.

    A difference of up to `min_seconds` is always allowed, and so is an increase of up to
    `late_seconds`. A known delay of `delay_seconds` is allowed on top of the limit.
    """

    limit: float
    unit: str = ""
    min_seconds: float = 0.0
    late_seconds: float = 0.0
    delay_seconds: float = 0.0

    def accepts(self, a: float, b: float) -> bool:
        """Return whether `b` is close enough to `a`. Infinity is close only to infinity."""
        return a == b or abs(b - a) <= self._margin(a) or 0 < b - a <= self._increase(a)

    def widen(self, low: float, high: float) -> tuple[float, float]:
        """Return the interval of the values that are close enough to one from `low` to `high`."""
        lowest = low - self._margin(low)
        highest = high + self._increase(high)
        return max(lowest, 0.0) if low >= 0 else lowest, highest

    def _increase(self, value: float) -> float:
        return max(self._margin(value), self.late_seconds) + self.delay_seconds

    def _margin(self, value: float) -> float:
        if math.isinf(value):
            return 0.0
        return self.limit if self.unit else max(self.limit * abs(value), self.min_seconds)

    def __str__(self) -> str:
        text = f"{self.limit:g} {self.unit}" if self.unit else f"{self.limit * 100:g}%"
        if self.late_seconds:
            text += f" or +{self.late_seconds:g} s"
        if self.min_seconds:
            text += f" or {self.min_seconds:g} s"
        return f"{text}, plus {self.delay_seconds:g} s" if self.delay_seconds else text


@dataclass(frozen=True, slots=True)
class Measure:
    """A named numeric result, such as the p99 lag, by which runs can be compared.

    `read` extracts the number from a run's summary. If that gives None, the catalog's `entry`
    knows why; see `reading`.
    """

    name: str
    unit: str
    read: Callable[[Summary], float | None] = field(compare=False)
    tolerance: Tolerance | None = None
    entry: CatalogEntry | None = field(default=None, compare=False, repr=False)

    @property
    def label(self) -> str:
        """The name to show in tables and plots."""
        return measure_label(self.name, self.unit)

    def reading(self, summary: Summary) -> float | Missing:
        """Return the value in a run, or the reason why the run has none."""
        if self.entry and (reason := self.entry.explain_absence(summary)):
            return reason
        if (value := self.read(summary)) is not None:
            return value
        if self.unit not in TIME_UNITS:
            return Missing.NO_VALUE
        return Missing.NOT_YET if self.entry and self.entry.is_pending(summary) else Missing.NEVER

    def lacks_changes(self, summary: Summary) -> bool:
        """Return whether a run had nothing to time."""
        return self.reading(summary) is Missing.NOTHING_TO_TIME

    def for_display(self) -> Measure:
        """Return the measure as tables show it: in percent, if it is stored as a share."""
        if self.name not in SHARE_MEASURES:
            return self

        def read(summary: Summary) -> float | None:
            share = self.read(summary)
            return None if share is None else 100 * share

        return replace(self, unit="%", read=read)

    def read_all(self, summaries: Sequence[Summary], for_goal: bool = False) -> list[float | None]:
        """Return the values of the runs that a median or a goal covers, or else of all runs."""
        readings = [*map(self.reading, summaries)]
        left_out = [Missing.NOTHING_TO_TIME, *[Missing.NO_VALUE] * (not for_goal)]
        timed = [each for each in readings if each not in left_out]
        return [*map(value_or_none, timed or readings)]

    def describe_missing(self, summaries: Iterable[Summary]) -> Missing:
        """Return the text to show if these runs have no value."""
        timed = {*map(self.reading, summaries)} - {Missing.NOTHING_TO_TIME}
        if not timed:
            return Missing.NOTHING_TO_TIME
        reasons = [each for each in timed if isinstance(each, Missing)]
        return reasons[0] if len(reasons) == 1 else Missing.NEVER


def value_or_none(reading: float | Missing) -> float | None:
    """Return a reading as databases and JSON store it."""
    return None if isinstance(reading, Missing) else reading


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """One measure, or a family of measures such as the p50 and p99 of the lag.

    `key` is the dotted path of the value in a summary, or a function that computes the value. If a
    summary lacks a key that either needs, the measure is "not stored". If the value is a dict of
    numbers, `parts` maps the keys that are measures to the suffixes of their names. `formatter`
    overrides the default format for the unit. Entries without a `meaning` appear in comparisons and
    sweeps, but not in reports.

    If the value rests on timed changes or updates, `count_key` is the dotted path of their number,
    or a function that says whether there are any. `is_pending` says that a time is missing because
    the run ended too soon.
    """

    key: str | Callable[[Summary], Any]
    name: str
    unit: str
    meaning: str = ""
    tolerance: Tolerance | None = None
    parts: Mapping[str, str] = field(default_factory=dict)
    formatter: Callable[[Any], str] | None = None
    count_key: str | Callable[[Summary], bool] = ""
    is_pending: Callable[[Summary], bool] = lambda _: False
    applies: Condition = ALWAYS
    needs_metrics: bool = True  # false if a protocol that spreads no metrics has the measure too
    higher_is_better: bool = False
    headline: HeadlineRule | None = None
    network_tolerance: Tolerance | None = None  # replaces `tolerance` on a kernel or real network
    strict_tolerance: Tolerance | None = None  # of a headline, in a strict comparison
    judged_part: str = ""  # if the tolerances are for only one of the `parts`
    defined_by: str = ""  # a pattern for the paths of the settings that are part of the definition

    def value(self, summary: Summary) -> Any:
        """Return the entry's value in a summary, or None if the run has none."""
        try:
            return look_up(summary, self.key)
        except KeyError:
            return None

    def applies_to(self, summary: Summary) -> bool:
        """Return whether a run is of the kind that has this measure."""
        return self._suits_protocol(summary) and bool(self.applies.to_run(summary))

    def _suits_protocol(self, summary: Summary) -> bool:
        return spreads_metrics(summary) or not self.needs_metrics

    def explain_absence(self, summary: Summary) -> Missing | None:
        """Return why a run cannot have a value, or None if it has one or could have had one."""
        if not self._suits_protocol(summary):
            return Missing.NOT_STORED
        try:
            look_up(summary, self.key)
            if not self.applies.to_run(summary):
                return self.applies.otherwise
            if self.count_key and not look_up(summary, self.count_key):
                return Missing.NOTHING_TO_TIME
        except KeyError:
            return Missing.NOT_STORED
        return None

    def format(self, summary: Summary) -> str:
        """Format the entry's value, such as "0.4 s (p50), 2.5 s (p99), 9 s (max)"."""
        return ", ".join(self.format_parts(summary)) or PLACEHOLDER

    def format_parts(self, summary: Summary) -> list[str]:
        """Format each number of the entry, such as ["0.4 s (p50)", "2.5 s (p99)"]."""
        if reason := self.explain_absence(summary):
            return [reason]
        value = self.value(summary)
        if self.formatter is not None:
            return [self.formatter(value)]
        missing = Missing.NOT_YET if self.is_pending(summary) else Missing.NEVER
        if not self.parts:
            return [self._format_number(value, missing)]
        return [
            f"{self._format_number(number, missing)} ({part})"
            for part, number in (value or {}).items()
            if part in (*self.parts, "max")
        ]

    def measures(self, on_network: bool = False) -> list[Measure]:
        """Return the individual measures of this entry, each with its tolerance."""
        return [self.measure(part, on_network) for part in self.parts or [""]]

    def measure(self, part: str = "", on_network: bool = False) -> Measure:
        """Return the measure of one of the `parts`, by default the first."""
        tolerance = self.network_tolerance if on_network else self.tolerance
        if not self.parts:
            return Measure(self.name, self.unit, self.value, tolerance, self)
        part = part or next(iter(self.parts))
        if self.judged_part not in ("", part):
            tolerance = None
        name = self.name + self.parts[part]
        return Measure(
            name, self.unit, lambda run: (self.value(run) or {}).get(part), tolerance, self
        )

    def _format_number(self, value: float | None, missing: str) -> str:
        if value is None:
            return missing if self.unit == "s" else PLACEHOLDER
        return format_value(value, self.unit)


def format_value(value: float, unit: str) -> str:
    """Format the value of a measure with its unit, rounded for reading."""
    if unit == "s":
        return format_seconds(value)
    if unit in ("B", "B/s"):
        return format_bytes(value) + unit.removeprefix("B")
    if unit == "%":
        return format_percent(value / 100)
    return f"{format_number(value)} {unit}".strip()


def spreads_metrics(summary: Summary) -> bool:
    """Return whether a run's protocol spreads metrics, so that lag, error and saving apply."""
    return bool(summary.get("spreads_metrics", True))


def look_up(summary: Summary, key: str | Callable[[Summary], Any]) -> Any:
    """Return the value at a dotted path in a summary, or that of a function of the summary.

    A path through None gives None. Raises `KeyError` if the run has not stored the value.
    """
    if callable(key):
        return key(summary)
    value: Any = summary
    for name in key.split("."):
        if value is None:
            return None
        value = value[name]
    return value


@dataclass(frozen=True, slots=True)
class Goal:
    """A limit on a measure, in the measure's unit. `relation` is "<=" or ">="."""

    measure: Measure
    relation: str
    limit: float

    def __str__(self) -> str:
        return (
            f"{measure_identifier(self.measure.name)} {self.relation} "
            f"{format_quantity(self.limit, self.measure.unit)}"
        )

    def worst(self, values: Iterable[float | None]) -> float:
        """Return the value that is worst for the goal. None counts as infinitely bad."""
        if self.relation == "<=":
            return max(math.inf if value is None else value for value in values)
        return min(-math.inf if value is None else value for value in values)

    def shortfall(self, value: float) -> float:
        """Return how far `value` misses the goal, relative to the limit, or 0 if it is met."""
        beyond = value - self.limit if self.relation == "<=" else self.limit - value
        return max(0.0, beyond / (abs(self.limit) or 1.0))


def format_quantity(value: float, unit: str) -> str:
    """Format a value and its unit without losing precision, so that the text can be parsed back."""
    number = f"{value:g}"
    if float(number) != value:
        number = repr(value)
    if value == 1:
        unit = SINGULAR_UNITS.get(unit, unit)
    return f"{number} {unit}".strip()
