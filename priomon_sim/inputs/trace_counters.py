"""Turns a counter, such as the bytes that a machine has sent since it started, into a rate.

A name alone does not show a counter, because InfluxDB's derivative() keeps the name of its field.
Values alone do not either, because a load can rise steadily. So both must agree, and if only one of
them suggests a counter, the user must say which it is.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

import numpy as np

from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.trace_columns import RECORDED_COLUMNS, Formula
from priomon_sim.inputs.trace_influx import VALUE
from priomon_sim.inputs.trace_reading import Reading
from priomon_sim.inputs.trace_store import VALUES, MachineRows

COUNTER_NAME = re.compile(
    r"((?<![a-z])(bytes_(sent|recv)|(read|write|rx|tx)_bytes)|_total)\b(?!/s)", re.IGNORECASE
)
MIN_RISES_PER_FALL = 5  # a counter falls only when it starts again from 0
MAX_BURST = 4  # how many times the largest other step a step across a wrap may be
WRAP = 2.0**32  # the value at which a counter of 32 bits starts again
WRAPS_OFTEN = "has 32 bits and grows by over 2 GB per row"


class _Wrap(NamedTuple):
    """What a metric loses when a counter of 32 bits wraps, and what such counters cannot reach."""

    size: float
    ceiling: float


def convert_counters(machines: Collection[MachineRows], reading: Reading) -> None:
    """Replace the counters among the metrics that are rates. The rows must be oldest first."""
    file = next(iter(machines)).file
    for index, (metric, given) in enumerate(reading.metrics.items()):
        is_counter, doubt = given.counter, ""
        if not (is_counter or (is_counter is None and _may_be_counter(metric, reading))):
            continue
        wrap = _find_wrap(metric, reading)
        rises = _keeps_rising(_load_series(machines, index), wrap)
        wraps_often = not rises and _fills_range(_load_series(machines, index), wrap)
        if is_counter:
            if wraps_often:
                reading.warn(file, f"{metric} {WRAPS_OFTEN}, so its rate may be too low")
        elif wraps_often:
            doubt = f"may be a counter that {WRAPS_OFTEN}"
        elif _has_counter_name(metric, reading):
            is_counter = rises
            doubt = "has a counter's name, but changes too little to tell" if rises is None else ""
        elif rises:
            doubt = "nearly always rises"
        if doubt:
            report = reading.warn if file.is_stored else reading.refuse
            report(file, f"{metric} {doubt}; {_advise(metric, reading)}")
        elif is_counter and False in reading.has_times:
            reading.refuse(file, f"{metric} is a counter, so its rate needs a time column; add one")
        elif is_counter:
            for rows in machines:
                rows.replace(VALUES + index, _find_rates(rows, index, wrap))
            reading.notes.append(f"{metric} is a counter, so its increase per second is replayed")
            if reading.unknown_units.get(metric, [""])[-1] in ("B", "bytes"):
                del reading.unknown_units[metric]


def _may_be_counter(metric: str, reading: Reading) -> bool:
    """Return whether a metric is a rate, and not from the column that PrioMon records it in."""
    sources = {str(each[metric]) for each in reading.sources}
    return reading.units[metric].endswith("/s") and sources != {RECORDED_COLUMNS.get(metric)}


def _has_counter_name(metric: str, reading: Reading) -> bool:
    source = " ".join(str(each[metric]) for each in reading.sources)
    return bool(COUNTER_NAME.search(source.replace(VALUE, " ".join(reading.fields))))


def _advise(metric: str, reading: Reading) -> str:
    formula, names = reading.sources[0][metric], []
    if isinstance(formula, Formula) and formula.scale != 1 and not reading.metrics[metric].scale:
        # That scale is the unit of another program's rates. Named columns do without it.
        names = [name for _, name in formula.columns]
    total = reading.suggest(metric, counter=True, **({"columns": names} if names else {}))
    rate = reading.suggest(metric, counter=False)
    return f"to the workload, add {total} if it is a running total, or {rate} if it is a rate"


def _find_wrap(metric: str, reading: Reading) -> _Wrap:
    given, formula = reading.metrics[metric], reading.sources[0][metric]
    size = WRAP * (given.scale or getattr(formula, "scale", 1))
    return _Wrap(size, size * max(len(given.columns), 2))  # as a sum of two directions


def _list_increases(totals: Floats, wrap: _Wrap, max_share: float = 1) -> Floats:
    """Return the steps between the totals.

    A counter that wraps has risen by a usual amount, and by less than `max_share` of its range.
    """
    steps = np.diff(totals)
    if totals.max(initial=0) < wrap.ceiling:
        limit = min(max_share * wrap.size, MAX_BURST * steps.max(initial=0))
        wrapped = steps - np.floor(steps / wrap.size) * wrap.size  # faster than %
        steps = np.where((steps < 0) & (wrapped < limit), wrapped, steps)
    return steps


def _fills_range(series: Iterable[Floats], wrap: _Wrap) -> bool:
    """Return whether some machine's values are spread over the whole range of 32 bits."""
    return any(
        values.max() < wrap.ceiling
        and np.ptp(values) > wrap.size / 2
        and values.mean() > wrap.size / 4
        for values in series
        if len(values)
    )


def _keeps_rising(series: Iterable[Floats], wrap: _Wrap) -> bool | None:
    """Return whether values rise as a counter does, or None if they hardly change."""
    rises = falls = 0
    is_zero = True  # then both readings agree
    for values in series:
        steps = _list_increases(values, wrap, max_share=0.5)  # or any fall could be a wrap
        rises += int(np.count_nonzero(steps > 0))
        falls += int(np.count_nonzero(steps < 0))
        is_zero &= not values.any()
    if rises >= MIN_RISES_PER_FALL * max(falls, 1):
        return True
    return False if falls or is_zero else None


def _load_series(machines: Collection[MachineRows], index: int) -> Iterator[Floats]:
    """Yield each machine's values of a metric, without the missing ones."""
    for rows in machines:
        values = rows.values(index)
        yield values[np.isfinite(values)]


def _find_rates(rows: MachineRows, index: int, wrap: _Wrap) -> Floats:
    """Return the rate before each row. The first row, and that after a restart, get the next."""
    totals, times = rows.values(index), rows.times
    known = np.flatnonzero(np.isfinite(totals))
    increases, seconds = _list_increases(totals[known], wrap), np.diff(times[known])
    is_valid = (increases >= 0) & (seconds > 0)
    rates = np.full(len(totals), np.nan)
    if is_valid.any():
        following = np.searchsorted(known[1:][is_valid], known).clip(max=is_valid.sum() - 1)
        rates[known] = (increases[is_valid] / seconds[is_valid])[following]
    return rates
