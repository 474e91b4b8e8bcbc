"""Declares the built-in measures of a whole run. families.py has those of a metric or priority.

summary.py computes the values. To add a measure, add a key there and an entry here.
"""

from functools import partial
from typing import Any

from priomon_core.metrics import Priority
from priomon_results.measure import conditions, event_times, headline_texts
from priomon_results.measure.conditions import only_with
from priomon_results.measure.entry import (
    CatalogEntry,
    HeadlineRule,
    Tolerance,
)
from priomon_results.measure.names import (
    ACCURACY,
    DETECTION_TIME,
    REACTION,
    SETTLED_ERROR,
)
from priomon_results.measure.pending import has_nothing_to_detect, is_detection_pending, is_pending
from priomon_results.measure.readers import (
    count_false_positives,
    format_alarms_in_time,
    format_crashes,
    format_false_positives,
    format_precise_percent,
    has_changes,
    published_percent,
    ratio,
    read_detection_times,
    read_missed,
    read_percent,
    read_worst_errors,
    read_worst_true_error,
    skipped_percent,
)

BYTES_KEY = "bytes_per_node_per_second"
MESSAGES_KEY = "messages_per_node_per_second"
EVERY_UPDATE_ONCE_KEY = "every_update_once_bytes_per_node_per_second"
QUANTILE_PARTS = {"p50": " p50", "p99": " p99"}
MEDIAN_PARTS = {"p50": ""}
SHARE_PARTS = {"t50": " to 50 %", "t99": " to 99 %", "t100": " to 100 %"}
IN_TIME_PARTS = {"in_time": " in time"}
FALSE_POSITIVE_PARTS = {"all": "", "healthy": ", all healthy"}

BOUND_SETTINGS = r"metrics\.{}\.(bound|scale|floor)"
ANY_BOUND = BOUND_SETTINGS.format(".+")
ANY_THRESHOLD = r"metrics\..+\.alarm"
ALARM_SETTINGS = rf"measure\.alarm_within|{ANY_THRESHOLD}"

# The time that real agents need to process an update, which the simulator leaves out. With ten
# agents on two cores, that is about 12 ms. A strict comparison uses the measured time instead.
PROCESSING_SECONDS = 0.015
REACTION_TOLERANCE = Tolerance(0.25, late_seconds=PROCESSING_SECONDS)
ACCURACY_TOLERANCE = Tolerance(5, "points")
NETWORK_LAG_TOLERANCE = Tolerance(0.35)


def _detection_entry(stage: str, name: str, meaning: str, **more: Any) -> CatalogEntry:
    """Return the entry for the median time until crashes reached a stage of detection."""
    return CatalogEntry(
        partial(read_detection_times, stage),
        name,
        "s",
        meaning,
        parts=MEDIAN_PARTS,
        count_key=lambda summary: not has_nothing_to_detect(summary, stage),
        is_pending=partial(is_detection_pending, stage),
        **more,
    )


COLD_START_ENTRIES = only_with(
    conditions.COLD_START,
    CatalogEntry(
        "convergence_rounds",
        "convergence",
        "rounds",
        "Gossip periods until every live node knows every other.",
        Tolerance(1, "round"),
        network_tolerance=Tolerance(1, "round"),
        defined_by=r"gossip\.period",
    ),
    CatalogEntry(
        "convergence_seconds",
        "convergence time",
        "s",
        "Time until coverage reaches 100%.",
        headline=HeadlineRule(1, "until every node knows every other node", chance=3),
    ),
)

WARMUP_ENTRIES = only_with(
    conditions.WARMUP,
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

COMMON_ENTRIES = (
    CatalogEntry(
        "coverage_final",
        "coverage at the end",
        "",
        "Share of the pairs of live nodes in which one node knows the other.",
        formatter=format_precise_percent,
        higher_is_better=True,
    ),
    CatalogEntry(
        BYTES_KEY,
        "bytes per node",
        "B/s",
        "Mean traffic that a node sends, with UDP and IPv4 headers.",
        Tolerance(0.05),
        needs_metrics=False,
        network_tolerance=Tolerance(0.10),
        # Traffic mostly follows the workload, which runs with the same seed share.
        headline=HeadlineRule(6, headline_texts.explain_traffic, chance=1.3, same_seed_chance=1.15),
    ),
    CatalogEntry(
        "busiest_node_bytes_per_second",
        "busiest node",
        "B/s",
        "Traffic of the node that sends the most while it runs.",
        needs_metrics=False,
    ),
    CatalogEntry(EVERY_UPDATE_ONCE_KEY, "every update once", "B/s"),
    CatalogEntry(
        lambda s: ratio(s[BYTES_KEY], s[EVERY_UPDATE_ONCE_KEY]),
        "bytes over every update once",
        "times",
    ),
    CatalogEntry(
        MESSAGES_KEY,
        "messages per node",
        "/s",
        "Messages that a node sends on average.",
        needs_metrics=False,
    ),
    CatalogEntry(
        lambda s: ratio(s[BYTES_KEY], s[MESSAGES_KEY]),
        "bytes per message",
        "B",
        needs_metrics=False,
    ),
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
        formatter=format_precise_percent,
        needs_metrics=False,
    ),
    CatalogEntry(
        "lag_seconds",
        "lag",
        "s",
        "Time since the oldest update that a node is missing, or 0 if it is up to date.",
        Tolerance(0.15),
        QUANTILE_PARTS,
        network_tolerance=NETWORK_LAG_TOLERANCE,
        judged_part="p99",  # the median is 0 in most runs, because most copies are up to date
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
    CatalogEntry(
        partial(read_worst_errors, "error_in_bounds"),
        "error",
        "bounds",
        parts=QUANTILE_PARTS,
        defined_by=ANY_BOUND,
    ),
    CatalogEntry(
        partial(read_worst_errors, "settled_error_in_bounds"),
        SETTLED_ERROR,
        "bounds",
        parts={"max": ""},
        defined_by=ANY_BOUND,
    ),
)
"""Catalog entries that apply to every run that spreads metrics."""

CRASH_ENTRIES = only_with(
    conditions.DETECTOR,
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
        strict_tolerance=Tolerance(0.15),
        headline=HeadlineRule(
            8,
            headline_texts.explain_detection,
            chance=1.75,
            is_about_faults=True,
            is_shown=lambda summary: summary["detection"]["crashes"],
        ),
    ),
    _detection_entry(
        "t100",
        "all hold it dead",
        "Median time from a crash until all nodes that knew it declare it dead.",
    ),
)
FALSE_DEATHS_ENTRY = CatalogEntry(
    partial(count_false_positives, "death"),
    "false deaths",
    "",
    "Running, reachable nodes that were declared dead, counted at each observer.",
    parts=FALSE_POSITIVE_PARTS,
    formatter=format_false_positives,
    network_tolerance=Tolerance(0, "deaths"),
    judged_part="healthy",
)
DETECTION_ENTRIES = only_with(
    conditions.DETECTOR,
    CatalogEntry(
        "detection",
        "crashes",
        "",
        "Nodes that stopped without notice.",
        parts={"crashes": ""},
        formatter=format_crashes,
    ),
    *CRASH_ENTRIES,
    CatalogEntry(
        partial(count_false_positives, "suspicion"),
        "false suspicions",
        "",
        "Running, reachable nodes that were suspected, counted at each observer.",
        parts=FALSE_POSITIVE_PARTS,
        formatter=format_false_positives,
    ),
    FALSE_DEATHS_ENTRY,
)

QUERY_ENTRIES = only_with(
    conditions.READS,
    CatalogEntry("queries.count", "queries", "", "Number of quorum reads that finished."),
    CatalogEntry(
        "queries.success",
        "query success",
        "",
        "Share of the reads that met their consistency level in time.",
        formatter=format_precise_percent,
        higher_is_better=True,
        headline=HeadlineRule(9, headline_texts.explain_queries, chance=5),
        defined_by=r"queries\.deadline",
    ),
    CatalogEntry(
        "queries.partial",
        "partial answers",
        "",
        "Share of the reads that got an answer but missed their consistency level.",
        formatter=format_precise_percent,
        defined_by=r"queries\.deadline",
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

OUTDATED_ENTRY = CatalogEntry(
    partial(read_percent, "queries.outdated"),
    "outdated answers",
    "%",
    "Share of the answers that lacked an update which had been published when the read finished.",
    applies=conditions.ANSWERED_READS,
)
CUT_OFF_ENTRY = CatalogEntry(
    "detection.cut_off_deaths",
    "cut-off deaths",
    "",
    "Running nodes that were declared dead while a partition cut them off.",
    parts={"nodes": "", "outages": ", each outage"},
    applies=conditions.PARTITION_WITH_DETECTOR,
    headline=HeadlineRule(8.3, headline_texts.explain_cut_off_deaths, is_about_faults=True),
)
RECOVERY_ENTRY = CatalogEntry(
    "recovery.seconds",
    "recovery",
    "s",
    "At most this long after the last partition, no node lacks an earlier update or a live node.",
    is_pending=partial(is_pending, "recovery"),
    applies=conditions.HEALED_PARTITION,
    network_tolerance=Tolerance(0.35, min_seconds=2),
    headline=HeadlineRule(8.1, headline_texts.explain_recovery, chance=3, is_about_faults=True),
)
AGREEMENT_ENTRY = CatalogEntry(
    "agreement.seconds",
    "agreement time",
    "s",
    "At most this long after the last fault, all have the earlier updates and know who is live.",
    is_pending=partial(is_pending, "agreement"),
    applies=conditions.FAULTS,
    headline=HeadlineRule(8.2, headline_texts.explain_agreement, chance=3, is_about_faults=True),
)

ALARM_ENTRIES = only_with(
    conditions.THRESHOLDS,
    CatalogEntry(
        "alarm_seconds",
        "alarm",
        "s",
        "Time from the publication of an alarm until 99% of the nodes have it or a newer update.",
        parts=QUANTILE_PARTS,
        count_key="alarm_seconds.count",
    ),
    CatalogEntry(
        "alarm_seconds",
        "alarms",
        "",
        "Share of the alarms that reach 99% of the nodes in time.",
        parts=IN_TIME_PARTS,
        formatter=format_alarms_in_time,
        count_key="alarm_seconds.count",
        higher_is_better=True,
        defined_by=ALARM_SETTINGS,
    ),
)

TRUE_ERROR_ENTRY = CatalogEntry(
    partial(read_worst_true_error, "p99"),
    "true error p99",
    "bounds",
    applies=conditions.TRUE_VALUES,
    defined_by=ANY_BOUND,
)
TRUE_ALARM_ENTRIES = only_with(
    conditions.TRUE_THRESHOLDS,
    CatalogEntry(
        "truth.alarms.reaction_seconds",
        "alarm reaction time",
        "s",
        "Time from the true value crossing its alarm threshold until another node knows.",
        parts=QUANTILE_PARTS,
        count_key=partial(has_changes, "truth.alarms"),
        strict_tolerance=REACTION_TOLERANCE,
        headline=HeadlineRule(4, kind=REACTION, is_alarm=True),
        defined_by=ANY_THRESHOLD,
    ),
    CatalogEntry(
        partial(read_percent, "truth.alarms.in_time"),
        "alarm accuracy",
        "%",
        "Share of the true crossings of a threshold that 99% of the nodes know in time.",
        count_key="truth.alarms.count",
        higher_is_better=True,
        strict_tolerance=ACCURACY_TOLERANCE,
        headline=HeadlineRule(5, chance=10, kind=ACCURACY, is_alarm=True),
        defined_by=ALARM_SETTINGS,
    ),
    CatalogEntry(
        partial(read_missed, "truth.alarms", "count"),
        "missed alarms",
        "%",
        "Share of the true crossings of a threshold that no sample saw.",
        count_key="truth.alarms.count",
        defined_by=ANY_THRESHOLD,
    ),
)

BUDGET_ENTRIES = only_with(
    conditions.DATA_BUDGET,
    CatalogEntry(
        "budget_used",
        "data budget used",
        "%",
        "Share of its data budget that a node uses in a month, at its rate after the warm-up.",
        parts={"p50": "", "max": " max"},
        headline=HeadlineRule(10, headline_texts.explain_budget, chance=10, part="max"),
        defined_by=r"data(\.budget)?|groups\..+\.data",
    ),
)

DELIVERY_ENTRIES = only_with(
    conditions.DELIVERIES,
    CatalogEntry(
        partial(read_percent, "delivery.rate"),
        "delivery rate",
        "%",
        "Share of updates that reach a node, or are superseded there, by the deadline.",
        count_key="delivery.count",
        higher_is_better=True,
        headline=HeadlineRule(2, headline_texts.explain_delivery, chance=2),
        defined_by=r"measure\.deadline",
    ),
    CatalogEntry(
        "delivery",
        "latency",
        "s",
        "Time from the publication of an update until a node has it.",
        parts=QUANTILE_PARTS,
        count_key="delivery.count",
        tolerance=Tolerance(0.15),
        judged_part="p50",
    ),
)
ACCURACY_ENTRIES = only_with(
    conditions.KNOWN_VALUES,
    CatalogEntry(
        partial(read_percent, "within_bound.share"),
        "within bound",
        "%",
        "Share of the nodes' values that are within their error bound of the latest sample.",
        higher_is_better=True,
        strict_tolerance=ACCURACY_TOLERANCE,
        headline=HeadlineRule(
            5,
            "of the values are within their error bound",
            chance=10,
            kind=ACCURACY,
            is_fallback=True,
        ),
        defined_by=ANY_BOUND,
    ),
)
BOTTLENECK_ENTRIES = only_with(
    conditions.LIMITED_LINES,
    CatalogEntry(
        partial(read_percent, "bottleneck.utilization"),
        "line utilization",
        "%",
        "Share of the time in which the busiest link is in use.",
        needs_metrics=False,
    ),
    CatalogEntry(
        partial(read_percent, "bottleneck.queue_loss"),
        "queue loss",
        "%",
        "Share of the datagrams that a full queue dropped.",
        needs_metrics=False,
    ),
)

CHURN_ENTRY = CatalogEntry(
    lambda summary: sum(fault["per_minute"] for fault in summary["churn"]),
    "churn departures",
    "/min",
    "Nodes that churn stopped per minute while it lasted, summed over the churn faults.",
    applies=conditions.CHURN,
    needs_metrics=False,
)

JOIN_ENTRY = CatalogEntry(
    event_times.read_join_time,
    "join time",
    "s",
    "Time until the slowest new node knows everybody, and everybody knows it.",
    is_pending=event_times.is_join_pending,
    applies=conditions.JOINS,
    headline=HeadlineRule(8.4, chance=3, is_in_sentence=True),
)
SPIKE_ENTRY = CatalogEntry(
    event_times.read_spike_time,
    "spike time",
    "s",
    "Time from the start of the slowest spike until all nodes know of it.",
    count_key=event_times.has_timed_spikes,
    is_pending=event_times.is_spike_pending,
    applies=conditions.SPIKES,
    headline=HeadlineRule(8.5, chance=5, is_in_sentence=True),
    defined_by=ANY_BOUND,
)

# A summary names the node in a sentence, so these need no `meaning`.
WORST_LAG_ENTRIES = only_with(
    conditions.NODE_LAGS,
    CatalogEntry("worst_lag.observer.seconds", "lag as observer max", "s"),
    CatalogEntry("worst_lag.origin.seconds", "lag as origin max", "s"),
)

SKIPPED_ENTRY = CatalogEntry(skipped_percent, "samples skipped", "%", higher_is_better=True)
# Despite their names, neither of these is what the filter saves in traffic; see traffic_cut.py.
FILTER_SAVING_ENTRY = CatalogEntry(
    lambda summary: ratio(100, published_percent(summary)),
    "filter saving",
    "times",
    applies=conditions.VALUES_DELIVERED,
    higher_is_better=True,
    headline=HeadlineRule(
        6.5, chance=1.3, same_seed_chance=1.15, is_secondary=True, is_shown=skipped_percent
    ),
)
COMPUTED_SAVING_ENTRY = CatalogEntry(
    lambda summary: ratio(summary["prototype_bytes_per_node_per_second"], summary[BYTES_KEY]),
    "saving over the prototype",
    "times",
    applies=conditions.JOB_DONE,
    higher_is_better=True,
    headline=HeadlineRule(7, chance=1.3, same_seed_chance=1.15, is_secondary=True),
    defined_by=r"gossip\.period",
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

CLOSING_ENTRIES = (
    CUT_OFF_ENTRY,
    RECOVERY_ENTRY,
    AGREEMENT_ENTRY,
    OUTDATED_ENTRY,
    COMPUTED_SAVING_ENTRY,
    CHURN_ENTRY,
    JOIN_ENTRY,
    SPIKE_ENTRY,
    FILTER_SAVING_ENTRY,
    SKIPPED_ENTRY,
    *WORST_LAG_ENTRIES,
)
"""The entries that reports list last, each with a condition of its own."""
