"""The table of measures: what runs are judged by, under one name in reports, comparisons, sweeps
and goals.

`priomon_results/measure/summary.py` works the values out; a new measure is a key there and a line
here.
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
    format_quantiles,
    format_seconds,
)

Summary = Mapping[str, Any]

SINGULAR_UNITS = {"bounds": "bound", "rounds": "round", "times": "time"}


@dataclass(frozen=True, slots=True)
class Tolerance:
    """How far two values may lie apart: a share of the first, or in `unit` if there is one."""

    limit: float
    unit: str = ""

    def accepts(self, a: float, b: float) -> bool:
        """Two values that are both infinite agree; one alone never does."""
        return a == b or abs(b - a) <= self.limit * (1 if self.unit else a) < math.inf

    def __str__(self) -> str:
        return f"{self.limit:g} {self.unit}" if self.unit else f"{self.limit * 100:g}%"


@dataclass(frozen=True, slots=True)
class Measure:
    """A number by which runs are compared.

    `read` takes it from a run's summary: None if the run never came to it.
    """

    name: str
    unit: str
    read: Callable[[Summary], float | None] = field(compare=False)
    tolerance: Tolerance | None = None


@dataclass(frozen=True, slots=True)
class CatalogEntry:
    """A line of the table: a measure, or several of one meaning, such as the median and the 99th
    percentile of the lag.

    `key` is the place of the value in a summary, with dots between levels, or computes the value.
    Where that is several numbers by name, `parts` says which of them are measures, and what each
    adds to the line's name. `form` writes the value if its unit does not tell how. Reports leave
    out lines without a `meaning`, which only help to compare.
    """

    key: str | Callable[[Summary], Any]
    name: str
    unit: str
    meaning: str = ""
    tolerance: Tolerance | None = None
    parts: Mapping[str, str] = field(default_factory=dict)
    formatter: Callable[[Any], str] | None = None

    def value(self, summary: Summary) -> Any:
        """What the summary has; None if the run never came to it."""
        if callable(self.key):
            return self.key(summary)
        found: Any = summary
        for level in self.key.split("."):
            found = None if found is None else found.get(level)
        return found

    def format(self, summary: Summary) -> str:
        """The value for people, such as "0.4 s (p50), 2.5 s (p99), 9 s (max)"."""
        value = self.value(summary)
        if self.formatter is not None:
            return self.formatter(value)
        if self.parts:
            return format_quantiles(
                {
                    part: each
                    for part, each in (value or {}).items()
                    if part in (*self.parts, "max")
                },
                self._written,
            )
        return self._written(value)

    def measures(self) -> list[Measure]:
        """The measures in this line."""
        if not self.parts:
            return [Measure(self.name, self.unit, self.value, self.tolerance)]
        return [
            Measure(self.name + more, self.unit, self._reader(part), self.tolerance)
            for part, more in self.parts.items()
        ]

    def _reader(self, part: str) -> Callable[[Summary], float | None]:
        return lambda summary: (self.value(summary) or {}).get(part)

    def _written(self, value: float | None) -> str:
        if self.unit == "s":
            return format_seconds(value)
        if value is not None and self.unit in ("B", "B/s"):
            return format_bytes(value) + self.unit[1:]
        if value is not None and self.unit == "%":
            return format_percent(value / 100)
        return PLACEHOLDER if value is None else f"{format_number(value)} {self.unit}".strip()


def _ratio(part: float | None, whole: float | None) -> float | None:
    return part / whole if part is not None and whole else None


def _published(summary: Summary) -> float | None:
    published, filtered = (sum(summary[part].values()) for part in ("published", "filtered"))
    return _ratio(100 * published, published + filtered)


def _worst(errors: str) -> Callable[[Summary], Any]:
    """Quantiles of an error, each that of the metric in which it is largest."""

    def read(summary: Summary) -> dict[str, float | None]:
        metrics = summary[errors].values()
        return {
            name: max((each[name] for each in metrics if each[name] is not None), default=None)
            for name in ("p50", "p99", "max")
        }

    return read


def _accused(kind: str, accusation: str) -> Callable[[Summary], Any]:
    """False positives by their circumstances, see docs/validation.md, all of them, and of how many
    nodes.
    """

    def read(summary: Summary) -> dict[str, int]:
        counts, accused = (
            summary["detection"][f"false_{kind}"],
            summary["detection"].get("accused", {}),
        )
        return {"all": sum(counts.values()), **counts, "nodes": accused.get(accusation, 0)}

    return read


def _counts(counts: Mapping[str, int]) -> str:
    """ "12 (2 healthy, 10 parted) about 3 nodes, counted at each observer"."""
    named = ", ".join(
        f"{count:,} {name}"
        for name, count in counts.items()
        if count and name not in ("all", "nodes")
    )
    about = (
        f" about {format_count(counts['nodes'], 'node')}, counted at each observer"
        if counts.get("nodes")
        else ""
    )
    return f"{counts['all']:,}" + (f" ({named})" if named else "") + about


def _crashes(detection: Mapping[str, Any]) -> str:
    """ "3: node07, node12, node31"."""
    names, count = detection.get("crashed", []), detection["crashes"]
    more = f" and {count - len(names):,} more" if names and count > len(names) else ""
    return f"{count:,}" + (f": {', '.join(names)}{more}" if names else "")


def _percent(share: float | None) -> str:
    return PLACEHOLDER if share is None else f"{share * 100:.5g}%"


def _alarms(summary: Summary) -> Summary | None:
    """The delays of alarms; None if no value crossed one."""
    alarms: Summary = summary["alarm_seconds"]
    return alarms if alarms["count"] else None


def _in_time(alarms: Mapping[str, float | None]) -> str:
    """ "94% of 57 within 5 s"."""
    share = alarms.get("in_time")
    return (
        PLACEHOLDER
        if share is None
        else (
            f"{format_percent(share)} of {alarms['count']:,} within "
            f"{format_seconds(alarms['within'])}"
        )
    )


def _once(summary: Summary) -> float | None:
    """What telling every update once would take; the first release had another name for it."""
    former = summary.get("lower_bound_bytes_per_node_per_second")
    found: float | None = summary.get("every_update_once_bytes_per_node_per_second", former)
    return found


def _in_percent(key: str) -> Callable[[Summary], float | None]:
    """Return a function that reads a share from a summary and converts it to percent."""
    share_of = CatalogEntry(key, "", "").value

    def read(summary: Summary) -> float | None:
        share = share_of(summary)
        return None if share is None else 100 * share

    return read


BYTES_KEY, MESSAGES_KEY = "bytes_per_node_per_second", "messages_per_node_per_second"
QUANTILE_PARTS, MEDIAN_PARTS, SHARE_PARTS = (
    {"p50": " p50", "p99": " p99"},
    {"p50": ""},
    {"t50": " to 50 %", "t99": " to 99 %", "t100": " to 100 %"},
)
IN_TIME_PARTS = {"in_time": " in time"}
FALSE_POSITIVE_PARTS = {"all": "", "healthy": ", all healthy"}
SETTLED_ERROR = "settled error"
NAME_ALIASES = {
    "bytes": "bytes per node",
    "error_max": SETTLED_ERROR,
    "lower_bound": "every update once",
    "bytes_over_the_lower_bound": "bytes over every update once",
}
"""What people call measures by the identifiers of short and former names."""

COLD_START_ENTRIES = (
    CatalogEntry(
        "convergence_rounds",
        "convergence",
        "rounds",
        "Gossip periods until every live node knows every other.",
        Tolerance(1, "round"),
    ),
    CatalogEntry("convergence_seconds", "convergence time", "s", "The same in seconds."),
)
"""Of runs whose nodes did not know each other at first."""

WARMUP_ENTRIES = (
    CatalogEntry(
        "start_up.seconds",
        "start",
        "s",
        "The warm-up: time until traffic had settled. Rates and percentiles leave it out.",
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
"""Of runs whose start is told apart."""

COMMON_ENTRIES = (
    CatalogEntry(
        "coverage_final",
        "coverage at the end",
        "",
        "Share of pairs of live nodes in which one knows the other.",
        formatter=_percent,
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
    CatalogEntry(_once, "every update once", "B/s"),
    CatalogEntry(lambda s: _ratio(s[BYTES_KEY], _once(s)), "bytes over every update once", "times"),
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
            "or to nodes out of reach."
        ),
        formatter=_percent,
    ),
    CatalogEntry(
        "lag_seconds",
        "lag",
        "s",
        "Time since the oldest update that an observer lacks; 0 if it lacks none.",
        Tolerance(0.15),
        QUANTILE_PARTS,
    ),
    CatalogEntry(
        "age_seconds",
        "age",
        "s",
        "Age of Information: time since the sample behind a held value was taken.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        "dissemination_seconds",
        "dissemination",
        "s",
        "Median time until 50%, 99% and 100% of the nodes have an update.",
        parts=SHARE_PARTS,
    ),
    CatalogEntry(_published, "published", "%"),
    CatalogEntry(_worst("error_in_bounds"), "error", "bounds", parts=QUANTILE_PARTS),
    CatalogEntry(_worst("settled_error_in_bounds"), SETTLED_ERROR, "bounds", parts={"max": ""}),
)
"""Of every run."""

DETECTION_ENTRIES = (
    CatalogEntry(
        "detection",
        "crashes",
        "",
        "Nodes that stopped without notice.",
        parts={"crashes": ""},
        formatter=_crashes,
    ),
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
        "From a crash until the first node suspects it.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        "detection.seconds.first",
        "first holds it dead",
        "s",
        "From a crash until the first node declares it dead.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        "detection.seconds.t99",
        "99 % hold it dead",
        "s",
        "The same for 99% of the nodes that knew it.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        "detection.seconds.t100",
        "all hold it dead",
        "s",
        "The same for all of them.",
        parts=MEDIAN_PARTS,
    ),
    CatalogEntry(
        _accused("suspicions", "suspicion"),
        "false suspicions",
        "",
        "Suspicions of nodes that ran and could be reached, counted at each observer.",
        parts=FALSE_POSITIVE_PARTS,
        formatter=_counts,
    ),
    CatalogEntry(
        _accused("deaths", "death"),
        "false deaths",
        "",
        "Running, reachable nodes that were declared dead, counted at each observer.",
        parts=FALSE_POSITIVE_PARTS,
        formatter=_counts,
    ),
)
"""Of runs whose nodes judge each other."""

QUERY_ENTRIES = (
    CatalogEntry("queries.count", "queries", "", "Quorum reads that ended."),
    CatalogEntry(
        "queries.success",
        "query success",
        "",
        "Share of the reads that met their level in time.",
        formatter=_percent,
    ),
    CatalogEntry(
        "queries.partial",
        "partial answers",
        "",
        "Share of the reads that answered with less than their level.",
        formatter=_percent,
    ),
    CatalogEntry(
        "queries.latency_seconds",
        "query latency",
        "s",
        "From the beginning of a read to its end, partial ones too.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        "queries.messages_per_query",
        "messages per query",
        "",
        "Questions sent and answers received.",
    ),
    CatalogEntry(
        "queries.age_seconds",
        "age of answers",
        "s",
        "From the sample that a read returned to the read's end.",
        parts=QUANTILE_PARTS,
    ),
)
"""Of runs whose nodes read each other."""

ALARM_ENTRIES = (
    CatalogEntry(
        _alarms,
        "alarm",
        "s",
        "From the crossing of an alarm until 99% of the nodes know it.",
        parts=QUANTILE_PARTS,
    ),
    CatalogEntry(
        "alarm_seconds",
        "alarms",
        "",
        "Share of the alarms that 99% of the nodes know in time.",
        parts=IN_TIME_PARTS,
        formatter=_in_time,
    ),
)
"""Of runs whose metrics have alarms."""

BUDGET_ENTRIES = (
    CatalogEntry(
        "budget_used",
        "data budget used",
        "%",
        "What a node spent of its data budget for the time of the run.",
        parts={"p50": "", "max": " max"},
    ),
)
"""Of runs with data budgets."""

DELIVERY_ENTRIES = (
    CatalogEntry(
        _in_percent("delivery.rate"),
        "delivery rate",
        "%",
        "Share of updates that reach a node, or are replaced there, by the deadline.",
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
        _in_percent("within_bound.share"),
        "within bound",
        "%",
        "Share of the held values that are within their error bound.",
    ),
)
BOTTLENECK_ENTRIES = (
    CatalogEntry(
        _in_percent("bottleneck.utilization"),
        "line utilization",
        "%",
        "Share of the time in which the busiest line is in use.",
    ),
    CatalogEntry(
        _in_percent("bottleneck.queue_loss"),
        "queue loss",
        "%",
        "Share of the datagrams that a full queue dropped.",
    ),
)
"""Of runs with limited bandwidth."""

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
"""Lines that not all runs have, by the part of a summary that they are in."""


def common_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """The lines that all of these runs have; runs in older stores have fewer.

    Those of alarms are left out if no run had one.
    """
    cold = (
        () if any(summary.get("start") == "known" for summary in summaries) else COLD_START_ENTRIES
    )
    start = WARMUP_ENTRIES if all(summary.get("start_up") for summary in summaries) else ()
    parts = [part for part in OPTIONAL_ENTRIES if all(summary.get(part) for summary in summaries)]
    if "alarm_seconds" in parts and not any(map(_alarms, summaries)):
        parts.remove("alarm_seconds")
    found = [
        *cold,
        *start,
        *COMMON_ENTRIES,
        *(line for part in parts for line in OPTIONAL_ENTRIES[part]),
    ]
    for priority in PRIORITIES:
        if all(
            priority in (summary.get("delivery") or {}).get("by_priority", {})
            for summary in summaries
        ):
            found += priority_entries(priority)
    return [*found, *custom_entries(summaries)]


def custom_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """Return a line for each measure that a user's protocol or process recorded in any of these
    runs (see custom.py).
    """
    described = {
        name: about
        for summary in summaries
        for name, about in summary.get("custom_measures", {}).items()
    }
    return [_custom_line(name, about["kind"], about["unit"]) for name, about in described.items()]


def _custom_line(name: str, kind: str, unit: str) -> CatalogEntry:
    def recorded(summary: Summary) -> Any:
        return summary.get("custom_measures", {}).get(name, {})

    if kind == "counter":
        return CatalogEntry(
            lambda summary: recorded(summary).get("total", 0),
            name,
            unit,
            "A custom counter: its total over the whole run.",
        )
    parts = {"mean": " mean", "min": " min", "max": " max"}
    return CatalogEntry(
        recorded, name, unit, "A custom measure, over all values recorded in the run.", parts=parts
    )


def built_in_identifiers() -> set[str]:
    """Return the identifiers that a custom measure cannot have."""
    table = [
        *COLD_START_ENTRIES,
        *WARMUP_ENTRIES,
        *COMMON_ENTRIES,
        *(line for group in OPTIONAL_ENTRIES.values() for line in group),
    ]
    table += [line for priority in PRIORITIES for line in priority_entries(priority)]
    names = [
        *(line.name for line in table),
        *(measure.name for measure in measures_in(table)),
        *NAME_ALIASES,
    ]
    # The last four are columns of a sweep.
    return {measure_identifier(name) for name in (*names, "saving", "point", "role", "seed")}


def priority_entries(priority: str) -> list[CatalogEntry]:
    """Return the lines for the updates of one priority, such as "critical"."""
    key = f"delivery.by_priority.{priority}"
    return [
        CatalogEntry(
            _in_percent(f"{key}.rate"),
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
    """Say how the warm-up affects the figures.

    Return "" for runs of releases that did not separate it.
    """
    start = summary.get("start_up")
    if start:
        text = (
            "Rates and percentiles leave out the warm-up, the first "
            f"{format_seconds(start['seconds'])}."
        )
        if summary["settled"] is False:
            text += " The run is too short to be sure that the warm-up was over by then."
        return text
    if summary.get("settled") is False:
        return "The run is too short to reach a steady state, so all figures include the warm-up."
    return ""


def warmup_mismatch_warning(a: Iterable[Summary], b: Iterable[Summary]) -> str:
    """A warning if rates and percentiles of two groups of runs are not of the same part of a run;
    else nothing.
    """
    ours, theirs = ({bool(summary.get("start_up")) for summary in group} for group in (a, b))
    if len(ours | theirs) == 1:
        return ""
    words = {
        (True,): "leaves it out",
        (False,): "counts it",
        (False, True): "leaves it out in some runs",
    }
    sides = " and ".join(
        f"{name} {words[tuple(sorted(side))]}" for name, side in (("A", ours), ("B", theirs))
    )
    return f"Beware of the start of the runs, which costs many times the usual traffic: {sides}."


def reported_entries(summaries: Sequence[Summary]) -> list[CatalogEntry]:
    """The lines of these runs for people."""
    return [line for line in common_entries(summaries) if line.meaning]


def measures_in(table: Iterable[CatalogEntry]) -> list[Measure]:
    """The measures in some lines."""
    return [measure for line in table for measure in line.measures()]


def metric_measures(metric: str) -> list[Measure]:
    """The measures of one metric, with errors in bounds."""

    def published(summary: Summary) -> float | None:
        return _published(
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
    """The 99th percentile of a metric's error, in its unit."""
    return Measure(f"{metric}: error p99", unit, lambda summary: summary["error"][metric]["p99"])


@dataclass(frozen=True, slots=True)
class Goal:
    """A measure that has to stay at or below a limit (`relation` <=), or at or above it (>=).

    `limit` is in the unit of the measure.
    """

    measure: Measure
    relation: str
    limit: float

    def __str__(self) -> str:
        return (
            f"{measure_identifier(self.measure.name)} {self.relation} "
            f"{format_quantity(self.limit, self.measure.unit)}"
        )

    def worst(self, values: Iterable[float | None]) -> float:
        """Of the values with several seeds the one that serves the goal least; None, what never
        came to be, is infinitely bad.
        """
        bad = math.inf if self.relation == "<=" else -math.inf
        known = [bad if value is None else value for value in values]
        return max(known) if self.relation == "<=" else min(known)

    def shortfall(self, value: float) -> float:
        """By which share of its limit a value misses the goal; 0 if it meets it."""
        beyond = value - self.limit if self.relation == "<=" else self.limit - value
        return max(0.0, beyond / (abs(self.limit) or 1.0))


def measure_identifier(name: str) -> str:
    """The name of a measure as goals have it: `error p99` is `error_p99`."""
    return re.sub(r"[^0-9a-z]+", "_", name.lower()).strip("_")


def resolve_measure_name(text: str, names: Iterable[str]) -> str:
    """The one of some measures' names that is meant by `text`.

    Raises `SettingError` that lists all.
    """
    known = {measure_identifier(name): name for name in names}
    wanted = measure_identifier(text)
    wanted = measure_identifier(NAME_ALIASES.get(wanted, wanted))
    if wanted in known:
        return known[wanted]
    near = get_close_matches(wanted, known, n=1)
    advice = f"did you mean {known[near[0]]}? " if near else ""
    raise SettingError(
        f"unknown measure {text.strip()!r}; {advice}expected one of {', '.join(known.values())}"
    )


def format_quantity(value: float, unit: str) -> str:
    """A value with its unit, which parses back to the same number."""
    short = f"{value:g}"
    return (
        f"{short if float(short) == value else repr(value)} "
        f"{SINGULAR_UNITS.get(unit, unit) if value == 1 else unit}"
    ).strip()
