"""The table of a sweep: a row per point and measure, with the median over the seeds; and how much
each setting decides.
"""

from __future__ import annotations

import json
import math
import sys
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.formatting import PLACEHOLDER, Section, format_estimate, short_class_name
from priomon_results.measure.catalog import PRIORITIES
from priomon_results.stats.quantiles import (
    MIN_VALUES_FOR_INTERVAL,
    Estimate,
    finite_or_none,
    interval_name,
    median_interval,
    quartiles,
)
from priomon_results.store import Store
from priomon_results.sweep.store import Sweep, custom_measure_names, find_sweep

Value = float | str | bool
Key = tuple[Value, ...]

# Unless one is chosen.
MAIN_MEASURES = (
    "bytes per node",
    "lag p99",
    "error p99",
    "convergence",
    "alarms in time",
    "99 % hold it dead",
    "saving",
)
PRIORITY_MEASURES = tuple(f"{priority} latency p50" for priority in PRIORITIES)
MAX_LEVELS = 8  # of a setting in an estimate of its weight; more values are put together by rank


@dataclass(frozen=True, slots=True)
class SweepRow:
    """A measure at a point. `axes` are numbers in the sweep's units, or texts; quartiles are None
    where so many never came to it.

    `interval` is that of the median, see `median_interval`.
    """

    point: int
    is_baseline: bool
    axes: Mapping[str, Value]
    measure: str
    unit: str
    seeds: int
    low: float | None
    median: float | None
    high: float | None
    interval: tuple[float, float]

    def __str__(self) -> str:
        return format_estimate(self.median, self.interval)


PointRows = Mapping[str, SweepRow]
"""The rows of a point, by measure."""


@dataclass(frozen=True, slots=True)
class SweepTable:
    """A sweep with all rows of its complete points, in the order of points, then of names of
    measures.
    """

    sweep: Sweep
    rows: Sequence[SweepRow]
    custom: Sequence[str] = ()  # the names of the measures that a user's protocol recorded

    @property
    def paths(self) -> list[str]:
        """The settings that vary, in the order of the sweep."""
        return [*self.sweep.units]

    @property
    def measures(self) -> dict[str, str]:
        """The measures that there are, with their units."""
        return {row.measure: row.unit for row in self.rows}

    @property
    def seeds(self) -> int:
        """How many seeds the points have, as far as they are complete."""
        return max((row.seeds for row in self.rows if not row.is_baseline), default=0)

    def rows_of(self, measure: str) -> list[SweepRow]:
        """The rows of a measure, without baselines."""
        return [row for row in self.rows if row.measure == measure and not row.is_baseline]

    def points(self) -> list[dict[str, SweepRow]]:
        """The figures of each point, baselines last."""
        found: dict[int, dict[str, SweepRow]] = defaultdict(dict)
        for row in self.rows:
            found[row.point][row.measure] = row
        return [*found.values()]

    def levels(self, path: str) -> list[Value]:
        """The values that a setting takes: numbers in their order, then texts as they come."""
        found = dict.fromkeys(
            row.axes[path] for row in self.rows if not row.is_baseline and path in row.axes
        )
        return sorted(found, key=lambda value: (0, value) if is_number(value) else (1, 0.0))

    def label(self, path: str, value: Value | None) -> str:
        """Format a value of a setting.

        A setting that the scenario writes in percent is shown in percent.
        """
        written: Any = self.sweep.parameters
        for key in path.split("."):
            written = written.get(key) if isinstance(written, Mapping) else None
        if isinstance(written, Mapping):
            written = written.get("share")
        if is_number(value) and isinstance(written, str) and written.endswith(" %"):
            return f"{float(value or 0) * 100:.6g}%"
        return format_level(value)

    def dimensions(self) -> list[str]:
        """Settings that vary on their own: of those that always change together, the first one."""
        points = {row.point: row.axes for row in self.rows if not row.is_baseline}.values()
        kept = {path: None for path in self.paths if len(self.levels(path)) > 1}
        for one, other in combinations([*kept], 2):
            pairs = {(axes.get(one), axes.get(other)) for axes in points}
            if one in kept and len(pairs) == len({a for a, _ in pairs}) == len(
                {b for _, b in pairs}
            ):
                kept.pop(other, None)
        return [*kept]


def read_table(store: Store, number: int | None = None) -> SweepTable:
    """The table of the sweep with this id, or of the one begun last.

    Raises `SweepError` and `StoreError`.
    """
    sweep = find_sweep(store, number)
    axes: dict[str, dict[str, Value]] = {}
    rows = []
    values: dict[tuple[int, str], list[float | None]] = defaultdict(list)
    for point, measure, value in store.each(
        "SELECT number, measure, value FROM point_measure WHERE sweep = ?", sweep.id
    ):
        values[point, measure].append(value)
    for point, is_baseline, text, measure, unit, seeds, low, median, high in store.each(
        "SELECT number, is_baseline, axes, measure, unit, seeds, low, median, "
        "high FROM point_table WHERE sweep = ?"
        " ORDER BY number, measure",
        sweep.id,
    ):
        if text not in axes:
            axes[text] = json.loads(text)
        interval = median_interval(values[point, measure])
        names = sys.intern(measure), sys.intern(unit)
        rows.append(
            SweepRow(
                point, bool(is_baseline), axes[text], *names, seeds, low, median, high, interval
            )
        )
    return SweepTable(sweep, rows, custom_measure_names(store, sweep.id))


def read_runs(store: Store, number: int | None = None) -> dict[str, list[Any]]:
    """The complete runs of a sweep by columns: a row per point and seed, with its settings and all
    its measures.
    """
    sweep = find_sweep(store, number)
    found: dict[tuple[int, int], dict[str, Any]] = {}
    for point, is_baseline, text, seed, measure, value in store.each(
        (
            "SELECT number, is_baseline, axes, seed, measure, "
            "value FROM point_measure WHERE sweep = ? ORDER BY number, seed, measure"
        ),
        sweep.id,
    ):
        if (point, seed) not in found:
            axes = json.loads(text)
            settings = {path: axes.get(path) for path in sweep.units}
            found[point, seed] = {
                "point": point,
                "role": "baseline" if is_baseline else "point",
                **settings,
                "seed": seed,
            }
        found[point, seed][measure] = value
    names = dict.fromkeys(name for row in found.values() for name in row)
    return {name: _alike([row.get(name) for row in found.values()]) for name in names}


def _alike(values: list[Any]) -> list[Any]:
    """A column of one type: numbers and texts become texts."""
    mixed = len({is_number(value) for value in values if value is not None}) > 1
    return [str(value) for value in values] if mixed else values


def table_columns(table: SweepTable) -> dict[str, list[Any]]:
    """The table by columns, for files. A setting with numbers and texts becomes text."""
    result: dict[str, list[Any]] = {"point": [row.point for row in table.rows]}
    result["role"] = ["baseline" if row.is_baseline else "point" for row in table.rows]
    for path in table.paths:
        result[path] = _alike([row.axes.get(path) for row in table.rows])
    for name in ("measure", "unit", "seeds", "low", "median", "high"):
        result[name] = [getattr(row, name) for row in table.rows]
    for at, name in enumerate(("ci95_low", "ci95_high")):
        result[name] = [
            finite_or_none(row.interval[at]) if row.seeds >= MIN_VALUES_FOR_INTERVAL else None
            for row in table.rows
        ]
    return result


def is_number(value: object) -> bool:
    """Whether a value can be put on a scale."""
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def format_level(value: Value | None) -> str:
    """A value of a setting, for people."""
    if isinstance(value, str) and value[:1] in "{[":
        return _in_words(json.loads(value))
    return (
        PLACEHOLDER
        if value is None
        else f"{value:,.12g}"
        if is_number(value)
        else short_class_name(str(value))
    )


def _in_words(value: Any) -> str:
    """ "bursts, lasts 2 s" of {"kind": "bursts", "lasts": "2 s"}."""
    if isinstance(value, list):
        return "; ".join(map(_in_words, value)) or "none"
    if isinstance(value, dict):
        return ", ".join(
            _in_words(inner) if name == "kind" else f"{name} {_in_words(inner)}"
            for name, inner in value.items()
        )
    return str(value)


def format_setting(path: str, value: Value, unit: str = "") -> str:
    """A value of a setting in words: "100 nodes", "20% loss", "period 0.5 s"."""
    name = path.removesuffix(".kind").rpartition(".")[2]
    if path == "nodes":
        return f"{value:,} {name}"
    if name == "loss" and is_number(value):
        return f"{float(value) * 100:g}% {name}"
    return f"{name} {format_level(value)} {unit}".rstrip()


def with_unit(name: str, unit: str) -> str:
    """The heading of a setting or a measure."""
    return f"{name} ({unit})" if unit else name


def main_measures(table: SweepTable) -> list[str]:
    """The main measures of a sweep, as far as they vary.

    Errors are in bounds, unless these vary themselves: then they are those of the first such
    metric, in its unit.
    """
    of_metric = next(
        (
            path.split(".")[1]
            for path in table.paths
            if path.startswith("metrics.") and path.endswith(".bound")
        ),
        None,
    )
    names = [
        f"{of_metric}: {measure}" if of_metric and measure == "error p99" else measure
        for measure in MAIN_MEASURES
    ]
    if (
        table.rows_of("critical latency p50")
        or table.rows_of("line utilization")
        or any(path.endswith(".priority") for path in table.paths)
    ):
        names += PRIORITY_MEASURES
    return [
        name
        for name in (*names, *table.custom)
        if len({row.median for row in table.rows_of(name)} - {None}) > 1
    ]


def title_with_seeds(title: str, table: SweepTable) -> str:
    """A title that says what is shown of several seeds."""
    return (
        f"{title}: medians of {table.seeds:,} seeds [{interval_name(table.seeds)}]"
        if table.seeds > 1
        else title
    )


def point_section(table: SweepTable, most: int | None = None) -> Section:
    """The points with the main measures; at most so many of them."""
    measures = main_measures(table) or [name for name in MAIN_MEASURES if table.rows_of(name)]
    points = table.points()
    headings = [with_unit(*setting) for setting in table.sweep.units.items()]
    headings += [with_unit(name, table.measures[name]) for name in measures]
    rows = []
    for figures in points[:most]:
        first = next(iter(figures.values()))
        axes = [
            table.label(path, first.axes.get(path, "baseline" if first.is_baseline else None))
            for path in table.paths
        ]
        rows.append(axes + [str(figures.get(name, PLACEHOLDER)) for name in measures])
    more = len(points) - len(rows)
    note = f"{more:,} more points are in the store: python -m priomon_sim points." if more else ""
    return Section(
        title_with_seeds("Points", table), headings, rows, note, text_columns=len(table.paths)
    )


def group_estimates(rows: Iterable[SweepRow], paths: Sequence[str]) -> dict[Key, Estimate]:
    """Rows of one measure by their values of `paths`: the median in its interval, or where several
    points are alike, in their quartiles.
    """
    members: dict[Key, list[SweepRow]] = defaultdict(list)
    for row in rows:
        if all(path in row.axes for path in paths):
            members[tuple(row.axes[path] for path in paths)].append(row)

    def put_together(alike: Sequence[SweepRow]) -> Estimate:
        if len(alike) > 1:
            return quartiles([row.median for row in alike])
        low, high = alike[0].interval
        return Estimate(low, math.inf if alike[0].median is None else alike[0].median, high)

    return {key: put_together(alike) for key, alike in members.items()}


class Sensitivity(NamedTuple):
    """How much of a measure's variation between points a setting explains (`share`, 0 to 1), and
    the rank correlation of both.

    The correlation is None for settings that are no numbers.
    """

    measure: str
    path: str
    share: float
    correlation: float | None

    def __str__(self) -> str:
        return f"{self.share * 100:.0f} %" + (
            "" if self.correlation is None else f" ({self.correlation:+.2f})"
        )


def sensitivities(table: SweepTable) -> list[Sensitivity]:
    """How much each setting decides each measure: the heaviest first within a measure.

    The share is that of the variance between points which the levels of the setting explain beside
    all other settings, less what as many levels would explain by chance. Points where the measure
    was never reached are left out.
    """
    found = []
    for measure in table.measures:
        rows = [row for row in table.rows_of(measure) if row.median is not None]
        values = np.array([row.median for row in rows], dtype=float)
        if len(rows) >= 3 and np.ptp(values) > 1e-12 * np.abs(values).max():
            settings = {
                path: _levels([row.axes.get(path) for row in rows]) for path in table.dimensions()
            }
            shares = _shares([levels for levels, _ in settings.values()], values)
            order = np.unique(values, return_inverse=True)[1]
            own = [
                Sensitivity(
                    measure,
                    path,
                    share,
                    None
                    if ranks is None or not np.ptp(ranks)
                    else float(np.corrcoef(ranks, order)[0, 1]),
                )
                for (path, (_, ranks)), share in zip(settings.items(), shares, strict=True)
            ]
            found += sorted(own, key=lambda weight: -weight.share)
    return found


def _levels(given: Sequence[Value | None]) -> tuple[NDArray[np.int64], NDArray[np.int64] | None]:
    """The level of a setting at each point, neighbours as one where there are many; and the rank of
    each if it is a number.
    """
    numeric = all(map(is_number, given))
    _, ranks = np.unique(np.array(given, dtype=float if numeric else str), return_inverse=True)
    count = ranks.max() + 1
    return (
        ranks * MAX_LEVELS // count if numeric and count > MAX_LEVELS else ranks,
        ranks if numeric else None,
    )


def _shares(settings: Sequence[NDArray[np.int64]], values: NDArray[np.float64]) -> list[float]:
    """The share of the variance of `values` that each setting explains, given the levels of all at
    each point.

    A setting explains what a sum of effects of all settings fits better than one without it. What
    chance explains is as much for each of its levels as for each degree of freedom that is left.
    """
    columns = [np.eye(levels.max() + 1)[levels][:, 1:] for levels in settings]

    def rest(of: Sequence[NDArray[np.float64]]) -> tuple[float, int]:
        """What a sum of effects leaves unexplained, and its degrees of freedom."""
        model = np.column_stack([np.ones(len(values)), *of])
        effects, _, rank, _ = np.linalg.lstsq(model, values, rcond=None)
        return float(((values - model @ effects) ** 2).sum()), len(values) - int(rank)

    whole = float(((values - values.mean()) ** 2).sum())
    left, spare = rest(columns)
    shares = []
    for index in range(len(columns)):
        without, more = rest([column for other, column in enumerate(columns) if other != index])
        by_chance = (more - spare) * left / spare if spare else 0.0
        shares.append(min(max((without - left - by_chance) / whole, 0.0), 1.0))
    return shares
