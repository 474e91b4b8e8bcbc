"""Summarises each group of nodes, and finds the nodes that lag most.

A mean over the fleet hides the few machines that pay or wait. See docs/reference/measures.md.
"""

from collections.abc import Mapping, Sequence
from statistics import fmean
from typing import Any

import numpy as np

from priomon_results.measure.arrays import Integers
from priomon_results.measure.fleet import Selection
from priomon_results.measure.node_lags import LagSums
from priomon_results.measure.node_rates import NodeRates, average_traffic
from priomon_results.measure.observer import Observer
from priomon_results.measure.purposes import PURPOSES_KEY, summarise_purposes
from priomon_results.measure.truth import ValueResults, judge_alarms
from priomon_results.measure.warmup import Traffic
from priomon_results.stats.quantiles import median


def summarise_groups(
    observer: Observer,
    since: int,
    *,
    names: Sequence[str],
    rates: Sequence[NodeRates],
    traffic: Traffic,
    samples: Integers,
    alarm_within: int,
    detects: bool,
) -> dict[str, dict[str, Any]]:
    """Return the key `node_groups` of a summary. `samples` is from `count_samples`."""
    fleet, tracking = observer.fleet, observer.tracking
    lags, values = observer.node_lags.since(since), ValueResults(tracking, since)
    alarms = [alarm for alarm in tracking.list_alarms() if alarm.at >= since]
    deaths = observer.detection.called_dead.total if detects else None
    origins = fleet.count_by_group(tracking.origins).tolist()

    def describe_values(selected: Selection) -> dict[str, Any]:
        sent, skipped = samples[selected].sum(axis=0).tolist()
        return values.describe(selected) | {"samples": sent + skipped, "skipped": skipped}

    results = {}
    for index, (name, nodes, metrics) in enumerate(fleet.groups):
        own_alarms = [alarm for alarm in alarms if fleet.group_of[alarm.node] == index]
        by_metric = {
            metric.name: {
                "priority": metric.priority.name.lower(),
                **describe_values(fleet.select(group=index, metric=column)),
            }
            for column, metric in enumerate(metrics)
        }
        sent = _describe_traffic({names[node]: rates[node] for node in nodes})
        # Not the uptime, because the rate leaves out a stopped node whose queue still empties.
        rate, size = sent["sent_per_second"], sum(traffic.bytes_sent[node] for node in nodes)
        node_seconds = size / rate if rate else 0.0
        results[name] = {
            "nodes": len(nodes),
            "origins": origins[index],
            **sent,
            PURPOSES_KEY: summarise_purposes(traffic.by_purpose, node_seconds, index),
            "lag_seconds": lags.average(nodes),
            "alarms": judge_alarms(own_alarms, tracking.now, alarm_within / 1e9),
            "called_dead": None if deaths is None else sum(deaths[node] for node in nodes),
            "truth": describe_values(fleet.select(group=index)) | {"metrics": by_metric},
        }
    return results


def _describe_traffic(rates: Mapping[str, NodeRates]) -> dict[str, Any]:
    """Return the traffic of some nodes, given by name. The means weigh them by their uptime."""
    monthly = {n: each.monthly_bytes for n, each in rates.items() if each.monthly_bytes is not None}
    shares = [each.budget_used for each in rates.values() if each.budget_used is not None]
    result: dict[str, Any] = {
        "sent_per_second": average_traffic(rates.values()),
        "monthly_bytes": None,
    }
    if monthly:
        worst = max(monthly, key=monthly.__getitem__)
        mean = fmean(monthly.values(), [rates[name].billed_seconds for name in monthly])
        result["monthly_bytes"] = {"mean": mean, "max": monthly[worst], "node": worst}
    return result | {"budget_used": max(shares, default=None)}


def find_worst_lags(lags: LagSums, names: Sequence[str]) -> dict[str, dict[str, Any]] | None:
    """Return the node with the highest mean lag in each role, and the median of the `others`."""
    nodes = np.flatnonzero(lags.probes)
    if not len(nodes) or not names:
        return None
    worst = {}
    for role, sums in (("observer", lags.as_observer), ("origin", lags.as_origin)):
        means = sums[nodes] / lags.probes[nodes]
        worst[role] = {
            "node": names[nodes.item(means.argmax())],
            "seconds": float(means.max()),
            "others": median(np.delete(means, means.argmax())),
        }
    return worst
