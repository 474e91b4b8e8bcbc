"""Summarises what each priority gets and costs: its reaction time, and its samples."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from priomon_results.measure.dissemination import priorities_of
from priomon_results.measure.latency import Latencies
from priomon_results.measure.observer import Observer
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
    for priority in priorities_of(observer.metrics):
        names = [metric.name for metric in observer.metrics if metric.priority == priority]
        updates, shared = observer.waits.count_updates(priority, split.steady_since)
        reaction = split.steady.reactions.get(priority, Latencies()).summary(math.inf)
        del reaction["rate"]
        result[priority.name.lower()] = {
            "metrics": names,
            "sent": sum(samples[name][0] for name in names),
            "skipped": sum(samples[name][1] for name in names),
            "updates": updates,
            "shared": shared,
            "reaction_seconds": reaction,
        }
    return result
