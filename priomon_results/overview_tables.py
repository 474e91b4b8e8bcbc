"""Builds the two tables of a run's summary: the headlines of the run, and those of each metric.

The terminal, the report, notebooks and the live page all show them. They fit 80 columns.
"""

from __future__ import annotations

from typing import NamedTuple

from priomon_results.formatting import (
    PLACEHOLDER,
    Section,
    format_bytes,
    format_count,
    format_factor,
    format_less_or_more,
    format_moment,
    format_number,
    format_percent,
    format_seconds,
)
from priomon_results.measure.bottleneck import is_congested
from priomon_results.measure.built_in import MESSAGES_KEY, PRIORITIES, published_percent
from priomon_results.measure.catalog import custom_entries, headline_parts, spreads_metrics
from priomon_results.measure.caveats import UNNOTICED, allows_saving, count_unnoticed_crashes
from priomon_results.measure.entry import Summary
from priomon_results.measure.headlines import (
    ACCURACY,
    AGREEMENT,
    BUDGET,
    CONVERGENCE,
    DELIVERY,
    DETECTION,
    QUERIES,
    REACTION,
    RECOVERY,
    SAVING,
    TRAFFIC,
    read_figures,
)
from priomon_results.measure.pending import count_pending_crashes, has_nothing_to_detect, is_pending
from priomon_results.measure.saving import find_saving, variants_of
from priomon_results.priority_report import explain_reaction_order, format_latency
from priomon_results.schema import Run

CAUSES = ("sampling", "filter", "network")
METRIC_HEADINGS = ("Metric", "Priority", "Reaction time", "Missed changes", "Accuracy")
FAULT_KINDS = (DETECTION, RECOVERY, AGREEMENT)  # a run with faults leads with these
MEANINGS = {
    CONVERGENCE: "until every node knows every other node",
    REACTION: "from a sample until another node knows",
    ACCURACY: "of the values are within their error bound",
    SAVING: "from encoding, protocol and filter, versus JSON",
    BUDGET: "by the node that spent the largest share",
}


class OverviewRow(NamedTuple):
    """One row of the overview table: a measure's name, its value and an explanation."""

    name: str
    value: str
    meaning: str


def overview_rows(run: Run) -> list[OverviewRow]:
    """Return the headlines of the whole run, followed by the results that its scenario adds."""
    summary = run.summary
    if not summary:
        return []
    figures = sorted(
        read_figures([summary]).items(), key=lambda each: each[0].kind not in FAULT_KINDS
    )
    rows = [
        OverviewRow(headline.label.capitalize(), str(figure), _explain(headline.kind, summary))
        for headline, figure in figures
        if not headline.metric and not headline.is_alarm
    ]
    if not spreads_metrics(summary):
        return [*rows, *_message_rows(summary), *_custom_rows(summary)]
    if has_nothing_to_detect(summary) and summary["detection"]["crashes"]:
        meaning = "nothing to detect: back soon, unknown or cut off"
        rows.insert(0, OverviewRow(DETECTION.capitalize(), PLACEHOLDER, meaning))
    if summary.get("faults") and "agreement" not in summary:
        rows.append(OverviewRow(AGREEMENT.capitalize(), PLACEHOLDER, "not measured before 0.9.0"))
    return [*rows, *_filter_rows(run), *_baseline_rows(summary), *_custom_rows(summary)]


def metric_section(run: Run, limit: int | None = None) -> Section:
    """Return the reaction time and the accuracy of alarms and of each metric.

    With a `limit`, only that many metrics are shown: the most urgent, and the least accurate.
    """
    truth = run.summary.get("truth")
    if not truth or truth["accuracy"] is None or not spreads_metrics(run.summary):
        return Section("Metrics", METRIC_HEADINGS, [])
    metrics = truth["metrics"]
    urgent, *others = sorted(metrics, key=lambda name: PRIORITIES.index(metrics[name]["priority"]))
    shown = [urgent, *sorted(others, key=lambda name: metrics[name]["accuracy"] or 0)][:limit]
    rows = [
        [name, each["priority"], *_format_results(each, each["changes"], each["accuracy"])]
        for name, each in metrics.items()
        if name in shown
    ]
    notes = [
        "Reaction time is the median until another node knows.",
        *explain_reaction_order(run, shown),
        _describe_accuracy(truth),
    ]
    if (alarms := truth["alarms"]) and alarms["count"]:
        cells = _format_results(alarms, alarms["count"], alarms["in_time"])
        rows.append(["alarms", "critical", *cells])
        notes.append(f"An alarm must arrive within {format_seconds(alarms['within'])}.")
    if hidden := len(metrics) - len(shown):
        notes.append(f"--details has {format_count(hidden, 'more metric')}.")
    return Section("Metrics", METRIC_HEADINGS, rows, " ".join(notes), text_columns=2)


def error_section(run: Run) -> Section:
    """Return the error of each metric in its own unit, and the causes of its lost accuracy."""
    truth = run.summary.get("truth") if spreads_metrics(run.summary) else None
    rows = [
        [
            name,
            each["unit"],
            *(format_number(each["error"][key]) for key in ("mean", "rms", "p99")),
            *(format_percent(each["beyond_bound"][cause]) for cause in CAUSES),
        ]
        for name, each in (truth["metrics"] if truth else {}).items()
        if each["accuracy"] is not None
    ]
    headings = ["Metric", "Unit", "Mean", "RMS", "p99", *(f"Lost to\n{cause}" for cause in CAUSES)]
    note = "The last three columns and the metric's accuracy add up to 100%."
    return Section("Error, and lost accuracy by cause", headings, rows, note, text_columns=2)


def _format_results(results: Summary, changes: int, accuracy: float | None) -> list[str]:
    times = results["reaction_seconds"]
    return [
        format_latency(times, "p50") if times["count"] else PLACEHOLDER,
        f"{results['missed']:,} of {changes:,}",
        format_percent(accuracy),
    ]


def _describe_accuracy(truth: Summary) -> str:
    text = f"Values are within their bound {format_percent(truth['accuracy'])} of the time"
    lost = truth["beyond_bound"]
    if total := sum(lost.values()):
        sampling, by_filter, network = (f"{lost[cause] / total:.0%}" for cause in CAUSES)
        text += f"; sampling causes {sampling} of the rest, the filter {by_filter}"
        text += f" and the network {network}"
    return f"{text}."


def _explain(kind: str, summary: Summary) -> str:
    if kind == DELIVERY:
        deadline = format_seconds(summary["delivery"]["deadline"])
        return f"of the sent updates reach a node within {deadline}"
    if kind == DETECTION:
        return _explain_detection(summary)
    if kind == RECOVERY:
        return _explain_wait("recovery", "catch up", "the partition's end", summary)
    if kind == AGREEMENT:
        since = format_moment(summary["agreement"]["since"])
        return _explain_wait("agreement", "agree", f"the event at {since}", summary)
    if kind == QUERIES:
        count, outdated = summary["queries"]["count"], summary["queries"].get("outdated")
        if outdated is None:
            return f"of {format_count(count, 'quorum read')} succeed in time"
        return (
            f"of {format_count(count, 'read')}; {format_percent(outdated)} of answers were outdated"
        )
    if kind == TRAFFIC:
        return _explain_traffic(summary)
    return MEANINGS[kind]


def _explain_detection(summary: Summary) -> str:
    crashes = summary["detection"]["crashes"]
    if unnoticed := count_unnoticed_crashes(summary):
        return f"median; {unnoticed:,} of {crashes:,} crashes went unnoticed"
    if UNNOTICED.applies(summary):
        return "median; some nodes never knew of some crashes"
    if pending := count_pending_crashes("t99", summary):
        return f"median; the run ended too soon for {pending:,} of {crashes:,}"
    return "until 99% of the nodes know of a crash (median)"


def _explain_wait(key: str, verb: str, event: str, summary: Summary) -> str:
    """Explain the time of "recovery" or "agreement", which is rounded up to a probe."""
    if is_pending(key, summary):
        return "the run ended too soon to tell"
    if summary[key]["seconds"] is None:
        return f"from {event} until all {verb}"
    return f"at most, to {verb} after {event}"


def _explain_traffic(summary: Summary) -> str:
    if not (rate := summary.get("busiest_node_bytes_per_second")):
        return "mean per node, with headers"
    if is_congested(summary):
        return f"mean, limited by the network; busiest {format_bytes(rate)}/s"
    return f"mean per node; the busiest sent {format_bytes(rate)}/s"


def _baseline_rows(summary: Summary) -> list[OverviewRow]:
    baseline = summary["saving_vs_baseline"]
    if not baseline or not allows_saving(summary):
        return []
    ratio, lag = baseline["bytes_ratio"], format_seconds(baseline["lag_seconds"]["p99"])
    meaning = f"{'less' if ratio >= 1 else format_less_or_more(ratio)} traffic; its lag is {lag}"
    name = f"Saving over {baseline['scenario']}"
    return [OverviewRow(name, format_factor(ratio), meaning)]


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


def _filter_rows(run: Run) -> list[OverviewRow]:
    """Return the share of skipped samples, with the filter's own factor or its command."""
    published = published_percent(run.summary)
    if published is None:
        return []
    meaning = "by the priority filter"
    saving = find_saving(run.strategy, variants_of(run))
    has_budget = run.parameters.get("data", "none") != "none"  # the command refuses a data budget
    if saving and published < 100 and run.mode == "sim" and not has_budget:
        meaning = "by the filter (its factor: `priomon sim saving`)"
        if saving.by_filter is not None:
            meaning = f"by the filter, whose own factor is {format_factor(saving.by_filter)}"
    return [OverviewRow("Samples skipped", format_percent(1 - published / 100), meaning)]
