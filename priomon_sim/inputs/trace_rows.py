"""Turns the rows of one recorded machine into a regular time series.

The *interval* is the recording's median time step, and a *slot* is one interval long. Real
recordings jitter, so a step of 0.5 to 1.5 intervals counts as one slot. Missing rows, rows that are
too close together and empty cells are *gaps*. They are either rejected, or filled with the last
value and counted. A long pause between two files is left to trace_pauses.py.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from typing import Literal, NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import median
from priomon_sim.inputs.csv_table import CsvFile, TraceError

HOUR_SECONDS = 3600
DAY_SECONDS = 86_400
MAX_GAP_SLOTS = 10_000  # filling a longer gap would invent most of the series
MIN_PAUSE_SLOTS = 10  # a shorter time between two files is an ordinary gap
NAME_THE_MACHINES = "if a column names the machines, give it as workload.columns.node"
REPEATED_HOUR = "an hour repeats, as local times do when summer time ends"
USE_UTC = "export the times in UTC, or with an offset such as +01:00"

Gaps = Literal["refuse", "hold"]


class Slots(NamedTuple):
    """A machine's values and recorded time in each slot."""

    values: NDArray[np.float64]
    times: NDArray[np.float64]
    filled: NDArray[np.intp]  # how many of the values were filled in
    skipped: int  # rows


class MachineRows:
    """The parsed rows of one machine: their line numbers, times, and values for each metric."""

    def __init__(self, file: CsvFile, metrics: int, host: str = "") -> None:
        self.host = host
        """The machine's name in a column of the file, if the rows have times to be joined by."""
        self._file = file
        self.files: list[CsvFile] = []
        self.lines = array("q")
        self.times = array("d")
        self.values = [array("d") for _ in range(metrics)]
        self.lacks = np.zeros(metrics, bool)
        """For each metric, whether only other machines measure it."""

    def add(self, line: int, time: float, values: Sequence[float]) -> None:
        """Append a row."""
        self.files.append(self._file)
        self.lines.append(line)
        self.times.append(time)
        for column, value in zip(self.values, values, strict=True):
            column.append(value)

    def drop_incomplete_start(self) -> int:
        """Remove the rows before the first one that has every value, and return their number."""
        complete = ~np.isnan(np.array(self.values)[~self.lacks]).any(axis=0)
        first = int(complete.argmax())
        if first:
            self.keep(range(first, len(self.times)))
        return first

    def reverse(self) -> None:
        """Reverse the order of the rows."""
        self.keep(range(len(self.times))[::-1])

    def sort(self) -> None:
        """Sort the rows by time."""
        if self.times[0] > self.times[-1]:  # rows with equal times are then newest first too
            self.reverse()
        self.keep(sorted(range(len(self.times)), key=self.times.__getitem__))

    def keep(self, rows: Sequence[int]) -> None:
        """Keep only the rows with these indexes, in this order."""
        self.files = [self.files[row] for row in rows]
        self.lines = array("q", [self.lines[row] for row in rows])
        self.times, *self.values = (
            array("d", [column[row] for row in rows]) for column in (self.times, *self.values)
        )

    def extend(self, other: MachineRows) -> None:
        """Append the rows from another file."""
        self.files += other.files
        self.lines += other.lines
        self.times += other.times
        for column, more in zip(self.values, other.values, strict=True):
            column.extend(more)

    def error(self, row: int, message: str) -> TraceError:
        """Return an error that names the file and the line of a row."""
        return self.files[row].error(self.lines[row], message)


def find_interval(machines: Iterable[MachineRows]) -> float | None:
    """Return the median step between a machine's rows, or None if none has two rows."""
    steps = np.concatenate([np.diff(rows.times) for rows in machines])
    return median(steps) if len(steps) else None


def is_end_of_summer_time(before: float, after: float, interval: float) -> bool:
    """Return whether a local time goes back by an hour between two rows, at night."""
    is_night = (after + HOUR_SECONDS) % DAY_SECONDS < 5 * HOUR_SECONDS  # from 23:00 to 4:00
    is_an_hour = abs(before + interval - after - HOUR_SECONDS) <= interval / 2
    return after < before and is_an_hour and is_night


def _check_summer_time(rows: MachineRows) -> None:
    steps = np.diff(rows.times)
    interval = median(steps)  # negative if the newest row is first
    contrary = np.flatnonzero(steps * interval < 0).tolist()
    if len(contrary) == 1 and min(rows.times) > DAY_SECONDS:
        row = contrary[0] + 1
        after, before = sorted(rows.times[row - 1 : row + 1])
        if is_end_of_summer_time(before, after, abs(interval)):
            raise rows.error(row, f"{REPEATED_HOUR}, and sorting would mix the two; {USE_UTC}")


def put_oldest_first(rows: MachineRows) -> None:
    """Reverse the rows if they are sorted newest first.

    Raises `TraceError` if they are not sorted by time in either direction.
    """
    times = np.array(rows.times)
    if (times[:-1] <= times[1:]).all():
        return
    is_time_of_day = times.max() < DAY_SECONDS and (np.diff(times) < -DAY_SECONDS / 2).any()
    if len(rows.times) > 1 and rows.times[0] > rows.times[-1]:
        rows.reverse()
    backward_steps = np.flatnonzero(np.diff(rows.times) < 0)
    if len(backward_steps):
        _check_summer_time(rows)
        index = backward_steps[0]
        advice = "sort each machine's rows by time"
        if is_time_of_day:
            advice = "add a column date if the recording crosses midnight"
        elif len(set(rows.times)) < len(times):
            advice += f", and, {NAME_THE_MACHINES}"
        raise rows.error(
            index + 1, f"the time is earlier than in line {rows.lines[index]}; {advice}"
        )


def resample(rows: MachineRows, metrics: Sequence[str], interval: float, gaps: Gaps) -> Slots:
    """Return one row per `interval`. Raises `TraceError`."""
    values, empty = _fill_empty_cells(rows, metrics, gaps)
    row_of_slot = array("q")
    times = array("d")
    # Each step is measured from the previous slot, so that jitter does not accumulate.
    slot_start = rows.times[0] - interval
    for index, time in enumerate(rows.times):
        slots = (time - slot_start) / interval
        if gaps == "refuse" and not 0.5 <= slots <= 1.5:
            raise rows.error(
                index,
                (
                    f"found a step of {slots * interval:g} s, expected {interval:g} s; "
                    "repair the recording or set gaps to hold"
                ),
            )
        is_pause = slots > MIN_PAUSE_SLOTS and rows.files[index] is not rows.files[index - 1]
        if slots > MAX_GAP_SLOTS and not is_pause:
            raise rows.error(
                index,
                f"found a gap of {slots * interval:g} s; expected at most {MAX_GAP_SLOTS} samples",
            )
        if slots < 0.5:  # if several rows fall into one slot, the last one wins
            row_of_slot[-1] = index
            continue
        if slots > 1.5 and not is_pause:
            missing = round(slots) - 1
            row_of_slot.extend([row_of_slot[-1]] * missing)
            step = (time - slot_start) / (missing + 1)
            times.extend(slot_start + step * slot for slot in range(1, missing + 1))
        row_of_slot.append(index)
        times.append(time)
        slot_start = time
    skipped = len(rows.times) - len(set(row_of_slot))
    chosen = np.frombuffer(row_of_slot, np.int64)
    is_repeated = np.diff(chosen, prepend=-1) == 0
    filled = np.where(is_repeated, len(metrics), empty[chosen])
    return Slots(values[chosen], np.array(times), filled, skipped)


def _fill_empty_cells(
    rows: MachineRows, metrics: Sequence[str], gaps: Gaps
) -> tuple[NDArray[np.float64], NDArray[np.intp]]:
    """Replace each NaN with the previous row's value. Also return their number in each row."""
    values = np.column_stack([np.frombuffer(column) for column in rows.values])
    missing = np.isnan(values) & ~rows.lacks
    if not missing.any():
        return values, missing.sum(axis=1)
    row, column = np.argwhere(missing)[0]
    if gaps == "refuse":
        raise rows.error(
            row,
            (
                f"{metrics[column]} is empty or NaN, expected a number; "
                "repair the recording or set gaps to hold"
            ),
        )
    if row == 0:  # incomplete rows at the start remain only if no row is complete
        raise rows.error(
            row,
            (
                f"{metrics[column]} is empty or NaN, and no row of this machine has all values; "
                "remove the column or the machine's rows"
            ),
        )
    valid_rows = np.where(missing, 0, np.arange(len(values))[:, None])
    last_valid_rows = np.maximum.accumulate(valid_rows)
    return np.take_along_axis(values, last_valid_rows, axis=0), missing.sum(axis=1)
