"""The summary of a run: the keys that `--json` prints, and that the report and comparisons read.

Both modes have the same.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from priomon_results.measure.bottleneck import Bandwidth, find_bottleneck
from priomon_results.measure.dissemination import (
    SHARES,
    alarm_delays,
    dissemination_by_priority,
    priorities_of,
)
from priomon_results.measure.every_update_once import every_update_once
from priomon_results.measure.latency import Latencies, combine_latencies
from priomon_results.measure.observer import Observer
from priomon_results.measure.queries import summarise_queries
from priomon_results.measure.saving import prototype_binary_traffic, prototype_json_traffic
from priomon_results.measure.staleness import Distributions
from priomon_results.measure.warmup import Traffic, Window
from priomon_results.stats.histogram import Histogram
from priomon_results.stats.quantiles import PERCENTILES, finite_or_none, median

Summary = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class RunFacts:
    """What a run's observer does not know: what was run, and what its driver counted up to its end.

    `period` is the gossip period and `now` the length of the run (ns); `lost` datagrams by cause;
    `faults` how many there were, and `detects` whether nodes judge each other. `budget_used` says
    what each node with a data budget has spent of it for this time (%). `events` and `trace_hash`
    are the simulator's: real time has none. `examination` is what checkers said of a live run's
    history. Operators want to know of an alarm within `alarm_within` ns. With the `start` "known"
    all nodes knew each other from the beginning. `names` are those of the nodes, and `bandwidths`
    those of their lines. The delivery rate counts what arrives within `deadline` ns. `timers` says
    how late real agents ran, see overload.py.
    """

    scenario: str
    seed: int
    nodes: int
    strategy: str
    period: int
    now: int
    traffic: Traffic
    lost: Mapping[str, int]
    faults: int = 0
    detects: bool = False
    examination: Mapping[str, Any] | None = None
    events: int | None = None
    trace_hash: str = ""
    alarm_within: int = 5_000_000_000
    start: str = "cold"
    names: Sequence[str] = ()
    budget_used: Sequence[float] = ()
    deadline: int = 5_000_000_000
    bandwidths: Sequence[Bandwidth] = ()
    timers: Mapping[str, float] | None = None


def summarise(observer: Observer, ending: RunFacts) -> Summary:
    """What a run came to. Times are seconds of the run's clock; None stands for what did not happen
    or was not measured.

    Rates and percentiles leave out the start of the run, see warmup.py, which `start_up` is about:
    None if it is in them. `settled` says whether its end was found, None where the scenario sets
    it. Rates are per node and second in which it ran; `detection` is as `Verdicts.summary` says,
    None if nodes do not judge each other; `queries` as `summarise_queries` says.
    """
    converged = observer.converged_at
    start, seen, settled = observer.split()
    since = 0 if start is None else start.end
    traffic = ending.traffic if start is None else ending.traffic.since(start.traffic)
    seconds = (ending.now - since) / 1e9
    absent = (
        0
        if observer.detection is None
        else observer.detection.downtime(ending.now) - (0 if start is None else start.downtime)
    )
    lived = ending.nodes * seconds - absent / 1e9
    per_node_second = 1 / lived if lived else math.nan
    needed = traffic.published * (ending.nodes - 1)
    names = [metric.name for metric in observer.metrics]
    spread = {
        f"t{share * 100:g}": finite_or_none(observer.dissemination.median(share, since))
        for share in SHARES
    }
    once = None
    if observer.publications is not None and seconds:
        once = every_update_once(
            observer.publications, observer.metrics, ending.nodes, seconds, since
        )
    return {
        "scenario": ending.scenario,
        "seed": ending.seed,
        "nodes": ending.nodes,
        "strategy": ending.strategy,
        "trace_hash": ending.trace_hash,
        "virtual_seconds": ending.now / 1e9,
        "events": ending.events,
        "start": ending.start,
        "start_up": None if start is None else _start_up(start, ending.nodes),
        "settled": settled,
        "convergence_seconds": None if converged is None else converged / 1e9,
        "convergence_rounds": None if converged is None else converged / ending.period,
        "coverage_final": observer.coverage,
        "bytes_per_node_per_second": finite_or_none(sum(traffic.bytes_sent) * per_node_second),
        "busiest_node_bytes_per_second": max(traffic.bytes_sent, default=0) / seconds
        if seconds
        else None,
        "messages_per_node_per_second": finite_or_none(traffic.messages_sent * per_node_second),
        "every_update_once_bytes_per_node_per_second": once,
        "lower_bound_bytes_per_node_per_second": once,  # its former name
        "prototype_bytes_per_node_per_second": prototype_json_traffic(ending.nodes, ending.period),
        "prototype_in_our_codec_bytes_per_node_per_second": _prototype_in_our_codec(
            observer, ending
        ),
        "redundancy": traffic.delivered / needed if needed else None,
        "lag_seconds": _quantiles(seen.lag, with_maximum=True),
        "age_seconds": _quantiles(seen.age),
        "error_in_bounds": _by_metric(names, seen.error_in_bounds),
        "settled_error_in_bounds": _by_metric(names, seen.settled_error),
        "error": _by_metric(names, seen.error_in_units),
        "within_bound": _within_bound(names, seen),
        "published": {name: traffic.samples[name][0] for name in names},
        "filtered": {name: traffic.samples[name][1] for name in names},
        "dissemination_seconds": spread,
        "delivery": _delivery(observer, seen, ending.deadline / 1e9),
        "bottleneck": find_bottleneck(ending.bandwidths, traffic, seconds, ending.names),
        **_classes(observer, ending, seen, since),
        "lost": dict(ending.lost),
        "loss": traffic.lost / sum(traffic.datagrams_sent) if sum(traffic.datagrams_sent) else None,
        "faults": ending.faults,
        "detection": observer.detection.summary(ending.period, ending.names)
        if observer.detection is not None and ending.detects
        else None,
        "queries": summarise_queries(observer.queries, since),
        "examination": ending.examination,
        "timers": ending.timers,
        "budget_used": {"p50": median(ending.budget_used), "max": max(ending.budget_used)}
        if ending.budget_used
        else None,
        "saving_vs_baseline": None,
        "custom_measures": {},
    }


def compare_with_baseline(
    summary: Mapping[str, Any], baseline: Mapping[str, Any]
) -> dict[str, Any] | None:
    """How many times fewer bytes a run sent than its baseline, with the baseline's accuracy beside
    it.
    """
    if not summary["bytes_per_node_per_second"]:
        return None
    return {
        "scenario": baseline["scenario"],
        "bytes_ratio": baseline["bytes_per_node_per_second"] / summary["bytes_per_node_per_second"],
        **{
            key: baseline[key]
            for key in (
                "bytes_per_node_per_second",
                "lag_seconds",
                "age_seconds",
                "error_in_bounds",
            )
        },
    }


def _start_up(start: Window, nodes: int) -> Summary:
    """How long the start of a run took (s), what a node sent in it (B), and the lags."""
    sent = sum(start.traffic.bytes_sent) / nodes
    return {
        "seconds": start.end / 1e9,
        "bytes_per_node": sent,
        "lag_seconds": _quantiles(start.distributions.lag, with_maximum=True),
    }


def _within_bound(names: Sequence[str], seen: Distributions) -> Summary | None:
    """Return the share of held values that were within their error bound, overall and by metric;
    None if no node held any.
    """
    totals = [histogram.total for histogram in seen.error_in_bounds]
    if not sum(totals):
        return None
    by_metric = {
        name: within / total
        for name, within, total in zip(names, seen.within_bound, totals, strict=True)
        if total
    }
    return {"share": sum(seen.within_bound) / sum(totals), "by_metric": by_metric}


def _delivery(observer: Observer, seen: Distributions, deadline: float) -> Summary:
    """Return the delivery rate and the latency of all updates, and of each priority that the
    metrics have.
    """
    by_priority = {
        priority.name.lower(): seen.deliveries.get(priority, Latencies()).summary(deadline)
        for priority in priorities_of(observer.metrics)
    }
    return {
        "deadline": deadline,
        **combine_latencies(seen.deliveries.values()).summary(deadline),
        "by_priority": by_priority,
    }


def _prototype_in_our_codec(observer: Observer, ending: RunFacts) -> float | None:
    if observer.publications is None:
        return None
    return prototype_binary_traffic(
        observer.publications, observer.metrics, ending.nodes, ending.period
    )


def _classes(observer: Observer, ending: RunFacts, seen: Distributions, since: int) -> Summary:
    """Lag and dissemination by priority class where there are several, and the delays of alarms
    where metrics have some.
    """
    publications, metrics, spreads = (
        observer.publications,
        observer.metrics,
        observer.dissemination.updates(since),
    )
    several = publications is not None and len(priorities_of(metrics)) > 1
    alarms = publications is not None and any(metric.alarm is not None for metric in metrics)
    lags = {
        priority.name.lower(): _quantiles(lag, with_maximum=True)
        for priority, lag in seen.lag_by_priority.items()
    }
    return {
        "lag_seconds_by_class": lags if several else None,
        "dissemination_seconds_by_class": dissemination_by_priority(spreads, publications, metrics)
        if publications and several
        else None,
        "alarm_seconds": alarm_delays(
            spreads, publications, metrics, ending.now, ending.alarm_within
        )
        if publications and alarms
        else None,
    }


def _by_metric(
    names: Sequence[str], histograms: Sequence[Histogram]
) -> dict[str, dict[str, float | None]]:
    return {
        name: _quantiles(histogram, with_maximum=True)
        for name, histogram in zip(names, histograms, strict=True)
    }


def _quantiles(histogram: Histogram, with_maximum: bool = False) -> dict[str, float | None]:
    found = dict(
        zip(
            PERCENTILES,
            map(finite_or_none, histogram.quantiles(*PERCENTILES.values())),
            strict=True,
        )
    )
    return {name: value for name, value in found.items() if with_maximum or name != "max"}
