"""Lists the built-in and custom measures that runs have, and looks them up by name."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches
from typing import Any

from priomon_core.errors import SettingError
from priomon_results.formatting import (
    format_count,
    format_seconds,
)
from priomon_results.measure.built_in import (
    AGREEMENT_ENTRY,
    BOTTLENECK_ENTRIES,
    CHURN_ENTRY,
    COLD_START_ENTRIES,
    COMMON_ENTRIES,
    COMPUTED_SAVING_ENTRY,
    CRASH_ENTRIES,
    OPTIONAL_ENTRIES,
    OUTDATED_ENTRY,
    PRIORITIES,
    QUANTILE_PARTS,
    RECOVERY_ENTRY,
    TRAFFIC_ENTRIES,
    TRUE_ALARM_ENTRIES,
    TRUE_ERROR_ENTRY,
    WARMUP_ENTRIES,
    alarm_delays,
    missed_reader,
    percent_reader,
    published_percent,
    worst_true_error_reader,
)
from priomon_results.measure.caveats import allows_saving
from priomon_results.measure.entry import (
    CatalogEntry,
    Measure,
    Summary,
)
from priomon_results.measure.names import (
    FORMER_LABELS,
    NAME_ALIASES,
    measure_identifier,
    measure_label,
)

CUSTOM_PARTS = ("last", "p50", "p90", "p99", "mean", "sd", "min", "max")
# The parts of a recorded value that tables show, for each `headline` of `record_value`.
HEADLINE_PARTS = {"both": ("last", "mean"), "last": ("last",), "mean": ("mean",), "none": ()}


def spreads_metrics(summary: Summary) -> bool:
    """Return whether a run's protocol spreads metrics, so that lag, error and saving apply."""
    return bool(summary.get("spreads_metrics", True))


def describe_yardstick(summaries: Iterable[Summary]) -> str:
    """Return " (against the samples)" unless all runs were measured against their workload."""
    is_true = all(each.get("truth", {}).get("against") == "workload" for each in summaries)
    return "" if is_true else " (against the samples)"


def common_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the catalog entries that all of the runs have. Older releases recorded fewer.

    The alarm entries are omitted if no run had an alarm.
    """
    custom = custom_entries(summaries)
    churn = _unless_taken([CHURN_ENTRY], custom) if all(s.get("churn") for s in summaries) else []
    if not all(map(spreads_metrics, summaries)):
        is_limited = all(summary.get("bottleneck") for summary in summaries)
        bottleneck = BOTTLENECK_ENTRIES if is_limited else ()
        return [*TRAFFIC_ENTRIES, *bottleneck, *churn, *custom]
    entries: list[CatalogEntry] = []
    if all(summary.get("start") != "known" for summary in summaries):
        entries += COLD_START_ENTRIES
    if all(summary.get("start_up") for summary in summaries):
        entries += WARMUP_ENTRIES
    entries += COMMON_ENTRIES
    for key, optional in OPTIONAL_ENTRIES.items():
        if not all(summary.get(key) for summary in summaries):
            continue
        if key != "alarm_seconds" or any(map(alarm_delays, summaries)):
            entries += optional
    by_priority = [(summary.get("delivery") or {}).get("by_priority", {}) for summary in summaries]
    for priority in PRIORITIES:
        if all(priority in deliveries for deliveries in by_priority):
            entries += priority_entries(priority)
    unreserved = _reaction_entries(summaries) + truth_entries(summaries)
    for key, entry in (("recovery", RECOVERY_ENTRY), ("agreement", AGREEMENT_ENTRY)):
        if all(summary.get(key) for summary in summaries):
            unreserved.append(entry)
    if all(OUTDATED_ENTRY.value(summary) is not None for summary in summaries):
        unreserved.append(OUTDATED_ENTRY)
    if all(COMPUTED_SAVING_ENTRY.value(each) and allows_saving(each) for each in summaries):
        unreserved.append(COMPUTED_SAVING_ENTRY)
    return entries + _unless_taken(unreserved, custom) + churn + custom


def _unless_taken(
    entries: Sequence[CatalogEntry], custom: Sequence[CatalogEntry]
) -> list[CatalogEntry]:
    """Leave out the entries whose names a protocol uses, as earlier releases allowed."""
    taken = {measure_identifier(entry.name) for entry in custom}
    return [entry for entry in entries if measure_identifier(entry.name) not in taken]


def _reaction_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the reaction time of each priority that had changes in all of the runs."""
    return [
        reaction_entry(priority)
        for priority in PRIORITIES
        if all(each.get("priorities", {}).get(priority, {}).get("updates") for each in summaries)
    ]


def reaction_entry(priority: str) -> CatalogEntry:
    """Return the entry for the reaction time of one priority, such as "low"."""
    return CatalogEntry(
        f"priorities.{priority}.reaction_seconds",
        f"{priority} reaction time",
        "s",
        f"Time from the first sample of a {priority}-priority change until a node knows.",
        parts=QUANTILE_PARTS,
        count_key=f"priorities.{priority}.reaction_seconds.count",
    )


def truth_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the entries against the true values that all of the runs have; see truth.py."""
    truths = [summary.get("truth", {}) for summary in summaries]
    if not truths or not all(truths):
        return []
    units = {
        name: results["unit"]
        for name, results in truths[0]["metrics"].items()
        if all(name in truth["metrics"] for truth in truths)
    }
    alarms = [truth["alarms"] for truth in truths]
    return truth_entries_for(units, all(alarms) and any(each["count"] for each in alarms))


def truth_entries_for(units: Mapping[str, str], has_alarms: bool) -> list[CatalogEntry]:
    """Return the entries against the true values, given the unit of each metric."""
    entries = [
        *_quality_entries("truth", ""),
        CatalogEntry(worst_true_error_reader("mean"), "mean error", "bounds"),
        TRUE_ERROR_ENTRY,
    ]
    for metric, unit in units.items():
        key = f"truth.metrics.{metric}"
        entries += _quality_entries(key, f"{metric}: ")
        entries += [
            CatalogEntry(
                f"{key}.error.{part}",
                f"{metric}: {name}",
                unit,
                f"{statistic} of the difference between a node's view and the true value.",
            )
            for part, name, statistic in (
                ("mean", "mean error", "Mean"),
                ("rms", "rms error", "Root mean square"),
                ("p99", "true error p99", "99th percentile"),
            )
        ]
    return [*entries, *(TRUE_ALARM_ENTRIES if has_alarms else ())]


def _quality_entries(key: str, prefix: str) -> list[CatalogEntry]:
    """Return the entries that exist both for each metric and for all metrics together."""
    return [
        CatalogEntry(
            percent_reader(f"{key}.accuracy"),
            f"{prefix}accuracy",
            "%",
            "Share of the time in which a node's view is within the error bound of the true value.",
        ),
        CatalogEntry(
            f"{key}.reaction_seconds",
            f"{prefix}reaction time",
            "s",
            "Time from the true value leaving its bound until another node knows.",
            parts=QUANTILE_PARTS,
            count_key=f"{key}.reaction_seconds.count",
        ),
        CatalogEntry(
            missed_reader(key, "changes"),
            f"{prefix}missed changes",
            "%",
            "Share of the changes that were over before they were published.",
        ),
    ]


def custom_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return an entry for each custom measure (see custom.py) that any of the runs recorded."""
    return [_custom_entry(name, details) for name, details in _custom_details(summaries).items()]


def main_custom_measures(summaries: Sequence[Summary]) -> list[str]:
    """Return the names of the totals, headline values, and medians and spreads of distributions."""
    names = []
    for name, details in _custom_details(summaries).items():
        if details["kind"] == "counter":
            names.append(name)
        names += [f"{name} {part}" for part in (*headline_parts(details), "sd") if part in details]
    return names


def headline_parts(details: Mapping[str, Any]) -> Sequence[str]:
    """Return the statistics that represent a custom value or distribution in a summary."""
    if details["kind"] == "distribution":
        return ["p50"]
    return [part for part in HEADLINE_PARTS[details.get("headline", "both")] if part in details]


def _custom_details(summaries: Sequence[Summary]) -> dict[str, Any]:
    return {
        name: details
        for summary in summaries
        for name, details in summary.get("custom_measures", {}).items()
    }


def _custom_entry(name: str, details: Mapping[str, Any]) -> CatalogEntry:
    kind, unit = details["kind"], details["unit"]

    def recorded(summary: Summary) -> Any:
        return summary.get("custom_measures", {}).get(name, {})

    if kind == "counter":
        return CatalogEntry(
            lambda summary: recorded(summary).get("total", 0),
            name,
            unit,
            "A custom counter: its total over the run.",
        )
    # Releases before 0.5.0 did not store the last value.
    parts = {part: f" {part}" for part in CUSTOM_PARTS if part in details}
    meaning = "A custom measure: its final value, then statistics of all its values."
    if kind == "distribution":
        meaning = "A custom distribution: its percentiles, mean and standard deviation."
    return CatalogEntry(recorded, name, unit, meaning, parts=parts)


def built_in_identifiers() -> set[str]:
    """Return the reserved identifiers, which custom measures must not use."""
    entries = [
        *COLD_START_ENTRIES,
        *WARMUP_ENTRIES,
        *COMMON_ENTRIES,
        *(entry for group in OPTIONAL_ENTRIES.values() for entry in group),
    ]
    entries += [entry for priority in PRIORITIES for entry in priority_entries(priority)]
    names = [
        *(entry.name for entry in entries),
        *(measure.name for measure in measures_in(entries)),
        *NAME_ALIASES,
    ]
    # The last four are columns of a sweep.
    return {measure_identifier(name) for name in (*names, "saving", "point", "role", "seed")}


def priority_entries(priority: str) -> list[CatalogEntry]:
    """Return the delivery rate and latency entries for one priority, such as "critical"."""
    key = f"delivery.by_priority.{priority}"
    return [
        CatalogEntry(
            percent_reader(f"{key}.rate"),
            f"{priority} delivery rate",
            "%",
            f"Delivery rate of {priority}-priority updates.",
            count_key=f"{key}.count",
        ),
        CatalogEntry(
            key,
            f"{priority} latency",
            "s",
            f"Latency of {priority}-priority updates.",
            parts=QUANTILE_PARTS,
            count_key=f"{key}.count",
        ),
    ]


def describe_warmup(summary: Summary) -> str:
    """Return text that says whether a run's figures include the warm-up, or "" if unknown."""
    warmup = summary.get("start_up")
    reason = "A fault came too soon" if summary.get("faults") else "The run is too short"
    if warmup:
        alarms = ((summary.get("truth") or {}).get("alarms") or {}).get("in_warmup")
        with_alarms = f", and its {format_count(alarms, 'alarm')}" if alarms else ""
        text = (
            "Rates and percentiles leave out the warm-up, the first "
            f"{format_seconds(warmup['seconds'])}{with_alarms}."
        )
        if summary["settled"] is False:
            text += f" {reason} to be sure that the warm-up was over by then."
        return text
    if summary.get("settled") is False:
        return f"{reason} to reach a steady state, so all figures include the warm-up."
    return ""


def warmup_mismatch_warning(a: Iterable[Summary], b: Iterable[Summary]) -> str:
    """Return a warning if only some of the runs exclude the warm-up, and otherwise ""."""
    excludes_a = {bool(summary.get("start_up")) for summary in a}
    excludes_b = {bool(summary.get("start_up")) for summary in b}
    if len(excludes_a | excludes_b) == 1:
        return ""

    def describe(excludes: set[bool]) -> str:
        if len(excludes) > 1:
            return "excludes it in some runs"
        return "excludes it" if True in excludes else "includes it"

    return (
        "Warning: the warm-up has many times the usual traffic, but "
        f"A {describe(excludes_a)} and B {describe(excludes_b)}."
    )


def reported_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the catalog entries to show in a report of these runs.

    The measures of detecting a crash are omitted if no node crashed.
    """
    entries = [entry for entry in common_entries(summaries) if entry.meaning]
    if any((summary.get("detection") or {}).get("crashes") for summary in summaries):
        return entries
    return [entry for entry in entries if entry not in CRASH_ENTRIES]


def measures_in(entries: Iterable[CatalogEntry]) -> list[Measure]:
    """Expand catalog entries into a flat list of their individual measures."""
    return [measure for entry in entries for measure in entry.measures()]


def metrics_of(summary: Summary) -> list[str]:
    """Return the names of the metrics that a run's protocol has spread."""
    return [*summary.get("published", ())] if spreads_metrics(summary) else []


def metric_measures(metric: str) -> list[Measure]:
    """Return the measures of one metric.

    They are the percentage of its samples that were published, and its error in multiples of its
    error bound.
    """

    def published(summary: Summary) -> float | None:
        return published_percent(
            {part: {metric: summary[part][metric]} for part in ("published", "filtered")}
        )

    errors = CatalogEntry(
        lambda summary: summary["error_in_bounds"][metric],
        f"{metric}: error",
        "bounds",
        parts=QUANTILE_PARTS,
    )
    return [Measure(f"{metric}: published", "%", published), *errors.measures()]


def metric_error_measure(metric: str, unit: str) -> Measure:
    """Return the measure for the p99 error of a metric, in the metric's own unit."""
    return Measure(f"{metric}: error p99", unit, lambda summary: summary["error"][metric]["p99"])


def resolve_measure_name(text: str, names: Iterable[str]) -> str:
    """Return the name among `names` that the user's `text` refers to.

    The text can be a name, an identifier or a label, in that order of preference. The name of a
    custom measure stands for its final value. Raises `SettingError`, which lists the candidates.
    """
    known = list(dict.fromkeys(names))
    for exact in (text, f"{text} last"):
        if exact in known:
            return exact
    matches = _match_identifier(text, known)
    if len(matches) == 1:
        return matches[0]
    if matches:
        candidates = ", ".join(map(repr, matches))
        raise SettingError(f"ambiguous measure {text.strip()!r}; expected one of {candidates}")
    labels = [measure_label(name) for name in known]
    by_identifier = {measure_identifier(name): name for name in (*labels, *known)}
    similar = get_close_matches(measure_identifier(text), by_identifier, n=1)
    hint = f"did you mean {by_identifier[similar[0]]}? " if similar else ""
    raise SettingError(
        f"unknown measure {text.strip()!r}; {hint}expected one of {', '.join(labels)}"
    )


def _match_identifier(text: str, names: Sequence[str]) -> list[str]:
    """Return the names that `text` can stand for if case and punctuation are ignored."""
    wanted = measure_identifier(text)
    wanted = measure_identifier(NAME_ALIASES.get(wanted, wanted))
    relations = set(text) & set("<=>≤≥")  # "delay < 1 s" never means "delay > 1 s"
    names = [name for name in names if relations <= set(name + measure_label(name))]
    return (
        [name for name in names if measure_identifier(name) == wanted]
        or [name for name in names if measure_identifier(name) == f"{wanted}_last"]
        or [name for name in names if measure_identifier(measure_label(name)) == wanted]
        or [name for name in names if name == FORMER_LABELS.get(wanted)]
    )
