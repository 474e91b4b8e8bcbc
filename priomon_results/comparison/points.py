"""Judges two sweeps at each of their points, so that a gain at one cannot hide a loss at another.

A row is one measure at one point, with the values of the runs that have the same seed. Each pair's
difference is relative to the pair's mean, and a paired t test is applied to these differences. A
point has few seeds, so its variance is blended with the pooled variance of all points. That counts
only as much as `POOLED_WEIGHT` seeds, because some points are several times noisier than others.
The p-values of all rows are then adjusted with Holm's method.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from statistics import fmean
from typing import Any, NamedTuple, cast

from priomon_results.comparison.trade import (
    Effect,
    Pairs,
    Side,
    format_change,
    judge_difference,
    misses_differ,
)
from priomon_results.formatting import format_factor, with_finished_runs
from priomon_results.measure.entry import TIME_UNITS, Measure, Missing, format_value
from priomon_results.measure.names import measure_label
from priomon_results.stats.quantiles import finite_or_none
from priomon_results.stats.significance import (
    SIGNIFICANCE_LEVEL,
    holm_correction,
    paired_p_value,
    relative_difference,
    sum_of_squares,
)

# Tuned on sweeps that differed only in their seeds: a higher weight flags noisy points too often.
POOLED_WEIGHT = 3
HEADINGS = ("measure", "point", "mean before", "mean after", "change", "p-value")

RunKey = tuple[str, int]  # a point, and a seed


class Criterion(NamedTuple):
    """A measure to judge, and the smallest ratio of two values that matters.

    `floor` is added to both values first, so that a change from almost nothing is not a huge ratio.
    """

    measure: Measure
    min_ratio: float = 1.0
    floor: float = 0.0


class PointRow(NamedTuple):
    """One measure at one point. Infinity means never, and `effect` is None until it is judged."""

    criterion: Criterion
    point: str
    pairs: Pairs
    effect: Effect | None = None
    p_value: float | None = None
    remark: str = ""

    @property
    def label(self) -> str:
        """The name of the measure."""
        return measure_label(self.criterion.measure.name)

    @property
    def differences(self) -> list[float]:
        """The relative difference of each pair."""
        floor = self.criterion.floor
        return [relative_difference(a + floor, b + floor) for a, b in self.pairs]

    def cells(self, point: str) -> list[str]:
        """Return the row under `HEADINGS`, with a readable name of its `point`."""
        sides, unit = [*zip(*self.pairs, strict=True)], self.criterion.measure.unit
        before, after = map(fmean, sides)
        change = self.remark or format_change(before, after, unit == "%")
        means = [_format_mean(values, unit) for values in sides]
        return [self.label, point, *means, change, format_p_value(self.p_value)]

    def document(self) -> dict[str, Any]:
        """Return the row for JSON."""
        before, after = (finite_or_none(fmean(side)) for side in zip(*self.pairs, strict=True))
        return {
            "measure": self.criterion.measure.name,
            "point": self.point,
            "before": before,
            "after": after,
            "effect": self.effect,
            "chance": self.p_value,
        }


def pair_headlines(before: Side, after: Side) -> Iterator[PointRow]:
    """Yield a row for each headline that differs at a point, and can be compared there."""
    for point, first, second in split_by_point(before, after):
        for headline, a, b, effect, pairs in judge_difference(first, second).shown_rows:
            if not a or not b or effect in ("same", "not comparable"):
                continue
            row = PointRow(Criterion(headline.measure), point, pairs or [(a.median, b.median)])
            if misses_differ(a, b):
                yield row._replace(effect=effect, remark=f"{a.missed:.0%} to {b.missed:.0%} missed")
            elif len(first.keys) == 1:  # there is nothing to test, so the rule of thumb stands
                yield row._replace(effect=effect)
            elif pairs:
                yield row


def judge_points(
    rows: Iterable[PointRow], level: float = SIGNIFICANCE_LEVEL, adjust: bool = True
) -> list[PointRow]:
    """Return the rows with their effects. A difference counts up to the p-value `level`.

    Without `adjust`, each row is tested alone, which only finds candidates for further runs.
    """
    judged = []
    by_measure: dict[str, list[PointRow]] = defaultdict(list)
    for row in rows:
        if row.effect is None and any(row.differences):
            by_measure[row.criterion.measure.name].append(row)
        else:  # equal runs say nothing about the noise at other points
            judged.append(row._replace(effect=row.effect or "same"))
    tested, p_values = [], []
    for group in by_measure.values():
        found = find_p_values([row.differences for row in group])
        tested += group
        p_values += [1.0 if p_value is None else p_value for p_value in found]
    for row, p_value in zip(tested, holm_correction(p_values) if adjust else p_values, strict=True):
        effect = _find_direction(row) if p_value <= level else "may be chance"
        judged.append(row._replace(effect=effect, p_value=p_value))
    return judged


def find_p_values(points: Sequence[Sequence[float]]) -> list[float | None]:
    """Test the relative differences at each point. With one seed per point, nothing is known."""
    if not (freedom := sum(len(differences) - 1 for differences in points)):
        return [None] * len(points)
    pooled_variance = sum(map(sum_of_squares, points)) / freedom
    return [paired_p_value(differences, pooled_variance, POOLED_WEIGHT) for differences in points]


def format_p_value(p_value: float | None) -> str:
    """Format a p-value as a percentage."""
    if p_value is None:
        return "unknown"
    return "< 0.01%" if p_value < 1e-4 else f"{float(f'{p_value * 100:.2g}'):g}%"


def split_by_point(before: Side, after: Side) -> Iterator[tuple[str, Side, Side]]:
    """Yield each point with the runs that both sides have there, in the same order."""
    old, new = (dict(zip(side.keys, side.summaries, strict=True)) for side in (before, after))
    points: dict[str, list[RunKey]] = defaultdict(list)
    for key in cast(Sequence[RunKey], before.keys):
        if key in new:
            points[key[0]].append(key)
    for point, keys in points.items():
        first, second = ([runs[key] for key in keys] for runs in (old, new))
        yield point, Side(before.source, keys, first), Side(after.source, keys, second)


def _find_direction(row: PointRow) -> Effect:
    relative, smallest = fmean(row.differences), relative_difference(1, row.criterion.min_ratio)
    if abs(relative) <= smallest:
        return "same"
    entry = row.criterion.measure.entry
    return "better" if (relative > 0) == bool(entry and entry.higher_is_better) else "worse"


def _format_mean(values: Sequence[float], unit: str) -> str:
    if not (finite := [*filter(math.isfinite, values)]):
        return Missing.NEVER if unit in TIME_UNITS else Missing.NO_VALUE
    text = format_factor(fmean(finite)) if unit == "times" else format_value(fmean(finite), unit)
    return with_finished_runs(text, len(finite), len(values))
