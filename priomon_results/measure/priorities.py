"""Summarises what each priority gets and costs: its reaction time, and its samples."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from priomon_results.measure.delivery import Start
from priomon_results.measure.observer import Observer
from priomon_results.measure.truth import summarise_reactions
from priomon_results.measure.warmup import SampleCounts, WarmupSplit


def summarise_priorities(
    observer: Observer, split: WarmupSplit, samples: Mapping[str, SampleCounts]
) -> dict[str, dict[str, Any]]:
    """Return the results of each priority, the most urgent first.

    `sent` and `skipped` count the `samples` of the priority's `metrics` on all nodes. `updates`
    counts the tracked updates behind `reaction_seconds`, and `shared` those of them that also had
    a more urgent change.
    """
    result = {}
    tracking, since = observer.tracking, split.steady_since
    for priority, reactions in tracking.by_priority(Start.SAMPLE, since).items():
        names = [metric.name for metric in observer.metrics if metric.priority == priority]
        updates, shared = tracking.deliveries.count_updates(priority, since)
        result[priority.name.lower()] = {
            "metrics": names,
            "sent": sum(samples[name][0] for name in names),
            "skipped": sum(samples[name][1] for name in names),
            "updates": updates,
            "shared": shared,
            "reaction_seconds": summarise_reactions([reactions]),
        }
    return result
