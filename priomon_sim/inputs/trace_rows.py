"""Turns the rows of one recorded machine into a regular time series.

The *interval* is the recording's median time step, and a *slot* is one interval long. Real
recordings jitter, so a step of 0.5 to 1.5 intervals counts as one slot. Missing rows, rows that are
too close together and empty cells are *gaps*. They are either rejected, or filled with the last
value and counted. A long pause between two files is left to trace_pauses.py.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import median
from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.spill import Rows, Spill
from priomon_sim.inputs.trace_store import LINES_PER_FILE, PLACES, MachineRows

HOUR_SECONDS = 3600
DAY_SECONDS = 86_400
MAX_GAP_SLOTS = 10_000  # filling a longer gap would invent most of the series
# All gaps together may have this many slots, and more in proportion to the recording's rows.
MAX_FILLED_SLOTS, MAX_FILLED_SLOTS_PER_ROW = 2_000_000, 10
MIN_PAUSE_SLOTS = 10  # a shorter time between two files is an ordinary gap
NAME_THE_MACHINES = "if a column names the machines, give it as workload.columns.node"
REPEATED_HOUR = "an hour repeats, as local times do when summer time ends"
REPAIR = "repair the recording or set gaps to hold"
USE_UTC = "export the times in UTC, or with an offset such as +01:00"

Gaps = Literal["refuse", "hold"]


class Slots(NamedTuple):
    """A machine's values and recorded time in each slot."""

    values: Rows
    times: Rows
    filled_shares: Rows  # of each slot's values


def find_interval(machines: Iterable[MachineRows]) -> float | None:
    """Return the median step between a machine's rows, or None if none has two rows."""
    counts = Counter[float]()  # few steps are distinct
    for rows in machines:
        steps = _list_steps(rows.times)
        if len(steps) and (steps == steps[0]).all():
            counts[float(steps[0])] += len(steps)
        else:
            distinct, repeats = np.unique(steps, return_counts=True)
            counts.update(dict(zip(distinct.tolist(), repeats.tolist(), strict=True)))
    if not counts:
        return None
    ordered, total = sorted(counts), counts.total()
    ends = np.cumsum([counts[step] for step in ordered])
    middle = ends.searchsorted([(total - 1) // 2, total // 2], side="right")
    return median([ordered[index] for index in middle])


def _list_steps(times: Floats) -> Floats:
    return times[1:] - times[:-1]  # for short arrays, `np.diff` takes several times as long


def sort_rows(rows: MachineRows) -> None:
    """Sort the rows by time."""
    times = rows.times
    order = np.arange(len(times))
    if times[0] > times[-1]:  # rows with equal times are then newest first too
        order = order[::-1]
    rows.keep(order[times[order].argsort(kind="stable")])


def is_end_of_summer_time(before: float, after: float, interval: float) -> bool:
    """Return whether a local time goes back by an hour between two rows, at night."""
    is_night = (after + HOUR_SECONDS) % DAY_SECONDS < 5 * HOUR_SECONDS  # from 23:00 to 4:00
    is_an_hour = abs(before + interval - after - HOUR_SECONDS) <= interval / 2
    return after < before and is_an_hour and is_night


def _check_summer_time(rows: MachineRows) -> None:
    steps = np.diff(rows.times)
    interval = median(steps)  # negative if the newest row is first
    contrary = np.flatnonzero(steps * interval < 0).tolist()
    if len(contrary) == 1 and rows.times.min() > DAY_SECONDS:
        row = contrary[0] + 1
        after, before = sorted(rows.times[row - 1 : row + 1])
        if is_end_of_summer_time(before, after, abs(interval)):
            raise rows.error(row, f"{REPEATED_HOUR}, and sorting would mix the two; {USE_UTC}")


def put_oldest_first(rows: MachineRows) -> None:
    """Reverse the rows if they are sorted newest first.

    Raises `TraceError` if they are not sorted by time in either direction.
    """
    times = rows.times
    if (times[:-1] <= times[1:]).all():
        return
    is_time_of_day = times.max() < DAY_SECONDS and (np.diff(times) < -DAY_SECONDS / 2).any()
    if times[0] > times[-1]:
        rows.keep(np.s_[::-1])
    backward_steps = np.flatnonzero(np.diff(rows.times) < 0)
    if len(backward_steps):
        _check_summer_time(rows)
        index = backward_steps[0]
        advice = "sort each machine's rows by time"
        if is_time_of_day:
            advice = "add a column date if the recording crosses midnight"
        elif len(np.unique(times)) < len(times):
            advice += f", and, {NAME_THE_MACHINES}"
        raise rows.error(
            index + 1, f"the time is earlier than in line {rows.locate(index)[1]}; {advice}"
        )


class Resampler:
    """Gives machines one row per `interval`, and counts what that changes.

    Attributes:
        filled: The values that were filled in.
        skipped: The rows that were too close to the next one.
    """

    def __init__(self, metrics: Sequence[str], interval: float, gaps: Gaps, limit: float) -> None:
        """`limit` is the number of slots that all gaps together may have."""
        self.filled = self.skipped = 0
        self._metrics, self._interval, self._gaps = metrics, interval, gaps
        self._limit = self._room = limit
        self._spill = Spill()

    def resample(self, rows: MachineRows, incomplete: Sequence[int]) -> Slots:
        """Return a machine's slots. The `incomplete` metrics have empty cells to fill.

        Raises `TraceError`.
        """
        empty = self._count_empty_cells(rows, incomplete)
        chosen, times = self._choose_rows(rows)
        count, width = len(times), len(self._metrics)
        kept_times = self._spill.keep([times], count)
        del times

        def list_columns() -> Iterator[Floats]:
            for metric in range(width):
                values = rows.values(metric)
                if metric in incomplete:  # an empty cell gets the previous row's value
                    known = np.where(np.isnan(values), 0, np.arange(len(values)))
                    values = values[np.maximum.accumulate(known, out=known)]
                yield values if chosen is None else values[chosen]

        values = self._spill.keep(list_columns(), count, width)
        if chosen is not None:
            empty = np.where(np.diff(chosen, prepend=-1) == 0, width, empty[chosen])
        filled = int(empty.sum())
        self.filled += filled
        shares = self._spill.keep([empty / width], count) if filled else np.broadcast_to(0.0, count)
        return Slots(values, kept_times, shares)

    def _count_empty_cells(self, rows: MachineRows, metrics: Sequence[int]) -> NDArray[np.integer]:
        counts = np.zeros(len(rows), np.int16)
        first = []
        for metric in metrics:
            is_empty = np.isnan(rows.values(metric))
            counts += is_empty
            first += [(is_empty.argmax(), metric)] if is_empty.any() else []
        if first:
            row, metric = min(first)
            start = f"{self._metrics[metric]} is empty or NaN"
            if self._gaps == "refuse":
                raise rows.error(row, f"{start}, expected a number; {REPAIR}")
            if row == 0:  # incomplete rows at the start remain only if no row is complete
                raise rows.error(
                    row,
                    f"{start}, and no row of this machine has all values; "
                    "remove the column or the machine's rows",
                )
        return counts

    def _choose_rows(self, rows: MachineRows) -> tuple[NDArray[np.intp] | None, Floats]:
        """Return the row of each slot, or None if each row is one slot, and the slots' times."""
        times, interval = rows.times, self._interval
        slots = _list_steps(times) / interval
        is_uneven = (slots < 0.5) | (slots > 1.5)
        if not is_uneven.any():
            return None, times
        if self._gaps == "refuse":
            row = is_uneven.argmax()
            step = slots[row] * interval
            raise rows.error(
                row + 1, f"found a step of {step:g} s, expected {interval:g} s; {REPAIR}"
            )

        first = _find_first_rows(times, slots, interval)
        self.skipped += len(times) - len(first)
        last = np.append(first[1:], len(times)) - 1  # of several rows in one slot, the last wins
        times = times[first]
        slots = _list_steps(times) / interval
        gaps = np.flatnonzero(slots > 1.5)
        ends = first[gaps + 1]
        before, after = rows.load(PLACES)[[ends - 1, ends]] // LINES_PER_FILE
        gaps = gaps[(slots[gaps] <= MIN_PAUSE_SLOTS) | (before == after)]  # the others are pauses
        lengths = self._check_gaps(rows, first[gaps + 1], slots[gaps])
        del first, slots

        # Each missing slot repeats the slot before its gap, and their times divide the gap evenly.
        missing = lengths - 1
        held = np.repeat(gaps, missing)
        numbers = np.arange(1, len(held) + 1) - np.repeat(missing.cumsum() - missing, missing)
        steps = np.repeat((times[gaps + 1] - times[gaps]) / lengths, missing)
        times = np.insert(times, held + 1, times[held] + steps * numbers)
        return np.insert(last, held + 1, last[held]), times

    def _check_gaps(
        self, rows: MachineRows, ends: NDArray[np.intp], slots: Floats
    ) -> NDArray[np.intp]:
        """Return the whole slots of the gaps before the rows `ends`, unless they are too long."""
        if (is_long := slots > MAX_GAP_SLOTS).any():
            seconds = slots[is_long][0] * self._interval
            raise rows.error(
                ends[is_long][0],
                f"found a gap of {seconds:g} s; expected at most {MAX_GAP_SLOTS} samples; "
                "remove the rows on one side of it, or split the file there and replay the folder "
                "of its parts",
            )
        lengths = slots.round().astype(np.intp)
        if (is_beyond := (lengths - 1).cumsum() > self._room).any():
            raise rows.error(
                ends[is_beyond][0],
                f"the gaps up to here add up to more than {self._limit:,} samples of "
                f"{self._interval:g} s, which is the limit; export the data with an even interval",
            )
        self._room -= int((lengths - 1).sum())
        return lengths


def _find_first_rows(times: Floats, slots: Floats, interval: float) -> NDArray[np.intp]:
    """Return the rows that begin a slot. `slots` has the steps between the rows, in intervals."""
    begins = np.ones(len(times), bool)
    start = 0.0
    for row in np.flatnonzero(slots < 0.5):
        if begins[row]:
            start = times[row]
        # A step is measured from the start of the slot, so that short steps add up.
        begins[row + 1] = (times[row + 1] - start) / interval >= 0.5
    return np.flatnonzero(begins)
