"""The types that describe a measure, its tolerance, and a goal for it."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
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

SINGULAR_UNITS = {"bounds": "bound", "rounds": "round", "times": "time"}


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

    `read` extracts the number from a run's summary. It returns None if the run has no value, such
    as the convergence time of a run that never converged. That ranks as "never", unless
    `lacks_changes` says that the run had nothing to time. If it ended too soon, `is_pending`
    changes the word, but not the rank.
    """

    name: str
    unit: str
    read: Callable[[Summary], float | None] = field(compare=False)
    tolerance: Tolerance | None = None
    lacks_changes: Callable[[Summary], bool] = field(default=lambda _: False, compare=False)
    is_pending: Callable[[Summary], bool] = field(default=lambda _: False, compare=False)

    @property
    def label(self) -> str:
        """The name to show in tables and plots."""
        return measure_label(self.name)

    def for_display(self) -> Measure:
        """Return the measure as tables show it: in percent, if it is stored as a share."""
        if self.name not in SHARE_MEASURES:
            return self

        def read(summary: Summary) -> float | None:
            share = self.read(summary)
            return None if share is None else 100 * share

        return replace(self, unit="%", read=read)

    def read_all(self, summaries: Sequence[Summary]) -> list[float | None]:
        """Return the values of several runs. Runs without changes are left out, unless all are."""
        with_changes = [summary for summary in summaries if not self.lacks_changes(summary)]
        return [self.read(summary) for summary in with_changes or summaries]

    def describe_missing(self, summaries: Iterable[Summary]) -> str:
        """Return the text to show if these runs have no value."""
        timed = [summary for summary in summaries if not self.lacks_changes(summary)]
        if not timed:
            return NO_CHANGES
        missing = [summary for summary in timed if self.read(summary) is None]
        return NOT_YET if missing and all(map(self.is_pending, missing)) else "never"


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """One measure, or a family of measures such as the p50 and p99 of the lag.

    `key` is the dotted path of the value in a summary, or a function that computes the value. If
    the value is a dict of numbers, `parts` maps the keys that are measures to the suffixes of their
    names. `formatter` overrides the default format for the unit. Entries without a `meaning` appear
    in comparisons and sweeps, but not in reports. If the value rests on timed changes or updates,
    `count_key` is the dotted path of their number, or a function that says whether there are any.
    `is_pending` says that a time is missing because the run ended too soon.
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

    def value(self, summary: Summary) -> Any:
        """Return the entry's value in a summary, or None if the run has none."""
        return self.key(summary) if callable(self.key) else _look_up(summary, self.key)

    def lacks_changes(self, summary: Summary) -> bool:
        """Return whether a run has no value because it had nothing to time."""
        if callable(self.count_key):
            return not self.count_key(summary)
        return bool(self.count_key) and _look_up(summary, self.count_key) == 0

    def format(self, summary: Summary) -> str:
        """Format the entry's value, such as "0.4 s (p50), 2.5 s (p99), 9 s (max)"."""
        return ", ".join(self.format_parts(summary)) or PLACEHOLDER

    def format_parts(self, summary: Summary) -> list[str]:
        """Format each number of the entry, such as ["0.4 s (p50)", "2.5 s (p99)"]."""
        if self.lacks_changes(summary):
            return [NO_CHANGES]
        value = self.value(summary)
        if self.formatter is not None:
            return [self.formatter(value)]
        missing = NOT_YET if self.is_pending(summary) else "never"
        if not self.parts:
            return [self._format_number(value, missing)]
        return [
            f"{self._format_number(number, missing)} ({part})"
            for part, number in (value or {}).items()
            if part in (*self.parts, "max")
        ]

    def measures(self) -> list[Measure]:
        """Return the individual measures of this entry."""
        readers = [(suffix, self._part_reader(part)) for part, suffix in self.parts.items()]
        return [
            Measure(
                self.name + suffix,
                self.unit,
                read,
                self.tolerance,
                self.lacks_changes,
                self.is_pending,
            )
            for suffix, read in readers or [("", self.value)]
        ]

    def _part_reader(self, part: str) -> Callable[[Summary], float | None]:
        return lambda summary: (self.value(summary) or {}).get(part)

    def _format_number(self, value: float | None, missing: str) -> str:
        if self.unit == "s":
            return missing if value is None else format_seconds(value)
        if value is None:
            return PLACEHOLDER
        if self.unit in ("B", "B/s"):
            return format_bytes(value) + self.unit.removeprefix("B")
        if self.unit == "%":
            return format_percent(value / 100)
        return f"{format_number(value)} {self.unit}".strip()


def _look_up(summary: Summary, path: str) -> Any:
    """Return the value at a dotted path in a summary, or None if there is none."""
    value: Any = summary
    for name in path.split("."):
        if value is None:
            return None
        value = value.get(name)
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
