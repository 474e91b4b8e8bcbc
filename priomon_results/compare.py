"""Compares two groups of runs, measure by measure, against each measure's tolerance.

A group is a set of complete runs that differ only in their seed. Differences are relative to group
A, which is the simulated group when live runs are compared with simulated ones, and otherwise the
older group.

A single live run differs from any one simulation by chance. If there are several simulations, the
tolerance therefore applies to its distance from their range, and not from their median.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass, replace
from itertools import combinations
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_results.formatting import (
    NO_CHANGES,
    PLACEHOLDER,
    Findings,
    Section,
    format_estimate,
    format_number,
    with_unit,
)
from priomon_results.measure.catalog import spreads_metrics, warmup_mismatch_warning
from priomon_results.measure.entry import Measure, Summary
from priomon_results.measure.headlines import read_figures
from priomon_results.measure.names import measure_label
from priomon_results.measure.overload import overload_reason
from priomon_results.plots.run import draw_comparison
from priomon_results.run_settings import differing_paths, find_changes, flatten_settings
from priomon_results.schema import Run
from priomon_results.stats.quantiles import (
    Estimate,
    finite_or_none,
    interval_name,
    median_interval,
    quartiles,
)
from priomon_results.stats.significance import (
    SIGNIFICANCE_LEVEL,
    required_sample_size,
    welch_p_value,
)
from priomon_results.store import Store
from priomon_results.tolerances import (
    compared_measures,
    processing_delay,
    used_kernel_network,
    with_live_tolerance,
)
from priomon_results.trade import Trade, weigh_change

Group = list[Run]

MAX_SUGGESTED_SEEDS = 200
# Durations may differ by this fraction, because a live run ends slightly late.
DURATION_TOLERANCE = 0.02
# Scenarios that differ in more settings than this are labelled by their hashes.
MAX_SETTINGS_IN_LABEL = 2
# Settings that are shown in their own columns, so labels do not repeat them.
RUN_COLUMN_SETTINGS = ("name", "description", "seed", "nodes", "gossip.strategy")
MODE_LABELS = {"sim": "simulated", "live": "live"}
RANGE_NOTE = "Accepted is the range of the simulations, widened by the measure's tolerance."
_GROUP_JSON_FIELDS = ("scenario", "scenario_hash", "mode", "strategy", "code_version", "nodes")
_COMPARABLE_HINT = "only runs with the same size and duration can be compared"


class CompareError(PriomonError):
    """The runs do not form two groups that can be compared.

    If two groups are too different for a verdict, `trade` still has the effect of their settings.
    """

    def __init__(self, message: str, trade: Trade | None = None) -> None:
        super().__init__(message)
        self.trade = trade


@dataclass(frozen=True, slots=True)
class ComparisonRow:
    """The comparison of one measure between groups A and B.

    `difference` is B's median minus A's, divided by A's median, or None if undefined.
    `intervals` are the confidence intervals of the two medians, or the range of A if B is judged
    by that. `p_value` is None if a group has only one run.

    `inside` is whether the medians are within the tolerance. It is None if the measure has no
    tolerance. It is also None if the difference exceeds the tolerance but is not significant;
    `seeds_needed` then estimates how many seeds per group would give a conclusive result.
    `missing` has each group's text for a missing value.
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
            return f"unsure: needs {_format_seeds(self.seeds_needed)}"
        return {None: "", True: "inside", False: "OUTSIDE"}[self.inside]

    def cells(self) -> list[str]:
        """Return the row as table cells."""
        difference = PLACEHOLDER
        if self.difference is not None:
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
        ends = ("never" if math.isinf(end) else format_number(end) for end in self.accepted)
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


def compare_summaries(a: Sequence[Summary], b: Sequence[Summary]) -> list[ComparisonRow]:
    """Compare two groups of run summaries on every measure that all of the runs have."""
    return [_compare_measure(measure, a, b) for measure in compared_measures([*a, *b])]


def compare_groups(a: Group, b: Group, strict: bool = False) -> list[ComparisonRow]:
    """Compare the medians of two groups, or a single live run with the range of its simulations.

    With `strict`, reaction time, accuracy and detection time have tolerances too.
    """
    first, second = ([run.summary for run in group] for group in (a, b))
    measures = compared_measures([*first, *second], strict)
    uses_range = _uses_range(a, b)
    if "live" in (a[0].mode, b[0].mode):
        delay = processing_delay([*first, *second]) if strict else None
        measures = [with_live_tolerance(measure, uses_range, delay) for measure in measures]
    rows = [_compare_measure(measure, first, second) for measure in measures]
    return [_judge_by_range(row, first) for row in rows] if uses_range else rows


def select_groups(runs: Sequence[Run], where: str) -> tuple[Group, Group]:
    """Choose groups A and B from the runs of one store. `where` names the store in errors.

    Prefer the simulated and live runs of one scenario, and fall back to the two most recent groups.
    Raises `CompareError` if there are fewer than two groups.
    """
    groups = _group_runs(runs, where)
    if len(groups) == 1:
        raise CompareError(
            f"{where}: there is only one group of complete runs ({_describe_group(groups[0])}); "
            "add live runs, run another scenario or code version, or name a second store"
        )
    twins = [pair for pair in combinations(groups, 2) if _are_twins(*pair)]
    if not twins:
        return groups[-2], groups[-1]
    a, b = twins[-1]  # the groups are in order, so the last pair has the newest runs
    simulated, live = (b, a) if a[0].mode == "live" else (a, b)
    by_seed = {run.seed: run for run in simulated}
    if len(by_seed) > 1 and len({run.seed for run in live}) == 1:
        return [*by_seed.values()], live[-1:]  # a repeated single run replaces the earlier one
    return simulated, live


def group_chosen_runs(runs: Sequence[Run], where: str) -> tuple[Group, Group]:
    """Split the runs that the user chose into groups A and B.

    Raises `CompareError` if a run is incomplete, or if the runs do not form exactly two groups.
    """
    for run in runs:
        if run.status != "complete":
            raise CompareError(
                f"{where}: run {run.id} is {run.status}; only complete runs can be compared"
            )
    groups = _group_runs(runs, where)
    if len(groups) > 2:
        listed = "; ".join(map(_describe_group, groups))
        raise CompareError(
            f"{where}: the chosen runs form {len(groups)} groups ({listed}); "
            "choose runs from exactly two groups"
        )
    return select_groups(runs, where)


def latest_group(runs: Sequence[Run], where: str) -> Group:
    """Return the newest complete run and the runs that differ from it only in their seed.

    Raises `CompareError` if no run is complete.
    """
    return _group_runs(runs, where)[-1]


def check_comparable(a: Group, b: Group) -> None:
    """Raise `CompareError` unless all runs have the same number of nodes and duration."""
    nodes_a = {run.nodes for run in a}
    nodes_b = {run.nodes for run in b}
    if len(nodes_a | nodes_b) > 1:
        raise CompareError(
            f"the groups differ in their number of nodes: {_format_values(nodes_a)} and "
            f"{_format_values(nodes_b)}; {_COMPARABLE_HINT}",
            _find_trade(a, b),
        )
    if _are_twins(a, b) and not spreads_metrics(a[0].summary):
        return  # a user's protocol may stop each run at another time
    seconds_a = {run.virtual_seconds or 0.0 for run in a}
    seconds_b = {run.virtual_seconds or 0.0 for run in b}
    if min(seconds_a | seconds_b) < (1 - DURATION_TOLERANCE) * max(seconds_a | seconds_b):
        raise CompareError(
            f"the groups differ in their duration: {_format_values(seconds_a)} s and "
            f"{_format_values(seconds_b)} s; {_COMPARABLE_HINT}",
            _find_trade(a, b),
        )


def label_groups(a: Group, b: Group, stores: tuple[str, str]) -> tuple[str, str]:
    """Return a short label for each group, made of the properties in which the groups differ.

    If the groups do not differ, return the names of their `stores`.
    """
    pairs = [
        (value_a, value_b)
        for value_a, value_b in zip(
            _identifying_properties(a[0]), _identifying_properties(b[0]), strict=True
        )
        if value_a != value_b
    ]
    if a[0].scenario == b[0].scenario and a[0].scenario_hash != b[0].scenario_hash:
        pairs.append(_label_settings(a[0], b[0]))
    first, second = zip(*(pairs or [stores]), strict=True)
    return ", ".join(filter(None, first)), ", ".join(filter(None, second))


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of comparing two groups of runs. The field `pictures` lists the plot files."""

    names: tuple[str, str]
    databases: tuple[Path, Path]
    groups: tuple[Group, Group]
    rows: Sequence[ComparisonRow]
    pictures: Sequence[Path]
    strict: bool = False

    @property
    def uses_range(self) -> bool:
        """Whether a single live run is judged by the range of its simulations."""
        return _uses_range(*self.groups)

    @property
    def judged(self) -> list[ComparisonRow]:
        """The rows whose measure has a tolerance."""
        return [row for row in self.rows if row.measure.tolerance]

    @property
    def outside(self) -> list[str]:
        """The names of the measures that are outside their tolerance."""
        return [row.measure.name for row in self.rows if row.inside is False]

    @property
    def unsure(self) -> list[ComparisonRow]:
        """The rows whose difference exceeds the tolerance but is not significant."""
        return [row for row in self.rows if row.seeds_needed is not None]

    @property
    def inside(self) -> bool:
        """Whether no measure is known to lie outside its tolerance."""
        return not self.outside

    @property
    def inconclusive(self) -> str | None:
        """A message if the host was overloaded during a live run, and otherwise None."""
        return overload_reason(self._summaries())

    @property
    def verdict(self) -> str:
        """The overall result in one sentence."""
        if reason := self.inconclusive:
            return f"inconclusive: {reason}. As measured, {self._measured_verdict()}"
        return self._measured_verdict()

    def _measured_verdict(self) -> str:
        parts = []
        if self.outside:
            parts.append(f"outside the tolerance: {', '.join(map(measure_label, self.outside))}")
        if self.unsure:
            names = ", ".join(row.measure.label for row in self.unsure)
            seeds = _format_seeds(max(row.seeds_needed or 0 for row in self.unsure))
            parts.append(
                f"over the tolerance, but not statistically significant: {names}; "
                f"run {seeds} per group to decide"
            )
        scope = " of the simulated range" if self.uses_range else ""
        count = len(self.judged)
        parts = parts or [f"{count} of {count} measures are within their tolerance{scope}"]
        if others := [row.measure.label for row in self._advisory_rows() if row.inside is False]:
            parts.append(f"outside, but counted only with --strict: {', '.join(others)}")
        return "; ".join(parts)

    def _advisory_rows(self) -> list[ComparisonRow]:
        """Return the rows that `strict` would add to the verdict on live runs."""
        if self.strict or not _are_twins(*self.groups):
            return []
        judged = {row.measure.name for row in self.judged}
        rows = compare_groups(*self.groups, strict=True)
        return [row for row in rows if row.measure.tolerance and row.measure.name not in judged]

    def findings(self, details: bool = False) -> Findings:
        """Return the comparison as sentences, tables and a JSON document.

        Groups with different settings are shown as a trade. `details` adds all other measures.
        """
        section = self.section(details)
        sections, sentences = [section], [*filter(None, [self.verdict, section.note])]
        document = self._document() | {"trade": None}
        if trade := _find_trade(*self.groups):
            found = trade.findings()
            sections = [*found.sections, *(sections if details else ())]
            exit_note = f"The exit code only says whether the runs agree ({self.verdict})."
            sentences = [*found.sentences, exit_note]
            document["trade"] = found.document
        warning = warmup_mismatch_warning(
            *([run.summary for run in group] for group in self.groups)
        )
        if warning:
            sentences.insert(0, warning)
        if not details:
            sentences.append("Add --details for all measures.")
        if self.pictures:
            sentences.append(f"plots: {self.pictures[0].parent}")
        return Findings(sentences, sections, document)

    def section(self, details: bool = False) -> Section:
        """Return the table of the headlines and the judged measures, or of all with `details`."""
        headings = ["measure", "priority"]
        for name, group in zip(self.names, self.groups, strict=True):
            if len(group) > 1:
                interval = "range" if self.uses_range else interval_name(len(group))
                name += f"\nmedian of {len(group)} runs [{interval}]"
            headings.append(name)
        headings += ["difference", "accepted", ""]
        run = self.groups[0][0]
        title = f"{run.nodes:,} nodes, {run.virtual_seconds:g} s"
        return Section(title, headings, self._table_rows(details), self._explain_table(), 2)

    def _table_rows(self, details: bool) -> list[list[str]]:
        cells = {row.measure.name: row.cells() for row in self.rows}
        for row in self._advisory_rows():
            cells[row.measure.name] = [*row.cells()[:-1], f"({row.verdict})"]
        figures = read_figures(self._summaries())
        priorities = {headline.name: figure.priority for headline, figure in figures.items()}
        others = [row.measure.name for row in (self.rows if details else self.judged)]
        return [
            [cells[name][0], priorities.get(name, ""), *cells[name][1:]]
            for name in dict.fromkeys([*priorities, *others])
            if name in cells
        ]

    def _explain_table(self) -> str:
        notes = [RANGE_NOTE] if self.uses_range else []
        if self._advisory_rows():
            notes.append("A verdict in brackets counts only with --strict.")
        if self.strict and (delay := processing_delay(self._summaries())):
            notes.append(f"The agents' own processing may add {delay * 1000:.0f} ms to an update.")
        return " ".join(notes)

    def _summaries(self) -> list[Summary]:
        return [run.summary for group in self.groups for run in group]

    def _document(self) -> dict[str, Any]:
        return {
            "a": self._group_document(0),
            "b": self._group_document(1),
            "rows": [row.document() for row in self.rows],
            "inside": self.inside,
            "strict": self.strict,
            "uses_range": self.uses_range,
            "pictures": [str(path) for path in self.pictures],
            "inconclusive": self.inconclusive,
        }

    def _group_document(self, index: int) -> dict[str, Any]:
        group = self.groups[index]
        return {
            "label": self.names[index],
            "database": str(self.databases[index]),
            **{name: getattr(group[0], name) for name in _GROUP_JSON_FIELDS},
            "runs": [run.id for run in group],
        }


def compare_stores(
    first: Path, second: Path | None, numbers: Sequence[int], folder: Path, strict: bool = False
) -> Comparison:
    """Compare two groups of stored runs, and write their plots to `folder`.

    With a `second` store, compare the latest group of each store. Otherwise compare the runs with
    the ids in `numbers`, or let `select_groups` choose if that is empty. Raises `PriomonError`.
    """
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
        rows = compare_groups(a, b, strict)
        groups = {
            name: [store.load(run.id) for run in group]
            for name, store, group in zip(names, (stores[0], stores[-1]), (a, b), strict=True)
        }
        return Comparison(
            names, (first, second or first), (a, b), rows, draw_comparison(groups, folder), strict
        )


def _find_trade(a: Group, b: Group) -> Trade | None:
    """Return the effect of the settings that differ between two groups, if there are any."""
    if a[0].scenario_hash == b[0].scenario_hash or not find_changes(a[0], b[0]):
        return None
    return weigh_change(a, b)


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
    )


def _uses_range(a: Group, b: Group) -> bool:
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


def _format_seeds(count: int) -> str:
    if count >= MAX_SUGGESTED_SEEDS:
        return f"more than {MAX_SUGGESTED_SEEDS} seeds"
    return f"{count} seeds"


def _relative_difference(a: float, b: float) -> float | None:
    if a == b:
        return 0.0
    if a == 0 or not math.isfinite(a) or not math.isfinite(b):
        return None
    return b / a - 1


def _group_runs(runs: Sequence[Run], where: str) -> list[Group]:
    """Group the complete runs by scenario, mode and code version. The newest group is last."""
    groups: dict[tuple[str, str, str, str], Group] = {}
    for run in sorted(runs, key=lambda run: run.id):
        if run.status == "complete":
            key = (run.scenario, run.scenario_hash, _mode_label(run), run.code_version)
            groups.setdefault(key, []).append(run)
    if not groups:
        raise CompareError(f"{where}: the store has no complete run; let a run finish first")
    return sorted(groups.values(), key=lambda group: group[-1].id)


def _are_twins(a: Group, b: Group) -> bool:
    """Return whether two groups are the live and the simulated runs of one scenario."""
    return a[0].mode != b[0].mode and a[0].scenario_hash == b[0].scenario_hash


def _identifying_properties(run: Run) -> tuple[str, ...]:
    """Return the run's scenario, strategy, mode and code version, for use in labels."""
    return run.scenario, run.strategy, _mode_label(run), run.code_version


def _mode_label(run: Run) -> str:
    return MODE_LABELS[run.mode] + (" (kernel)" if used_kernel_network(run.summary) else "")


def _label_settings(a: Run, b: Run) -> tuple[str, str]:
    """Label two variants of a scenario by their differing settings, or by hash if many differ."""
    settings_a = dict(flatten_settings(a.parameters))
    settings_b = dict(flatten_settings(b.parameters))
    strategies_differ = a.strategy != b.strategy  # then the labels name the strategy already
    ignored = RUN_COLUMN_SETTINGS if strategies_differ else ("seed",)
    paths = differing_paths([settings_a, settings_b], ignored)
    if not paths and strategies_differ:
        return "", ""
    if not 1 <= len(paths) <= MAX_SETTINGS_IN_LABEL:
        return f"{a.scenario} {a.scenario_hash[:6]}", f"{b.scenario} {b.scenario_hash[:6]}"
    return _format_settings(settings_a, paths), _format_settings(settings_b, paths)


def differing_settings(runs: Sequence[Run]) -> list[str]:
    """Label each run with the settings that differ between the runs, in the syntax of `--set`.

    If many settings differ, the label is the scenario's hash. `RUN_COLUMN_SETTINGS` are omitted.
    """
    all_settings = [dict(flatten_settings(run.parameters)) for run in runs]
    paths = differing_paths(all_settings, RUN_COLUMN_SETTINGS)
    if len(paths) > MAX_SETTINGS_IN_LABEL:
        return [run.scenario_hash[:6] for run in runs]
    return [_format_settings(settings, paths) for settings in all_settings]


def _format_settings(settings: Mapping[str, Any], paths: Sequence[str]) -> str:
    return ", ".join(f"{path}={settings.get(path)}" for path in paths)


def _describe_group(group: Group) -> str:
    noun = "run" if len(group) == 1 else "runs"
    ids = _format_values({run.id for run in group})
    return f"{', '.join(_identifying_properties(group[0]))}: {noun} {ids}"


def _format_values(values: set[int] | set[float]) -> str:
    return ", ".join(f"{value:,.12g}" for value in sorted(values))
