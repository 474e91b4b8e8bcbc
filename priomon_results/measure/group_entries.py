"""Declares the built-in measures that exist once for each group of nodes."""

from collections.abc import Collection
from dataclasses import replace
from functools import partial
from typing import Any

from priomon_results.measure.conditions import DETECTOR, TRUE_THRESHOLDS
from priomon_results.measure.entry import (
    CatalogEntry,
    Condition,
    HeadlineRule,
    Summary,
    Tolerance,
    look_up,
)
from priomon_results.measure.families import quality_entries

GROUP_TRAFFIC = Tolerance(0.15)
HEADLINE_POSITION = 100  # after those of the whole fleet


def group_entries(group: str, metrics: Collection[str]) -> list[CatalogEntry]:
    """Return a group's entries. They need no `meaning`, because reports have tables for them."""
    root = f"node_groups.{group}"
    headline = HeadlineRule(HEADLINE_POSITION, group=group)
    has_budget = Condition(
        lambda run: look_up(run, f"{root}.budget_used") is not None,
        lambda scenario: any(
            place.get("data", "none") != "none" for place in (scenario, scenario["groups"][group])
        ),
    )

    def declare(key: str, name: str, unit: str, scale: float = 1, **options: Any) -> CatalogEntry:
        path = f"{root}.{key}"
        return CatalogEntry(
            lambda run: (value := look_up(run, path)) and value * scale,
            f"{group}: {name}",
            unit,
            count_key=lambda run: look_up(run, path) is not None,
            **options,
        )

    any_protocol = partial(declare, needs_metrics=False)
    return [
        any_protocol("nodes", "nodes", ""),
        any_protocol(
            "sent_per_second", "traffic", "B/s", headline=headline, strict_tolerance=GROUP_TRAFFIC
        ),
        any_protocol("monthly_bytes.mean", "monthly data", "GB", 1e-9),
        any_protocol("monthly_bytes.max", "monthly data max", "GB", 1e-9, headline=headline),
        any_protocol("budget_used", "data budget used max", "%", applies=has_budget),
        declare("lag_seconds.observer", "lag as observer", "s", headline=headline),
        declare("lag_seconds.origin", "lag as origin", "s"),
        declare("alarms.count", "alarms", "", applies=TRUE_THRESHOLDS),
        declare(
            "alarms.in_time",
            "alarm accuracy",
            "%",
            100,
            applies=TRUE_THRESHOLDS,
            higher_is_better=True,
            defined_by=r"measure\.alarm_within",
        ),
        declare("called_dead", "called dead", "", applies=DETECTOR),
        *value_entries(group, metrics),
    ]


def value_entries(group: str, metrics: Collection[str]) -> list[CatalogEntry]:
    """Return the entries for the values that come from a group, in total and by metric."""
    # In a group named storage, "storage: accuracy" stays the measure of the metric.
    total = [] if group in metrics else _metric_entries(group)
    return total + [entry for metric in metrics for entry in _metric_entries(group, metric)]


def _metric_entries(group: str, metric: str = "") -> list[CatalogEntry]:
    """Return the entries for one metric of a group, or else for all together."""
    key = f"node_groups.{group}.truth" + (f".metrics.{metric}" if metric else "")
    prefix = f"{group} {metric}: " if metric else f"{group}: "

    def read_skipped(summary: Summary) -> float | None:
        results = look_up(summary, key)
        return 100 * results["skipped"] / results["samples"] if results["samples"] else None

    def differs_by_group(summary: Summary) -> bool:
        return "by_priority" in summary["truth"]["metrics"][metric]

    entries = []
    for entry in quality_entries(key, prefix, metric):
        rule = entry.headline and replace(entry.headline, group=group, is_shown=differs_by_group)
        entries.append(replace(entry, meaning="", headline=rule))
    skipped = CatalogEntry(
        read_skipped,
        f"{prefix}samples skipped",
        "%",
        count_key=f"{key}.samples",
        higher_is_better=True,
    )
    return [*entries, skipped]
