"""Gives each measure a single name for use in reports, sweeps and goals.

summary.py computes the values. To add a measure, add a key there and an entry here. The names are
stored in sweep databases and used in goals, so they must not change.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Any

from priomon_core.errors import SettingError
from priomon_core.metrics import Priority
from priomon_results.formatting import (
    PLACEHOLDER,
    format_bytes,
    format_count,
    format_number,
    format_percent,
    format_seconds,
)
from priomon_results.measure.bottleneck import is_congested

Summary = Mapping[str, Any]

SINGULAR_UNITS = {"bounds": "bound", "rounds": "round", "times": "time"}


@dataclass(frozen=True, slots=True)
class Tolerance:
    """The allowed difference between two values: absolute if `unit` is set, else relative.

    A difference of up to `min_seconds` is always allowed, and so is an increase of up to
    `late_seconds`. A known delay of `delay_seconds` is allowed on top of the limit.
    """

    limit: float
    unit: str = ""
    min_seconds: float = 0.0
    late_seconds: float = 0.0
    delay_seconds: float = 0.0

    def accepts(self, a: float, b: float) -> bool:
        """Return whether `b` is close enough to `a`. Infinity is close only to infinity."""
        return a == b or abs(b - a) <= self._margin(a) or 0 < b - a <= self._increase(a)

    def widen(self, low: float, high: float) -> tuple[float, float]:
        """Return the interval of the values that are close enough to one from `low` to `high`."""
        lowest = low - self._margin(low)
        highest = high + self._increase(high)
        return max(lowest, 0.0) if low >= 0 else lowest, highest

    def _increase(self, value: float) -> float:
        return max(self._margin(value), self.late_seconds) + self.delay_seconds

    def _margin(self, value: float) -> float:
        if math.isinf(value):
            return 0.0
        return self.limit if self.unit else max(self.limit * abs(value), self.min_seconds)

    def __str__(self) -> str:
        text = f"{self.limit:g} {self.unit}" if self.unit else f"{self.limit * 100:g}%"
        if self.delay_seconds:
            text += f" and +{self.delay_seconds:g} s"
        if self.late_seconds:
            text += f" or +{self.late_seconds:g} s"
        return f"{text} or {self.min_seconds:g} s" if self.min_seconds else text


@dataclass(frozen=True, slots=True)
class Measure:
    """A named numeric result, such as the p99 lag, by which runs can be compared.

    `read` extracts the number from a run's summary. It returns None if the run has no value, such
    as the convergence time of a run that never converged.
    """

    name: str
    unit: str
    read: Callable[[Summary], float | None] = field(compare=False)
    tolerance: Tolerance | None = None

    @property
    def label(self) -> str:
        """The name to show in tables and plots."""
        return measure_label(self.name)


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """One measure, or a family of measures such as the p50 and p99 of the lag.

    `key` is the dotted path of the value in a summary, or a function that computes the value. If
    the value is a dict of numbers, `parts` maps the keys that are measures to the suffixes of their
    names. `formatter` overrides the default format for the unit. Entries without a `meaning` appear
    in comparisons and sweeps, but not in reports.
    """

    key: str | Callable[[Summary], Any]
    name: str
    unit: str
    meaning: str = ""
    tolerance: Tolerance | None = None
    parts: Mapping[str, str] = field(default_factory=dict)
    formatter: Callable[[Any], str] | None = None

    def value(self, summary: Summary) -> Any:
        """Return the entry's value in a summary, or None if the run has none."""
        if callable(self.key):
            return self.key(summary)
        value: Any = summary
        for name in self.key.split("."):
            if value is None:
                return None
            value = value.get(name)
        return value

    def format(self, summary: Summary) -> str:
        """Format the entry's value, such as "0.4 s (p50), 2.5 s (p99), 9 s (max)"."""
        return ", ".join(self.format_parts(summary)) or PLACEHOLDER

    def format_parts(self, summary: Summary) -> list[str]:
        """Format each number of the entry, such as ["0.4 s (p50)", "2.5 s (p99)"]."""
        value = self.value(summary)
        if self.formatter is not None:
            return [self.formatter(value)]
        if not self.parts:
            return [self._format_number(value)]
        return [
            f"{self._format_number(number)} ({part})"
            for part, number in (value or {}).items()
            if part in (*self.parts, "max")
        ]

    def measures(self) -> list[Measure]:
        """Return the individual measures of this entry."""
        if not self.parts:
            return [Measure(self.name, self.unit, self.value, self.tolerance)]
        return [
            Measure(self.name + suffix, self.unit, self._part_reader(part), self.tolerance)
            for part, suffix in self.parts.items()
        ]

    def _part_reader(self, part: str) -> Callable[[Summary], float | None]:
        return lambda summary: (self.value(summary) or {}).get(part)

    def _format_number(self, value: float | None) -> str:
        if self.unit == "s":
            return format_seconds(value)
        if value is None:
            return PLACEHOLDER
        if self.unit in ("B", "B/s"):
            return format_bytes(value) + self.unit.removeprefix("B")
        if self.unit == "%":
            return format_percent(value / 100)
        return f"{format_number(value)} {self.unit}".strip()


def _ratio(part: float | None, whole: float | None) -> float | None:
    return part / whole if part is not None and whole else None


def _published_percent(summary: Summary) -> float | None:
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


def _alarm_delays(summary: Summary) -> Summary | None:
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


def _percent_reader(key: str) -> Callable[[Summary], float | None]:
    """Return a function that reads a share from a summary and converts it to percent."""
    share_of = CatalogEntry(key, "", "").value

    def read(summary: Summary) -> float | None:
        share = share_of(summary)
        return None if share is None else 100 * share

    return read


def _missed_reader(key: str, total: str) -> Callable[[Summary], float | None]:
    """Return a function that reads which percentage of the `total` under `key` was missed."""
    results_of = CatalogEntry(key, "", "").value

    def read(summary: Summary) -> float | None:
        results = results_of(summary)
        return None if results is None else 100 * results["missed"] / max(results[total], 1)

    return read


def _worst_true_error_reader(part: str) -> Callable[[Summary], float | None]:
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
CUSTOM_PARTS = ("last", "p50", "p90", "p99", "mean", "sd", "min", "max")
# The parts of a recorded value that tables show, for each `headline` of `record_value`.
HEADLINE_PARTS = {"both": ("last", "mean"), "last": ("last",), "mean": ("mean",), "none": ()}
SETTLED_ERROR = "settled error"
NAME_ALIASES = {
    "bytes": "bytes per node",
    "error_max": SETTLED_ERROR,
    "lower_bound": "every update once",
    "bytes_over_the_lower_bound": "bytes over every update once",
}
"""Maps short and deprecated identifiers to the names of measures."""

LABELS = {
    "start": "warm-up",
    "bytes in the start": "warm-up traffic",
    "lag in the start": "warm-up lag",
    "lag in the start p50": "warm-up lag p50",
    "lag in the start p99": "warm-up lag p99",
    "first holds it dead": "crash first detected",
    "99 % hold it dead": "detection time",
    "bytes per node": "traffic",
    "saving over the prototype": "bandwidth saving",
    "within bound": "accuracy against the samples",
    "all hold it dead": "crash detected by all",
    "dissemination to 50 %": "dissemination to 50%",
    "dissemination to 99 %": "dissemination to 99%",
    "dissemination to 100 %": "dissemination to 100%",
}
"""Maps the stored names that read badly to the labels that tables and plots show."""
FORMER_LABELS = {"crash_detected_by_99": "99 % hold it dead"}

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
    CatalogEntry(_published_percent, "published", "%"),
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
    CatalogEntry(
        "detection.seconds.suspected",
        "crash suspected",
        "s",
        "Median time from a crash until the first node suspects it.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        "detection.seconds.first",
        "first holds it dead",
        "s",
        "Median time from a crash until the first node declares it dead.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        "detection.seconds.t99",
        "99 % hold it dead",
        "s",
        "Median time from a crash until 99% of the nodes that knew it declare it dead.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        "detection.seconds.t100",
        "all hold it dead",
        "s",
        "Median time from a crash until all nodes that knew it declare it dead.",
        parts=MEDIAN_PARTS,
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

ALARM_ENTRIES = (
    CatalogEntry(
        _alarm_delays,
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

TRUE_ERROR_ENTRY = CatalogEntry(_worst_true_error_reader("p99"), "true error p99", "bounds")
TRUE_ALARM_ENTRIES = (
    CatalogEntry(
        "truth.alarms.reaction_seconds",
        "alarm reaction time",
        "s",
        "Time from the true value crossing its alarm threshold until another node knows.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        _percent_reader("truth.alarms.in_time"),
        "alarm accuracy",
        "%",
        "Share of the true crossings of a threshold that 99% of the nodes know in time.",
    ),
    CatalogEntry(
        _missed_reader("truth.alarms", "count"),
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
        _percent_reader("delivery.rate"),
        "delivery rate",
        "%",
        "Share of updates that reach a node, or are superseded there, by the deadline.",
    ),
    CatalogEntry(
        "delivery",
        "latency",
        "s",
        "Time from the publication of an update until a node has it.",
        parts=QUANTILE_PARTS,
    ),
)
ACCURACY_ENTRIES = (
    CatalogEntry(
        _percent_reader("within_bound.share"),
        "within bound",
        "%",
        "Share of the nodes' values that are within their error bound of the latest sample.",
    ),
)
BOTTLENECK_ENTRIES = (
    CatalogEntry(
        _percent_reader("bottleneck.utilization"),
        "line utilization",
        "%",
        "Share of the time in which the busiest link is in use.",
    ),
    CatalogEntry(
        _percent_reader("bottleneck.queue_loss"),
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


def spreads_metrics(summary: Summary) -> bool:
    """Return whether a run's protocol spreads metrics, so that lag, error and saving apply."""
    return bool(summary.get("spreads_metrics", True))


def describe_yardstick(summaries: Iterable[Summary]) -> str:
    """Return " (against the samples)" unless all runs were measured against their workload."""
    is_true = all(each.get("truth", {}).get("against") == "workload" for each in summaries)
    return "" if is_true else " (against the samples)"


def common_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the catalog entries that all of the runs have. Older releases recorded fewer.

    The alarm entries are omitted if no run had an alarm.
    """
    custom = custom_entries(summaries)
    churn = _unless_taken([CHURN_ENTRY], custom) if all(s.get("churn") for s in summaries) else []
    if not all(map(spreads_metrics, summaries)):
        is_limited = all(summary.get("bottleneck") for summary in summaries)
        bottleneck = BOTTLENECK_ENTRIES if is_limited else ()
        return [*TRAFFIC_ENTRIES, *bottleneck, *churn, *custom]
    entries: list[CatalogEntry] = []
    if all(summary.get("start") != "known" for summary in summaries):
        entries += COLD_START_ENTRIES
    if all(summary.get("start_up") for summary in summaries):
        entries += WARMUP_ENTRIES
    entries += COMMON_ENTRIES
    for key, optional in OPTIONAL_ENTRIES.items():
        if not all(summary.get(key) for summary in summaries):
            continue
        if key != "alarm_seconds" or any(map(_alarm_delays, summaries)):
            entries += optional
    by_priority = [(summary.get("delivery") or {}).get("by_priority", {}) for summary in summaries]
    for priority in PRIORITIES:
        if all(priority in deliveries for deliveries in by_priority):
            entries += priority_entries(priority)
    unreserved = _reaction_entries(summaries) + truth_entries(summaries)
    if all(COMPUTED_SAVING_ENTRY.value(each) and not is_congested(each) for each in summaries):
        unreserved.append(COMPUTED_SAVING_ENTRY)
    return entries + _unless_taken(unreserved, custom) + churn + custom


def _unless_taken(
    entries: Sequence[CatalogEntry], custom: Sequence[CatalogEntry]
) -> list[CatalogEntry]:
    """Leave out the entries whose names a protocol uses, as earlier releases allowed."""
    taken = {measure_identifier(entry.name) for entry in custom}
    return [entry for entry in entries if measure_identifier(entry.name) not in taken]


def _reaction_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the reaction time of each priority that had changes in all of the runs."""
    return [
        reaction_entry(priority)
        for priority in PRIORITIES
        if all(each.get("priorities", {}).get(priority, {}).get("updates") for each in summaries)
    ]


def reaction_entry(priority: str) -> CatalogEntry:
    """Return the entry for the reaction time of one priority, such as "low"."""
    return CatalogEntry(
        f"priorities.{priority}.reaction_seconds",
        f"{priority} reaction time",
        "s",
        f"Time from the first sample of a {priority}-priority change until a node knows.",
        parts=QUANTILE_PARTS,
    )


def truth_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the entries against the true values that all of the runs have; see truth.py."""
    truths = [summary.get("truth", {}) for summary in summaries]
    if not truths or not all(truths):
        return []
    units = {
        name: results["unit"]
        for name, results in truths[0]["metrics"].items()
        if all(name in truth["metrics"] for truth in truths)
    }
    alarms = [truth["alarms"] for truth in truths]
    return truth_entries_for(units, all(alarms) and any(each["count"] for each in alarms))


def truth_entries_for(units: Mapping[str, str], has_alarms: bool) -> list[CatalogEntry]:
    """Return the entries against the true values, given the unit of each metric."""
    entries = [
        *_quality_entries("truth", ""),
        CatalogEntry(_worst_true_error_reader("mean"), "mean error", "bounds"),
        TRUE_ERROR_ENTRY,
    ]
    for metric, unit in units.items():
        key = f"truth.metrics.{metric}"
        entries += _quality_entries(key, f"{metric}: ")
        entries += [
            CatalogEntry(
                f"{key}.error.{part}",
                f"{metric}: {name}",
                unit,
                f"{statistic} of the difference between a node's view and the true value.",
            )
            for part, name, statistic in (
                ("mean", "mean error", "Mean"),
                ("rms", "rms error", "Root mean square"),
                ("p99", "true error p99", "99th percentile"),
            )
        ]
    return [*entries, *(TRUE_ALARM_ENTRIES if has_alarms else ())]


def _quality_entries(key: str, prefix: str) -> list[CatalogEntry]:
    """Return the entries that exist both for each metric and for all metrics together."""
    return [
        CatalogEntry(
            _percent_reader(f"{key}.accuracy"),
            f"{prefix}accuracy",
            "%",
            "Share of the time in which a node's view is within the error bound of the true value.",
        ),
        CatalogEntry(
            f"{key}.reaction_seconds",
            f"{prefix}reaction time",
            "s",
            "Time from the true value leaving its bound until another node knows.",
            parts=QUANTILE_PARTS,
        ),
        CatalogEntry(
            _missed_reader(key, "changes"),
            f"{prefix}missed changes",
            "%",
            "Share of the changes that were over before they were published.",
        ),
    ]


def custom_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return an entry for each custom measure (see custom.py) that any of the runs recorded."""
    return [_custom_entry(name, details) for name, details in _custom_details(summaries).items()]


def main_custom_measures(summaries: Sequence[Summary]) -> list[str]:
    """Return the names of the totals, headline values, and medians and spreads of distributions."""
    names = []
    for name, details in _custom_details(summaries).items():
        if details["kind"] == "counter":
            names.append(name)
        names += [f"{name} {part}" for part in (*headline_parts(details), "sd") if part in details]
    return names


def headline_parts(details: Mapping[str, Any]) -> Sequence[str]:
    """Return the statistics that represent a custom value or distribution in a summary."""
    if details["kind"] == "distribution":
        return ["p50"]
    return [part for part in HEADLINE_PARTS[details.get("headline", "both")] if part in details]


def _custom_details(summaries: Sequence[Summary]) -> dict[str, Any]:
    return {
        name: details
        for summary in summaries
        for name, details in summary.get("custom_measures", {}).items()
    }


def _custom_entry(name: str, details: Mapping[str, Any]) -> CatalogEntry:
    kind, unit = details["kind"], details["unit"]

    def recorded(summary: Summary) -> Any:
        return summary.get("custom_measures", {}).get(name, {})

    if kind == "counter":
        return CatalogEntry(
            lambda summary: recorded(summary).get("total", 0),
            name,
            unit,
            "A custom counter: its total over the run.",
        )
    # Releases before 0.5.0 did not store the last value.
    parts = {part: f" {part}" for part in CUSTOM_PARTS if part in details}
    meaning = "A custom measure: its final value, then statistics of all its values."
    if kind == "distribution":
        meaning = "A custom distribution: its percentiles, mean and standard deviation."
    return CatalogEntry(recorded, name, unit, meaning, parts=parts)


def built_in_identifiers() -> set[str]:
    """Return the reserved identifiers, which custom measures must not use."""
    entries = [
        *COLD_START_ENTRIES,
        *WARMUP_ENTRIES,
        *COMMON_ENTRIES,
        *(entry for group in OPTIONAL_ENTRIES.values() for entry in group),
    ]
    entries += [entry for priority in PRIORITIES for entry in priority_entries(priority)]
    names = [
        *(entry.name for entry in entries),
        *(measure.name for measure in measures_in(entries)),
        *NAME_ALIASES,
    ]
    # The last four are columns of a sweep.
    return {measure_identifier(name) for name in (*names, "saving", "point", "role", "seed")}


def priority_entries(priority: str) -> list[CatalogEntry]:
    """Return the delivery rate and latency entries for one priority, such as "critical"."""
    key = f"delivery.by_priority.{priority}"
    return [
        CatalogEntry(
            _percent_reader(f"{key}.rate"),
            f"{priority} delivery rate",
            "%",
            f"Delivery rate of {priority}-priority updates.",
        ),
        CatalogEntry(
            key,
            f"{priority} latency",
            "s",
            f"Latency of {priority}-priority updates.",
            parts=QUANTILE_PARTS,
        ),
    ]


def describe_warmup(summary: Summary) -> str:
    """Return text that says whether a run's figures include the warm-up, or "" if unknown."""
    warmup = summary.get("start_up")
    if warmup:
        text = (
            "Rates and percentiles leave out the warm-up, the first "
            f"{format_seconds(warmup['seconds'])}."
        )
        if summary["settled"] is False:
            text += " The run is too short to be sure that the warm-up was over by then."
        return text
    if summary.get("settled") is False:
        return "The run is too short to reach a steady state, so all figures include the warm-up."
    return ""


def warmup_mismatch_warning(a: Iterable[Summary], b: Iterable[Summary]) -> str:
    """Return a warning if only some of the runs exclude the warm-up, and otherwise ""."""
    excludes_a = {bool(summary.get("start_up")) for summary in a}
    excludes_b = {bool(summary.get("start_up")) for summary in b}
    if len(excludes_a | excludes_b) == 1:
        return ""

    def describe(excludes: set[bool]) -> str:
        if len(excludes) > 1:
            return "excludes it in some runs"
        return "excludes it" if True in excludes else "includes it"

    return (
        "Warning: the warm-up has many times the usual traffic, but "
        f"A {describe(excludes_a)} and B {describe(excludes_b)}."
    )


def reported_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return the catalog entries to show in a report of these runs.

    The measures of detecting a crash are omitted if no node crashed.
    """
    entries = [entry for entry in common_entries(summaries) if entry.meaning]
    if any((summary.get("detection") or {}).get("crashes") for summary in summaries):
        return entries
    return [entry for entry in entries if entry not in CRASH_ENTRIES]


def measures_in(entries: Iterable[CatalogEntry]) -> list[Measure]:
    """Expand catalog entries into a flat list of their individual measures."""
    return [measure for entry in entries for measure in entry.measures()]


def metrics_of(summary: Summary) -> list[str]:
    """Return the names of the metrics that a run's protocol has spread."""
    return [*summary.get("published", ())] if spreads_metrics(summary) else []


def metric_measures(metric: str) -> list[Measure]:
    """Return the measures of one metric.

    They are the percentage of its samples that were published, and its error in multiples of its
    error bound.
    """

    def published(summary: Summary) -> float | None:
        return _published_percent(
            {part: {metric: summary[part][metric]} for part in ("published", "filtered")}
        )

    errors = CatalogEntry(
        lambda summary: summary["error_in_bounds"][metric],
        f"{metric}: error",
        "bounds",
        parts=QUANTILE_PARTS,
    )
    return [Measure(f"{metric}: published", "%", published), *errors.measures()]


def metric_error_measure(metric: str, unit: str) -> Measure:
    """Return the measure for the p99 error of a metric, in the metric's own unit."""
    return Measure(f"{metric}: error p99", unit, lambda summary: summary["error"][metric]["p99"])


@dataclass(frozen=True, slots=True)
class Goal:
    """A limit on a measure, in the measure's unit. `relation` is "<=" or ">="."""

    measure: Measure
    relation: str
    limit: float

    def __str__(self) -> str:
        return (
            f"{measure_identifier(self.measure.name)} {self.relation} "
            f"{format_quantity(self.limit, self.measure.unit)}"
        )

    def worst(self, values: Iterable[float | None]) -> float:
        """Return the value that is worst for the goal. None counts as infinitely bad."""
        if self.relation == "<=":
            return max(math.inf if value is None else value for value in values)
        return min(-math.inf if value is None else value for value in values)

    def shortfall(self, value: float) -> float:
        """Return how far `value` misses the goal, relative to the limit, or 0 if it is met."""
        beyond = value - self.limit if self.relation == "<=" else self.limit - value
        return max(0.0, beyond / (abs(self.limit) or 1.0))


def measure_label(name: str) -> str:
    """Return the label that tables and plots show for a measure."""
    if name.endswith((": reaction time p50", "alarm reaction time p50")):
        return name.removesuffix(" p50")  # the median is the headline
    return LABELS.get(name, name)


def measure_identifier(name: str) -> str:
    """Convert a measure's name to the form used in goals: "error p99" becomes "error_p99"."""
    return re.sub(r"[\W_]+", "_", name.lower()).strip("_")


def resolve_measure_name(text: str, names: Iterable[str]) -> str:
    """Return the name among `names` that the user's `text` refers to.

    The text can be a name, an identifier or a label, in that order of preference. The name of a
    custom measure stands for its final value. Raises `SettingError`, which lists the candidates.
    """
    known = list(dict.fromkeys(names))
    for exact in (text, f"{text} last"):
        if exact in known:
            return exact
    matches = _match_identifier(text, known)
    if len(matches) == 1:
        return matches[0]
    if matches:
        candidates = ", ".join(map(repr, matches))
        raise SettingError(f"ambiguous measure {text.strip()!r}; expected one of {candidates}")
    by_identifier = {measure_identifier(name): name for name in known}
    similar = get_close_matches(measure_identifier(text), by_identifier, n=1)
    hint = f"did you mean {by_identifier[similar[0]]}? " if similar else ""
    raise SettingError(
        f"unknown measure {text.strip()!r}; {hint}expected one of {', '.join(known)}"
    )


def _match_identifier(text: str, names: Sequence[str]) -> list[str]:
    """Return the names that `text` can stand for if case and punctuation are ignored."""
    wanted = measure_identifier(text)
    wanted = measure_identifier(NAME_ALIASES.get(wanted, wanted))
    relations = set(text) & set("<=>≤≥")  # "delay < 1 s" never means "delay > 1 s"
    names = [name for name in names if relations <= set(name + measure_label(name))]
    return (
        [name for name in names if measure_identifier(name) == wanted]
        or [name for name in names if measure_identifier(name) == f"{wanted}_last"]
        or [name for name in names if measure_identifier(measure_label(name)) == wanted]
        or [name for name in names if name == FORMER_LABELS.get(wanted)]
    )


def format_quantity(value: float, unit: str) -> str:
    """Format a value and its unit without losing precision, so that the text can be parsed back."""
    number = f"{value:g}"
    if float(number) != value:
        number = repr(value)
    if value == 1:
        unit = SINGULAR_UNITS.get(unit, unit)
    return f"{number} {unit}".strip()
