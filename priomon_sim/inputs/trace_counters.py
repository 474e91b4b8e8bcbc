"""Turns a counter, such as the bytes that a machine has sent since it started, into a rate.

A name alone does not show a counter, because InfluxDB's derivative() keeps the name of its field.
Values alone do not either, because a load can rise steadily. So both must agree.
"""

from __future__ import annotations

import re
from array import array
from collections.abc import Collection

import numpy as np

from priomon_sim.inputs.trace_influx import VALUE
from priomon_sim.inputs.trace_reading import Reading
from priomon_sim.inputs.trace_rows import MachineRows

COUNTER_NAME = re.compile(
    r"\b(bytes_(sent|recv)|(read|write|rx|tx)_bytes)\b|_total\b", re.IGNORECASE
)
MIN_RISES_PER_FALL = 5  # a counter falls only when it starts again from 0


def convert_counters(machines: Collection[MachineRows], reading: Reading) -> None:
    """Replace the counters among the metrics that are rates. The rows must be oldest first."""
    for index, (metric, unit) in enumerate(reading.units.items()):
        source = " ".join(str(each[metric]) for each in reading.sources)
        is_named = COUNTER_NAME.search(source.replace(VALUE, " ".join(reading.fields)))
        if not (is_named and unit.endswith("/s") and _keeps_rising(machines, index)):
            continue
        if False in reading.has_times:
            text = f"{metric} is a counter, but is replayed as a rate; add a time column"
            reading.warn(next(iter(machines)).files[0], text)
            continue
        for rows in machines:
            rows.values[index] = array("d", _find_rates(rows, index))
        reading.notes.append(f"{metric} is a counter, so its increase per second is replayed")


def _keeps_rising(machines: Collection[MachineRows], index: int) -> bool:
    columns = (np.array(rows.values[index]) for rows in machines)
    steps = np.concatenate([np.diff(column[np.isfinite(column)]) for column in columns])
    return bool((steps > 0).sum() >= MIN_RISES_PER_FALL * max((steps < 0).sum(), 1))


def _find_rates(rows: MachineRows, index: int) -> list[float]:
    """Return the rate before each row. The first row, and that after a restart, get the next."""
    totals, times = np.array(rows.values[index]), np.array(rows.times)
    known = np.flatnonzero(np.isfinite(totals))
    increases, seconds = np.diff(totals[known]), np.diff(times[known])
    is_valid = (increases >= 0) & (seconds > 0)
    rates = np.full(len(totals), np.nan)
    if is_valid.any():
        following = np.searchsorted(known[1:][is_valid], known).clip(max=is_valid.sum() - 1)
        rates[known] = (increases[is_valid] / seconds[is_valid])[following]
    return list(rates)
