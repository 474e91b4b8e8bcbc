"""The table of measures: what runs are judged by, under one name in reports, comparisons, sweeps and goals.

`priomon_results/summary.py` works the values out; a new measure is a key there and a line here.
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
from priomon_results.words import NOTHING, counted, in_bytes, number, percent, quantiles, seconds

Summary = Mapping[str, Any]

SINGULAR = {"bounds": "bound", "rounds": "round", "times": "time"}


@dataclass(frozen=True, slots=True)
class Tolerance:
    """How far two values may lie apart: a share of the first, or in `unit` if there is one."""

    limit: float
    unit: str = ""

    def holds(self, a: float, b: float) -> bool:
        """Two values that are both infinite agree; one alone never does."""
        return a == b or abs(b - a) <= self.limit * (1 if self.unit else a) < math.inf

    def __str__(self) -> str:
        return f"{self.limit:g} {self.unit}" if self.unit else f"{self.limit * 100:g}%"


@dataclass(frozen=True, slots=True)
class Measure:
    """A number by which runs are compared. `read` takes it from a run's summary: None if the run never came to it."""

    name: str
    unit: str
    read: Callable[[Summary], float | None] = field(compare=False)
    tolerance: Tolerance | None = None


@dataclass(frozen=True, slots=True)
class Line:
    """A line of the table: a measure, or several of one meaning, such as the median and the 99th percentile of the lag.

    `key` is the place of the value in a summary, with dots between levels, or computes the value. Where that is several numbers by name,
    `parts` says which of them are measures, and what each adds to the line's name. `form` writes the value if its unit does not tell how.
    Reports leave out lines without a `meaning`, which only help to compare.
    """

    key: str | Callable[[Summary], Any]
    name: str
    unit: str
    meaning: str = ""
    tolerance: Tolerance | None = None
    parts: Mapping[str, str] = field(default_factory=dict)
    form: Callable[[Any], str] | None = None

    def value(self, summary: Summary) -> Any:
        """What the summary has; None if the run never came to it."""
        if callable(self.key):
            return self.key(summary)
        found: Any = summary
        for level in self.key.split("."):
            found = None if found is None else found.get(level)
        return found

    def show(self, summary: Summary) -> str:
        """The value for people, such as "0.4 s (p50), 2.5 s (p99), 9 s (max)"."""
        value = self.value(summary)
        if self.form is not None:
            return self.form(value)
        if self.parts:
            return quantiles({part: each for part, each in (value or {}).items() if part in (*self.parts, "max")}, self._written)
        return self._written(value)

    def measures(self) -> list[Measure]:
        """The measures in this line."""
        if not self.parts:
            return [Measure(self.name, self.unit, self.value, self.tolerance)]
        return [Measure(self.name + more, self.unit, self._reader(part), self.tolerance) for part, more in self.parts.items()]

    def _reader(self, part: str) -> Callable[[Summary], float | None]:
        return lambda summary: (self.value(summary) or {}).get(part)

    def _written(self, value: float | None) -> str:
        if self.unit == "s":
            return seconds(value)
        if value is not None and self.unit in ("B", "B/s"):
            return in_bytes(value) + self.unit[1:]
        if value is not None and self.unit == "%":
            return percent(value / 100)
        return NOTHING if value is None else f"{number(value)} {self.unit}".strip()


def _ratio(part: float | None, whole: float | None) -> float | None:
    return part / whole if part is not None and whole else None


def _published(summary: Summary) -> float | None:
    published, filtered = (sum(summary[part].values()) for part in ("published", "filtered"))
    return _ratio(100 * published, published + filtered)


def _worst(errors: str) -> Callable[[Summary], Any]:
    """Quantiles of an error, each that of the metric in which it is largest."""

    def read(summary: Summary) -> dict[str, float | None]:
        metrics = summary[errors].values()
        return {name: max((each[name] for each in metrics if each[name] is not None), default=None) for name in ("p50", "p99", "max")}

    return read


def _accused(kind: str, accusation: str) -> Callable[[Summary], Any]:
    """False positives by their circumstances, see docs/validation.md, all of them, and of how many nodes."""

    def read(summary: Summary) -> dict[str, int]:
        counts, accused = summary["detection"][f"false_{kind}"], summary["detection"].get("accused", {})
        return {"all": sum(counts.values()), **counts, "nodes": accused.get(accusation, 0)}

    return read


def _counts(counts: Mapping[str, int]) -> str:
    """ "12 (2 healthy, 10 parted) about 3 nodes, counted at each observer"."""
    named = ", ".join(f"{count:,} {name}" for name, count in counts.items() if count and name not in ("all", "nodes"))
    about = f" about {counted(counts['nodes'], 'node')}, counted at each observer" if counts.get("nodes") else ""
    return f"{counts['all']:,}" + (f" ({named})" if named else "") + about


def _crashes(detection: Mapping[str, Any]) -> str:
    """ "3: node07, node12, node31"."""
    names, count = detection.get("crashed", []), detection["crashes"]
    more = f" and {count - len(names):,} more" if names and count > len(names) else ""
    return f"{count:,}" + (f": {', '.join(names)}{more}" if names else "")


def _percent(share: float | None) -> str:
    return NOTHING if share is None else f"{share * 100:.5g}%"


def _alarms(summary: Summary) -> Summary | None:
    """The delays of alarms; None if no value crossed one."""
    alarms: Summary = summary["alarm_seconds"]
    return alarms if alarms["count"] else None


def _in_time(alarms: Mapping[str, float | None]) -> str:
    """ "94% of 57 within 5 s"."""
    share = alarms.get("in_time")
    return NOTHING if share is None else f"{percent(share)} of {alarms['count']:,} within {seconds(alarms['within'])}"


def _once(summary: Summary) -> float | None:
    """What telling every update once would take; the first release had another name for it."""
    former = summary.get("lower_bound_bytes_per_node_per_second")
    found: float | None = summary.get("every_update_once_bytes_per_node_per_second", former)
    return found


def _in_percent(key: str) -> Callable[[Summary], float | None]:
    """Return a function that reads a share from a summary and converts it to percent."""
    share_of = Line(key, "", "").value

    def read(summary: Summary) -> float | None:
        share = share_of(summary)
        return None if share is None else 100 * share

    return read


BYTES, MESSAGES = "bytes_per_node_per_second", "messages_per_node_per_second"
QUANTILES, MEDIAN, SHARES = {"p50": " p50", "p99": " p99"}, {"p50": ""}, {"t50": " to 50 %", "t99": " to 99 %", "t100": " to 100 %"}
IN_TIME = {"in_time": " in time"}
ACCUSED = {"all": "", "healthy": ", all healthy"}
SETTLED_ERROR = "settled error"
OTHER_NAMES = {
    "bytes": "bytes per node",
    "error_max": SETTLED_ERROR,
    "lower_bound": "every update once",
    "bytes_over_the_lower_bound": "bytes over every update once",
}
"""What people call measures by the identifiers of short and former names."""

COLD = (
    Line("convergence_rounds", "convergence", "rounds", "Gossip periods until every live node knows every other.", Tolerance(1, "round")),
    Line("convergence_seconds", "convergence time", "s", "The same in seconds."),
)
"""Of runs whose nodes did not know each other at first."""

START = (
    Line("start_up.seconds", "start", "s", "The warm-up: time until traffic had settled. Rates and percentiles leave it out."),
    Line("start_up.bytes_per_node", "bytes in the start", "B", "Bytes that a node sent during the warm-up."),
    Line("start_up.lag_seconds", "lag in the start", "s", "Lag during the warm-up.", parts=QUANTILES),
)
"""Of runs whose start is told apart."""

ALWAYS = (
    Line("coverage_final", "coverage at the end", "", "Share of pairs of live nodes in which one knows the other.", form=_percent),
    Line(BYTES, "bytes per node", "B/s", "Mean traffic that a node sends, with UDP and IPv4 headers.", Tolerance(0.05)),
    Line("busiest_node_bytes_per_second", "busiest node", "B/s", "Traffic of the node that sends the most."),
    Line(_once, "every update once", "B/s"),
    Line(lambda s: _ratio(s[BYTES], _once(s)), "bytes over every update once", "times"),
    Line(MESSAGES, "messages per node", "/s", "Messages that a node sends on average."),
    Line(lambda s: _ratio(s[BYTES], s[MESSAGES]), "bytes per message", "B"),
    Line(
        "redundancy",
        "redundancy",
        "",
        "Copies of an update that a node receives. It is below 1 when newer updates replace older ones on the way.",
    ),
    Line(
        "loss",
        "datagrams lost",
        "",
        "Share of the datagrams that never arrived: lost, dropped by a full queue, or to nodes out of reach.",
        form=_percent,
    ),
    Line("lag_seconds", "lag", "s", "Time since the oldest update that an observer lacks; 0 if it lacks none.", Tolerance(0.15), QUANTILES),
    Line("age_seconds", "age", "s", "Age of Information: time since the sample behind a held value was taken.", parts=QUANTILES),
    Line("dissemination_seconds", "dissemination", "s", "Median time until 50%, 99% and 100% of the nodes have an update.", parts=SHARES),
    Line(_published, "published", "%"),
    Line(_worst("error_in_bounds"), "error", "bounds", parts=QUANTILES),
    Line(_worst("settled_error_in_bounds"), SETTLED_ERROR, "bounds", parts={"max": ""}),
)
"""Of every run."""

DETECTION = (
    Line("detection", "crashes", "", "Nodes that stopped without notice.", parts={"crashes": ""}, form=_crashes),
    Line("detection.unnoticed", "unnoticed crashes", "", "Crashed nodes that no node had declared dead by the end."),
    Line("detection.seconds.suspected", "crash suspected", "s", "From a crash until the first node suspects it.", parts=MEDIAN),
    Line("detection.seconds.first", "first holds it dead", "s", "From a crash until the first node declares it dead.", parts=MEDIAN),
    Line("detection.seconds.t99", "99 % hold it dead", "s", "The same for 99% of the nodes that knew it.", parts=MEDIAN),
    Line("detection.seconds.t100", "all hold it dead", "s", "The same for all of them.", parts=MEDIAN),
    Line(
        _accused("suspicions", "suspicion"),
        "false suspicions",
        "",
        "Suspicions of nodes that ran and could be reached, counted at each observer.",
        parts=ACCUSED,
        form=_counts,
    ),
    Line(
        _accused("deaths", "death"),
        "false deaths",
        "",
        "Running, reachable nodes that were declared dead, counted at each observer.",
        parts=ACCUSED,
        form=_counts,
    ),
)
"""Of runs whose nodes judge each other."""

QUERIES = (
    Line("queries.count", "queries", "", "Quorum reads that ended."),
    Line("queries.success", "query success", "", "Share of the reads that met their level in time.", form=_percent),
    Line("queries.partial", "partial answers", "", "Share of the reads that answered with less than their level.", form=_percent),
    Line("queries.latency_seconds", "query latency", "s", "From the beginning of a read to its end, partial ones too.", parts=QUANTILES),
    Line("queries.messages_per_query", "messages per query", "", "Questions sent and answers received."),
    Line("queries.age_seconds", "age of answers", "s", "From the sample that a read returned to the read's end.", parts=QUANTILES),
)
"""Of runs whose nodes read each other."""

ALARMS = (
    Line(_alarms, "alarm", "s", "From the crossing of an alarm until 99% of the nodes know it.", parts=QUANTILES),
    Line("alarm_seconds", "alarms", "", "Share of the alarms that 99% of the nodes know in time.", parts=IN_TIME, form=_in_time),
)
"""Of runs whose metrics have alarms."""

BUDGETS = (
    Line(
        "budget_used",
        "data budget used",
        "%",
        "What a node spent of its data budget for the time of the run.",
        parts={"p50": "", "max": " max"},
    ),
)
"""Of runs with data budgets."""

DELIVERY = (
    Line(_in_percent("delivery.rate"), "delivery rate", "%", "Share of updates that reach a node, or are replaced there, by the deadline."),
    Line("delivery", "latency", "s", "Time from the publication of an update until a node has it.", parts=QUANTILES),
)
ACCURACY = (Line(_in_percent("within_bound.share"), "within bound", "%", "Share of the held values that are within their error bound."),)
BOTTLENECK = (
    Line(_in_percent("bottleneck.utilization"), "line utilization", "%", "Share of the time in which the busiest line is in use."),
    Line(_in_percent("bottleneck.queue_loss"), "queue loss", "%", "Share of the datagrams that a full queue dropped."),
)
"""Of runs with limited bandwidth."""

PRIORITIES = tuple(priority.name.lower() for priority in Priority)

SOMETIMES = {
    "delivery": DELIVERY,
    "within_bound": ACCURACY,
    "bottleneck": BOTTLENECK,
    "budget_used": BUDGETS,
    "detection": DETECTION,
    "queries": QUERIES,
    "alarm_seconds": ALARMS,
}
"""Lines that not all runs have, by the part of a summary that they are in."""


def lines(summaries: Sequence[Summary]) -> list[Line]:
    """The lines that all of these runs have; runs in older stores have fewer. Those of alarms are left out if no run had one."""
    cold = () if any(summary.get("start") == "known" for summary in summaries) else COLD
    start = START if all(summary.get("start_up") for summary in summaries) else ()
    parts = [part for part in SOMETIMES if all(summary.get(part) for summary in summaries)]
    if "alarm_seconds" in parts and not any(map(_alarms, summaries)):
        parts.remove("alarm_seconds")
    found = [*cold, *start, *ALWAYS, *(line for part in parts for line in SOMETIMES[part])]
    for priority in PRIORITIES:
        if all(priority in (summary.get("delivery") or {}).get("by_priority", {}) for summary in summaries):
            found += of_priority(priority)
    return [*found, *custom_lines(summaries)]


def custom_lines(summaries: Sequence[Summary]) -> list[Line]:
    """Return a line for each measure that a user's protocol or process recorded in any of these runs (see custom.py)."""
    described = {name: about for summary in summaries for name, about in summary.get("custom_measures", {}).items()}
    return [_custom_line(name, about["kind"], about["unit"]) for name, about in described.items()]


def _custom_line(name: str, kind: str, unit: str) -> Line:
    def recorded(summary: Summary) -> Any:
        return summary.get("custom_measures", {}).get(name, {})

    if kind == "counter":
        return Line(lambda summary: recorded(summary).get("total", 0), name, unit, "A custom counter: its total over the whole run.")
    parts = {"mean": " mean", "min": " min", "max": " max"}
    return Line(recorded, name, unit, "A custom measure, over all values recorded in the run.", parts=parts)


def built_in_identifiers() -> set[str]:
    """Return the identifiers that a custom measure cannot have."""
    table = [*COLD, *START, *ALWAYS, *(line for group in SOMETIMES.values() for line in group)]
    table += [line for priority in PRIORITIES for line in of_priority(priority)]
    names = [*(line.name for line in table), *(measure.name for measure in measures(table)), *OTHER_NAMES]
    return {identifier(name) for name in (*names, "saving", "point", "role", "seed")}  # the last four are columns of a sweep


def of_priority(priority: str) -> list[Line]:
    """Return the lines for the updates of one priority, such as "critical"."""
    key = f"delivery.by_priority.{priority}"
    return [
        Line(_in_percent(f"{key}.rate"), f"{priority} delivery rate", "%", f"Delivery rate of {priority}-priority updates."),
        Line(key, f"{priority} latency", "s", f"Latency of {priority}-priority updates.", parts=QUANTILES),
    ]


def about_start(summary: Summary) -> str:
    """Say how the warm-up affects the figures. Return "" for runs of releases that did not separate it."""
    start = summary.get("start_up")
    if start:
        text = f"Rates and percentiles leave out the warm-up, the first {seconds(start['seconds'])}."
        if summary["settled"] is False:
            text += " The run is too short to be sure that the warm-up was over by then."
        return text
    if summary.get("settled") is False:
        return "The run is too short to reach a steady state, so all figures include the warm-up."
    return ""


def apart_in_start(a: Iterable[Summary], b: Iterable[Summary]) -> str:
    """A warning if rates and percentiles of two groups of runs are not of the same part of a run; else nothing."""
    ours, theirs = ({bool(summary.get("start_up")) for summary in group} for group in (a, b))
    if len(ours | theirs) == 1:
        return ""
    words = {(True,): "leaves it out", (False,): "counts it", (False, True): "leaves it out in some runs"}
    sides = " and ".join(f"{name} {words[tuple(sorted(side))]}" for name, side in (("A", ours), ("B", theirs)))
    return f"Beware of the start of the runs, which costs many times the usual traffic: {sides}."


def reported(summaries: Sequence[Summary]) -> list[Line]:
    """The lines of these runs for people."""
    return [line for line in lines(summaries) if line.meaning]


def measures(table: Iterable[Line]) -> list[Measure]:
    """The measures in some lines."""
    return [measure for line in table for measure in line.measures()]


def of_metric(metric: str) -> list[Measure]:
    """The measures of one metric, with errors in bounds."""

    def published(summary: Summary) -> float | None:
        return _published({part: {metric: summary[part][metric]} for part in ("published", "filtered")})

    errors = Line(lambda summary: summary["error_in_bounds"][metric], f"{metric}: error", "bounds", parts=QUANTILES)
    return [Measure(f"{metric}: published", "%", published), *errors.measures()]


def error_of(metric: str, unit: str) -> Measure:
    """The 99th percentile of a metric's error, in its unit."""
    return Measure(f"{metric}: error p99", unit, lambda summary: summary["error"][metric]["p99"])


@dataclass(frozen=True, slots=True)
class Goal:
    """A measure that has to stay at or below a limit (`relation` <=), or at or above it (>=). `limit` is in the unit of the measure."""

    measure: Measure
    relation: str
    limit: float

    def __str__(self) -> str:
        return f"{identifier(self.measure.name)} {self.relation} {quantity(self.limit, self.measure.unit)}"

    def worst(self, values: Iterable[float | None]) -> float:
        """Of the values with several seeds the one that serves the goal least; None, what never came to be, is infinitely bad."""
        bad = math.inf if self.relation == "<=" else -math.inf
        known = [bad if value is None else value for value in values]
        return max(known) if self.relation == "<=" else min(known)

    def miss(self, value: float) -> float:
        """By which share of its limit a value misses the goal; 0 if it meets it."""
        beyond = value - self.limit if self.relation == "<=" else self.limit - value
        return max(0.0, beyond / (abs(self.limit) or 1.0))


def identifier(name: str) -> str:
    """The name of a measure as goals have it: `error p99` is `error_p99`."""
    return re.sub(r"[^0-9a-z]+", "_", name.lower()).strip("_")


def find_name(text: str, names: Iterable[str]) -> str:
    """The one of some measures' names that is meant by `text`. Raises `SettingError` that lists all."""
    known = {identifier(name): name for name in names}
    wanted = identifier(text)
    wanted = identifier(OTHER_NAMES.get(wanted, wanted))
    if wanted in known:
        return known[wanted]
    near = get_close_matches(wanted, known, n=1)
    advice = f"did you mean {known[near[0]]}? " if near else ""
    raise SettingError(f"unknown measure {text.strip()!r}; {advice}expected one of {', '.join(known.values())}")


def quantity(value: float, unit: str) -> str:
    """A value with its unit, which parses back to the same number."""
    short = f"{value:g}"
    return f"{short if float(short) == value else repr(value)} {SINGULAR.get(unit, unit) if value == 1 else unit}".strip()
