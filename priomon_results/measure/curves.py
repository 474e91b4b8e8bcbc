"""Extracts the time series and distributions of a run from its tables.

A sweep stores these curves instead of the tables, and runs and sweeps plot them in the same way.
"""

from collections.abc import Callable, Iterator
from typing import Literal, NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.measure.entry import Summary
from priomon_results.schema import Rows

CURVE_TABLES = ("sample", "distribution", "custom_sample", "custom_distribution")
CURVE_MEASURES = ("lag", "age")  # of the table `distribution`, whose rows start with these
type TableReader = Callable[[str], Rows]


class MeasureCurve(NamedTuple):
    """The points of one measure in one run, in ascending order of `x`.

    | `kind`       | `x`      | `y`                                 |
    | series       | time (s) | the value, or the mean of the probe |
    | counter      | time (s) | the total so far                    |
    | distribution | a value  | its count or weight                 |
    """

    kind: Literal["series", "counter", "distribution"]
    measure: str
    unit: str
    x: NDArray[np.float64]
    y: NDArray[np.float64]


def all_curves(summary: Summary, read: TableReader) -> list[MeasureCurve]:
    """Return the curves of the custom and built-in measures. `read` returns a run's table."""
    custom = custom_curves(summary, read)
    taken = {curve.measure for curve in custom}
    built_in = [*_built_in_series(read("sample")), *_built_in_distributions(read("distribution"))]
    return custom + [curve for curve in built_in if len(curve.x) and curve.measure not in taken]


def custom_curves(summary: Summary, read: TableReader) -> list[MeasureCurve]:
    """Return a time series for each custom measure, and each custom distribution."""
    curves = []
    for name, details in summary.get("custom_measures", {}).items():
        unit = details["unit"]
        rows = _rows_of(name, read("custom_sample"))
        if details["kind"] == "counter":
            probes = np.union1d([0.0], read("sample")["t"])
            totals = np.concatenate([[0.0], rows["total"].cumsum()])
            totals = totals[np.searchsorted(rows["t"], probes, side="right")]
            curves.append(MeasureCurve("counter", name, unit, probes, totals))
        else:
            means = rows["total"] / rows["count"]
            curves.append(MeasureCurve("series", name, unit, rows["t"], means))
        if details["kind"] == "distribution":
            rows = _rows_of(name, read("custom_distribution"))
            curves.append(MeasureCurve("distribution", name, unit, rows["value"], rows["count"]))
    return [curve for curve in curves if len(curve.x)]


def _built_in_series(samples: Rows) -> Iterator[MeasureCurve]:
    times = samples["t"]
    node_seconds = np.diff(times, prepend=0.0) * samples["live"]
    node_seconds[node_seconds == 0] = np.nan
    for name, unit, values in (
        ("running nodes", "", samples["live"]),
        ("bytes per node", "B/s", np.diff(samples["bytes_sent"], prepend=0) / node_seconds),
        ("messages per node", "/s", np.diff(samples["messages_sent"], prepend=0) / node_seconds),
        ("coverage", "%", 100 * samples["coverage"]),
        ("lag p50", "s", samples["lag_p50"]),
        ("lag p99", "s", samples["lag_p99"]),
    ):
        known = np.isfinite(values)
        yield MeasureCurve("series", name, unit, times[known], values[known])


def _built_in_distributions(bins: Rows) -> Iterator[MeasureCurve]:
    for name in CURVE_MEASURES:
        rows = _rows_of(name, bins)
        # The bins are 2% wide, so more digits would only take space in a sweep's database.
        values = np.array([float(f"{edge:.3g}") for edge in rows["high"].tolist()])
        yield MeasureCurve("distribution", name, "s", values, rows["count"])


def _rows_of(measure: str, rows: Rows) -> Rows:
    chosen = rows["measure"] == measure
    return {name: column[chosen] for name, column in rows.items()}
