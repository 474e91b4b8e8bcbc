"""Summarises what each priority gets and costs: its reaction time, and its samples."""

from collections.abc import Mapping
from itertools import compress
from typing import Any

import numpy as np

from priomon_results.measure.arrays import Integers
from priomon_results.measure.delivery import Start
from priomon_results.measure.fleet import Fleet, Selection
from priomon_results.measure.observer import Observer
from priomon_results.measure.truth import summarise_reactions
from priomon_results.measure.warmup import NodeSamples, SampleCounts, WarmupSplit


def summarise_priorities(
    observer: Observer,
    split: WarmupSplit,
    samples: Mapping[str, SampleCounts],
    node_samples: NodeSamples = 0,
) -> dict[str, dict[str, Any]]:
    """Return the results of each priority, the most urgent first.

    `sent` and `skipped` count the samples of the priority's `metrics` on all nodes. `updates`
    counts the tracked updates behind `reaction_seconds`, and `shared` those of them that also had
    a more urgent change.
    """
    result = {}
    tracking, since = observer.tracking, split.steady_since
    counts = count_samples(observer.fleet, samples, node_samples)
    for priority, reactions in tracking.by_priority(Start.SAMPLE, since).items():
        selected = observer.fleet.select(priority=priority)
        sent, skipped = counts[selected].sum(axis=0).tolist()
        updates, shared = tracking.deliveries.count_updates(priority, since)
        result[priority.name.lower()] = {
            "metrics": _name_metrics(observer.fleet, selected),
            "sent": sent,
            "skipped": skipped,
            "updates": updates,
            "shared": shared,
            "reaction_seconds": summarise_reactions([reactions]),
        }
    return result


def count_samples(
    fleet: Fleet, samples: Mapping[str, SampleCounts], node_samples: NodeSamples = 0
) -> Integers:
    """Return the numbers of published and of skipped samples, as [groups, metrics, 2]."""
    if not fleet.has_groups:
        return np.array([[samples[metric.name] for metric in fleet.metrics]])
    counts = np.zeros((*fleet.priorities.shape, 2), np.int64)
    np.add.at(counts, fleet.group_of, node_samples)
    return counts


def _name_metrics(fleet: Fleet, selected: Selection) -> list[str]:
    """Return names such as "cpu", or "cpu of db" if only some groups' cpu is selected."""
    names = []
    for metric, has_it in zip(fleet.metrics, selected.T, strict=True):
        if has_it[fleet.sizes > 0].all():
            names.append(metric.name)
        else:
            names += [f"{metric.name} of {group.name}" for group in compress(fleet.groups, has_it)]
    return names
