"""Chooses the measures of a comparison, and the tolerances that decide its verdict."""

import math
from collections.abc import Sequence
from dataclasses import replace

from priomon_results.measure.built_in import PRIORITIES, PROCESSING_SECONDS
from priomon_results.measure.catalog import (
    common_entries,
    main_custom_measures,
    metric_measures,
    metrics_of,
)
from priomon_results.measure.delivery import MIN_UPDATES_PER_PRIORITY
from priomon_results.measure.entry import Measure, Missing, Summary, Tolerance
from priomon_results.measure.families import PRIORITY_LATENCY, lag_entry
from priomon_results.measure.headlines import DETECTION, read_figures

# A floor of 0.1 s would accept any latency on a fast network. For real agents, the floor covers
# only the time that they need to process an update.
LIVE_PRIORITY_LATENCY = Tolerance(0.25, late_seconds=PROCESSING_SECONDS)
# The range of many seeds already covers most of what differs by chance.
PRIORITY_LATENCY_BEYOND_RANGE = replace(LIVE_PRIORITY_LATENCY, limit=0.15)
# These apply only to live runs, so that comparisons of simulations keep their exit codes.
LIVE_TOLERANCES = {"query success": Tolerance(0.05)}
# The protocol hides packet loss well: 30% instead of 20% adds only an eighth to the traffic. The
# counters of senders and receivers show it directly, whatever has dropped the datagrams.
DATAGRAMS_RECEIVED = Measure("datagrams received", "%", lambda each: 100 * each["received_share"])
CUSTOM_MEASURE = Tolerance(0.10)  # for a user's protocol on real sockets
# A kernel network or a real one does not share the simulation's random numbers.
INDEPENDENT_NETWORKS = {"kernel": "kernel", "real": "real network"}  # with their labels


def compared_measures(summaries: Sequence[Summary], strict: bool = False) -> list[Measure]:
    """Return the measures that all of the runs have, each with its tolerance, if any."""
    is_independent = any(summary.get("network") in INDEPENDENT_NETWORKS for summary in summaries)
    entries = common_entries(summaries)
    measures = [measure for entry in entries for measure in entry.measures(is_independent)]
    tolerances: dict[str, Tolerance | None] = {}  # these replace those of the catalog
    if any(summary.get("network") == "sockets" for summary in summaries):
        tolerances |= dict.fromkeys(main_custom_measures(summaries), CUSTOM_MEASURE)
    for priority in PRIORITIES:
        lag = lag_entry(priority)
        if not all(_has_enough_updates(summary, priority) for summary in summaries):
            tolerances[f"{priority} latency p50"] = None
        elif any(map(lag.value, summaries)):
            measures += lag.measures(is_independent)
    for metric in metrics_of(summaries[0]):
        if all(metric in metrics_of(summary) for summary in summaries):
            measures += metric_measures(metric)
    if strict:
        tolerances |= _strict_tolerances(summaries)
    for measure in measures:
        if Missing.NOT_STORED in map(measure.reading, summaries):
            tolerances[measure.name] = None
    return [replace(each, tolerance=tolerances.get(each.name, each.tolerance)) for each in measures]


def _strict_tolerances(summaries: Sequence[Summary]) -> dict[str, Tolerance]:
    # The simulator has no ICMP errors, which reveal a killed process.
    exempt = [DETECTION] if any(summary.get("killed") for summary in summaries) else []
    return {
        headline.name: headline.entry.strict_tolerance
        for headline, figure in read_figures(summaries).items()
        if headline.entry.strict_tolerance and headline.kind not in exempt and not figure.is_scarce
    }


def received_measure(summaries: Sequence[Summary], uses_range: bool) -> Measure:
    """Return the share of datagrams that arrived, with its tolerance.

    A range already covers chance. But it covers neither the error of the probes that measured a
    real network, nor the ICMP errors that stop the datagrams to a killed process.
    """
    is_estimate = any(each.get("network") == "real" or each.get("killed") for each in summaries)
    points = 5 if is_estimate else 1 if uses_range else 2
    return replace(DATAGRAMS_RECEIVED, tolerance=Tolerance(points, "points"))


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
    tolerance = LIVE_TOLERANCES.get(measure.name, measure.tolerance)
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
