"""Keeps a replay from consisting of values that nobody recorded.

A *pause* is a long time between two files of one host. While no replayed machine has rows, the
replay skips it. For the rest of a pause, the host keeps its last values, so that it stays in step
with the other machines.

To know how much of a replay was filled in, `mark_filled` gives each series a last column, which
stays with its row through aligning, rotating and repeating. `remove_marks` reads and removes it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import NDArray

from priomon_results.formatting import format_duration
from priomon_sim.inputs.trace import Trace
from priomon_sim.inputs.trace_rows import MIN_PAUSE_SLOTS

MAX_FILLED_SHARE = 0.25  # of one node's replay; more gets a warning

Floats = NDArray[np.float64]


def mark_filled(trace: Trace) -> Trace:
    """Append a column with the share of each row's values that were filled in."""
    pairs = zip(trace.series, trace.filled_shares, strict=True)
    return replace(trace, series=[np.column_stack(pair) for pair in pairs], filled_shares=())


def remove_marks(replays: list[Floats]) -> list[str]:
    """Remove the column of `mark_filled` in place, and return a warning if much was filled in."""
    shares = np.array([rows[:, -1].mean() for rows in replays])
    for node, rows in enumerate(replays):
        replays[node] = rows[:, :-1].copy()
    affected = np.count_nonzero(shares > MAX_FILLED_SHARE)
    if not affected:
        return []
    return [
        f"much of the replay is a flat line: on {affected:,} of {len(replays):,} nodes, up to "
        f"{shares.max():.0%} of the values were filled in where the recording has gaps, so the "
        "run overstates the accuracy and understates the traffic"
    ]


def close_pauses(trace: Trace, count: int) -> Trace:
    """Skip or fill the pauses of the first `count` machines of a marked trace."""
    interval = trace.interval
    idle = [*_find_idle_periods(trace.times[:count], interval)]
    ends = np.array([end for _, end in idle])
    skipped = np.cumsum([0, *(end - begin - interval for begin, end in idle)])
    series, times, filled = [*trace.series], [*trace.times], trace.filled
    for machine, own in enumerate(trace.times[:count]):
        moved = own - skipped[np.searchsorted(ends, own, side="right")]
        rows, times[machine] = _fill(series[machine], moved, _find_pauses(own, interval), interval)
        series[machine] = rows
        filled += (len(rows) - len(own)) * (rows.shape[1] - 1)
    notes = [*trace.notes]
    if idle:
        notes.append(
            "pauses between files, in which no replayed machine has rows, were skipped: "
            f"{len(idle):,} ({format_duration(skipped[-1])} in all)"
        )
    return replace(trace, series=series, times=times, filled=filled, notes=notes)


def _find_pauses(times: Floats, interval: float) -> NDArray[np.intp]:
    """Return the index of the last row before each pause."""
    return np.flatnonzero(np.diff(times) / interval > MIN_PAUSE_SLOTS)


def _find_idle_periods(times: Sequence[Floats], interval: float) -> Iterator[tuple[float, float]]:
    """Yield the long periods in which some machine pauses, and none has rows."""
    recordings = sorted(
        (part[0], part[-1], own[-1])
        for own in times
        for part in np.split(own, _find_pauses(own, interval) + 1)
    )
    recorded_until = last_end = -np.inf  # of the machines that have begun
    for begin, end, machine_end in recordings:
        if begin <= last_end and (begin - recorded_until) / interval > MIN_PAUSE_SLOTS:
            yield recorded_until, begin
        recorded_until, last_end = max(recorded_until, end), max(last_end, machine_end)


def _fill(
    rows: Floats, times: Floats, pauses: NDArray[np.intp], interval: float
) -> tuple[Floats, Floats]:
    """Repeat the row before each pause until the next row. Return the new rows and times."""
    slots = np.ones(len(rows), np.intp)
    slots[pauses] = np.round(np.diff(times)[pauses] / interval)
    recorded = np.cumsum(slots) - slots
    filled = np.repeat(rows, slots, axis=0)
    filled[:, -1] = 1
    filled[recorded] = rows
    return filled, np.interp(np.arange(len(filled)), recorded, times)
