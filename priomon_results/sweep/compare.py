"""Two sweeps of the same points side by side: which measures differ by more than chance explains,
and at which points.

Runs are paired by point and seed, since both met the same network and workload. A difference is
relative to the mean of the pair. Student's t test says whether chance explains the mean of several
differences. Over all points, the noise is the spread of all differences. At one point there are few
seeds, so the noise of all points is taken into account as well; but only with the weight of
`POOLED_WEIGHT` seeds, because some points are several times noisier than others.

A comparison has hundreds of such lines, so their chances are corrected for that by Holm's method:
where two sweeps behave alike, the chance that any line says otherwise is at most
`SIGNIFICANCE_LEVEL`. Holm's method needs no independence, and measures do depend on each other.
With one seed per point the noise there is unknown, and every difference is shown.
"""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from statistics import fmean

from priomon_results.compare import SIGNIFICANCE_LEVEL, CompareError, t_test_p_value
from priomon_results.formatting import Findings, Section
from priomon_results.measure.catalog import Summary, warmup_mismatch_warning
from priomon_results.store import Store
from priomon_results.sweep.store import Sweep, find_sweep

# With more, noisy points are reported too often: tried on runs that differed in their luck alone.
POOLED_WEIGHT = 3
MIN_RELATIVE_DIFFERENCE = 1e-9  # relative differences below are rounding
ALL_POINTS = "all points"
MAX_LISTED = 20  # differences at single points, on the screen

# What a run came to on either side; None for what was never reached.
Pair = tuple[float | None, float | None]


@dataclass(frozen=True, slots=True)
class Difference:
    """How a measure differs at a point (or at all of them): means of both sides, and the mean
    relative difference of `pairs` runs.

    `chance` is how likely any line of the comparison would stand out as much by chance alone, None
    if that is unknown. `never` counts runs that came to a value on one side only; they differ by
    200 %, as from an infinite value.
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
        """Whether it is more than chance explains."""
        return self.relative != 0 if self.chance is None else self.chance <= SIGNIFICANCE_LEVEL


@dataclass(frozen=True, slots=True)
class SweepComparison:
    """Both sweeps, the number of points and runs they share, and all differences: of the whole
    first, then point by point.
    """

    a: Sweep
    b: Sweep
    points: int
    runs: int
    differences: Sequence[Difference]
    warning: str = ""
    """What readers must know of both."""

    @property
    def significant(self) -> list[Difference]:
        """What differs by more than chance explains."""
        return [one for one in self.differences if one.is_significant]

    def findings(self) -> Findings:
        """These differences, over all points and at single ones, the largest first.

        JSON knows no infinity.
        """
        sides = {
            key: {"scenario": one.scenario, "code_version": one.code_version}
            for key, one in (("a", self.a), ("b", self.b))
        }
        sentences = [
            f"{key.upper()}: {side['scenario']}, PrioMon {side['code_version']}"
            for key, side in sides.items()
        ]
        sentences.append(f"{self.points:,} points and {self.runs:,} runs are in both")
        if self.warning:
            sentences.append(self.warning)
        if not self.significant:
            sentences.append("no measure differs by more than chance explains")
        whole: list[list[str]] = []
        single: list[list[str]] = []
        for one in sorted(self.significant, key=lambda one: -abs(one.relative)):
            chance = (
                "unknown"
                if one.chance is None
                else "< 0.01 %"
                if one.chance < 1e-4
                else f"{one.chance * 100:.2g} %"
            )
            relative = f"{one.relative * 100:+.3g} %" + (
                f" ({one.never} only on one side)" if one.never else ""
            )
            cells = [one.measure, one.point, f"{one.a:.4g}", f"{one.b:.4g}", relative, chance]
            (whole if one.point == ALL_POINTS else single).append(cells)
        headings = ("measure", "point", "mean of A", "mean of B", "difference", "by chance")
        title = f"The largest differences at single points, of {len(single):,} (--json has all)"
        sections = [
            Section("Differences over all points", headings, whole, text_columns=2),
            Section(title, headings, single[:MAX_LISTED], text_columns=2),
        ]
        rows = [
            {key: None if value is math.nan else value for key, value in asdict(one).items()}
            for one in self.significant
        ]
        return Findings(
            sentences,
            sections,
            {**sides, "points": self.points, "runs": self.runs, "differences": rows},
        )


def is_sweep_store(store: Store) -> bool:
    """Whether a store is that of a sweep; one of runs may have a sweep beside them.

    Raises `StoreError`.
    """
    return bool(store.query("SELECT 1 FROM sweep WHERE NOT EXISTS (SELECT 1 FROM run) LIMIT 1"))


def compare_sweeps(first: Store, second: Store) -> SweepComparison:
    """Compare the sweeps that were begun last in two stores.

    Raises `CompareError` if they share no runs, `SweepError`, `StoreError`.
    """
    a, b = find_sweep(first), find_sweep(second)
    ours, theirs = _values(first, a.id), _values(second, b.id)
    shared = ours.keys() & theirs.keys()
    if not shared:
        raise CompareError(
            f"{first.path} and {second.path}: the sweeps share no point and seed (they vary "
            f"{', '.join(a.units)} and {', '.join(b.units)});"
            " compare sweeps of the same points"
        )
    pairs: dict[str, dict[str, list[Pair]]] = defaultdict(lambda: defaultdict(list))
    reached = {key[:2] for key in shared if (ours[key], theirs[key]) != (None, None)}
    for key in ours:
        if key in shared and key[:2] in reached:
            measure, point, _ = key
            pairs[measure][point].append((ours[key], theirs[key]))
    beware = warmup_mismatch_warning(_summaries(first, a.id), _summaries(second, b.id))
    return SweepComparison(
        a,
        b,
        len({key[1] for key in shared}),
        len({key[1:] for key in shared}),
        find_differences(pairs),
        beware,
    )


def find_differences(pairs: Mapping[str, Mapping[str, Sequence[Pair]]]) -> list[Difference]:
    """All lines of a comparison, given what runs came to on both sides, by measure and point: those
    over all points come first.
    """
    lines = [line for measure, points in pairs.items() for line in _of_measure(measure, points)]
    # A measure that is equal in every pair of runs can never stand out. Counting it would only hide
    # differences in the others.
    varying = {line.measure for line in lines if line.relative != 0}
    tested = {
        index: line.chance
        for index, line in enumerate(lines)
        if line.chance is not None and line.measure in varying
    }
    corrected = list(lines)
    for index, chance in zip(tested, holm_correction(list(tested.values())), strict=True):
        corrected[index] = replace(lines[index], chance=chance)
    return sorted(corrected, key=lambda line: line.point != ALL_POINTS)


def _values(store: Store, sweep: int) -> dict[tuple[str, str, int], float | None]:
    """By measure, axes and seed."""
    rows = store.query(
        (
            "SELECT measure, axes, seed, value FROM point_measure WHERE sweep = ? ORDER BY "
            "number, seed, measure"
        ),
        sweep,
    )
    return {(measure, axes, seed): value for measure, axes, seed, value in rows}


def _summaries(store: Store, sweep: int) -> list[Summary]:
    rows = store.query(
        "SELECT summary FROM point WHERE sweep = ? AND status = 'complete' AND number IS NOT NULL",
        sweep,
    )
    return [json.loads(text) for (text,) in rows]


def _of_measure(measure: str, points: Mapping[str, Sequence[Pair]]) -> Iterator[Difference]:
    """The difference over all points, then that of each; their chances are not corrected yet."""
    relative = [[_relative(*pair) for pair in pairs] for pairs in points.values()]
    freedom = sum(len(own) - 1 for own in relative)
    shared = sum(map(_squares, relative)) / freedom if freedom else None
    yield _difference(
        measure, ALL_POINTS, [pair for pairs in points.values() for pair in pairs], 0, 0.0
    )
    for point, pairs in points.items():
        yield _difference(measure, point, pairs, POOLED_WEIGHT, shared)


def _difference(
    measure: str, point: str, pairs: Sequence[Pair], more: int, shared: float | None
) -> Difference:
    """The difference of at least one pair of runs.

    Its noise is also that of `more` others with the variance `shared`, None if unknown.
    """
    relative = [_relative(*pair) for pair in pairs]
    mean, freedom, chance = fmean(relative), len(relative) - 1 + more, None
    if shared is not None and freedom:
        noise = (_squares(relative) + more * shared) / freedom / len(relative)
        chance = t_test_p_value(mean / math.sqrt(noise), freedom) if noise else float(not mean)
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


def _relative(a: float | None, b: float | None) -> float:
    """The difference as a share of the mean of both, from -2 to 2.

    Two runs that never came to a value are alike.
    """
    if a is None and b is None:
        return 0.0
    if a is None or b is None:
        return 2.0 if b is None else -2.0
    middle = (abs(a) + abs(b)) / 2
    relative = (b - a) / middle if middle else 0.0
    return relative if abs(relative) > MIN_RELATIVE_DIFFERENCE else 0.0


def _squares(values: Sequence[float]) -> float:
    """The sum of the squared distances from the mean."""
    mean = fmean(values)
    return sum((value - mean) ** 2 for value in values)


def holm_correction(chances: Sequence[float]) -> list[float]:
    """The same chances, corrected for their number (Holm 1979).

    Of those that are due to noise alone, any falls to a level or below with at most that chance,
    however they depend on each other.
    """
    corrected, least = [1.0] * len(chances), 0.0
    for rank, index in enumerate(sorted(range(len(chances)), key=chances.__getitem__)):
        least = max(least, min(1.0, chances[index] * (len(chances) - rank)))
        corrected[index] = least
    return corrected
