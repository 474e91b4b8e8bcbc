"""Averages the rows of a workload, as an agent averages CPU and network between two readings.

Simulated nodes and the real agents that replay a workload both use it, so it needs no numpy.
"""

from array import array
from collections.abc import Sequence
from dataclasses import dataclass
from math import fsum, isfinite
from typing import Any

lazy from numpy.typing import NDArray

from priomon_core.alarm_checks import Reading


@dataclass(frozen=True, slots=True)
class Averaging:
    """The indexes of the `metrics` that are read as means, and the rows that a check covers."""

    metrics: tuple[int, ...]
    check_rows: int


class RowMeans:
    """The means that one node reads. Rows are numbered from the run's start, and `rows` repeat."""

    def __init__(self, rows: Any, averaging: Averaging) -> None:
        self._averaging = averaging
        self._columns = {
            metric: array("d", [row[metric] for row in rows]) for metric in averaging.metrics
        }
        self._sampled_row: int | None = None

    def note_restart(self) -> None:
        """Let the next sample read only its own row."""
        self._sampled_row = None

    def apply_to_sample(self, sample: list[float], row: int) -> None:
        """Replace values in a sample of `row` by their means since the previous sample."""
        first = row if self._sampled_row is None else min(self._sampled_row + 1, row)
        self._sampled_row = row
        for metric, column in self._columns.items():
            sample[metric] = average_rows(column, first, row)

    def apply_to_check(self, readings: dict[int, Reading], row: int) -> None:
        """Replace readings of `row` by their means over the window of a check."""
        first = max(0, row + 1 - self._averaging.check_rows)
        for metric in readings.keys() & self._columns.keys():
            readings[metric] = average_rows(self._columns[metric], first, row)


def average_rows(column: Sequence[float] | NDArray[Any], first: int, last: int) -> float:
    """Return the mean of the rows that have a value, unless the last one has none."""
    length = len(column)
    if first == last or length == 1:
        return float(column[last % length])
    if first // length == last // length:
        values = [*map(float, column[first % length : last % length + 1])]
    else:
        values = [float(column[row % length]) for row in range(first, last + 1)]
    if not isfinite(values[-1]):
        return values[-1]
    values = [*filter(isfinite, values)]
    # Rounding must not move a constant value across a threshold that it equals.
    return min(max(fsum(values) / len(values), min(values)), max(values))
