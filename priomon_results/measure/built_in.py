"""The built-in measures: their names, units, meanings and places in a run's summary.

summary.py computes the values. To add a measure, add a key there and an entry here.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from priomon_core.metrics import Priority
from priomon_results.formatting import (
    PLACEHOLDER,
    format_count,
    format_percent,
    format_seconds,
)
from priomon_results.measure.entry import (
    CatalogEntry,
    Summary,
    Tolerance,
)
from priomon_results.measure.names import (
    DETECTION_TIME,
    SETTLED_ERROR,
)
from priomon_results.measure.pending import has_nothing_to_detect, is_detection_pending, is_pending


def _ratio(part: float | None, whole: float | None) -> float | None:
    return part / whole if part is not None and whole else None


def published_percent(summary: Summary) -> float | None:
    published, filtered = (sum(summary[part].values()) for part in ("published", "filtered"))
    return _ratio(100 * published, published + filtered)


def _worst_metric_reader(errors: str) -> Callable[[Summary], Any]:
    """Return a function that reads the worst p50, p99 and maximum error from a run's summary.

    Each of the three is the highest over all metrics. `errors` is the summary key to read.
    """

    def read(summary: Summary) -> dict[str, float | None]:
        metrics = summary[errors].values()
        return {
            name: max(
                (quantiles[name] for quantiles in metrics if quantiles[name] is not None),
                default=None,
            )
            for name in ("p50", "p99", "max")
        }

    return read


def _false_positive_reader(kind: str, accusation: str) -> Callable[[Summary], Any]:
    """Return a function that reads the false-positive counts from a run's summary.

    The counts are the total, one count per circumstance, and the number of wrongly accused nodes.
    """

    def read(summary: Summary) -> dict[str, int]:
        counts = summary["detection"][f"false_{kind}"]
        nodes = summary["detection"].get("accused", {}).get(accusation, 0)
        return {"all": sum(counts.values()), **counts, "nodes": nodes}

    return read


def _format_false_positives(counts: Mapping[str, int]) -> str:
    """Format the number of false positives, with their circumstances.

    For example: "12 (2 healthy, 10 parted) about 3 nodes, counted at each observer".
    """
    text = f"{counts['all']:,}"
    by_circumstance = [
        f"{count:,} {name}"
        for name, count in counts.items()
        if count and name not in ("all", "nodes")
    ]
    if by_circumstance:
        text += f" ({', '.join(by_circumstance)})"
    if counts.get("nodes"):
        text += f" about {format_count(counts['nodes'], 'node')}, counted at each observer"
    return text


def _detection_entry(stage: str, name: str, meaning: str) -> CatalogEntry:
    """Return the entry for the times until crashes reached a stage of detection.

    The stored maximum leaves out the crashes that never did, so it is replaced by "never".
    """

    def read(summary: Summary) -> Any:
        detection = summary.get("detection") or {}
        times = detection.get("seconds", {}).get(stage)
        # Before 0.9.0, only the percentiles showed such crashes.
        if times and (detection.get("never", {}).get(stage) or None in times.values()):
            return times | {"max": None}
        return times

    return CatalogEntry(
        read,
        name,
        "s",
        meaning,
        parts=MEDIAN_PARTS,
        count_key=lambda summary: not has_nothing_to_detect(summary),
        is_pending=partial(is_detection_pending, stage),
    )


def _format_crashes(detection: Mapping[str, Any]) -> str:
    """Format the crash count and the first few node names, such as "2: node07, node12"."""
    names = detection.get("crashed", [])
    count = detection["crashes"]
    if not names:
        return f"{count:,}"
    text = f"{count:,}: {', '.join(names)}"
    if count > len(names):
        text += f" and {count - len(names):,} more"
    return text


def _format_precise_percent(share: float | None) -> str:
    return PLACEHOLDER if share is None else f"{share * 100:.5g}%"


def alarm_delays(summary: Summary) -> Summary | None:
    """Return the alarm delays, or None if no value crossed an alarm threshold."""
    alarms: Summary = summary["alarm_seconds"]
    return alarms if alarms["count"] else None


def _format_alarms_in_time(alarms: Mapping[str, float | None]) -> str:
    """Format the share of alarms that met the deadline, such as "94% of 57 within 5 s"."""
    share = alarms.get("in_time")
    if share is None:
        return PLACEHOLDER
    limit = format_seconds(alarms["within"])
    return f"{format_percent(share)} of {alarms['count']:,} within {limit}"


def _every_update_once(summary: Summary) -> float | None:
    """Return the traffic (B/s per node) needed to send every update to every node exactly once.

    PrioMon 0.1.0 stored this value under another summary key, which is used as a fallback.
    """
    old_value = summary.get("lower_bound_bytes_per_node_per_second")
    value: float | None = summary.get("every_update_once_bytes_per_node_per_second", old_value)
    return value


def percent_reader(key: str) -> Callable[[Summary], float | None]:
    """Return a function that reads a share from a summary and converts it to percent."""
    share_of = CatalogEntry(key, "", "").value

    def read(summary: Summary) -> float | None:
        share = share_of(summary)
        return None if share is None else 100 * share

    return read


def missed_reader(key: str, total: str) -> Callable[[Summary], float | None]:
    """Return a function that reads which percentage of the `total` under `key` was missed."""
    results_of = CatalogEntry(key, "", "").value

    def read(summary: Summary) -> float | None:
        results = results_of(summary)
        return None if results is None else 100 * results["missed"] / max(results[total], 1)

    return read


def worst_true_error_reader(part: str) -> Callable[[Summary], float | None]:
    """Return a function that reads a statistic of the error in bounds, for the worst metric."""

    def read(summary: Summary) -> float | None:
        metrics = summary.get("truth", {}).get("metrics", {}).values()
        errors: list[float | None] = [metric["error_in_bounds"][part] for metric in metrics]
        return max((error for error in errors if error is not None), default=None)

    return read


BYTES_KEY = "bytes_per_node_per_second"
MESSAGES_KEY = "messages_per_node_per_second"
QUANTILE_PARTS = {"p50": " p50", "p99": " p99"}
MEDIAN_PARTS = {"p50": ""}
SHARE_PARTS = {"t50": " to 50 %", "t99": " to 99 %", "t100": " to 100 %"}
IN_TIME_PARTS = {"in_time": " in time"}
FALSE_POSITIVE_PARTS = {"all": "", "healthy": ", all healthy"}

COLD_START_ENTRIES = (
    CatalogEntry(
        "convergence_rounds",
        "convergence",
        "rounds",
        "Gossip periods until every live node knows every other.",
        Tolerance(1, "round"),
    ),
    CatalogEntry(
        "convergence_seconds", "convergence time", "s", "Time until coverage reaches 100%."
    ),
)
"""Entries for runs in which the nodes start without knowing each other."""

WARMUP_ENTRIES = (
    CatalogEntry(
        "start_up.seconds",
        "start",
        "s",
        "Length of the warm-up, which rates and percentiles leave out.",
    ),
    CatalogEntry(
        "start_up.bytes_per_node",
        "bytes in the start",
        "B",
        "Bytes that a node sent during the warm-up.",
    ),
    CatalogEntry(
        "start_up.lag_seconds",
        "lag in the start",
        "s",
        "Lag during the warm-up.",
        parts=QUANTILE_PARTS,
    ),
)
"""Entries for runs that exclude a warm-up."""

COMMON_ENTRIES = (
    CatalogEntry(
        "coverage_final",
        "coverage at the end",
        "",
        "Share of the pairs of live nodes in which one node knows the other.",
        formatter=_format_precise_percent,
    ),
    CatalogEntry(
        BYTES_KEY,
        "bytes per node",
        "B/s",
        "Mean traffic that a node sends, with UDP and IPv4 headers.",
        Tolerance(0.05),
    ),
    CatalogEntry(
        "busiest_node_bytes_per_second",
        "busiest node",
        "B/s",
        "Traffic of the node that sends the most.",
    ),
    CatalogEntry(_every_update_once, "every update once", "B/s"),
    CatalogEntry(
        lambda s: _ratio(s[BYTES_KEY], _every_update_once(s)),
        "bytes over every update once",
        "times",
    ),
    CatalogEntry(MESSAGES_KEY, "messages per node", "/s", "Messages that a node sends on average."),
    CatalogEntry(lambda s: _ratio(s[BYTES_KEY], s[MESSAGES_KEY]), "bytes per message", "B"),
    CatalogEntry(
        "redundancy",
        "redundancy",
        "",
        (
            "Copies of an update that a node receives. It is below 1 when newer updates replace "
            "older ones on the way."
        ),
    ),
    CatalogEntry(
        "loss",
        "datagrams lost",
        "",
        (
            "Share of the datagrams that never arrived: lost, dropped by a full queue, "
            "or sent to an unreachable node. A simulation also counts those to stopped nodes."
        ),
        formatter=_format_precise_percent,
    ),
    CatalogEntry(
        "lag_seconds",
        "lag",
        "s",
        "Time since the oldest update that a node is missing, or 0 if it is up to date.",
        Tolerance(0.15),
        QUANTILE_PARTS,
    ),
    CatalogEntry(
        "age_seconds",
        "age",
        "s",
        "Age of Information: time since a node's copy of a value was sampled.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        "dissemination_seconds",
        "dissemination",
        "s",
        "Median time until 50%, 99% and 100% of the nodes have an update.",
        parts=SHARE_PARTS,
    ),
    CatalogEntry(published_percent, "published", "%"),
    CatalogEntry(_worst_metric_reader("error_in_bounds"), "error", "bounds", parts=QUANTILE_PARTS),
    CatalogEntry(
        _worst_metric_reader("settled_error_in_bounds"), SETTLED_ERROR, "bounds", parts={"max": ""}
    ),
)
"""Catalog entries that apply to every run that spreads metrics."""

TRAFFIC_MEASURES = (
    "bytes per node",
    "busiest node",
    "messages per node",
    "bytes per message",
    "datagrams lost",
)
TRAFFIC_ENTRIES = tuple(entry for entry in COMMON_ENTRIES if entry.name in TRAFFIC_MEASURES)
"""Catalog entries that apply to every run."""

CRASH_ENTRIES = (
    CatalogEntry(
        "detection.unnoticed",
        "unnoticed crashes",
        "",
        "Crashed nodes that no node had declared dead by the end.",
    ),
    _detection_entry(
        "suspected",
        "crash suspected",
        "Median time from a crash until the first node suspects it.",
    ),
    _detection_entry(
        "first",
        "first holds it dead",
        "Median time from a crash until the first node declares it dead.",
    ),
    _detection_entry(
        "t99",
        DETECTION_TIME,
        "Median time from a crash until 99% of the nodes that knew it declare it dead.",
    ),
    _detection_entry(
        "t100",
        "all hold it dead",
        "Median time from a crash until all nodes that knew it declare it dead.",
    ),
)
DETECTION_ENTRIES = (
    CatalogEntry(
        "detection",
        "crashes",
        "",
        "Nodes that stopped without notice.",
        parts={"crashes": ""},
        formatter=_format_crashes,
    ),
    *CRASH_ENTRIES,
    CatalogEntry(
        _false_positive_reader("suspicions", "suspicion"),
        "false suspicions",
        "",
        "Running, reachable nodes that were suspected, counted at each observer.",
        parts=FALSE_POSITIVE_PARTS,
        formatter=_format_false_positives,
    ),
    CatalogEntry(
        _false_positive_reader("deaths", "death"),
        "false deaths",
        "",
        "Running, reachable nodes that were declared dead, counted at each observer.",
        parts=FALSE_POSITIVE_PARTS,
        formatter=_format_false_positives,
    ),
)
"""Entries for runs with failure detection."""

QUERY_ENTRIES = (
    CatalogEntry("queries.count", "queries", "", "Number of quorum reads that finished."),
    CatalogEntry(
        "queries.success",
        "query success",
        "",
        "Share of the reads that met their consistency level in time.",
        formatter=_format_precise_percent,
    ),
    CatalogEntry(
        "queries.partial",
        "partial answers",
        "",
        "Share of the reads that got an answer but missed their consistency level.",
        formatter=_format_precise_percent,
    ),
    CatalogEntry(
        "queries.latency_seconds",
        "query latency",
        "s",
        "Duration of a read, including partial reads.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        "queries.messages_per_query",
        "messages per query",
        "",
        "Requests sent plus responses received.",
    ),
    CatalogEntry(
        "queries.age_seconds",
        "age of answers",
        "s",
        "Age of the returned sample when the read finishes.",
        parts=QUANTILE_PARTS,
    ),
)
"""Entries for runs with quorum reads."""

OUTDATED_ENTRY = CatalogEntry(
    percent_reader("queries.outdated"),
    "outdated answers",
    "%",
    "Share of the answers that lacked an update which had been published when the read finished.",
)
RECOVERY_ENTRY = CatalogEntry(
    "recovery.seconds",
    "recovery",
    "s",
    "At most this long after the last partition, no node lacks an earlier update or a live node.",
    is_pending=partial(is_pending, "recovery"),
)
AGREEMENT_ENTRY = CatalogEntry(
    "agreement.seconds",
    "agreement time",
    "s",
    "At most this long after the last fault, all have the earlier updates and know who is live.",
    is_pending=partial(is_pending, "agreement"),
)

ALARM_ENTRIES = (
    CatalogEntry(
        alarm_delays,
        "alarm",
        "s",
        "Time from the publication of an alarm until 99% of the nodes know.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        "alarm_seconds",
        "alarms",
        "",
        "Share of the alarms that reach 99% of the nodes in time.",
        parts=IN_TIME_PARTS,
        formatter=_format_alarms_in_time,
    ),
)
"""Entries for runs whose metrics have alarm thresholds."""

TRUE_ERROR_ENTRY = CatalogEntry(worst_true_error_reader("p99"), "true error p99", "bounds")
TRUE_ALARM_ENTRIES = (
    CatalogEntry(
        "truth.alarms.reaction_seconds",
        "alarm reaction time",
        "s",
        "Time from the true value crossing its alarm threshold until another node knows.",
        parts=QUANTILE_PARTS,
        count_key="truth.alarms.reaction_seconds.count",
    ),
    CatalogEntry(
        percent_reader("truth.alarms.in_time"),
        "alarm accuracy",
        "%",
        "Share of the true crossings of a threshold that 99% of the nodes know in time.",
        count_key="truth.alarms.count",
    ),
    CatalogEntry(
        missed_reader("truth.alarms", "count"),
        "missed alarms",
        "%",
        "Share of the true crossings of a threshold that no sample saw.",
    ),
)

BUDGET_ENTRIES = (
    CatalogEntry(
        "budget_used",
        "data budget used",
        "%",
        "Share of a node's data budget that it used, prorated to the run's duration.",
        parts={"p50": "", "max": " max"},
    ),
)
"""Entries for runs with data budgets."""

DELIVERY_ENTRIES = (
    CatalogEntry(
        percent_reader("delivery.rate"),
        "delivery rate",
        "%",
        "Share of updates that reach a node, or are superseded there, by the deadline.",
        count_key="delivery.count",
    ),
    CatalogEntry(
        "delivery",
        "latency",
        "s",
        "Time from the publication of an update until a node has it.",
        parts=QUANTILE_PARTS,
        count_key="delivery.count",
    ),
)
ACCURACY_ENTRIES = (
    CatalogEntry(
        percent_reader("within_bound.share"),
        "within bound",
        "%",
        "Share of the nodes' values that are within their error bound of the latest sample.",
    ),
)
BOTTLENECK_ENTRIES = (
    CatalogEntry(
        percent_reader("bottleneck.utilization"),
        "line utilization",
        "%",
        "Share of the time in which the busiest link is in use.",
    ),
    CatalogEntry(
        percent_reader("bottleneck.queue_loss"),
        "queue loss",
        "%",
        "Share of the datagrams that a full queue dropped.",
    ),
)
"""Entries for runs with limited bandwidth."""

CHURN_ENTRY = CatalogEntry(
    lambda summary: sum(fault["per_minute"] for fault in summary["churn"]),
    "churn departures",
    "/min",
    "Nodes that churn stopped per minute while it lasted, summed over the churn faults.",
)

COMPUTED_SAVING_ENTRY = CatalogEntry(
    lambda summary: _ratio(summary.get("prototype_bytes_per_node_per_second"), summary[BYTES_KEY]),
    "saving over the prototype",
    "times",
)

PRIORITIES = tuple(priority.name.lower() for priority in Priority)

OPTIONAL_ENTRIES = {
    "delivery": DELIVERY_ENTRIES,
    "within_bound": ACCURACY_ENTRIES,
    "bottleneck": BOTTLENECK_ENTRIES,
    "budget_used": BUDGET_ENTRIES,
    "detection": DETECTION_ENTRIES,
    "queries": QUERY_ENTRIES,
    "alarm_seconds": ALARM_ENTRIES,
}
"""Entries that only some runs have, by the summary key that holds their values."""
