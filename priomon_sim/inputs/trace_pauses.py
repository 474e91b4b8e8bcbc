"""Keeps a replay from consisting of values that nobody recorded.

A *pause* is a long time between two files of one host. Machines that were recorded together form a
*session*. While no machine of a session has rows, its replay skips the pause. For the rest of a
pause, the host keeps its last values, so that it stays in step with the others of its session.

To know how much of a replay was filled in, `mark_filled` gives each series a last column, which
stays with its row through aligning, rotating and repeating. `remove_marks` reads and removes it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

import numpy as np
from numpy.typing import NDArray

from priomon_results.formatting import format_duration
from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.spill import Rows
from priomon_sim.inputs.trace import Trace
from priomon_sim.inputs.trace_clock import MIN_OVERLAP
from priomon_sim.inputs.trace_rows import MIN_PAUSE_SLOTS

MAX_FILLED_SHARE = 0.25  # of one node's replay; more gets a warning


@dataclass(frozen=True, slots=True)
class _Marked:
    """A series with a further column, which is added to the rows that are asked for."""

    series: Rows
    filled_shares: Rows

    def __len__(self) -> int:
        return len(self.series)

    def __getitem__(self, rows: NDArray[np.intp]) -> Floats:
        return np.column_stack([self.series[rows], self.filled_shares[rows]])


@dataclass(frozen=True, slots=True)
class _Held:
    """A marked series whose rows are at the slots `recorded`, and last until the next one."""

    series: Rows
    recorded: NDArray[np.intp]

    def __len__(self) -> int:
        return int(self.recorded[-1]) + 1

    def __getitem__(self, slots: NDArray[np.intp]) -> Floats:
        rows = self.recorded.searchsorted(slots, side="right") - 1
        values: Floats = self.series[rows]
        values[self.recorded[rows] != slots, -1] = 1
        return values


def mark_filled(trace: Trace) -> Trace:
    """Append a column with the share of each row's values that were filled in."""
    series: list[Rows] = [*map(_Marked, trace.series, trace.filled_shares, strict=True)]
    return replace(trace, series=series, filled_shares=())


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
    if not any(len(_find_pauses(own[:], interval)) for own in trace.times[:count]):
        return trace
    series, times, filled = [*trace.series], [*trace.times], trace.filled
    lengths: list[float] = []  # of the skipped periods
    previous_end = -np.inf
    loaded = [own[:] for own in trace.times[:count]]
    metrics = series[0][np.zeros(1, np.intp)].size - 1
    for session in _find_sessions(loaded, interval):
        recorded = [loaded[machine] for machine in session]
        idle = [*_find_idle_periods(recorded, interval)]
        ends = np.array([end for _, end in idle])
        skipped = np.cumsum([0, *(end - begin - interval for begin, end in idle)])
        lengths += np.diff(skipped).tolist()
        # Sessions must not overlap, or they would be put on one clock.
        delay = max(0.0, previous_end + interval - min(own[0] for own in recorded))
        for machine, own in zip(session, recorded, strict=True):
            moved = own + delay - skipped[np.searchsorted(ends, own, side="right")]
            pauses = _find_pauses(own, interval)
            rows, times[machine] = _fill(series[machine], moved, pauses, interval)
            series[machine] = rows
            filled += (len(rows) - len(own)) * metrics
        previous_end = max(times[machine][-1] for machine in session)
    notes = [*trace.notes]
    if lengths:
        notes.append(
            f"pauses between files were skipped: {len(lengths):,} "
            f"({format_duration(sum(lengths))} in all)"
        )
    return replace(trace, series=series, times=times, filled=filled, notes=notes)


def _find_sessions(times: Sequence[Floats], interval: float) -> Iterator[list[int]]:
    """Yield the longest recording with those that overlap it, and then likewise for the rest."""
    rest = sorted(range(len(times)), key=lambda machine: -len(times[machine]))
    while rest:
        longest = times[rest[0]]
        is_near = {each: _overlap(times[each], longest, interval) >= MIN_OVERLAP for each in rest}
        yield [each for each in rest if is_near[each]]
        rest = [each for each in rest if not is_near[each]]


def _overlap(own: Floats, other: Floats, interval: float) -> float:
    """Return the share of a machine's rows that are within an interval of another's."""
    first, last = other.searchsorted(own - interval, "right"), other.searchsorted(own + interval)
    return np.count_nonzero(first < last) / len(own)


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
    rows: Rows, times: Floats, pauses: NDArray[np.intp], interval: float
) -> tuple[Rows, Floats]:
    """Repeat the row before each pause until the next row. Return the new rows and times."""
    slots = np.ones(len(rows), np.intp)
    slots[pauses] = np.round(np.diff(times)[pauses] / interval)
    filled = _Held(rows, np.cumsum(slots) - slots)
    return filled, np.interp(np.arange(len(filled)), filled.recorded, times)
