"""Collects the counters, values and distributions that a user's protocol or process records.

Only the count, sum, minimum and maximum are kept, for the whole run and for each interval between
two probes, and the frequencies of a distribution. Memory therefore does not depend on how many
values are recorded.
"""

import math
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from numbers import Real
from operator import itemgetter
from typing import Any, Literal

import numpy as np
from numpy.typing import ArrayLike, NDArray

from priomon_core.errors import SettingError
from priomon_results.measure.catalog import HEADLINE_PARTS
from priomon_results.measure.names import RESERVED_IDENTIFIERS, measure_identifier
from priomon_results.stats.frequencies import Frequencies

MAX_MEASURES = 100

Kind = Literal["counter", "value", "distribution"]
Headline = Literal["both", "last", "mean", "none"]
type TimedEvent = tuple[int, int | None, Any]  # the time (ns), the node and the event
type SampleRow = tuple[float, str, int, float, float, float]  # a row of the table custom_sample


class RunEvent(Enum):
    """An event that the simulator itself passes to the hook `measure_event`."""

    WARMED_UP = auto()
    NODE_STOPPED = auto()
    NODE_RESTARTED = auto()
    ENDED = auto()


@dataclass(slots=True)
class Aggregate:
    """The running count, sum, minimum and maximum of a series of values."""

    count: int = 0
    total: float = 0.0
    minimum: float = math.inf
    maximum: float = -math.inf

    def add(self, value: float) -> None:
        """Update the count, sum, minimum and maximum with `value`."""
        self.count += 1
        self.total += value
        self.minimum = min(self.minimum, value)
        self.maximum = max(self.maximum, value)

    def merge(self, other: Aggregate) -> None:
        """Include all values of another aggregate."""
        self.count += other.count
        self.total += other.total
        self.minimum = min(self.minimum, other.minimum)
        self.maximum = max(self.maximum, other.maximum)


@dataclass(slots=True)
class _Measure:
    kind: Kind
    unit: str
    is_snapshot: bool
    headline: Headline = "both"
    whole_run: Aggregate = field(default_factory=Aggregate)
    since_probe: Aggregate = field(default_factory=Aggregate)
    previous: Aggregate = field(default_factory=Aggregate)  # the last interval that had values
    frequencies: Frequencies = field(default_factory=Frequencies)

    def add(self, value: float) -> None:
        self.whole_run.add(value)
        self.since_probe.add(value)

    def add_array(self, values: NDArray[Any]) -> None:
        total = float(values.sum(dtype=np.float64))
        added = Aggregate(values.size, total, float(values.min()), float(values.max()))
        self.whole_run.merge(added)
        self.since_probe.merge(added)

    def statistics(self) -> dict[str, Any]:
        values = self.whole_run
        if self.kind == "counter":
            return {"total": values.total}
        if self.kind == "distribution":
            return self.frequencies.statistics()
        last = self.since_probe if self.since_probe.count else self.previous
        return {
            "last": last.total / last.count,
            "mean": values.total / values.count,
            "min": values.minimum,
            "max": values.maximum,
            "count": values.count,
            "total": values.total,
            **({} if self.headline == "both" else {"headline": self.headline}),
        }


def finite_number(name: str, value: object) -> float:
    """Return a value of the measure `name` as a float. Raises `SettingError`."""
    if not isinstance(value, Real) or not math.isfinite(value):
        raise SettingError(f"measure {name!r}: found {value!r}, expected a finite number")
    return float(value)


def finite_array(name: str, values: ArrayLike | Iterable[float]) -> NDArray[Any]:
    """Return values of the measure `name` as an array. Raises `SettingError`."""
    array = np.asarray(values)
    if array.dtype == object and isinstance(values, Iterable) and not isinstance(values, Mapping):
        array = np.array([*values])  # a generator, a set, or the values of a dict
    if array.dtype.kind not in "biuf" or not np.isfinite(array).all():
        raise SettingError(f"measure {name!r}: found {values!r}, expected finite numbers")
    return array


class CustomMeasures:
    """The custom measures of one run, shared by all of its nodes and processes."""

    def __init__(self) -> None:
        self._measures: dict[str, _Measure] = {}
        self._in_warmup: dict[str, _Measure] = {}  # kept apart, and never reported
        self._warmup = 0
        self._events: list[TimedEvent] = []
        self._now: Callable[[], float] = lambda: 0

    def start(self, now: Callable[[], float], warmup: int = 0) -> None:
        """Follow the clock `now`, which is at 0, and leave out the first `warmup` ns."""
        self._now = now
        self._warmup = warmup
        self._events.insert(0, (warmup, None, RunEvent.WARMED_UP))
        if warmup:  # the nodes may have recorded values while they were set up
            self._in_warmup, self._measures = self._measures, {}

    def backdate(self, time: int, record: Callable[..., object], *arguments: Any) -> None:
        """Call `record(*arguments)`, and treat what it records as being from `time` (ns)."""
        now, self._now = self._now, lambda: time
        try:
            record(*arguments)
        finally:
            self._now = now

    def add_event(self, node: int, event: Any) -> None:
        """Keep a node's event until the next probe."""
        self._events.append((int(self._now()), node, event))

    def take_events(self, now: int) -> list[TimedEvent]:
        """Remove and return the events up to `now` (ns), in time order."""
        self._events.sort(key=itemgetter(0))
        count = bisect_right(self._events, now, key=itemgetter(0))
        due, self._events = self._events[:count], self._events[count:]
        return due

    def add(
        self, kind: Kind, name: str, value: float, unit: str, headline: Headline = "both"
    ) -> None:
        """Add to a counter, or record a value. Raises `SettingError` for a bad name or value."""
        number = finite_number(name, value)
        self._find(kind, name, unit, headline=headline).add(number)

    def add_values(
        self, name: str, values: ArrayLike, unit: str, headline: Headline = "both"
    ) -> None:
        """Record an array of values. Raises `SettingError` for a bad name or value."""
        array = finite_array(name, values)
        if array.size:
            self._find("value", name, unit, headline=headline).add_array(array)

    def add_distribution(
        self, name: str, values: ArrayLike | Iterable[float], unit: str, snapshot: bool = False
    ) -> None:
        """Add one or more values to a distribution. Raises `SettingError` as `add` does.

        A `snapshot` has only the values of the last interval between probes that had any.
        """
        if isinstance(values, int | float):
            number = finite_number(name, values)
            measure = self._find_distribution(name, unit, snapshot)
            measure.add(number)
            measure.frequencies.add(number)
        elif (array := finite_array(name, values)).size:
            measure = self._find_distribution(name, unit, snapshot)
            measure.add_array(array)
            measure.frequencies.add_array(array.astype(np.float64))

    def _find_distribution(self, name: str, unit: str, snapshot: bool) -> _Measure:
        measure = self._find("distribution", name, unit, snapshot)
        if snapshot and not measure.since_probe.count:
            measure.frequencies = Frequencies()
        return measure

    def _find(
        self, kind: Kind, name: str, unit: str, snapshot: bool = False, headline: Headline = "both"
    ) -> _Measure:
        """Return the measure with this name, and create it if it is new."""
        is_warmup = self._warmup and self._now() < self._warmup
        measures = self._in_warmup if is_warmup else self._measures
        if name not in measures:
            self._check_new_name(name, len(measures))
            measures[name] = _Measure(kind, unit, snapshot)
        measure = measures[name]
        if headline not in ("both", measure.headline):
            if not isinstance(headline, str) or headline not in HEADLINE_PARTS:
                raise SettingError(
                    f"measure {name!r}: found the headline {headline!r}, "
                    f"expected one of {', '.join(HEADLINE_PARTS)}"
                )
            measure.headline = headline
        if (measure.kind, measure.unit, measure.is_snapshot) != (kind, unit, snapshot):
            raise SettingError(
                f"measure {name!r}: use either count_event or record_value or record_distribution "
                "for one name, and always the same unit and options"
            )
        return measure

    def _check_new_name(self, name: str, existing: int) -> None:
        if not isinstance(name, str) or not name.strip():
            raise SettingError(f"found the measure name {name!r}, expected text such as 'hops'")
        if measure_identifier(name) in RESERVED_IDENTIFIERS:
            raise SettingError(
                f"measure {name!r}: a built-in measure has this name; choose another"
            )
        if existing == MAX_MEASURES:
            raise SettingError(
                f"measure {name!r}: a run can have at most {MAX_MEASURES} custom measures; "
                "use one name for all nodes"
            )

    def take_rows(self, now: int) -> list[SampleRow]:
        """Return the `custom_sample` rows for the interval ending at `now` (ns), and reset it."""
        rows = []
        for name, measure in self._measures.items():
            recent = measure.since_probe
            if recent.count:
                rows.append(
                    (now / 1e9, name, recent.count, recent.total, recent.minimum, recent.maximum)
                )
                measure.previous, measure.since_probe = recent, Aggregate()
        return rows

    def distribution_rows(self) -> list[tuple[str, float, int]]:
        """Return the rows of the table `custom_distribution`."""
        return [
            (name, value, count)
            for name, measure in self._measures.items()
            for value, count in measure.frequencies.items()
        ]

    def summary(self) -> dict[str, dict[str, Any]]:
        """Return the entry `custom_measures` of a run's summary."""
        return {
            name: {"kind": measure.kind, "unit": measure.unit, **measure.statistics()}
            for name, measure in sorted(self._measures.items())
        }

    def describe_warmup(self) -> list[str]:
        """Return a note on what the warm-up leaves out, if there is one."""
        if not self._warmup:
            return []
        note = f"custom measures leave out the first {self._warmup / 1e9:g} s"
        if omitted := sorted(self._in_warmup.keys() - self._measures.keys()):
            note += f", and so all values of {', '.join(map(repr, omitted))}"
        return [note]
