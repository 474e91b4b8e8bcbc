"""Tests whether two groups of runs agree, measure by measure, within each measure's tolerance.

Differences are relative to group A. A single live run differs from any one simulation by chance.
If there are several simulations, the tolerance therefore applies to its distance from their range,
and not from their median.
"""

import math
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from priomon_results.comparison.groups import Group
from priomon_results.comparison.tolerances import (
    compared_measures,
    live_resolution,
    processing_delay,
    received_measure,
    with_live_tolerance,
)
from priomon_results.formatting import (
    NO_CHANGES,
    PLACEHOLDER,
    format_estimate,
    format_number,
    with_unit,
)
from priomon_results.measure.entry import Measure, Summary, format_value
from priomon_results.stats.quantiles import (
    Estimate,
    finite_or_none,
    median_interval,
    quartiles,
)
from priomon_results.stats.significance import (
    SIGNIFICANCE_LEVEL,
    required_sample_size,
    welch_p_value,
)

MAX_SUGGESTED_SEEDS = 200


@dataclass(frozen=True, slots=True)
class ComparisonRow:
    """The comparison of one measure between groups A and B.

    `difference` is B's median minus A's, divided by A's median, or None if undefined.
    `intervals` are the confidence intervals of the two medians, or the range of A if B is judged
    by that. `p_value` is None if a group has only one run.

    `inside` is whether the medians are within the tolerance. It is None if the measure has no
    tolerance. It is also None if the difference exceeds the tolerance but is not significant;
    `seeds_needed` then estimates how many seeds per group would give a conclusive result.
    `missing` has each group's text for a missing value. Tables give no percentage for a difference
    below the `resolution` of a live run.
    """

    measure: Measure
    a: Estimate
    b: Estimate
    difference: float | None
    inside: bool | None
    intervals: Sequence[tuple[float, float]]
    p_value: float | None = None
    seeds_needed: int | None = None
    uses_range: bool = False
    missing: tuple[str, str] = ("never", "never")
    resolution: float = 0.0

    @property
    def accepted(self) -> tuple[float, float] | None:
        """The interval in which B's median is inside, or None if the measure has no tolerance."""
        if self.measure.tolerance is None:
            return None
        low, high = self.intervals[0] if self.uses_range else (self.a.median, self.a.median)
        low, high = self.measure.tolerance.widen(low, high)
        return low, min(high, 100.0) if self.measure.tolerance.unit == "points" else high

    @property
    def verdict(self) -> str:
        """The result for this measure in a few words, for display in a table cell."""
        if self.seeds_needed is not None:
            return f"unsure: needs {format_seeds(self.seeds_needed)}"
        return {None: "", True: "inside", False: "OUTSIDE"}[self.inside]

    def is_blurred_by(self, seconds: float) -> bool:
        """Return whether an error of this size exceeds the tolerance of a measure of time."""
        tolerance, value = self.measure.tolerance, self.a.median
        if tolerance is None or self.measure.unit != "s":
            return False
        return not tolerance.accepts(value, value + seconds)

    def is_late_by_at_most(self, seconds: float) -> bool:
        """Return whether B is a time that is outside, and at most this much too long."""
        if self.inside is not False or self.accepted is None or self.measure.unit != "s":
            return False
        return 0 < self.b.median - self.accepted[1] <= seconds

    def cells(self) -> list[str]:
        """Return the row as table cells."""
        difference = PLACEHOLDER
        if 0 < abs(self.b.median - self.a.median) < self.resolution:
            difference = f"under {format_value(self.resolution, self.measure.unit)}"
        elif self.difference is not None:
            difference = f"{self.difference * 100:+.1f}%"
        return [
            with_unit(self.measure.label, self.measure.unit),
            format_estimate(self.a.median, self.intervals[0], self.missing[0]),
            format_estimate(self.b.median, self.intervals[1], self.missing[1]),
            difference,
            self._format_accepted(),
            self.verdict,
        ]

    def _format_accepted(self) -> str:
        """Format the accepted interval, such as "95 to 105 (5%)"."""
        if self.accepted is None:
            return ""
        ends = (self.missing[0] if math.isinf(end) else format_number(end) for end in self.accepted)
        text = " to ".join(dict.fromkeys(ends))
        # The difference is from the median, so a tolerance around the range would contradict it.
        return text if self.uses_range else f"{text} ({self.measure.tolerance})"

    def document(self) -> dict[str, Any]:
        """Return the row as JSON data. Infinite values become null, as JSON has no infinity."""
        tolerance = None
        if self.measure.tolerance is not None:
            tolerance = asdict(self.measure.tolerance)
            for floor in ("min_seconds", "late_seconds", "delay_seconds"):
                if not tolerance[floor]:
                    del tolerance[floor]
        return {
            "measure": self.measure.name,
            "unit": self.measure.unit,
            "a": _estimate_document(self.a, self.intervals[0]),
            "b": _estimate_document(self.b, self.intervals[1]),
            "difference": self.difference,
            "chance": self.p_value,
            "tolerance": tolerance,
            "accepted": self.accepted and [*map(finite_or_none, self.accepted)],
            "inside": self.inside,
            "seeds_needed": self.seeds_needed,
        }


def compare_groups(a: Group, b: Group, strict: bool = False) -> list[ComparisonRow]:
    """Compare the medians of two groups, or a single live run with the range of its simulations.

    With `strict`, reaction time, accuracy and detection time have tolerances too, and so does the
    share of a live run's datagrams that arrived.
    """
    first, second = ([run.summary for run in group] for group in (a, b))
    measures = compared_measures([*first, *second], strict)
    uses_range = is_judged_by_range(a, b)
    if "live" in (a[0].mode, b[0].mode):
        delay = processing_delay([*first, *second])
        measures = [with_live_tolerance(each, uses_range, delay, strict) for each in measures]
        if strict and all(each.get("received_share") is not None for each in [*first, *second]):
            measures.append(received_measure([*first, *second], uses_range))
    rows = [_compare_measure(measure, first, second) for measure in measures]
    return [_judge_by_range(row, first) for row in rows] if uses_range else rows


def _compare_measure(measure: Measure, a: Sequence[Summary], b: Sequence[Summary]) -> ComparisonRow:
    values_a = measure.read_all(a)
    values_b = measure.read_all(b)
    estimate_a = quartiles(values_a)
    estimate_b = quartiles(values_b)
    known_a = [value for value in values_a if value is not None]
    known_b = [value for value in values_b if value is not None]
    p_value = welch_p_value(known_a, known_b)

    missing = measure.describe_missing(a), measure.describe_missing(b)
    if measure.tolerance is None:
        inside = None
    elif NO_CHANGES in missing:  # a group without changes agrees with one that has such a run
        inside = all(any(map(measure.lacks_changes, group)) for group in (a, b))
    else:
        inside = measure.tolerance.accepts(estimate_a.median, estimate_b.median)
    # The t-test ignores runs without a value, so use it only if every run has a value.
    all_known = None not in values_a + values_b
    could_be_noise = all_known and p_value is not None and p_value > SIGNIFICANCE_LEVEL
    seeds_needed = None
    if inside is False and could_be_noise:
        inside = None
        seeds_needed = required_sample_size(known_a, known_b, MAX_SUGGESTED_SEEDS)

    difference = _relative_difference(estimate_a.median, estimate_b.median)
    intervals = [median_interval(values_a), median_interval(values_b)]
    return ComparisonRow(
        measure,
        estimate_a,
        estimate_b,
        difference,
        inside,
        intervals,
        p_value,
        seeds_needed,
        missing=missing,
        resolution=live_resolution(measure, [*a, *b]),
    )


def is_judged_by_range(a: Group, b: Group) -> bool:
    """Return whether B is a single live run, and A has several simulations."""
    return (a[0].mode, b[0].mode) == ("sim", "live") and len(a) > 1 and len(b) == 1


def _judge_by_range(row: ComparisonRow, simulated: Sequence[Summary]) -> ComparisonRow:
    """Apply a row's tolerance to the nearest value in the range of the `simulated` runs."""
    values = [math.inf if value is None else value for value in row.measure.read_all(simulated)]
    low, high, live = min(values), max(values), row.b.median
    tolerance, inside = row.measure.tolerance, row.inside
    if tolerance is not None and NO_CHANGES not in row.missing:
        inside = tolerance.accepts(min(max(live, low), high), live)
    intervals = [(low, high), row.intervals[1]]
    return replace(row, inside=inside, intervals=intervals, uses_range=True)


def _estimate_document(estimate: Estimate, interval: tuple[float, float]) -> dict[str, Any]:
    values = {name: finite_or_none(value) for name, value in estimate._asdict().items()}
    return {**values, "interval": [finite_or_none(end) for end in interval]}


def format_seeds(count: int) -> str:
    """Format the number of seeds that a comparison needs."""
    if count >= MAX_SUGGESTED_SEEDS:
        return f"more than {MAX_SUGGESTED_SEEDS} seeds"
    return f"{count} seeds"


def _relative_difference(a: float, b: float) -> float | None:
    if a == b:
        return 0.0
    if a == 0 or not math.isfinite(a) or not math.isfinite(b):
        return None
    return b / a - 1
