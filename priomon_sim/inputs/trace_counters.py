"""Turns a counter, such as the bytes that a machine has sent since it started, into a rate.

A name alone does not show a counter, because InfluxDB's derivative() keeps the name of its field.
Values alone do not either, because a load can rise steadily. So both must agree, and if
the values show nothing, the user must say which it is.
"""

from __future__ import annotations

import re
from collections.abc import Collection

import numpy as np

from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.trace_influx import VALUE
from priomon_sim.inputs.trace_reading import Reading
from priomon_sim.inputs.trace_store import VALUES, MachineRows

COUNTER_NAME = re.compile(
    r"((?<![a-z])(bytes_(sent|recv)|(read|write|rx|tx)_bytes)|_total)\b(?!/s)", re.IGNORECASE
)
MIN_RISES_PER_FALL = 5  # a counter falls only when it starts again from 0


def convert_counters(machines: Collection[MachineRows], reading: Reading) -> None:
    """Replace the counters among the metrics that are rates. The rows must be oldest first."""
    file = next(iter(machines)).file
    for index, (metric, given) in enumerate(reading.metrics.items()):
        is_counter = given.counter
        if is_counter is None:
            is_counter = _has_counter_name(metric, reading) and _keeps_rising(machines, index)
        if is_counter is None:
            total, rate = (reading.suggest(metric, "counter", each) for each in ("true", "false"))
            reading.refuse(
                file,
                f"{metric} has a counter's name, but changes too little to tell; to the workload, "
                f"add {total} if it is a running total, or {rate} if it is a rate",
            )
        elif is_counter and False in reading.has_times:
            reading.refuse(file, f"{metric} is a counter, so its rate needs a time column; add one")
        elif is_counter:
            for rows in machines:
                rows.replace(VALUES + index, _find_rates(rows, index))
            reading.notes.append(f"{metric} is a counter, so its increase per second is replayed")
            if reading.unknown_units.get(metric, [""])[-1] in ("B", "bytes"):
                del reading.unknown_units[metric]


def _has_counter_name(metric: str, reading: Reading) -> bool:
    source = " ".join(str(each[metric]) for each in reading.sources)
    is_named = COUNTER_NAME.search(source.replace(VALUE, " ".join(reading.fields)))
    return bool(is_named) and reading.units[metric].endswith("/s")


def _keeps_rising(machines: Collection[MachineRows], index: int) -> bool | None:
    """Return whether values rise as a counter does, or None if they hardly change."""
    rises = falls = 0
    is_zero = True  # then both readings agree
    for rows in machines:
        values = rows.values(index)
        values = values[np.isfinite(values)]
        rises += int(np.count_nonzero(values[1:] > values[:-1]))
        falls += int(np.count_nonzero(values[1:] < values[:-1]))
        is_zero &= not values.any()
    if rises >= MIN_RISES_PER_FALL * max(falls, 1):
        return True
    return False if falls or is_zero else None


def _find_rates(rows: MachineRows, index: int) -> Floats:
    """Return the rate before each row. The first row, and that after a restart, get the next."""
    totals, times = rows.values(index), rows.times
    known = np.flatnonzero(np.isfinite(totals))
    increases, seconds = np.diff(totals[known]), np.diff(times[known])
    is_valid = (increases >= 0) & (seconds > 0)
    rates = np.full(len(totals), np.nan)
    if is_valid.any():
        following = np.searchsorted(known[1:][is_valid], known).clip(max=is_valid.sum() - 1)
        rates[known] = (increases[is_valid] / seconds[is_valid])[following]
    return rates
