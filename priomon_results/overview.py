"""The short summary of a run: a few sentences and about ten rows, for the terminal, the report and notebooks.

Runs of older releases lack some measures; their rows are left out.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from priomon_results.measures import BYTES, Summary, about_start, custom_lines
from priomon_results.overload import overload_reason
from priomon_results.saving import BASELINE, Saving, find_saving, protocols_of
from priomon_results.schema import Run
from priomon_results.words import class_name, counted, factor, in_bits_per_second, in_bytes, less_or_more, number, percent, seconds

CRITICAL_RATE = 0.9  # on a saturated line, a lower delivery rate means that critical updates do not fit either


class Row(NamedTuple):
    """A measure, its value, and what it means."""

    name: str
    value: str
    meaning: str


def sentences(run: Run) -> list[str]:
    """Describe the conditions of a run and its main results."""
    result = [_conditions(run)]
    if run.status != "complete":
        result.append(f"The run is {run.status}: the figures cover what was computed.")
    summary = run.summary
    if not summary:
        return result
    if summary["convergence_seconds"] is None:
        result.append(f"The cluster did not converge: at the end, {percent(summary['coverage_final'])} of the node pairs knew each other.")
    elif summary.get("start") != "known":
        result.append(f"Every node knew every other node after {seconds(summary['convergence_seconds'])}.")
    delivery = summary.get("delivery")
    if delivery and delivery["count"]:
        result.append(f"{percent(delivery['rate'])} of the updates arrived within {seconds(delivery['deadline'])}.")
    if summary[BYTES] is not None:
        result.append(_traffic_sentence(run))
    result += _bottleneck_sentences(summary)
    if reason := overload_reason([summary]):
        result.append(f"This run is inconclusive: {reason}.")
    if examination := summary.get("examination"):
        result.append(f"Checkers: {examination['verdict']}.")
    return result


def rows(run: Run) -> list[Row]:
    """Return the main measures of a run. A measure without a value has no row."""
    summary = run.summary
    if not summary:
        return []
    return [
        *_speed_rows(summary),
        *_priority_rows(summary),
        *_traffic_rows(summary),
        *_saving_rows(summary, find_saving(run.strategy, protocols_of(run))),
        *_accuracy_rows(summary),
        *_failure_rows(summary),
        *_optional_rows(summary),
        *(Row(line.name, line.show(summary), line.meaning) for line in custom_lines([summary])),
    ]


def footnotes(run: Run) -> list[str]:
    """Return what a reader needs to interpret the rows: the warm-up, and how to measure the rest of the saving."""
    notes = [about_start(run.summary)]
    saving = find_saving(run.strategy, protocols_of(run))
    if saving is not None and saving.by_filter is None and run.mode == "sim":
        notes.append("To measure the protocol and the filter separately: python -m priomon_sim saving SCENARIO")
    return [note for note in notes if note]


def _conditions(run: Run) -> str:
    network = run.parameters.get("network", {})
    conditions = [f"the {class_name(run.strategy)} strategy", *_network_conditions(network)]
    if run.summary.get("faults"):
        conditions.append(counted(run.summary["faults"], "fault"))
    listed = conditions[-1]
    if len(conditions) > 1:
        listed = f"{', '.join(conditions[:-1])} and {listed}"
    nodes = counted(run.nodes, "real agent" if run.mode == "live" else "node")
    return f"{nodes} gossiped for {number(run.virtual_seconds)} s with {listed} (seed {run.seed})."


def _network_conditions(network: Mapping[str, Any]) -> list[str]:
    conditions = []
    loss, latency, bandwidth = (network.get(name) or {} for name in ("loss", "latency", "bandwidth"))
    if loss.get("kind") == "bernoulli":
        share = loss["share"].replace(" ", "")
        conditions.append(f"{'no' if share == '0%' else share} packet loss")
    elif loss:
        conditions.append("packet loss in bursts")
    if "low" in latency and "high" in latency:
        conditions.append(f"{latency['low']} to {latency['high']} of latency")
    elif typical := latency.get("value") or latency.get("median") or latency.get("mean"):
        conditions.append(f"{typical} of latency")
    if isinstance(bandwidth, str) and bandwidth != "none":
        conditions.append(f"lines of {bandwidth}")
    return conditions


def _traffic_sentence(run: Run) -> str:
    summary = run.summary
    text = f"A node sent {in_bytes(summary[BYTES])}/s"
    if baseline := summary["saving_vs_baseline"]:
        text += f", {less_or_more(baseline['bytes_ratio'])} than in {baseline['scenario']}"
    elif saving := find_saving(run.strategy, protocols_of(run)):
        text += f", {less_or_more(saving.total)} than the baseline ({saving.breakdown()})"
    if accuracy := summary.get("within_bound"):
        text += f", and {percent(accuracy['share'])} of the values that nodes held were within their error bound"
    return f"{text}."


def _bottleneck_sentences(summary: Summary) -> list[str]:
    line = summary.get("bottleneck")
    if not line or not line["saturated"]:
        return []
    signs = []
    if line["node"] is not None:
        speed = in_bits_per_second(line["bits_per_second"])
        signs.append(f"the {speed} {line['direction']} of {line['node']} was busy {percent(line['utilization'])} of the time")
    if line["queue_loss"]:
        signs.append(f"full queues dropped {percent(line['queue_loss'])} of the datagrams")
    result = [f"Bandwidth was the bottleneck: {', and '.join(signs)}."]

    delivery = summary["delivery"]
    updated = {name: found for name, found in delivery["by_priority"].items() if found["count"]}
    least_urgent = next(reversed(updated), "critical")
    if least_urgent != "critical":
        latency = _percentile(updated[least_urgent], "p50")
        result.append(f"{least_urgent.capitalize()}-priority values were {latency} behind (median).")
    critical = updated.get("critical")
    if critical and critical["rate"] < CRITICAL_RATE:
        in_time = f"{percent(critical['rate'])} arrived within {seconds(delivery['deadline'])}"
        result.append(f"Even critical updates did not fit: only {in_time}. Use a faster line, wider bounds or fewer critical metrics.")
    elif critical:
        result.append(f"Critical updates took {_percentile(critical, 'p50')}.")
    return result


def _percentile(latencies: Mapping[str, Any], name: str) -> str:
    """Format a percentile of the latency, or its lower limit if too few deliveries completed."""
    if latencies[name] is None:
        return f"over {seconds(latencies['longest'])}"
    return seconds(latencies[name])


def _speed_rows(summary: Summary) -> list[Row]:
    result = []
    if summary.get("start") != "known":
        result.append(Row("Convergence time", seconds(summary["convergence_seconds"]), "until every node knows every other node"))
    delivery = summary.get("delivery")
    if delivery and delivery["count"]:
        meaning = f"of the updates reach a node within {seconds(delivery['deadline'])}"
        result.append(Row("Delivery rate", percent(delivery["rate"]), meaning))
    lag = summary["lag_seconds"]
    if lag["p99"] is not None:
        meaning = f"99% of the time, a node's view is at most this far behind; worst: {seconds(lag['max'])}"
        result.append(Row("Lag", seconds(lag["p99"]), meaning))
    return result


def _priority_rows(summary: Summary) -> list[Row]:
    result = []
    for name, latencies in (summary.get("delivery") or {}).get("by_priority", {}).items():
        if latencies["count"]:
            meaning = f"median time for a {name}-priority update to reach a node; p99: {_percentile(latencies, 'p99')}"
            result.append(Row(f"Latency, {name}", _percentile(latencies, "p50"), meaning))
    return result


def _traffic_rows(summary: Summary) -> list[Row]:
    if summary[BYTES] is None:
        return []
    meaning = "bytes that a node sends, with headers"
    if busiest := summary.get("busiest_node_bytes_per_second"):
        meaning += f"; the busiest node: {in_bytes(busiest)}/s"
    result = [Row("Traffic", f"{in_bytes(summary[BYTES])}/s", meaning)]
    line = summary.get("bottleneck")
    if line and line["node"] is not None:
        meaning = f"of the time, the busiest line ({line['direction']} of {line['node']}) is in use"
        result.append(Row("Line utilization", percent(line["utilization"]), meaning))
    return result


def _saving_rows(summary: Summary, saving: Saving | None) -> list[Row]:
    result = []
    if saving is not None:
        result.append(Row("Bandwidth saving", factor(saving.total), f"less traffic than the baseline, {BASELINE}"))
        published, filtered = (sum(summary[part].values()) for part in ("published", "filtered"))
        skipped = f"the priority filter skips {percent(filtered / max(1, published + filtered))} of the samples"
        if saving.by_filter is None:
            result.append(Row("  encoding", factor(saving.by_encoding), "compact binary messages instead of JSON"))
            result.append(Row("  protocol and filter", factor(saving.total / saving.by_encoding), f"only updates are sent; {skipped}"))
        else:
            meaning = f"compact binary messages ({factor(saving.by_encoding)}), and only updates are sent"
            result.append(Row("  encoding and protocol", factor(saving.total / saving.by_filter), meaning))
            result.append(Row("  filter", factor(saving.by_filter), skipped))
    if baseline := summary["saving_vs_baseline"]:
        meaning = f"less traffic than {baseline['scenario']}, whose lag is {seconds(baseline['lag_seconds']['p99'])}"
        result.append(Row(f"Saving over {baseline['scenario']}", factor(baseline["bytes_ratio"]), meaning))
    return result


def _accuracy_rows(summary: Summary) -> list[Row]:
    accuracy = summary.get("within_bound")
    if not accuracy:
        return []
    meaning = "of the held values are within their error bound"
    worst = min(accuracy["by_metric"], key=accuracy["by_metric"].get)
    if accuracy["by_metric"][worst] < accuracy["share"]:
        meaning += f" ({worst}: {percent(accuracy['by_metric'][worst])})"
    largest_settled = max(errors["max"] or 0.0 for errors in summary["settled_error_in_bounds"].values())
    if accuracy["share"] < 1 and largest_settled <= 1:
        meaning += "; the bound holds once an update has arrived"
    return [Row("Accuracy", percent(accuracy["share"]), meaning)]


def _failure_rows(summary: Summary) -> list[Row]:
    detection = summary.get("detection")
    if not detection:
        return []
    result = []
    if detection["crashes"]:
        meaning = "nodes stopped without notice"
        median = (detection["seconds"]["t99"] or {}).get("p50")
        if median is not None:
            meaning += f"; 99% of the others knew after {seconds(median)} (median)"
        if detection["unnoticed"]:
            meaning += f"; {detection['unnoticed']:,} went unnoticed"
        result.append(Row("Crashes", f"{detection['crashes']:,}", meaning))
    if false_deaths := sum(detection["false_deaths"].values()):
        meaning = f"times a running node was declared dead; {detection['false_deaths']['healthy']:,} between healthy nodes"
        result.append(Row("False deaths", f"{false_deaths:,}", meaning))
    return result


def _optional_rows(summary: Summary) -> list[Row]:
    result = []
    alarms = summary.get("alarm_seconds")
    if alarms and alarms.get("in_time") is not None:
        meaning = f"of {counted(alarms['count'], 'alarm')} reach 99% of the nodes within {seconds(alarms['within'])}"
        result.append(Row("Alarms in time", percent(alarms["in_time"]), meaning))
    queries = summary.get("queries")
    if queries and queries["count"]:
        result.append(Row("Query success", percent(queries["success"]), f"of {counted(queries['count'], 'quorum read')} succeed in time"))
    if budget := summary.get("budget_used"):
        result.append(Row("Data budget used", percent(budget["max"] / 100), "by the node that spent the largest share of its budget"))
    return result
