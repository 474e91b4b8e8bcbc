"""Chooses the measures of a comparison, and the tolerances that decide its verdict."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace

from priomon_results.measure.built_in import PRIORITIES
from priomon_results.measure.catalog import (
    common_entries,
    main_custom_measures,
    measures_in,
    metric_measures,
    metrics_of,
)
from priomon_results.measure.delivery import MIN_UPDATES_PER_PRIORITY
from priomon_results.measure.entry import CatalogEntry, Measure, Summary, Tolerance
from priomon_results.measure.headlines import ACCURACY, DETECTION, REACTION, read_figures

PRIORITY_LATENCY = Tolerance(0.25, min_seconds=0.1)
# A floor of 0.1 s would accept any latency on a fast network. For real agents, the floor covers
# only the time that they need to process an update, which the simulator leaves out. With ten agents
# on two cores, that is about 12 ms. A strict comparison uses the measured time instead.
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
# A kernel network or a real one does not share the simulation's random numbers.
INDEPENDENT_NETWORKS = {"kernel": "kernel", "real": "real network"}  # with their labels
KERNEL_TOLERANCES = {
    "bytes per node": Tolerance(0.10),
    "lag p50": None,
    "lag p99": Tolerance(0.35),
    "low lag p99": Tolerance(0.35),
    **{f"{priority} latency p50": PRIORITY_LATENCY for priority in PRIORITIES},
    "recovery": Tolerance(0.35, min_seconds=2),
    "false deaths, all healthy": Tolerance(0, "deaths"),
}
# A strict comparison also judges these kinds of headlines.
STRICT_TOLERANCES = {
    REACTION: Tolerance(0.25, late_seconds=LIVE_PRIORITY_LATENCY.late_seconds),
    ACCURACY: Tolerance(5, "points"),
    DETECTION: Tolerance(0.15),
}


def compared_measures(summaries: Sequence[Summary], strict: bool = False) -> list[Measure]:
    """Return the measures that all of the runs have, each with its tolerance, if any."""
    measures = measures_in(common_entries(summaries))
    is_independent = any(summary.get("network") in INDEPENDENT_NETWORKS for summary in summaries)
    tolerances = dict(KERNEL_TOLERANCES if is_independent else TOLERANCES)
    if any(summary.get("network") == "sockets" for summary in summaries):
        tolerances |= dict.fromkeys(main_custom_measures(summaries), CUSTOM_MEASURE)
    for priority in PRIORITIES:
        lag = CatalogEntry(f"lag_seconds_by_class.{priority}.p99", f"{priority} lag p99", "s")
        if not all(_has_enough_updates(summary, priority) for summary in summaries):
            tolerances[f"{priority} latency p50"] = None
        elif any(map(lag.value, summaries)):
            measures += lag.measures()
    for metric in metrics_of(summaries[0]):
        if all(metric in metrics_of(summary) for summary in summaries):
            measures += metric_measures(metric)
    if strict:
        tolerances |= _strict_tolerances(summaries)
    return [replace(each, tolerance=tolerances.get(each.name, each.tolerance)) for each in measures]


def _strict_tolerances(summaries: Sequence[Summary]) -> dict[str, Tolerance]:
    by_kind = dict(STRICT_TOLERANCES)
    if any(summary.get("killed") for summary in summaries):
        del by_kind[DETECTION]  # the simulator has no ICMP errors, which reveal a killed process
    return {
        headline.name: by_kind[headline.kind]
        for headline, figure in read_figures(summaries).items()
        if headline.kind in by_kind and not figure.is_scarce
    }


def processing_delay(summaries: Sequence[Summary]) -> float | None:
    """Return the seconds that real agents added to an update, or None if no run measured that."""
    return max(filter(None, (each.get("processing_seconds") for each in summaries)), default=None)


def clock_uncertainty(summaries: Sequence[Summary]) -> float:
    """Return the seconds by which the clocks of two agents may have differed in a live run."""
    largest = 0.0
    for summary in summaries:
        errors = [agent["clock_uncertainty_seconds"] or 0 for agent in summary.get("agents", ())]
        largest = max(largest, sum(sorted(errors)[-2:]))
    return largest


def live_resolution(measure: Measure, summaries: Sequence[Summary]) -> float:
    """Return the smallest difference that the live runs can show in a measure, in its unit."""
    step: float = max(each.get("resolution", {}).get(measure.name, 0.0) for each in summaries)
    return max(step, clock_uncertainty(summaries)) if measure.unit == "s" else step


def with_live_tolerance(
    measure: Measure, uses_range: bool = False, delay: float | None = None, strict: bool = True
) -> Measure:
    """Return the measure with its tolerance for live runs, around a median or a range.

    Every measure of time allows for the measured `delay` of the agents' processing. If `strict`,
    that replaces the fixed allowance, and otherwise it counts towards it.
    """
    tolerance = measure.tolerance
    if tolerance == PRIORITY_LATENCY:
        tolerance = PRIORITY_LATENCY_BEYOND_RANGE if uses_range else LIVE_PRIORITY_LATENCY
    if tolerance and measure.unit == "s" and delay is not None:
        delay = math.ceil(delay * 1000) / 1000
        rest = 0.0 if strict else max(0.0, round(tolerance.late_seconds - delay, 3))
        tolerance = replace(tolerance, late_seconds=rest, delay_seconds=delay)
    return replace(measure, tolerance=tolerance)


def _has_enough_updates(summary: Summary, priority: str) -> bool:
    deliveries = (summary.get("delivery") or {}).get("by_priority", {}).get(priority)
    if deliveries is None:
        return False
    return bool(deliveries["count"] >= MIN_UPDATES_PER_PRIORITY * (summary["nodes"] - 1))
