"""Declares the built-in measures that exist once for each priority, or for each metric."""

import re
from collections.abc import Mapping
from functools import partial

from priomon_results.measure.built_in import (
    ACCURACY_TOLERANCE,
    ANY_BOUND,
    BOUND_SETTINGS,
    NETWORK_LAG_TOLERANCE,
    QUANTILE_PARTS,
    REACTION_TOLERANCE,
    TRUE_ALARM_ENTRIES,
    TRUE_ERROR_ENTRY,
)
from priomon_results.measure.conditions import TRUE_VALUES, has_priority, only_with
from priomon_results.measure.entry import CatalogEntry, Condition, HeadlineRule, Tolerance, look_up
from priomon_results.measure.names import ACCURACY, REACTION
from priomon_results.measure.readers import (
    has_changes,
    read_missed,
    read_percent,
    read_worst_true_error,
)

PRIORITY_LATENCY = Tolerance(0.25, min_seconds=0.1)


def priority_entries(priority: str) -> tuple[CatalogEntry, ...]:
    """Return the delivery rate and latency entries for one priority, such as "critical"."""
    key = f"delivery.by_priority.{priority}"
    return only_with(
        Condition(
            lambda run: priority in (run.get("delivery") or {}).get("by_priority", {}),
            partial(has_priority, priority=priority),
        ),
        CatalogEntry(
            partial(read_percent, f"{key}.rate"),
            f"{priority} delivery rate",
            "%",
            f"Delivery rate of {priority}-priority updates.",
            count_key=f"{key}.count",
            higher_is_better=True,
            defined_by=r"measure\.deadline",
        ),
        CatalogEntry(
            key,
            f"{priority} latency",
            "s",
            f"Latency of {priority}-priority updates.",
            PRIORITY_LATENCY if priority == "critical" else None,
            QUANTILE_PARTS,
            count_key=f"{key}.count",
            network_tolerance=PRIORITY_LATENCY,
            judged_part="p50",
        ),
    )


def reaction_entry(priority: str) -> CatalogEntry:
    """Return the entry for the reaction time of one priority, such as "low"."""
    return CatalogEntry(
        f"priorities.{priority}.reaction_seconds",
        f"{priority} reaction time",
        "s",
        f"Time from the first sample of a {priority}-priority change until a node knows.",
        parts=QUANTILE_PARTS,
        count_key=f"priorities.{priority}.reaction_seconds.count",
        applies=Condition(
            lambda run: run.get("priorities", {}).get(priority, {}).get("updates"),
            partial(has_priority, priority=priority),
        ),
        strict_tolerance=REACTION_TOLERANCE,
        headline=HeadlineRule(
            3, "from a sample until another node knows", kind=REACTION, is_fallback=True
        ),
        defined_by=ANY_BOUND,
    )


def lag_entry(priority: str) -> CatalogEntry:
    """Return the entry for the lag of one priority, which only comparisons of runs have."""
    return CatalogEntry(
        f"lag_seconds_by_class.{priority}.p99",
        f"{priority} lag p99",
        "s",
        network_tolerance=NETWORK_LAG_TOLERANCE if priority == "low" else None,
    )


def truth_entries_for(units: Mapping[str, str], has_alarms: bool = True) -> list[CatalogEntry]:
    """Return the entries against the true values, given the unit of each metric."""
    mean_error = CatalogEntry(
        partial(read_worst_true_error, "mean"), "mean error", "bounds", defined_by=ANY_BOUND
    )
    entries = [*quality_entries("truth", ""), mean_error, TRUE_ERROR_ENTRY]
    for metric, unit in units.items():
        entries += quality_entries(f"truth.metrics.{metric}", f"{metric}: ", metric)
        entries += [
            CatalogEntry(
                f"truth.metrics.{metric}.error.{part}",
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
    return [*only_with(TRUE_VALUES, *entries), *(TRUE_ALARM_ENTRIES if has_alarms else ())]


def quality_entries(key: str, prefix: str, metric: str = "") -> list[CatalogEntry]:
    """Return the entries for the results at `key`, which cover one metric or all together."""
    bounds = BOUND_SETTINGS.format(re.escape(metric)) if metric else ANY_BOUND
    return [
        CatalogEntry(
            partial(read_percent, f"{key}.accuracy"),
            f"{prefix}accuracy",
            "%",
            "Share of the time in which a node's view is within the error bound of the true value.",
            count_key=lambda summary: look_up(summary, f"{key}.accuracy") is not None,
            higher_is_better=True,
            strict_tolerance=ACCURACY_TOLERANCE,
            headline=HeadlineRule(3, chance=10, kind=ACCURACY, metric=metric) if metric else None,
            defined_by=bounds,
        ),
        CatalogEntry(
            f"{key}.reaction_seconds",
            f"{prefix}reaction time",
            "s",
            "Time from the true value leaving its bound until another node knows.",
            parts=QUANTILE_PARTS,
            count_key=partial(has_changes, key),
            strict_tolerance=REACTION_TOLERANCE,
            headline=HeadlineRule(3, kind=REACTION, metric=metric) if metric else None,
            defined_by=bounds,
        ),
        CatalogEntry(
            partial(read_missed, key, "changes"),
            f"{prefix}missed changes",
            "%",
            "Share of the changes that were over before they were published.",
            defined_by=bounds,
        ),
    ]
