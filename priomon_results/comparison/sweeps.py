"""Compares two sweeps over the same parameter points, and finds significant differences.

Runs are paired by point and seed, because such runs had the same network and workload. Each pair's
difference is relative to the pair's mean, and a paired t test is applied to these differences: once
over all points, and once at each point. A single point has few seeds, so its variance is blended
with the pooled variance of all points. The pooled variance counts only as much as `POOLED_WEIGHT`
seeds, because some points are several times noisier than others.

A comparison makes hundreds of tests, so the p-values are adjusted with Holm's method. If the sweeps
behave alike, the probability of reporting any difference is at most `SIGNIFICANCE_LEVEL`, even
though the measures are correlated. With one seed per point, the variance at a point is unknown, and
every difference is reported.
"""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from statistics import fmean

from priomon_results.comparison.groups import CompareError
from priomon_results.formatting import Findings, Section
from priomon_results.measure.catalog import (
    custom_entries,
    measures_in,
    truth_entries,
    warmup_mismatch_warning,
)
from priomon_results.measure.entry import Summary
from priomon_results.measure.names import measure_label
from priomon_results.stats.significance import SIGNIFICANCE_LEVEL, holm_correction, t_test_p_value
from priomon_results.store import Store
from priomon_results.sweep.store import Sweep, find_sweep, parse_axes
from priomon_results.workload_speed import note_different_speeds

# Tuned on sweeps that differed only in their seeds: a higher weight flags noisy points too often.
POOLED_WEIGHT = 3
MIN_RELATIVE_DIFFERENCE = 1e-9  # smaller differences are rounding errors
ALL_POINTS = "all points"
MAX_LISTED = 20  # the maximum number of per-point differences in the table

# One measure in a pair of runs. None means that the run has no value.
Pair = tuple[float | None, float | None]


@dataclass(frozen=True, slots=True)
class Difference:
    """How one measure differs between two sweeps, at one parameter point or over `ALL_POINTS`.

    The field names are also JSON keys. `a` and `b` are the means of the two sweeps, and `relative`
    is the mean relative difference of the `pairs` of runs. `chance` is the adjusted p-value, or
    None if it is unknown. `never` counts the pairs in which only one run has a value; each such
    pair counts as a difference of 200%.
    """

    measure: str
    point: str
    a: float
    b: float
    pairs: int
    relative: float
    chance: float | None
    never: int

    @property
    def is_significant(self) -> bool:
        """Whether the difference is significant. Without a p-value, any nonzero one counts."""
        if self.chance is None:
            return self.relative != 0
        return self.chance <= SIGNIFICANCE_LEVEL

    def cells(self) -> list[str]:
        """Return the difference as table cells."""
        relative = f"{self.relative * 100:+.3g}%"
        if self.never:
            relative += f" ({self.never} only on one side)"
        if self.chance is None:
            p_value = "unknown"
        elif self.chance < 1e-4:
            p_value = "< 0.01%"
        else:
            p_value = f"{self.chance * 100:.2g}%"
        return [
            measure_label(self.measure),
            self.point,
            f"{self.a:.4g}",
            f"{self.b:.4g}",
            relative,
            p_value,
        ]


@dataclass(frozen=True, slots=True)
class SweepComparison:
    """The result of comparing two sweeps.

    The fields `points` and `runs` count the parameter combinations and runs that both sweeps have.
    `true_differences` has the measures against the true values, which do not decide the verdict.
    """

    a: Sweep
    b: Sweep
    points: int
    runs: int
    differences: Sequence[Difference]
    warning: str = ""
    true_differences: Sequence[Difference] = ()

    @property
    def significant(self) -> list[Difference]:
        """The significant differences that decide the verdict."""
        return [difference for difference in self.differences if difference.is_significant]

    def findings(self) -> Findings:
        """Return the significant differences, largest first, as sentences, tables and JSON."""
        sentences = [
            f"A: {self.a.scenario}, PrioMon {self.a.code_version}",
            f"B: {self.b.scenario}, PrioMon {self.b.code_version}",
            f"the sweeps share {self.points:,} points and {self.runs:,} runs",
        ]
        sentences += note_different_speeds(self.a.parameters, self.b.parameters)
        if self.warning:
            sentences.append(self.warning)
        shown = self.significant + [each for each in self.true_differences if each.is_significant]
        if not shown:
            sentences.append("no measure differs significantly")

        ordered = sorted(shown, key=lambda difference: -abs(difference.relative))
        overall = [difference.cells() for difference in ordered if difference.point == ALL_POINTS]
        by_point = [difference.cells() for difference in ordered if difference.point != ALL_POINTS]
        headings = ("measure", "point", "mean of A", "mean of B", "difference", "p-value")
        title = f"Largest of {len(by_point):,} differences at single points (--json has all)"
        sections = [
            Section("Differences over all points", headings, overall, text_columns=2),
            Section(title, headings, by_point[:MAX_LISTED], text_columns=2),
        ]

        rows = []
        for difference in shown:  # JSON has no NaN
            values = asdict(difference).items()
            rows.append({key: None if value is math.nan else value for key, value in values})
        document = {
            "a": {"scenario": self.a.scenario, "code_version": self.a.code_version},
            "b": {"scenario": self.b.scenario, "code_version": self.b.code_version},
            "points": self.points,
            "runs": self.runs,
            "differences": rows,
        }
        return Findings(sentences, sections, document)


def is_sweep_store(store: Store) -> bool:
    """Return whether a store has sweeps and no individual runs. Raises `StoreError`."""
    return bool(store.query("SELECT 1 FROM sweep WHERE NOT EXISTS (SELECT 1 FROM run) LIMIT 1"))


def compare_sweeps(first: Store, second: Store) -> SweepComparison:
    """Compare the most recently started sweep of each store.

    Raises `CompareError` if they share no runs, `SweepError` or `StoreError`.
    """
    a, b = find_sweep(first), find_sweep(second)
    values_a, values_b = _load_values(first, a.id), _load_values(second, b.id)
    shared = values_a.keys() & values_b.keys()
    if not shared:
        raise CompareError(
            f"{first.path} and {second.path}: the sweeps have no run with the same settings and "
            f"seed (they vary {', '.join(a.units)} and {', '.join(b.units)}); "
            "compare sweeps of the same points"
        )
    pairs: dict[str, dict[str, list[Pair]]] = defaultdict(lambda: defaultdict(list))
    # Skip a measure at a point if no run has a value for it.
    reached = {key[:2] for key in shared if (values_a[key], values_b[key]) != (None, None)}
    for key in values_a:
        if key in shared and key[:2] in reached:
            measure, point, _ = key
            pairs[measure][point].append((values_a[key], values_b[key]))
    summaries = _load_summaries(first, a.id)
    warning = warmup_mismatch_warning(summaries, _load_summaries(second, b.id))
    true = {each.name for summary in summaries for each in measures_in(truth_entries([summary]))}
    true -= {each.name for each in measures_in(custom_entries(summaries))}
    return SweepComparison(
        a,
        b,
        len({key[1] for key in shared}),
        len({key[1:] for key in shared}),
        find_differences({name: points for name, points in pairs.items() if name not in true}),
        warning,
        find_differences({name: points for name, points in pairs.items() if name in true}),
    )


def find_differences(pairs: Mapping[str, Mapping[str, Sequence[Pair]]]) -> list[Difference]:
    """Run paired t-tests on `pairs[measure][point]`, and return Holm-adjusted results.

    The results over all points come before the results at single points.
    """
    differences: list[Difference] = []
    for measure, points in pairs.items():
        differences += _measure_differences(measure, points)
    # A measure that is equal in every pair can never be significant. Counting its tests would only
    # make the correction hide differences in other measures.
    varying = {difference.measure for difference in differences if difference.relative != 0}
    p_values = {}
    for index, difference in enumerate(differences):
        if difference.chance is not None and difference.measure in varying:
            p_values[index] = difference.chance
    for index, adjusted in zip(p_values, holm_correction(list(p_values.values())), strict=True):
        differences[index] = replace(differences[index], chance=adjusted)
    return sorted(differences, key=lambda difference: difference.point != ALL_POINTS)


def _load_values(store: Store, sweep: int) -> dict[tuple[str, str, int], float | None]:
    """Return a sweep's values, keyed by measure, point and seed."""
    rows = store.query(
        "SELECT measure, axes, seed, value FROM point_measure WHERE sweep = ?"
        " ORDER BY number, seed, measure",
        sweep,
    )
    return {
        (measure, json.dumps(parse_axes(axes)), seed): value for measure, axes, seed, value in rows
    }


def _load_summaries(store: Store, sweep: int) -> list[Summary]:
    rows = store.query(
        "SELECT summary FROM point WHERE sweep = ? AND status = 'complete' AND number IS NOT NULL",
        sweep,
    )
    return [json.loads(text) for (text,) in rows]


def _measure_differences(
    measure: str, points: Mapping[str, Sequence[Pair]]
) -> Iterator[Difference]:
    """Yield one measure's difference overall and at each point, with unadjusted p-values."""
    relative = [[_relative_difference(*pair) for pair in pairs] for pairs in points.values()]
    freedom = sum(len(point_differences) - 1 for point_differences in relative)
    pooled_variance = sum(map(_sum_of_squares, relative)) / freedom if freedom else None
    yield _test_difference(
        measure, ALL_POINTS, [pair for pairs in points.values() for pair in pairs], 0, 0.0
    )
    for point, pairs in points.items():
        yield _test_difference(measure, point, pairs, POOLED_WEIGHT, pooled_variance)


def _test_difference(
    measure: str,
    point: str,
    pairs: Sequence[Pair],
    pooled_weight: int,
    pooled_variance: float | None,
) -> Difference:
    """Run a paired t test on the differences between two sweeps.

    The variance is blended with `pooled_variance`, which counts for `pooled_weight` degrees of
    freedom.
    """
    relative = [_relative_difference(*pair) for pair in pairs]
    mean = fmean(relative)
    freedom = len(relative) - 1 + pooled_weight
    chance = None
    if pooled_variance is not None and freedom:
        variance = (_sum_of_squares(relative) + pooled_weight * pooled_variance) / freedom
        if variance > 0:
            standard_error = math.sqrt(variance / len(relative))
            chance = t_test_p_value(mean / standard_error, freedom)
        else:
            # All pairs differ by the same amount, so any difference is certain.
            chance = float(mean == 0)
    a, b = ([value for value in side if value is not None] for side in zip(*pairs, strict=True))
    never = sum(pair.count(None) == 1 for pair in pairs)
    return Difference(
        measure,
        point,
        fmean(a) if a else math.nan,
        fmean(b) if b else math.nan,
        len(pairs),
        mean,
        chance,
        never,
    )


def _relative_difference(a: float | None, b: float | None) -> float:
    """Return `b - a` over their mean magnitude, from -2 to 2. None counts as infinite."""
    if a is None and b is None:
        return 0.0
    if a is None or b is None:
        return 2.0 if b is None else -2.0
    magnitude = (abs(a) + abs(b)) / 2
    relative = (b - a) / magnitude if magnitude else 0.0
    return relative if abs(relative) > MIN_RELATIVE_DIFFERENCE else 0.0


def _sum_of_squares(values: Sequence[float]) -> float:
    """Return the sum of the squared deviations from the mean."""
    mean = fmean(values)
    return sum((value - mean) ** 2 for value in values)
