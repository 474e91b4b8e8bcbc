"""Chooses the measures of a comparison, and the tolerances that decide its verdict."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from priomon_results.measure.catalog import (
    PRIORITIES,
    CatalogEntry,
    Measure,
    Summary,
    Tolerance,
    common_entries,
    main_custom_measures,
    measures_in,
    metric_measures,
    metrics_of,
)
from priomon_results.measure.delivery import MIN_UPDATES_PER_PRIORITY

PRIORITY_LATENCY = Tolerance(0.25, min_seconds=0.1)
# A floor of 0.1 s would accept any latency on a fast network. For real agents, the floor covers
# only the time that they need to process an update, which the simulator leaves out. With ten agents
# on two cores, that is about 12 ms.
LIVE_PRIORITY_LATENCY = Tolerance(0.25, late_seconds=0.015)
# The range of many seeds already covers most of what differs by chance.
PRIORITY_LATENCY_BEYOND_RANGE = replace(LIVE_PRIORITY_LATENCY, limit=0.15)
CUSTOM_MEASURE = Tolerance(0.10)  # for a user's protocol on real sockets
# These tables replace the tolerances of the catalog, by the name of the measure.
TOLERANCES = {
    "lag p50": None,  # 0 in most runs, because most copies are up to date
    "latency p50": Tolerance(0.15),
    "critical latency p50": PRIORITY_LATENCY,
}
# A kernel network does not share the simulation's random numbers.
KERNEL_TOLERANCES = {
    "bytes per node": Tolerance(0.10),
    "lag p50": None,
    "lag p99": Tolerance(0.35),
    "low lag p99": Tolerance(0.35),
    **{f"{priority} latency p50": PRIORITY_LATENCY for priority in PRIORITIES},
    "recovery": Tolerance(0.35, min_seconds=2),
    "false deaths, all healthy": Tolerance(0, "deaths"),
}


def used_kernel_network(summary: Summary) -> bool:
    """Return whether real agents ran on a network that the kernel shaped."""
    return summary.get("network") == "kernel"


def compared_measures(summaries: Sequence[Summary]) -> list[Measure]:
    """Return the measures that all of the runs have, each with its tolerance, if any."""
    measures = measures_in(common_entries(summaries))
    is_kernel = any(map(used_kernel_network, summaries))
    tolerances = dict(KERNEL_TOLERANCES if is_kernel else TOLERANCES)
    if any(summary.get("network") == "sockets" for summary in summaries):
        tolerances |= dict.fromkeys(main_custom_measures(summaries), CUSTOM_MEASURE)
    for priority in PRIORITIES:
        lag = CatalogEntry(f"lag_seconds_by_class.{priority}.p99", f"{priority} lag p99", "s")
        if not all(_has_enough_updates(summary, priority) for summary in summaries):
            tolerances[f"{priority} latency p50"] = None
        elif any(map(lag.value, summaries)):
            measures += lag.measures()
    if all(summary.get("recovery") for summary in summaries):
        measures += CatalogEntry("recovery.seconds", "recovery", "s").measures()
    for metric in metrics_of(summaries[0]):
        if all(metric in metrics_of(summary) for summary in summaries):
            measures += metric_measures(metric)
    return [replace(each, tolerance=tolerances.get(each.name, each.tolerance)) for each in measures]


def with_live_tolerance(measure: Measure, uses_range: bool = False) -> Measure:
    """Return the measure with its tolerance for live runs, around a median or a range."""
    if measure.tolerance != PRIORITY_LATENCY:
        return measure
    tolerance = PRIORITY_LATENCY_BEYOND_RANGE if uses_range else LIVE_PRIORITY_LATENCY
    return replace(measure, tolerance=tolerance)


def _has_enough_updates(summary: Summary, priority: str) -> bool:
    deliveries = (summary.get("delivery") or {}).get("by_priority", {}).get(priority)
    if deliveries is None:
        return False
    return bool(deliveries["count"] >= MIN_UPDATES_PER_PRIORITY * (summary["nodes"] - 1))
