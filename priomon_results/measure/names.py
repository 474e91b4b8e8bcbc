"""The names, labels and identifiers of measures.

Names are stored in sweep databases and used in goals, so they must not change. To reword one, give
it a label.
"""

import re

DETECTION_TIME = "99 % hold it dead"
SETTLED_ERROR = "settled error"
REACTION, ACCURACY = "reaction time", "accuracy"  # also kinds of headlines
MIN_SHOWN_MISSED_PERCENT = 1  # fewer missed changes are not shown beside a reaction time
NAME_ALIASES = {
    "bytes": "bytes per node",
    "error_max": SETTLED_ERROR,
    "lower_bound": "every update once",
    "bytes_over_the_lower_bound": "bytes over every update once",
}
"""Maps short identifiers, which goals and stored scenarios use, to the names of measures."""

LABELS = {
    "start": "warm-up",
    "bytes in the start": "warm-up traffic",
    "lag in the start": "warm-up lag",
    "lag in the start p50": "warm-up lag p50",
    "lag in the start p99": "warm-up lag p99",
    "first holds it dead": "crash first detected",
    DETECTION_TIME: "detection time",
    "bytes per node": "traffic",
    "saving over the prototype": "saving vs. JSON",
    "filter saving": "samples per published value",
    "within bound": "accuracy against the samples",
    "all hold it dead": "crash detected by all",
    "error p50": "error p50 in bounds",
    "error p99": "error p99 in bounds",
    "true error p99": "true error p99 in bounds",
    "dissemination to 50 %": "dissemination to 50%",
    "dissemination to 99 %": "dissemination to 99%",
    "dissemination to 100 %": "dissemination to 100%",
}
"""Maps the stored names that read badly to the labels that tables and plots show."""
SHARE_MEASURES = frozenset(
    {"query success", "partial answers", "coverage at the end", "datagrams lost", "alarms in time"}
)
"""The measures that are stored as a share from 0 to 1. Tables and plots show them in percent."""
SQL_LABELS = {"saving over the prototype": "bandwidth saving", "filter saving": "filter's saving"}
"""The former labels that the view `headlines` keeps, because queries select by them."""
FORMER_LABELS = {
    "crash_detected_by_99": DETECTION_TIME,
    "bandwidth_saving": "saving over the prototype",
    "filter_s_saving": "filter saving",
}
"""The labels by which a stored scenario may name a measure in its plots."""

_RESERVED = """
    99_hold_it_dead age age_of_answers age_of_answers_p50 age_of_answers_p99 age_p50 age_p99 alarm
    alarm_p50 alarm_p99 alarms alarms_in_time all_hold_it_dead busiest_node bytes bytes_in_the_start
    bytes_over_every_update_once bytes_over_the_lower_bound bytes_per_message bytes_per_node
    convergence convergence_time coverage_at_the_end crash_suspected crashes critical_delivery_rate
    critical_latency critical_latency_p50 critical_latency_p99 data_budget_used data_budget_used_max
    datagrams_lost delivery_rate dissemination dissemination_to_100 dissemination_to_50
    dissemination_to_99 error error_max error_p50 error_p99 every_update_once false_deaths
    false_deaths_all_healthy false_suspicions false_suspicions_all_healthy first_holds_it_dead
    high_delivery_rate high_latency high_latency_p50 high_latency_p99 lag lag_in_the_start
    lag_in_the_start_p50 lag_in_the_start_p99 lag_p50 lag_p99 latency latency_p50 latency_p99
    line_utilization low_delivery_rate low_latency low_latency_p50 low_latency_p99 lower_bound
    medium_delivery_rate medium_latency medium_latency_p50 medium_latency_p99 messages_per_node
    messages_per_query partial_answers point published queries query_latency query_latency_p50
    query_latency_p99 query_success queue_loss redundancy role saving seed settled_error start
    unnoticed_crashes within_bound
"""
RESERVED_IDENTIFIERS = frozenset(_RESERVED.split())
"""Custom measures cannot have these names. Never add one: a user's program may record it already.

Any other built-in measure gives way to a custom measure of the same name.
"""


def measure_label(name: str, unit: str = "") -> str:
    """Return the label that tables and plots show for a measure."""
    if unit == "bounds" and name.endswith(("error p50", "error p99")):
        return f"{name} in bounds"  # in a sweep, "cpu: error p99" has the metric's unit
    if name.endswith((": reaction time p50", "alarm reaction time p50")):
        return name.removesuffix(" p50")  # the median is the headline
    if match := re.fullmatch(r"(critical|high|medium|low) reaction time(?: p50)?( p99)?", name):
        return f"{match[1]} reaction to a sample{match[2] or ''}"  # unlike a reaction time
    return LABELS.get(name, name)


def name_missed(name: str) -> str | None:
    """Return the measure of the changes that a reaction time leaves out, or None for another."""
    match = re.fullmatch(rf"(alarm |.+: |){REACTION} p\d+", name)
    return match and ("missed alarms" if match[1] == "alarm " else f"{match[1]}missed changes")


def measure_identifier(name: str) -> str:
    """Convert a measure's name to the form used in goals: "error p99" becomes "error_p99"."""
    return re.sub(r"[\W_]+", "_", name.lower()).strip("_")
