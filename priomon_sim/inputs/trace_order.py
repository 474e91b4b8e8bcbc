"""Finds the clocks in a table: columns such as `epoch` or `t`, which must not be replayed.

A clock's unit is unknown. So unlike a time column, it only puts the rows in order.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_sim.inputs.csv_table import CsvTable, TraceError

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

Times = NDArray[np.float64]


class Clock(NamedTuple):
    """A column with a clock's name and values."""

    column: int
    times: dict[int, float] | None
    """The time of each line, or None if the clock starts over, so that sorting would mix rows."""


def has_clock_name(table: CsvTable, index: int) -> bool:
    """Return whether a column has a name such as `ts`, `Elapsed (s)` or `start_time`."""
    words = {*table.keys[index].split("_")} - QUALIFIERS
    return bool(words) and words <= CLOCK_WORDS


def find_clocks(table: CsvTable, used: Set[int | None], node: int | None) -> Iterator[Clock]:
    """Yield the clocks among the columns that are not `used`. The column `node` names machines."""
    for index in range(len(table.names)):
        if index in used or not has_clock_name(table, index):
            continue
        times: dict[int, float] = {}
        by_machine: dict[str, list[float]] = {}
        try:
            for line, cells in table.rows():
                times[line] = table.parse_time(line, "", index, cells[index])
                by_machine.setdefault("" if node is None else cells[node], []).append(times[line])
        except TraceError:
            continue
        series = [np.array(each) for each in by_machine.values()]
        has_dates = table.has_dates(index)
        if all(_can_sort(each, has_dates) for each in series):
            yield Clock(index, times)
        elif has_dates or _mostly_advances(series):
            yield Clock(index, None)


def rank_clock(table: CsvTable, clock: Clock) -> tuple[float, ...]:
    """Return a key that is highest for the clock that should order the rows.

    A Unix time comes first, and a row's number last. Other clocks may be the parts of one time,
    such as `sec` and `ms`, of which the leftmost is the most significant.
    """
    if not clock.times:
        return ()
    is_time = table.keys[clock.column] not in ROW_NUMBER_WORDS
    return max(MIN_UNIX_SECONDS, *clock.times.values()), is_time, -clock.column


def _can_sort(times: Times, has_dates: bool) -> bool:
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


def _mostly_advances(series: Iterable[Times]) -> bool:
    steps = np.concatenate([np.diff(times) for times in series])
    return bool(steps.any() and (steps[steps != 0] > 0).mean() >= MIN_FORWARD_SHARE)
