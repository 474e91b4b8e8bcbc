"""Two groups of runs beside each other: which are compared, how far their measures lie apart, and
whether that is near enough.

A group is the complete runs that differ in nothing but the seed. The first group A is the
reference, which differences are relative to: the simulation where live runs are compared with it,
else the older runs.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path
from statistics import fmean, variance
from typing import Any

from priomon_core.errors import PriomonError
from priomon_results.formatting import PLACEHOLDER, Findings, Section, format_estimate
from priomon_results.measure.catalog import (
    Measure,
    Summary,
    common_entries,
    measures_in,
    metric_measures,
    warmup_mismatch_warning,
)
from priomon_results.measure.overload import overload_reason
from priomon_results.schema import Run
from priomon_results.stats.quantiles import (
    Estimate,
    finite_or_none,
    interval_name,
    median_interval,
    quartiles,
)
from priomon_results.store import Store

Group = list[Run]

SIGNIFICANCE_LEVEL = 0.05  # what is likelier by chance than this is not shown to be a difference
# Standard errors beyond that, with which 4 of 5 such comparisons show a difference.
POWER_Z_SCORE = 0.84
MAX_SUGGESTED_SEEDS = 200  # that are worth naming
# Share by which durations may differ: a live run ends when its processes do, a moment late.
DURATION_TOLERANCE = 0.02
MAX_SETTINGS_IN_LABEL = 2  # scenarios that differ in more settings are told apart by their hashes
RUN_COLUMN_SETTINGS = ("name", "description", "seed", "nodes", "gossip.strategy")
MODE_LABELS = {"sim": "simulated", "live": "live"}


class CompareError(PriomonError):
    """There are no two groups of runs that can be compared."""


@dataclass(frozen=True, slots=True)
class ComparisonRow:
    """A measure of both groups. `difference` is that of B's median from A's, as a share of A's;
    None if there is no such number.

    `inside` says whether the medians are within the tolerance; None for a measure without one, and
    where the medians are beyond it, but chance is not excluded. Then `needed` is how many seeds of
    each would tell. `chance` is how likely such seeds differ as much by chance alone, None if a
    group has one. `intervals` are those of the medians.
    """

    measure: Measure
    a: Estimate
    b: Estimate
    difference: float | None
    inside: bool | None
    intervals: Sequence[tuple[float, float]]
    p_value: float | None = None
    seeds_needed: int | None = None

    @property
    def verdict(self) -> str:
        """The judgement in a word or two."""
        if self.seeds_needed is not None:
            return f"unsure: {_seeds(self.seeds_needed)}"
        return {None: "", True: "inside", False: "OUTSIDE"}[self.inside]


def compare_summaries(a: Sequence[Summary], b: Sequence[Summary]) -> list[ComparisonRow]:
    """The measures of two groups, given as the summaries of their runs: of the cluster, detection,
    reads, and each metric in all.
    """
    everywhere = set.intersection(*({*summary["published"]} for summary in [*a, *b]))
    metrics = [metric for metric in a[0]["published"] if metric in everywhere]
    shared = [
        *measures_in(common_entries([*a, *b])),
        *(measure for metric in metrics for measure in metric_measures(metric)),
    ]
    return [_row(measure, a, b) for measure in shared]


def select_groups(runs: Sequence[Run], where: str) -> tuple[Group, Group]:
    """The groups A and B to compare among the runs of one store, oldest run first; `where` names
    the store in errors.

    Simulated against live runs of one scenario where both are there, else the two groups that were
    run last. Raises `CompareError`.
    """
    groups = _groups(runs, where)
    if len(groups) == 1:
        raise CompareError(
            f"{where}: there is only one group of complete runs ({_described(groups[0])}); "
            "a comparison needs live runs beside"
            " simulated ones, or runs of another scenario or code version; or give a second store"
        )
    # Combinations come in order, so the last pair of two modes is that of the newest runs.
    twins = [pair for pair in combinations(groups, 2) if _are_twins(*pair)]
    a, b = twins[-1] if twins else groups[-2:]
    return (b, a) if twins and a[0].mode == "live" else (a, b)


def group_chosen_runs(runs: Sequence[Run], where: str) -> tuple[Group, Group]:
    """`select_groups` of runs that somebody named one by one.

    Raises `CompareError` also if one is not complete or they make more groups.
    """
    for run in runs:
        if run.status != "complete":
            raise CompareError(
                f"{where}: run {run.id} is {run.status}; only complete runs can be compared"
            )
    groups = _groups(runs, where)
    if len(groups) > 2:
        listed = "; ".join(map(_described, groups))
        raise CompareError(
            f"{where}: the chosen runs make {len(groups)} groups ({listed}); choose runs of two"
        )
    return select_groups(runs, where)


def latest_group(runs: Sequence[Run], where: str) -> Group:
    """The group that was run last. Raises `CompareError` if no run is complete."""
    return _groups(runs, where)[-1]


def check_comparable(a: Group, b: Group) -> None:
    """Raises `CompareError` unless all runs have as many nodes and last as long as each other."""
    nodes = [{run.nodes for run in group} for group in (a, b)]
    if len(nodes[0] | nodes[1]) > 1:
        raise CompareError(
            f"the groups differ in their number of nodes: {_listed(nodes[0])} and "
            f"{_listed(nodes[1])}; {_SAME_LOAD}"
        )
    seconds = [{run.virtual_seconds or 0.0 for run in group} for group in (a, b)]
    if min(seconds[0] | seconds[1]) < (1 - DURATION_TOLERANCE) * max(seconds[0] | seconds[1]):
        raise CompareError(
            f"the groups differ in their duration: {_listed(seconds[0])} s and "
            f"{_listed(seconds[1])} s; {_SAME_LOAD}"
        )


def label_groups(a: Group, b: Group, places: tuple[str, str]) -> tuple[str, str]:
    """Short names that tell two groups apart by what they differ in; `places` are their stores,
    named if all else is equal.
    """
    pairs = [
        (ours, theirs)
        for ours, theirs in zip(_facets(a[0]), _facets(b[0]), strict=True)
        if ours != theirs
    ]
    if a[0].scenario == b[0].scenario and a[0].scenario_hash != b[0].scenario_hash:
        pairs.append(_settings_apart(a[0], b[0]))
    first, second = zip(*(pairs or [places]), strict=True)
    return ", ".join(filter(None, first)), ", ".join(filter(None, second))


@dataclass(frozen=True, slots=True)
class Comparison:
    """Two groups of runs, their names and databases, their measures beside each other, and the
    pictures that were drawn.
    """

    names: tuple[str, str]
    databases: tuple[Path, Path]
    groups: tuple[Group, Group]
    rows: Sequence[ComparisonRow]
    pictures: Sequence[Path]

    @property
    def outside(self) -> list[str]:
        """The measures that lie outside their tolerances."""
        return [row.measure.name for row in self.rows if row.inside is False]

    @property
    def unsure(self) -> list[ComparisonRow]:
        """What lies beyond its tolerance, but perhaps by chance."""
        return [row for row in self.rows if row.seeds_needed is not None]

    @property
    def inside(self) -> bool:
        """Whether no measure is known to lie outside its tolerance."""
        return not self.outside

    @property
    def inconclusive(self) -> str | None:
        """The reason why the live runs cannot be trusted, or None."""
        return overload_reason(run.summary for group in self.groups for run in group)

    @property
    def verdict(self) -> str:
        """The judgement in a sentence."""
        if reason := self.inconclusive:
            return f"inconclusive: {reason}. As measured, {self._measured_verdict()}"
        return self._measured_verdict()

    def _measured_verdict(self) -> str:
        told = [f"outside: {', '.join(self.outside)}"] if self.outside else []
        if unsure := self.unsure:
            names = ", ".join(row.measure.name for row in unsure)
            told.append(
                f"beyond the tolerance, but perhaps by chance: {names}; "
                f"{_seeds(max(row.seeds_needed or 0 for row in unsure))} of each would tell"
            )
        return "; ".join(told) or "all measures with a tolerance are inside it"

    def findings(self) -> Findings:
        """The comparison, with intervals for groups of more than one run.

        JSON knows no infinity: null stands for what never happened.
        """
        sides = {}
        for key, name, database, group in zip(
            "ab", self.names, self.databases, self.groups, strict=True
        ):
            about = {
                facet: getattr(group[0], facet)
                for facet in (
                    "scenario",
                    "scenario_hash",
                    "mode",
                    "strategy",
                    "code_version",
                    "nodes",
                )
            }
            sides[key] = {
                "label": name,
                "database": str(database),
                **about,
                "runs": [run.id for run in group],
            }
        headings = [
            f"{name}\nmedian of {len(group)} runs [{interval_name(len(group))}]"
            if len(group) > 1
            else name
            for name, group in zip(self.names, self.groups, strict=True)
        ]
        table, plain = [], []
        for row in self.rows:
            unit, tolerance = row.measure.unit, row.measure.tolerance
            cells = [
                format_estimate(side.median, around)
                for side, around in zip((row.a, row.b), row.intervals, strict=True)
            ]
            difference = PLACEHOLDER if row.difference is None else f"{row.difference * 100:+.1f}%"
            table.append(
                [
                    row.measure.name + (f" ({unit})" if unit else ""),
                    *cells,
                    difference,
                    str(tolerance or ""),
                    row.verdict,
                ]
            )
            figures = {
                key: {name: finite_or_none(value) for name, value in side._asdict().items()}
                | {"interval": [*map(finite_or_none, around)]}
                for key, side, around in zip("ab", (row.a, row.b), row.intervals, strict=True)
            }
            limit = (
                None if tolerance is None else {"limit": tolerance.limit, "unit": tolerance.unit}
            )
            more_of_it = {
                "difference": row.difference,
                "chance": row.p_value,
                "tolerance": limit,
                "inside": row.inside,
                "seeds_needed": row.seeds_needed,
            }
            plain.append({"measure": row.measure.name, "unit": unit, **figures, **more_of_it})
        run = self.groups[0][0]
        section = Section(
            f"{run.nodes:,} nodes, {run.virtual_seconds:g} s",
            ["measure", *headings, "difference", "tolerance", ""],
            table,
        )
        document: dict[str, Any] = {
            **sides,
            "rows": plain,
            "inside": self.inside,
            "pictures": [str(path) for path in self.pictures],
        }
        document["inconclusive"] = self.inconclusive
        beware = warmup_mismatch_warning(*([run.summary for run in group] for group in self.groups))
        return Findings(
            [
                *([beware] if beware else []),
                self.verdict,
                *(f"pictures: {path.parent}" for path in self.pictures[:1]),
            ],
            [section],
            document,
        )


def compare_stores(
    first: Path, second: Path | None, numbers: Sequence[int], folder: Path
) -> Comparison:
    """Compare groups of one store, of the runs with these `numbers` if there are any, or of two;
    pictures go to `folder`.

    Raises `PriomonError`.
    """
    from priomon_results.plots.run import draw_comparison

    with ExitStack() as opened:
        stores = [
            opened.enter_context(Store(path, readonly=True))
            for path in (first, second)
            if path is not None
        ]
        if len(stores) == 2:
            a, b = (latest_group(store.runs(), str(store.path)) for store in stores)
        elif numbers:
            a, b = group_chosen_runs([stores[0].run(number) for number in numbers], str(first))
        else:
            a, b = select_groups(stores[0].runs(), str(first))
        check_comparable(a, b)
        names = label_groups(a, b, (str(first), str(second or first)))
        rows = compare_summaries([run.summary for run in a], [run.summary for run in b])
        groups = {
            name: [store.load(run.id) for run in group]
            for name, store, group in zip(names, (stores[0], stores[-1]), (a, b), strict=True)
        }
        return Comparison(
            names, (first, second or first), (a, b), rows, draw_comparison(groups, folder)
        )


_SAME_LOAD = "a comparison means something only for runs of the same size and length"


def _row(measure: Measure, a: Sequence[Summary], b: Sequence[Summary]) -> ComparisonRow:
    found = [[measure.read(summary) for summary in group] for group in (a, b)]
    ours, theirs = map(quartiles, found)
    known = [[value for value in group if value is not None] for group in found]
    chance = _chance(*known)
    inside = (
        None if measure.tolerance is None else measure.tolerance.accepts(ours.median, theirs.median)
    )
    needed = None
    if inside is False and chance is not None and chance > SIGNIFICANCE_LEVEL and known == found:
        inside, needed = None, _needed(*known)
    return ComparisonRow(
        measure,
        ours,
        theirs,
        _difference(ours.median, theirs.median),
        inside,
        [*map(median_interval, found)],
        chance,
        needed,
    )


def _seeds(count: int) -> str:
    return (
        f"{count} seeds"
        if count < MAX_SUGGESTED_SEEDS
        else f"more than {MAX_SUGGESTED_SEEDS} seeds"
    )


def _needed(a: Sequence[float], b: Sequence[float]) -> int:
    """How many seeds a group needs for a difference like that of these to stand out from chance, at
    most `MAX_SUGGESTED_SEEDS`.
    """
    apart, noise = abs(fmean(a) - fmean(b)), variance(a) + variance(b)
    for count in range(min(len(a), len(b)) + 1, MAX_SUGGESTED_SEEDS):
        sure = apart * math.sqrt(count / noise) - POWER_Z_SCORE
        if sure > 0 and t_test_p_value(sure, 2 * count - 2) <= SIGNIFICANCE_LEVEL:
            return count
    return MAX_SUGGESTED_SEEDS


def _chance(a: Sequence[float], b: Sequence[float]) -> float | None:
    """How likely the means of two groups of seeds lie so far apart by chance (Welch's t test)."""
    if min(len(a), len(b)) < 2:
        return None
    noise = [variance(group) / len(group) for group in (a, b)]
    if not sum(noise):
        return float(a[0] == b[0])
    freedom = sum(noise) ** 2 / sum(
        one**2 / (len(group) - 1) for one, group in zip(noise, (a, b), strict=True)
    )
    return t_test_p_value((fmean(a) - fmean(b)) / math.sqrt(sum(noise)), max(int(freedom), 1))


def t_test_p_value(t: float, freedom: int) -> float:
    """The chance that Student's t with so many degrees of freedom is further from 0 than `t`.

    A finite sum (Abramowitz and Stegun, 26.7.3 and 26.7.4), exact to about 1e-15.
    """
    angle = math.atan(abs(t) / math.sqrt(freedom))
    square, odd = math.cos(angle) ** 2, freedom % 2
    term = total = 0.0 if freedom == 1 else math.cos(angle) if odd else 1.0
    for k in range(2 + odd, freedom - 1, 2):
        term *= square * (k - 1) / k
        total += term
    within = math.sin(angle) * total
    return max(0.0, 1 - (2 / math.pi * (angle + within) if odd else within))


def _difference(a: float, b: float) -> float | None:
    if a == b:
        return 0.0
    return b / a - 1 if a and math.isfinite(a) and math.isfinite(b) else None


def _groups(runs: Sequence[Run], where: str) -> list[Group]:
    """Complete runs by scenario, mode and code version, the group with the newest run last."""
    groups: dict[tuple[str, str, str, str], Group] = {}
    for run in sorted(runs, key=lambda run: run.id):
        if run.status == "complete":
            groups.setdefault(
                (run.scenario, run.scenario_hash, run.mode, run.code_version), []
            ).append(run)
    if not groups:
        raise CompareError(f"{where}: it holds no complete run; run a scenario to its end first")
    return sorted(groups.values(), key=lambda group: group[-1].id)


def _are_twins(a: Group, b: Group) -> bool:
    """Whether they are live and simulated runs of one scenario."""
    return a[0].mode != b[0].mode and a[0].scenario_hash == b[0].scenario_hash


def _facets(run: Run) -> tuple[str, ...]:
    """What a reader tells runs apart by."""
    return run.scenario, run.strategy, MODE_LABELS[run.mode], run.code_version


def _settings_apart(a: Run, b: Run) -> tuple[str, str]:
    """The settings that differ between two scenarios of one name, or the scenarios' hashes if they
    are many.
    """
    ours, theirs = dict(_flat(a.parameters)), dict(_flat(b.parameters))
    # A strategy is named already.
    known = RUN_COLUMN_SETTINGS if a.strategy != b.strategy else ("seed",)
    apart = [
        path
        for path in {**ours, **theirs}
        if path not in known and ours.get(path) != theirs.get(path)
    ]
    if not apart and a.strategy != b.strategy:
        return "", ""
    if not 1 <= len(apart) <= MAX_SETTINGS_IN_LABEL:
        return f"{a.scenario} {a.scenario_hash[:6]}", f"{b.scenario} {b.scenario_hash[:6]}"
    one, other = (
        ", ".join(f"{path}={side.get(path)}" for path in apart) for side in (ours, theirs)
    )
    return one, other


def differing_settings(runs: Sequence[Run]) -> list[str]:
    """Per run the settings in which the runs differ, as `--set` takes them, or the scenario's hash
    if these are many.

    Seed, strategy and number of nodes are left out, which `Run` has.
    """
    flat = [dict(_flat(run.parameters)) for run in runs]
    paths = [
        path
        for path in dict.fromkeys(path for each in flat for path in each)
        if path not in RUN_COLUMN_SETTINGS
    ]
    apart = [path for path in paths if any(each.get(path) != flat[0].get(path) for each in flat)]
    if len(apart) > MAX_SETTINGS_IN_LABEL:
        return [run.scenario_hash[:6] for run in runs]
    return [", ".join(f"{path}={each.get(path)}" for path in apart) for each in flat]


def _flat(settings: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """(Path, value) of every setting, as `--set` takes them."""
    for key, value in settings.items():
        if isinstance(value, Mapping):
            yield from _flat(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value


def _described(group: Group) -> str:
    return (
        f"{', '.join(_facets(group[0]))}: {'run' if len(group) == 1 else 'runs'} "
        f"{_listed({run.id for run in group})}"
    )


def _listed(values: set[int] | set[float]) -> str:
    return ", ".join(f"{value:,.12g}" for value in sorted(values))
