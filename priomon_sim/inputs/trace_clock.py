"""Puts recorded machines on one clock, so that rows recorded together are replayed together.

The clock ticks at the times of the machine whose steps are closest to the interval. Each machine
advances by one row per tick, and waits or skips only when its row is too far from the clock. Jitter
therefore costs no rows, and machines with the same times stay as they are.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import median
from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.spill import Rows, Selection
from priomon_sim.inputs.trace import Trace
from priomon_sim.inputs.trace_reading import list_names

# How far a row's time may be from its tick, in intervals: half of the longest step of a slot.
MAX_DISTANCE = 0.75
MIN_OVERLAP = 0.25  # of the shortest recording


def align_machines(trace: Trace, count: int) -> Trace:
    """Put the first `count` machines on one clock, which starts once they all have values.

    A machine whose recording hardly overlaps with the others stays as it is, and gets a note.
    """
    times = trace.times[:count]
    if len(times) < 2:
        return trace
    together = _find_recorded_together(times)
    notes = [*trace.notes]
    if apart := [name for index, name in enumerate(trace.nodes[:count]) if index not in together]:
        notes.append(
            "these machines hardly overlap in time with the others, so each starts at its own "
            f"first row: {list_names(apart, 3)}"
        )
    if not together:
        return replace(trace, notes=notes)

    series = [*trace.series]
    skipped = moved = 0
    ticks = _list_ticks([times[index] for index in sorted(together)], trace.interval)
    for index in together:
        rows = _follow_clock(np.asarray(times[index]), ticks, trace.interval)
        series[index] = Selection(series[index], rows)
        skipped += int(rows[0])
        if not isinstance(rows, range):
            moved += int(np.abs(np.diff(rows) - 1).sum())
    if skipped:
        notes.append(
            f"the replay begins when its machines all have values, which skips {skipped:,} of "
            "their rows (see `workload.align: start`)"
        )
    if moved:
        notes.append(f"rows that were repeated or skipped to keep the machines in step: {moved:,}")
    return replace(trace, series=series, notes=notes, times=(), aligned=together)


def _find_recorded_together(times: Sequence[Rows]) -> set[int]:
    """Return the machines that overlap with the typical period, if they do so with each other."""
    periods = [(own[0], own[-1]) for own in times]
    begins, ends = zip(*periods, strict=True)
    typical = median(begins), median(ends)
    near = {index: period for index, period in enumerate(periods) if _overlap([period, typical])}
    return set(near) if len(near) > 1 and _overlap(near.values()) else set()


def _overlap(periods: Iterable[tuple[float, float]]) -> bool:
    begins, ends = np.array([*periods]).T
    return bool(ends.min() - begins.max() >= MIN_OVERLAP * (ends - begins).min())


def _list_ticks(times: Sequence[Rows], interval: float) -> Floats:
    """Return the clock's ticks, from the latest first row until the last machine has ended."""

    def deviation(own: Rows) -> float:
        return float(abs((own[-1] - own[0]) / max(len(own) - 1, 1) - interval))

    earliest, begin = min(own[0] for own in times), max(own[0] for own in times)
    if begin - earliest < interval:  # the machines differ only in their phase, so all rows count
        begin = (earliest + begin) / 2
    leader = np.asarray(min(times, key=deviation))
    leader = leader[np.abs(leader - begin).argmin() :]
    ticks: Floats = leader + (begin - leader[0])
    end = max(own[-1] for own in times) + interval
    return np.concatenate([ticks, np.arange(ticks[-1] + interval, end, interval)])


def _follow_clock(times: Floats, ticks: Floats, interval: float) -> range | NDArray[np.int32]:
    """Return the index of a machine's row at each tick, until its last row."""
    distance = MAX_DISTANCE * interval
    steady = range(times.searchsorted(ticks[0] - distance), len(times))
    if len(steady) <= len(ticks):
        own, near = times[steady.start :], ticks[: len(steady)]
        if (own >= near - distance).all() and (own <= near + distance).all():
            return steady

    # A machine's lead is its row minus the tick's number. It can change only when its limits do.
    numbers = np.arange(len(ticks), dtype=np.int32)
    lows = times.searchsorted(ticks - distance).astype(np.int32) - numbers
    highs = times.searchsorted(ticks + distance, side="right").astype(np.int32) - 1 - numbers
    changes = np.flatnonzero(np.append(True, (np.diff(lows) != 0) | (np.diff(highs) != 0)))
    limits = zip(lows[changes].data, highs[changes].data, strict=True)
    lead = 0
    leads = np.fromiter(((lead := min(max(lead, low), high)) for low, high in limits), np.int32)
    rows: NDArray[np.int32] = leads.repeat(np.diff(changes, append=len(ticks))) + numbers
    ends = np.flatnonzero(rows == len(times) - 1)
    return rows[: ends[0] + 1] if len(ends) else rows
