"""Summarises accuracy and reaction times against the values that the machines really had."""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import compress
from typing import Any

import numpy as np

from priomon_core.metrics import Priority
from priomon_results.measure.alarms import FOLLOWED_OUTCOMES, Alarm
from priomon_results.measure.delivery import Start
from priomon_results.measure.dissemination import alarm_delays
from priomon_results.measure.fleet import Fleet, Selection
from priomon_results.measure.latency import Latencies, combine_latencies
from priomon_results.measure.observer import Observer
from priomon_results.measure.tracking import Tracking

MIXED = "mixed"  # the priority of a metric that has different ones in different groups


class ValueResults:
    """The accuracy, changes and reaction times from `since` (ns) on, for any `Selection`."""

    def __init__(self, tracking: Tracking, since: int) -> None:
        tracking.flush()
        self._tracking, self._since = tracking, since
        self._counts = tracking.changes.count(since)
        self._held = tracking.count_held(since)
        self._reactions = tracking.latencies(Start.CHANGE, since)

    def count_changes(self, selected: Selection) -> dict[str, Any]:
        """Return the numbers of ended changes, of the missed ones, and of those still held."""
        ended = self._counts.summary(selected, self._tracking.weights)
        return ended | {"held_by_filter": int(self._held[selected].sum())}

    def describe(self, selected: Selection) -> dict[str, Any]:
        """Return all results."""
        reactions = [each for cell, each in self._reactions.items() if selected[cell]]
        return {
            **self._tracking.accuracy.durations(selected, self._since).summary(),
            **self.count_changes(selected),
            "reaction_seconds": summarise_reactions(reactions),
        }


def _describe_priority(fleet: Fleet, metric: int, results: ValueResults) -> dict[str, Any]:
    """Return a metric's `priority`, and if the groups differ in it, the results `by_priority`."""
    selections = {
        each.name.lower(): fleet.select(metric=metric, priority=each) for each in Priority
    }
    used = {name: selected for name, selected in selections.items() if selected.any()}
    if len(used) == 1:
        return {"priority": next(iter(used))}
    names = [group.name for group in fleet.groups]
    by_priority = {
        name: {"groups": [*compress(names, selected[:, metric])], **results.describe(selected)}
        for name, selected in used.items()
    }
    return {"priority": MIXED, "by_priority": by_priority}


def summarise_truth(observer: Observer, since: int, alarm_within: int) -> dict[str, Any]:
    """Return the key `truth` of a summary, from `since` (ns) on; see docs/reference/measures.md."""
    tracking, metrics, fleet = observer.tracking, observer.metrics, observer.fleet
    results, accuracy = ValueResults(tracking, since), tracking.accuracy
    by_metric = {
        metric.name: {
            **_describe_priority(fleet, index, results),
            "unit": metric.unit,
            **results.describe(fleet.select(metric=index)),
            "error": accuracy.in_units[index].summary(since),
            "error_in_bounds": accuracy.in_bounds[index].summary(since),
        }
        for index, metric in enumerate(metrics)
    }
    by_priority = {
        priority: {
            **results.count_changes(fleet.select(priority=priority)),
            "reaction_seconds": summarise_reactions([latencies]),
        }
        for priority, latencies in tracking.by_priority(Start.CHANGE, since).items()
    }
    alarms = None
    if any(metric.alarm is not None for metric in metrics):
        alarms = _summarise_alarms(tracking, since, alarm_within / 1e9)
        by_priority[Priority.CRITICAL]["changes"] += alarms["count"]
        by_priority[Priority.CRITICAL]["missed"] += alarms["missed"]
    return {
        "against": "workload" if tracking.has_workload else "samples",
        "origins": len(tracking.origins),
        **results.describe(fleet.select()),
        "metrics": by_metric,
        "priorities": {priority.name.lower(): each for priority, each in by_priority.items()},
        "alarms": alarms,
    }


def summarise_reactions(parts: Iterable[Latencies]) -> dict[str, Any]:
    """Return the `count`, `p50`, `p99` and `longest` of some reaction times together."""
    summary = combine_latencies(parts).summary(math.inf)
    del summary["rate"]
    return summary


def _summarise_alarms(tracking: Tracking, since: int, within: float) -> dict[str, Any]:
    all_alarms = tracking.list_alarms()
    alarms = [alarm for alarm in all_alarms if alarm.at >= since]
    return judge_alarms(alarms, tracking.now, within) | {
        "in_warmup": len(all_alarms) - len(alarms),
        "reaction_seconds": summarise_reactions(tracking.latencies(Start.ALARM, since).values()),
    }


def judge_alarms(alarms: Sequence[Alarm], now: int, within: float) -> dict[str, Any]:
    """Count alarms by outcome at `now` (ns), with the share that took at most `within` seconds."""
    outcomes = Counter(alarm.outcome for alarm in alarms)
    followed = [alarm for alarm in alarms if alarm.outcome in FOLLOWED_OUTCOMES]
    delays = np.array([alarm.seconds for alarm in followed])
    waited = np.array([(now - alarm.at) / 1e9 for alarm in followed])
    # The followed alarms stand for the untracked ones too.
    in_time = alarm_delays(delays, waited, within)["in_time"] or 0.0
    return {
        "count": len(alarms),
        "missed": outcomes["missed"],
        "overtaken": outcomes["overtaken"],
        "untracked": outcomes["untracked"],
        "within": within,
        "in_time": in_time * (1 - outcomes["missed"] / len(alarms)) if alarms else None,
    }
