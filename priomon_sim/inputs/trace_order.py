"""Finds the clocks in a table: columns such as `epoch` or `t`, which must not be replayed.

A clock's unit is unknown. So unlike a time column, it only puts the rows in order. Numbers are a
clock only under a clock's name, and dates that are written as text under any name.
"""

import re
from collections.abc import Iterator, Sequence, Set
from functools import reduce
from typing import NamedTuple

import numpy as np

from priomon_results.stats.quantiles import median
from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.csv_file import TraceError
from priomon_sim.inputs.csv_table import CsvTable
from priomon_sim.inputs.trace_reading import Reading
from priomon_sim.inputs.trace_rows import DAY_SECONDS
from priomon_sim.inputs.trace_store import MachineRows, RowSorter, RowStore

CLOCK_WORDS = {
    *("t", "ts", "time", "timestamp", "stamp", "date", "datetime", "epoch", "unix", "unixtime"),
    *("clock", "elapsed", "uptime", "utc", "tick", "ticks", "step", "timestep", "sample", "index"),
    *("ns", "ms", "millis", "milliseconds", "sec", "secs", "second", "seconds"),
    *("minute", "minutes", "hour", "hours", "day", "days"),
}
ROW_NUMBER_WORDS = {"index", "sample", "step"}
QUALIFIERS = {"s", "us", "min", "h", "start", "end", "local", "relative", "since", "in"}
MIN_UNIX_SECONDS = 1e9
MIN_FORWARD_SHARE = 0.8  # of the steps of a clock that sometimes starts over
MIN_EVEN_SHARE = 0.8  # of the steps of a clock that sometimes misses a row
MAX_JITTER = 0.1  # of a step that counts as even
YEAR_OR_TIME = re.compile(r"(19|20)\d\d|\d:\d\d|\d/\d+/\d\d")
TEMPERATURE_NAME = re.compile(r"T|[Tt]\W*(\N{DEGREE SIGN}|deg)C\W*")


class Clock(NamedTuple):
    """A column that tells the order of the rows."""

    column: int
    machines: Sequence[MachineRows]
    """Each machine's times, or none if the clock starts over, so that sorting would mix rows."""


def has_clock_name(table: CsvTable, index: int) -> bool:
    """Return whether a column has a name such as `ts`, `Elapsed (s)` or `start_time`."""
    words = {*table.keys[index].split("_")} - QUALIFIERS
    return bool(words) and words <= CLOCK_WORDS


def find_clocks(
    table: CsvTable, used: Set[int | None], node: int | None, reading: Reading
) -> Iterator[Clock]:
    """Yield the clocks among the columns that are not `used`. The column `node` names machines."""
    candidates = {
        index: parsed
        for index in range(len(table.names))
        if index not in used and (has_clock_name(table, index) or _has_clear_dates(table, index))
        if (parsed := _parse_times(table, index, node, reading))
    }
    has_days = any(
        table.has_dates(index) and machines[0].times[0] >= DAY_SECONDS
        for index, machines in candidates.items()
    )
    for index, machines in candidates.items():
        name, has_dates = table.names[index], table.has_dates(index)
        rises = sum(np.count_nonzero(np.diff(rows.times) > 0) for rows in machines)
        falls = sum(np.count_nonzero(np.diff(rows.times) < 0) for rows in machines)
        only_falls = falls and not rises
        if not has_clock_name(table, index) and not (has_days and (rises or falls)):
            if only_falls and False in reading.has_times:  # without a day, 00:05:00 can be either
                reading.refuse(
                    table.file,
                    f"the falling column {name!r} can be a countdown or the time; remove it, or "
                    "if it is the time, name it as workload.columns.time",
                )
        elif only_falls and _is_temperature(table, index, machines):
            reading.notes.append(
                f"the falling column {name!r} was taken for a temperature, so it does not order "
                "the rows (if it is the time, name it in workload.columns)"
            )
        elif all(_can_sort(rows.times, has_dates) for rows in machines):
            yield Clock(index, machines)
        elif has_dates or (rises and rises / (rises + falls) >= MIN_FORWARD_SHARE):
            yield Clock(index, ())


def rank_clock(table: CsvTable, clock: Clock) -> tuple[float, ...]:
    """Return a key that is highest for the clock that should order the rows.

    A Unix time comes first, and a row's number last. Other clocks may be the parts of one time,
    such as `sec` and `ms`, of which the leftmost is the most significant. Dates under other names
    may be deadlines, so they come after those, starting with the one that changes most often.
    """
    if not clock.machines:
        return ()
    latest = max(MIN_UNIX_SECONDS, *(rows.times.max() for rows in clock.machines))
    is_unix_time, is_named = latest > MIN_UNIX_SECONDS, has_clock_name(table, clock.column)
    is_time = table.keys[clock.column] not in ROW_NUMBER_WORDS
    times = (rows.times for rows in clock.machines)
    detail = latest if is_named else len(reduce(np.union1d, times, np.empty(0)))
    return is_named and is_unix_time, is_time, is_named, is_unix_time, detail, -clock.column


def _has_clear_dates(table: CsvTable, index: int) -> bool:
    """Return whether a column has dates that cannot be something else, such as versions."""
    _, cells = table.first_row
    return bool(YEAR_OR_TIME.search(cells[index])) and table.has_dates(index)


def _parse_times(
    table: CsvTable, index: int, node: int | None, reading: Reading
) -> list[MachineRows]:
    """Return a column's times by machine, or none if some cell has no time."""
    sorter = RowSorter(RowStore(0), table.file, has_hosts=False)
    try:
        for block in table.blocks([index], node):
            times = table.parse_times(block, table.names[index], index)
            names = [""] * len(times) if node is None else block.column(node)
            sorter.add(sorter.number_all(names), np.array([block.lines, times]))
    except TraceError as error:
        if table.has_dates(index) and False in reading.has_times:
            cause = str(error).removeprefix(f"{table.file.path}:")
            reading.warn(table.file, f"some dates cannot order the rows (line {cause})")
        return []
    return [*sorter.finish().values()]


def _is_temperature(table: CsvTable, index: int, machines: Sequence[MachineRows]) -> bool:
    """Return whether a column is named like a temperature, and its steps are uneven."""
    is_named = TEMPERATURE_NAME.fullmatch(table.names[index])
    if not is_named or table.has_dates(index) or machines[0].times[0] > MIN_UNIX_SECONDS:
        return False
    steps = np.concatenate([np.diff(rows.times) for rows in machines])
    changes = np.flatnonzero(steps)  # a coarse clock has several rows per value
    per_row = steps[changes] / np.diff(changes, prepend=-1)
    is_even = np.isclose(per_row, median(per_row), rtol=MAX_JITTER)
    return bool(is_even.mean() < MIN_EVEN_SHARE)


def _can_sort(times: Floats, has_dates: bool) -> bool:
    """Return whether values are times in any order, of a clock that does not start over."""
    steps = np.diff(times)
    if len(steps) > 1 and np.count_nonzero(steps) == 1 and steps.min() < -1:
        return bool(times.min() > MIN_UNIX_SECONDS)  # 23, 23, 0, 0 is midnight, not newest first
    if (steps >= 0).all() or (steps <= 0).all():
        return len(times) == 1 or bool(steps.any())
    gaps = np.diff(np.sort(times))
    if not gaps.all():
        return False
    if times.min() > MIN_UNIX_SECONDS and not has_dates:  # dates repeat when summer time ends
        return True
    wraps_around = (steps < 0).sum() == 1 and times[-1] < times[0]  # as hours do at midnight
    return bool(gaps.max() < 1.5 * gaps.min() and not wraps_around)
