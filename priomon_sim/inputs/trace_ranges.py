"""Finds the range of each metric in a recording, and checks that it fits the metric's unit."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.formatting import format_number
from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.trace_columns import RECORDED_COLUMNS
from priomon_sim.inputs.trace_reading import Reading, list_names
from priomon_sim.inputs.trace_store import MachineRows

# The largest plausible percentages. CPU can far exceed 100%, because some tools sum over all cores.
MAX_PERCENT = {"cpu": 100_000.0, "memory": 200.0, "storage": 200.0}


class Ranges(NamedTuple):
    """Arrays by machine and metric. The limits are NaN if all cells are empty."""

    lows: Floats
    highs: Floats
    has_empty_cells: NDArray[np.bool]

    def span(self, metric: int) -> tuple[float, float]:
        """Return a metric's lowest and highest value on all machines."""
        lows, highs = self.lows[:, metric], self.highs[:, metric]
        return float(np.fmin.reduce(lows)), float(np.fmax.reduce(highs))


def find_ranges(machines: Collection[MachineRows], metrics: int) -> Ranges:
    """Return the range of each metric on each machine."""
    columns = (rows.values(metric) for rows in machines for metric in range(metrics))
    found = [(np.fmin.reduce(each), np.fmax.reduce(each), each.min()) for each in columns]
    lows, highs, lows_or_nan = np.array(found).T.reshape(3, len(machines), metrics)
    return Ranges(lows, highs, np.isnan(lows_or_nan))


def check_units(machines: Collection[MachineRows], ranges: Ranges, reading: Reading) -> None:
    """Refuse values that are not in their metric's unit, or may not be. Raises `TraceError`."""
    for index, (metric, given) in enumerate(reading.metrics.items()):
        unit, (low, high) = reading.units[metric], ranges.span(index)
        if unit == "%" and not given.columns and high > MAX_PERCENT.get(metric, np.inf):
            rows = [*machines][np.argmax(ranges.highs[:, index] > MAX_PERCENT[metric])]
            raise rows.error(
                np.argmax(rows.values(index) > MAX_PERCENT[metric]),
                f"{metric} is far above 100%, so it is not a percentage; export it in percent or "
                "together with a column Total, or give its column a scale in workload.columns",
            )
        if given.scale is not None:
            continue
        as_it_is = reading.suggest(metric, scale=1)
        if metric in reading.unknown_units:
            file, column, found = reading.unknown_units[metric]
            reading.refuse(
                file,
                f"the unit {found!r} of the column {column!r} cannot be converted to {unit}; to "
                f"the workload, add {as_it_is}, with the factor that converts it",
            )
        if any(getattr(each[metric], "is_unused_share", False) for each in reading.sources):
            low, high = 100 - high, 100 - low
        if unit == "%" and metric not in reading.percentages and 0 <= low < high <= 1:
            reading.refuse(
                next(iter(machines)).file,
                f"the column of {metric} is never above 1; to the workload, add "
                f"{reading.suggest(metric, scale=100)} if 1 means 100%, or {as_it_is} if it "
                "means 1%",
            )


def describe_columns(ranges: Ranges, reading: Reading) -> Iterator[str]:
    """Yield notes on each metric's source and range, and on the columns that no metric uses."""
    parts = []
    found = {*reading.unused}
    for index, (metric, unit) in enumerate(reading.units.items()):
        source = list_names([*dict.fromkeys(str(each[metric]) for each in reading.sources)])
        found.add(source)
        low, high = map(format_number, ranges.span(index))
        suffix = unit if unit in ("", "%") else f" {unit}"
        parts.append(f"{metric} = {source} ({low} to {high}{suffix})")
    if found != {*RECORDED_COLUMNS.values()}:  # PrioMon's own recordings leave nothing to check
        yield "columns: " + ", ".join(parts)
    if names := [name for name in dict.fromkeys(reading.unused) if name]:
        yield f"unused columns: {list_names(names)}"
