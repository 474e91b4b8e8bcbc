"""Collects the custom counters and values that a user's protocol or SimPy process records.

Only the count, sum, minimum and maximum are kept, for the whole run and for each interval between
two probes. Memory therefore does not depend on how many values are recorded.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from numbers import Real
from typing import Any, Literal

import numpy as np
from numpy.typing import ArrayLike

from priomon_core.errors import SettingError
from priomon_results.measure.catalog import built_in_identifiers, measure_identifier

MAX_MEASURES = 100

Kind = Literal["counter", "value"]
SampleRow = tuple[float, str, int, float, float, float]  # a row of the table custom_sample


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
    whole_run: Aggregate
    since_probe: Aggregate


class CustomMeasures:
    """The custom measures of one run, shared by all of its nodes and processes."""

    def __init__(self) -> None:
        self._measures: dict[str, _Measure] = {}

    def add(self, kind: Kind, name: str, value: float, unit: str) -> None:
        """Add to a counter, or record a value. Raises `SettingError` for a bad name or value."""
        if not isinstance(value, Real) or not math.isfinite(value):
            raise SettingError(f"measure {name!r}: found {value!r}, expected a finite number")
        measure = self._find(kind, name, unit)
        measure.whole_run.add(float(value))
        measure.since_probe.add(float(value))

    def add_values(self, name: str, values: ArrayLike, unit: str) -> None:
        """Record an array of values. Raises `SettingError` for a bad name or value."""
        array = np.asarray(values)
        if array.dtype.kind not in "biuf" or not np.isfinite(array).all():
            raise SettingError(f"measure {name!r}: found {values!r}, expected finite numbers")
        if array.size:
            total = float(array.sum(dtype=np.float64))
            added = Aggregate(array.size, total, float(array.min()), float(array.max()))
            measure = self._find("value", name, unit)
            measure.whole_run.merge(added)
            measure.since_probe.merge(added)

    def _find(self, kind: Kind, name: str, unit: str) -> _Measure:
        """Return the measure with this name, and create it if it is new."""
        if name not in self._measures:
            self._check_new_name(name)
            self._measures[name] = _Measure(kind, unit, Aggregate(), Aggregate())
        measure = self._measures[name]
        if (measure.kind, measure.unit) != (kind, unit):
            raise SettingError(
                f"measure {name!r}: use either count_event or record_value for one name, "
                "and always the same unit"
            )
        return measure

    def _check_new_name(self, name: str) -> None:
        if not isinstance(name, str) or not name.strip():
            raise SettingError(f"found the measure name {name!r}, expected text such as 'hops'")
        if measure_identifier(name) in built_in_identifiers():
            raise SettingError(
                f"measure {name!r}: a built-in measure has this name; choose another"
            )
        if len(self._measures) == MAX_MEASURES:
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
                measure.since_probe = Aggregate()
        return rows

    def summary(self) -> dict[str, dict[str, Any]]:
        """Return the entry `custom_measures` of a run's summary.

        It covers the whole run, including the warm-up.
        """
        summary: dict[str, dict[str, Any]] = {}
        for name, measure in sorted(self._measures.items()):
            values = measure.whole_run
            summary[name] = {"kind": measure.kind, "unit": measure.unit, "total": values.total}
            if measure.kind == "value":
                summary[name] |= {
                    "count": values.count,
                    "mean": values.total / values.count,
                    "min": values.minimum,
                    "max": values.maximum,
                }
        return summary
