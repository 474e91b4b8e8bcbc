"""Compares the traffic of a sweep's curves at equal error, for each plot of the two by a setting.

The first curve is the reference. Each seed is treated alone, because it picks the workload. A
curve's *front* is its runs that no other run beats in both error and traffic, joined by straight
lines on logarithmic axes. A seed's figure is the mean distance between two fronts, over the range
of errors that both cover (Bjøntegaard's delta rate). The result is the geometric mean of the seeds.

Leaving out a run or a seed would bias the result, so there is then a reason in its place.
"""

import json
import math
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from statistics import fmean
from typing import Any, NamedTuple

import numpy as np

from priomon_core.errors import SettingError
from priomon_results.formatting import (
    PLACEHOLDER,
    Section,
    format_estimate,
    format_number,
)
from priomon_results.measure.catalog import resolve_measure_name
from priomon_results.measure.caveats import WITHOUT_SAVING
from priomon_results.measure.definitions import explain_redefinition, find_redefining
from priomon_results.measure.names import measure_label
from priomon_results.plots.chart import Floats
from priomon_results.plots.spec import scenario_plots
from priomon_results.stats.estimates import estimate_mean
from priomon_results.store import Store
from priomon_results.sweep.table import PointRows, SweepTable, Value

TRAFFIC = "bytes per node"
MIN_SEEDS = 3
# The settings that move a point along its curve. Any other one gives a comparison of its own.
ALONG = re.compile(
    r"(groups\.\w+\.)?metrics\..*|filter.*|gossip\.(?!strategy).*|(sample|alarm)_every|description"
)
NOTE = (
    "Below 1, a curve needs less traffic than its reference for the same error. The interval "
    "covers chance, and not the coarseness of the grid."
)


class EqualError(NamedTuple):
    """A row of the table `equal_error`. It has either the five numbers, or a `reason`.

    `curve` and `reference` are values of the plot's setting `by`, and `settings` has the other
    settings of this comparison as JSON. The `factor` holds from `error_low` to `error_high`.
    """

    plot: str
    measure: str
    curve: str
    reference: str
    settings: str
    factor: float | None = None
    ci95_low: float | None = None
    ci95_high: float | None = None
    error_low: float | None = None
    error_high: float | None = None
    reason: str = ""


class _NoResultError(Exception):
    """Two curves cannot be compared, for the reason in the message."""


def find_equal_errors(table: SweepTable) -> list[EqualError]:
    """Return the comparisons that the plots of a sweep's scenario ask for."""
    results: list[EqualError] = []
    for plot, spec in scenario_plots(table.sweep.parameters).items():
        if spec.by not in table.paths or spec.x in table.paths:
            continue
        try:
            measures = {resolve_measure_name(text, table.measures) for text in (spec.x, spec.y)}
        except SettingError:  # the plot reports that, unless it is one over time
            continue
        error, *others = sorted(measures, key=TRAFFIC.__eq__)
        if others == [TRAFFIC] and re.search(r"\berror\b", error):
            results += _compare_curves(table, plot, error, spec.by)
    return results


def _compare_curves(table: SweepTable, plot: str, error: str, by: str) -> Iterator[EqualError]:
    points = [each for each in table.points() if TRAFFIC in each and not each[TRAFFIC].is_baseline]
    first = next((each[TRAFFIC].axes.get(by) for each in points), None)
    references = [each[TRAFFIC].axes for each in points if each[TRAFFIC].axes.get(by) == first]
    conditions = [
        path
        for path in table.paths
        if not ALONG.fullmatch(path) and len({axes.get(path) for axes in references}) > 1
    ]
    groups: dict[str, dict[Value | None, list[PointRows]]] = defaultdict(lambda: defaultdict(list))
    for point in points:
        axes = point[TRAFFIC].axes
        settings = json.dumps({path: axes.get(path) for path in conditions})
        groups[settings][axes.get(by)].append(point)
    redefining = find_redefining(error, table.varied)
    for settings, curves in groups.items():
        reference = curves.pop(first, [])
        for level, curve in curves.items():
            result = EqualError(
                plot, error, table.label(by, level), table.label(by, first), settings
            )
            try:
                if redefining:
                    raise _NoResultError(explain_redefinition(error, redefining[0]))
                yield result._replace(**_compare(curve, reference, error))
            except _NoResultError as reason:
                yield result._replace(reason=str(reason))


def _compare(
    curve: Sequence[PointRows], reference: Sequence[PointRows], error: str
) -> dict[str, Any]:
    """Return the numbers of an `EqualError`. Raises `_NoResultError`."""
    if not reference:
        raise _NoResultError("the reference has no point with these settings")
    rows = [point[TRAFFIC] for point in (*curve, *reference)]
    for caveat in WITHOUT_SAVING:
        if any(caveat in row.caveats for row in rows):
            raise _NoResultError(f"a run is {caveat.mark}")
    seeds = rows[0].by_seed.keys()
    if any(row.by_seed.keys() != seeds or row.finished < row.runs for row in rows):
        raise _NoResultError("some runs are missing or have failed")
    if len(seeds) < MIN_SEEDS:
        raise _NoResultError(f"it needs at least {MIN_SEEDS} seeds")
    gaps, lows, highs = [], [], []
    for seed in seeds:
        (x, y), (other_x, other_y) = (_find_front(each, error, seed) for each in (curve, reference))
        low, high = max(x[0], other_x[0]), min(x[-1], other_x[-1])
        if low >= high:
            raise _NoResultError(f"the curves share no range of error with seed {seed}")
        knots = np.unique(np.clip([*x, *other_x], low, high))
        gap = np.interp(knots, x, y) - np.interp(knots, other_x, other_y)
        gaps.append(float(np.average(gap[1:] + gap[:-1], weights=np.diff(knots))) / 2)
        lows.append(math.exp(low))
        highs.append(math.exp(high))
    low, mean, high = estimate_mean(gaps)
    return {
        "factor": math.exp(mean),
        "ci95_low": math.exp(low),
        "ci95_high": math.exp(high),
        "error_low": fmean(lows),
        "error_high": fmean(highs),
    }


def _find_front(points: Sequence[PointRows], error: str, seed: int) -> Floats:
    """Return the logarithms of the unbeaten runs' errors, ascending, and of their traffic."""
    runs = [
        [(error in point and point[name].by_seed.get(seed)) or 0 for name in (error, TRAFFIC)]
        for point in points
    ]
    if min(map(min, runs)) <= 0:
        raise _NoResultError("a run has no error or no traffic")
    front: list[list[float]] = []
    for run in sorted(runs):
        if not front or run[1] < front[-1][1]:
            front.append(run)
    return np.log(front).T


def store_equal_errors(store: Store, table: SweepTable) -> list[EqualError]:
    """Replace a sweep's rows of the table `equal_error`, and return them. Raises `StoreError`."""
    results, sweep = find_equal_errors(table), table.sweep.id
    with store.transaction() as connection:
        connection.execute("DELETE FROM equal_error WHERE sweep = ?", [sweep])
        connection.executemany(
            f"INSERT INTO equal_error (sweep, {', '.join(EqualError._fields)})"
            f" VALUES (?{', ?' * len(EqualError._fields)})",
            [(sweep, *each) for each in results],
        )
    return results


def equal_error_columns(results: Sequence[EqualError]) -> dict[str, list[Any]]:
    """Return the results as columns, for export."""
    return {name: [getattr(each, name) for each in results] for name in EqualError._fields}


def equal_error_section(table: SweepTable, results: Sequence[EqualError]) -> Section:
    """Return the results as a table, in which two plots of the same measures share their rows."""
    rows = []
    for each in results:
        factor, errors = f"none: {each.reason}", PLACEHOLDER
        if each.ci95_low and each.ci95_high:
            factor = format_estimate(each.factor, (each.ci95_low, each.ci95_high))
            errors = f"{format_number(each.error_low)} to {format_number(each.error_high)}"
        settings = json.loads(each.settings)
        where = [table.legend(path, value) for path, value in settings.items() if value is not None]
        curve = ", ".join([each.curve, *where])
        rows.append((curve, each.reference, measure_label(each.measure), errors, factor))
    headings = ("curve", "reference", "error", "range", "traffic (times)")
    title = f"Traffic at equal error: means of {table.seeds:,} seeds [95% interval]"
    return Section(title, headings, [*dict.fromkeys(rows)], NOTE, text_columns=3)
