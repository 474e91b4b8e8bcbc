"""Builds the overview of a run: a few sentences and a table of about ten key measures.

The overview is shown in the terminal, the HTML report and notebooks. Runs stored by older releases
lack some measures, whose rows are omitted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from priomon_core.formatting import format_names
from priomon_results.formatting import (
    PLACEHOLDER,
    format_bit_rate,
    format_bytes,
    format_count,
    format_factor,
    format_less_or_more,
    format_number,
    format_percent,
    format_seconds,
    short_class_name,
)
from priomon_results.measure.bottleneck import is_congested
from priomon_results.measure.catalog import (
    BYTES_KEY,
    MESSAGES_KEY,
    Summary,
    custom_entries,
    describe_warmup,
    headline_parts,
    spreads_metrics,
)
from priomon_results.measure.overload import overload_reason
from priomon_results.measure.saving import (
    BASELINE_DESCRIPTION,
    Saving,
    explain_missing_factors,
    find_saving,
    variants_of,
)
from priomon_results.priority_report import describe_sharing, format_latency, priority_rows
from priomon_results.schema import Run

# Below this delivery rate, a saturated link is reported as too slow even for critical updates.
MIN_CRITICAL_DELIVERY_RATE = 0.9
MODEL_TOLERANCE = 0.15  # of the traffic of a real cluster
# The causes of loss, by their keys in a summary's `lost`.
LOSS_CAUSES = {
    "loss": "packet loss",
    "queue": "full queues",
    "unreachable": "unreachable nodes",
    "down": "stopped nodes",
    "buffer": "the full buffers of paused nodes",
    "socket": "the full buffers of real sockets",
}


class OverviewRow(NamedTuple):
    """One row of the overview table: a measure's name, its value and an explanation."""

    name: str
    value: str
    meaning: str


def sentences(run: Run) -> list[str]:
    """Return sentences that describe the conditions of a run and its main results."""
    result = [*compare_with_cluster(run.summary), _conditions_sentence(run)]
    if run.status != "complete":
        result.append(f"The run is {run.status}: the figures cover only the part that ran.")
    summary = run.summary
    if not summary:
        return result
    if line := summary.get("narrowest_line"):
        speed = format_bit_rate(line["bits_per_second"])
        result.append(f"The narrowest line, {line['where']}, has {speed}.")
    result += _loss_sentences(summary)
    result += map(_churn_sentence, summary.get("churn") or ())
    if not spreads_metrics(summary):
        return result + _own_protocol_sentences(summary) + _overload_sentences(summary)
    if summary["convergence_seconds"] is None:
        result.append(
            "The cluster did not converge: at the end, "
            f"{format_percent(summary['coverage_final'])} of the node pairs knew each other."
        )
    elif summary.get("start") != "known":
        result.append(
            "Every node knew every other node after "
            f"{format_seconds(summary['convergence_seconds'])}."
        )
    delivery = summary.get("delivery")
    if delivery and delivery["count"]:
        result.append(
            f"{format_percent(delivery['rate'])} of the updates arrived within "
            f"{format_seconds(delivery['deadline'])}."
        )
    if summary[BYTES_KEY] is not None:
        result.append(_traffic_sentence(run))
    result += [f"{stop_sentence(stop)}." for stop in summary.get("stops", ())]
    if detection := summary.get("detection"):
        result.append(_false_deaths_sentence(detection))
    result += _bottleneck_sentences(summary)
    timers = summary.get("timers") or {}
    if skipped := timers.get("skipped_snapshots"):
        result.append(
            f"The agents skipped {skipped:,} of their snapshots because they were late; "
            "each agent's previous snapshot was used instead."
        )
    result += _overload_sentences(summary)
    if examination := summary.get("examination"):
        result.append(f"Checkers: {examination['verdict']}.")
    return result


def compare_with_cluster(summary: Summary) -> list[str]:
    """Return sentences that compare a run with the cluster that its scenario was exported from."""
    cluster = summary.get("measured")
    if not cluster or summary[BYTES_KEY] is None:
        return []
    real, model = cluster["gossip_bytes_per_second"], summary[BYTES_KEY]
    sent = f"sent {format_bytes(real)}/s of gossip per machine"
    sends = f"this model sends {format_bytes(model)}/s"
    if changed := cluster["changed"]:
        result = [
            f"Prediction: with your changes to {format_names(changed)}, {sends} per node.",
            f"As recorded, your {cluster['machines']:,} machines {sent}.",
        ]
    else:
        difference = f" ({model / real - 1:+.0%})" if real else ""
        result = [f"Your cluster {sent}; {sends}{difference}."]
        if abs(model - real) > MODEL_TOLERANCE * real:
            result.append(
                "That is a poor match. Unless other seeds (--seeds 1..5) come closer, "
                "treat the model's predictions as rough."
            )
    if cluster["recorded_machines"] < cluster["machines"]:
        result.append(
            f"The measurement covers {cluster['recorded_machines']:,} of {cluster['machines']:,} "
            "machines; the others may forward more or fewer updates."
        )
    rates = sorted(cluster["other_bytes_per_second"].items(), key=lambda item: -item[1])
    others = [f"{format_bytes(rate)}/s for {purpose}" for purpose, rate in rates]
    if others:
        result.append(f"Also sent, but not simulated: {format_names(others, len(others))}.")
    return [*result, "The requests of checks, notifications and the web page are not counted."]


def overview_rows(run: Run) -> list[OverviewRow]:
    """Return the overview table's rows for a run, omitting measures that have no value."""
    summary = run.summary
    if not summary:
        return []
    if not spreads_metrics(summary):
        return [*_traffic_rows(summary), *_message_rows(summary), *_custom_rows(summary)]
    return [
        *_speed_rows(summary),
        *map(OverviewRow._make, priority_rows(run)),
        *_traffic_rows(summary),
        *_saving_rows(summary, find_saving(run.strategy, variants_of(run))),
        *_accuracy_rows(summary),
        *_failure_rows(summary),
        *_optional_rows(summary),
        *_custom_rows(summary),
    ]


def overview_footnotes(run: Run) -> list[str]:
    """Return the overview table's footnotes, about the warm-up, priorities and the saving."""
    notes = [describe_warmup(run.summary)]
    if spreads_metrics(run.summary):
        notes.append(describe_sharing(run))
    if saving := find_saving(run.strategy, variants_of(run)):
        notes.append(saving.explain_increases())
    if run.mode == "sim" or is_congested(run.summary):
        notes.append(explain_missing_factors(run.strategy, variants_of(run)))
    return [note for note in notes if note]


def _loss_sentences(summary: Summary) -> list[str]:
    lost = summary.get("lost") or {}
    causes = [f"{lost[key]:,} to {cause}" for key, cause in LOSS_CAUSES.items() if lost.get(key)]
    return [f"Messages lost: {', '.join(causes)}."] if causes else []


def _churn_sentence(churn: Mapping[str, Any]) -> str:
    return (
        f"Churn caused {format_count(churn['departures'], 'departure')}, or "
        f"{format_number(churn['per_minute'])} per minute; its long-run rate is "
        f"{format_number(churn['steady_per_minute'])}."
    )


def _overload_sentences(summary: Summary) -> list[str]:
    reason = overload_reason([summary])
    return [f"This run is inconclusive: {reason}."] if reason else []


def _own_protocol_sentences(summary: Summary) -> list[str]:
    """Describe a run whose protocol spreads no metrics."""
    result = []
    if summary[BYTES_KEY] is not None:
        result.append(f"A node sent {format_bytes(summary[BYTES_KEY])}/s.")
    if step := summary.get("step_seconds"):
        result.append(f"Time advanced in steps of {step * 1000:g} ms; a message took at least one.")
    if summary["published"]:  # the nodes had replicas
        result.append(
            "The protocol did not use its replica; set has_replica = False in its class for a much "
            "faster run."
        )
    return result


def _message_rows(summary: Summary) -> list[OverviewRow]:
    if not summary[MESSAGES_KEY]:
        return []
    meaning = f"datagrams that a node sends; {format_percent(summary['loss'])} were lost"
    return [OverviewRow("Messages", f"{format_number(summary[MESSAGES_KEY])}/s", meaning)]


def _custom_rows(summary: Summary) -> list[OverviewRow]:
    rows = []
    for entry in custom_entries([summary]):
        details = summary["custom_measures"][entry.name]
        if details["kind"] == "counter":
            rows.append(OverviewRow(entry.name, entry.format(summary), "the total of the run"))
        elif headline := headline_parts(details):
            parts = [part for part in details if part in entry.parts]
            texts = dict(zip(parts, entry.format_parts(summary), strict=True))
            main = ", ".join(texts.pop(part) for part in headline)
            rows.append(OverviewRow(entry.name, main, ", ".join(texts.values())))
    return rows


def _conditions_sentence(run: Run) -> str:
    has_lost = bool(_loss_sentences(run.summary))
    conditions = [
        f"the {short_class_name(run.strategy)} strategy",
        *_network_conditions(run, has_lost),
    ]
    if run.summary.get("faults"):
        conditions.append(format_count(run.summary["faults"], "fault"))
    listed = conditions[-1]
    if len(conditions) > 1:
        listed = f"{', '.join(conditions[:-1])} and {listed}"
    nodes = format_count(run.nodes, "real agent" if run.mode == "live" else "node")
    if run.summary.get("network") == "sockets":
        nodes = f"{run.nodes:,} nodes on real sockets"
    duration = format_number(run.virtual_seconds)
    return f"{nodes} gossiped for {duration} s with {listed} (seed {run.seed})."


def _network_conditions(run: Run, has_lost: bool) -> list[str]:
    network = run.parameters.get("network", {})
    conditions = []
    loss, bandwidth = (network.get(name) or {} for name in ("loss", "bandwidth"))
    if "loss" in (network.get("regions") or {}):
        conditions.append("packet loss by region")
    elif loss.get("kind") == "bernoulli":
        share = loss["share"].replace(" ", "")
        if share != "0%":
            conditions.append(f"{share} packet loss")
        elif not has_lost:
            conditions.append("no packet loss")
    elif loss:
        conditions.append("packet loss in bursts")
    if latency := _describe_latency(run):
        conditions.append(latency)
    if run.parameters.get("topology", {}).get("vertex_attributes"):
        conditions.append("bandwidths by node")
    elif network.get("groups"):
        conditions.append("bandwidths by group")
    elif isinstance(bandwidth, str) and bandwidth != "none":
        conditions.append(f"{_in_bits(bandwidth)} links")
    return conditions


def _describe_latency(run: Run) -> str:
    network, topology = (run.parameters.get(name, {}) for name in ("network", "topology"))
    if network.get("regions"):
        return "latencies by region"
    latency = topology.get("hop_latency")
    if not isinstance(latency, Mapping):
        latency = network.get("latency") or {}
    if used := run.summary.get("link_latency_seconds"):
        ends = [f"{format_number(1000 * used[end])} ms" for end in ("min", "max")]
        amount = " to ".join(dict.fromkeys(ends))
    elif "low" in latency and "high" in latency:
        amount = f"{latency['low']} to {latency['high']}"
    else:
        amount = latency.get("value") or latency.get("median") or latency.get("mean") or ""
    scope = " per hop" if topology.get("role") == "underlay" else ""
    return amount and f"{amount} of latency{scope}"


def _in_bits(rate: str) -> str:
    """Convert a setting such as "2 kB/s" to "16 kbit/s", as links are usually described."""
    number, _, unit = rate.partition(" ")
    factor = {"B/s": 8, "kB/s": 8e3, "MB/s": 8e6, "GB/s": 8e9}.get(unit)
    return rate if factor is None else format_bit_rate(float(number) * factor)


def _traffic_sentence(run: Run) -> str:
    summary = run.summary
    text = f"A node sent {format_bytes(summary[BYTES_KEY])}/s"
    if is_congested(summary):
        text += ", limited by the network"
    elif baseline := summary["saving_vs_baseline"]:
        text += f", {format_less_or_more(baseline['bytes_ratio'])} than in {baseline['scenario']}"
    elif saving := find_saving(run.strategy, variants_of(run)):
        text += f", {format_less_or_more(saving.total)} than the baseline ({saving.breakdown()})"
    if accuracy := summary.get("within_bound"):
        text += (
            f", and {format_percent(accuracy['share'])} of the nodes' values were within "
            "their error bound"
        )
    return f"{text}."


def stop_sentence(stop: Mapping[str, Any]) -> str:
    """Describe an entry of a live run's `stops`, without a final full stop."""
    if stop["seconds"] is None:
        return f"{stop['name']} stopped; {stop['noticed']} of {stop['peers']} peers noticed"
    return f"{stop['name']} stopped; all peers knew after {format_seconds(stop['seconds'])}"


def _false_deaths_sentence(detection: Mapping[str, Any]) -> str:
    if not any(detection["false_deaths"].values()):
        return "No running, reachable node was declared dead."
    nodes = detection.get("accused", {}).get("death")  # older releases did not count the nodes
    if nodes == 1:
        return "1 running, reachable node was declared dead."
    return f"{f'{nodes:,} running' if nodes else 'Running'}, reachable nodes were declared dead."


def _bottleneck_sentences(summary: Summary) -> list[str]:
    link = summary.get("bottleneck")
    if not link or not link["saturated"]:
        return []
    when = ""
    if "peak" in link:
        link = link["peak"]
        when = f" from {format_seconds(link['from'])} to {format_seconds(link['to'])}"
    signs = []
    if place := _name_link(link):
        speed = format_bit_rate(link["bits_per_second"])
        signs.append(
            f"the {speed} {place} was busy {format_percent(link['utilization'])} of the time"
        )
    if link["queue_loss"]:
        signs.append(f"full queues dropped {format_percent(link['queue_loss'])} of the datagrams")
    result = [f"Bandwidth was the bottleneck{when}: {', and '.join(signs)}."]

    delivery = summary["delivery"]
    updated = {
        name: latencies for name, latencies in delivery["by_priority"].items() if latencies["count"]
    }
    least_urgent = next(reversed(updated), "critical")
    if least_urgent != "critical":
        latency = format_latency(updated[least_urgent], "p50")
        result.append(
            f"{least_urgent.capitalize()}-priority values were {latency} behind (median)."
        )
    critical = updated.get("critical")
    if critical and critical["rate"] < MIN_CRITICAL_DELIVERY_RATE:
        in_time = (
            f"{format_percent(critical['rate'])} arrived within "
            f"{format_seconds(delivery['deadline'])}"
        )
        result.append(
            f"Even critical updates did not fit: only {in_time}. Use a faster link, "
            "wider bounds or fewer critical metrics."
        )
    elif critical:
        result.append(f"Critical updates took {format_latency(critical, 'p50')}.")
    return result


def _name_link(link: Mapping[str, Any]) -> str:
    """Return a name such as "upload of oslo" or "line from rome to oslo", or "" if unknown."""
    if link["node"] is not None:
        return f"{link['direction']} of {link['node']}"
    where = link.get("line") or ""
    return f"line {where}" if where.startswith("from") else where.removeprefix("the ")


def _speed_rows(summary: Summary) -> list[OverviewRow]:
    result = []
    if summary.get("start") != "known":
        result.append(
            OverviewRow(
                "Convergence time",
                format_seconds(summary["convergence_seconds"]),
                "until every node knows every other node",
            )
        )
    delivery = summary.get("delivery")
    if delivery and delivery["count"]:
        meaning = f"of the updates reach a node within {format_seconds(delivery['deadline'])}"
        result.append(OverviewRow("Delivery rate", format_percent(delivery["rate"]), meaning))
    lag = summary["lag_seconds"]
    if lag["p99"] is not None:
        meaning = (
            "99% of the time, a node's view is at most this far behind; worst: "
            f"{format_seconds(lag['max'])}"
        )
        result.append(OverviewRow("Lag", format_seconds(lag["p99"]), meaning))
    return result


def _traffic_rows(summary: Summary) -> list[OverviewRow]:
    if summary[BYTES_KEY] is None:
        return []
    meaning = "bytes that a node sends, with headers"
    if busiest := summary.get("busiest_node_bytes_per_second"):
        meaning += f"; the busiest node: {format_bytes(busiest)}/s"
    result = [OverviewRow("Traffic", f"{format_bytes(summary[BYTES_KEY])}/s", meaning)]
    link = summary.get("bottleneck")
    if link and (place := _name_link(link)):
        meaning = f"of the time, the busiest link ({place}) is in use"
        result.append(OverviewRow("Line utilization", format_percent(link["utilization"]), meaning))
    return result


def _saving_rows(summary: Summary, saving: Saving | None) -> list[OverviewRow]:
    if is_congested(summary):
        meaning = "a line was the bottleneck, so less traffic means late updates, not a saving"
        return [OverviewRow("Bandwidth saving", PLACEHOLDER, meaning)]
    result = []
    if saving is not None:
        result.append(
            OverviewRow(
                "Bandwidth saving",
                format_factor(saving.total),
                f"less traffic than the baseline, {BASELINE_DESCRIPTION}; {saving.basis()}",
            )
        )
        published, filtered = (sum(summary[part].values()) for part in ("published", "filtered"))
        skipped = (
            f"the priority filter skips {format_percent(filtered / max(1, published + filtered))} "
            "of the samples"
        )
        if saving.by_filter is None:
            result.append(
                OverviewRow(
                    "  encoding",
                    format_factor(saving.by_encoding),
                    "compact binary messages instead of JSON",
                )
            )
            result.append(
                OverviewRow(
                    "  protocol and filter",
                    format_factor(saving.total / saving.by_encoding),
                    f"only updates are sent; {skipped}",
                )
            )
        else:
            meaning = (
                f"compact binary messages ({format_factor(saving.by_encoding)}), "
                "and only updates are sent"
            )
            result.append(
                OverviewRow(
                    "  encoding and protocol",
                    format_factor(saving.total / saving.by_filter),
                    meaning,
                )
            )
            result.append(OverviewRow("  filter", format_factor(saving.by_filter), skipped))
    if baseline := summary["saving_vs_baseline"]:
        meaning = (
            f"less traffic than {baseline['scenario']}, whose lag is "
            f"{format_seconds(baseline['lag_seconds']['p99'])}"
        )
        result.append(
            OverviewRow(
                f"Saving over {baseline['scenario']}",
                format_factor(baseline["bytes_ratio"]),
                meaning,
            )
        )
    return result


def _accuracy_rows(summary: Summary) -> list[OverviewRow]:
    accuracy = summary.get("within_bound")
    if not accuracy:
        return []
    meaning = "of the nodes' values are within their error bound"
    worst = min(accuracy["by_metric"], key=accuracy["by_metric"].get)
    if accuracy["by_metric"][worst] < accuracy["share"]:
        meaning += f" ({worst}: {format_percent(accuracy['by_metric'][worst])})"
    largest_settled = max(
        errors["max"] or 0.0 for errors in summary["settled_error_in_bounds"].values()
    )
    if by_filter := accuracy.get("beyond_by_filter"):
        share_of_rest = by_filter / (1 - accuracy["share"])
        meaning += f"; the filter causes {format_percent(share_of_rest)} of the rest"
    elif accuracy["share"] < 1 and largest_settled <= 1:
        meaning += "; the rest are late because of latency, and not because of the filter"
    return [OverviewRow("Accuracy", format_percent(accuracy["share"]), meaning)]


def _failure_rows(summary: Summary) -> list[OverviewRow]:
    detection = summary.get("detection")
    if not detection:
        return []
    result = []
    if detection["crashes"]:
        meaning = "nodes stopped without notice"
        median = (detection["seconds"]["t99"] or {}).get("p50")
        if median is not None:
            meaning += f"; 99% of the others knew after {format_seconds(median)} (median)"
        if detection["unnoticed"]:
            meaning += f"; {detection['unnoticed']:,} went unnoticed"
        result.append(OverviewRow("Crashes", f"{detection['crashes']:,}", meaning))
    if false_deaths := sum(detection["false_deaths"].values()):
        meaning = (
            f"times a running node was declared dead; {detection['false_deaths']['healthy']:,} "
            "between healthy nodes"
        )
        result.append(OverviewRow("False deaths", f"{false_deaths:,}", meaning))
    return result


def _optional_rows(summary: Summary) -> list[OverviewRow]:
    result = []
    alarms = summary.get("alarm_seconds")
    if alarms and alarms.get("in_time") is not None:
        meaning = (
            f"of {format_count(alarms['count'], 'alarm')} reach 99% of the nodes within "
            f"{format_seconds(alarms['within'])}"
        )
        result.append(OverviewRow("Alarms in time", format_percent(alarms["in_time"]), meaning))
    queries = summary.get("queries")
    if queries and queries["count"]:
        result.append(
            OverviewRow(
                "Query success",
                format_percent(queries["success"]),
                f"of {format_count(queries['count'], 'quorum read')} succeed in time",
            )
        )
    if budget := summary.get("budget_used"):
        result.append(
            OverviewRow(
                "Data budget used",
                format_percent(budget["max"] / 100),
                "by the node that spent the largest share of its budget",
            )
        )
    return result
