"""Shows which machines pay and which wait: the tables by group, and the nodes that lag most."""

from __future__ import annotations

from priomon_results.formatting import (
    PLACEHOLDER,
    Section,
    format_number,
    format_percent,
    format_seconds,
)
from priomon_results.measure.entry import Summary, spreads_metrics
from priomon_results.overview.tables import METRIC_HEADINGS, format_results
from priomon_results.schema import Run

# A node is far behind if its mean lag exceeds the others' median by both of these.
FAR_BEHIND_FACTOR = 4
FAR_BEHIND_SECONDS = 1.0
LAG_SENTENCES = {
    "observer": "{node} is furthest behind: its mean lag is {seconds} (others: {others}).",
    "origin": "{node} is seen latest: the mean lag behind it is {seconds} (others: {others}).",
}


def group_section(run: Run) -> Section:
    """Return the table with a row for each group, without the columns that none of them has."""
    groups = run.summary.get("node_groups", {})
    if not groups:
        return Section("Groups", [], [])
    means = [each["monthly_bytes"]["mean"] for each in groups.values() if each["monthly_bytes"]]
    unit = "GB" if min(means, default=0) >= 1e8 else "MB"
    has_metrics = spreads_metrics(run.summary)
    rows = [_list_cells(name, results, unit, has_metrics) for name, results in groups.items()]
    headings = [name for name in rows[0] if any(each[name] != PLACEHOLDER for each in rows)]
    note = "Monthly data counts both directions, for a machine that always runs."
    if has_metrics:
        note += ' "Sees" is a group\'s mean lag behind all nodes, and "Seen" theirs behind it.'
    return Section("Groups", headings, [[row[name] for name in headings] for row in rows], note)


def _list_cells(name: str, results: Summary, unit: str, has_metrics: bool) -> dict[str, str]:
    """Return a group's cells by their headings. The `unit` of the monthly data is MB or GB."""
    mean = worst = in_time = PLACEHOLDER
    if monthly := results["monthly_bytes"]:
        size = {"MB": 1e6, "GB": 1e9}[unit]
        mean = format_number(monthly["mean"] / size)
        worst = f"{format_number(monthly['max'] / size)} {monthly['node']}"
    if has_metrics and (alarms := results["alarms"])["count"]:
        in_time = f"{format_percent(alarms['in_time'])} of {alarms['count']:,}"
    lags = results["lag_seconds"] if has_metrics else {}
    budget, deaths = results["budget_used"], results["called_dead"]
    return {
        "\nGroup": name,
        "\nNodes": f"{results['nodes']:,}",
        "Sent\n(B/s)": format_number(results["sent_per_second"]),
        f"{unit} a\nmonth": mean,
        "Worst\nmachine": worst,
        "Budget\nused": format_percent(budget and budget / 100),
        "Sees\n(s)": _format_lag(lags.get("observer")),
        "Seen\n(s)": _format_lag(lags.get("origin")),
        "Alarms\nin time": in_time,
        "Called\ndead": PLACEHOLDER if deaths is None else f"{deaths:,}",
    }


def _format_lag(seconds: float | None) -> str:
    """Format a lag in at most five characters."""
    return f"{seconds:.3f}" if seconds is not None and seconds < 1 else format_number(seconds)


def group_metric_section(run: Run) -> Section:
    """Return the results of each metric, by the group that the values come from."""
    groups = run.summary.get("node_groups", {}) if spreads_metrics(run.summary) else {}
    rows = [
        [
            group,
            metric,
            each["priority"],
            *format_results(each, each["changes"], each["accuracy"]),
            format_percent(each["skipped"] / each["samples"] if each["samples"] else None),
        ]
        for group, results in groups.items()
        for metric, each in results["truth"]["metrics"].items()
        if results["nodes"]
    ]
    headings = [name.replace(" ", "\n") for name in ("Group", *METRIC_HEADINGS, "Samples skipped")]
    note = "A row is about the values that come from the group, as all other nodes see them."
    return Section("Metrics by group", headings, rows, note, text_columns=3)


def describe_worst_lags(summary: Summary) -> dict[str, str]:
    """Return a sentence about the node that lags most as "observer", and one as "origin"."""
    worst = (summary.get("worst_lag") if spreads_metrics(summary) else None) or {}
    return {
        role: LAG_SENTENCES[role].format(
            node=lag["node"],
            seconds=format_seconds(lag["seconds"]),
            others=format_seconds(lag["others"]),
        )
        for role, lag in worst.items()
    }


def name_straggler(summary: Summary) -> list[str]:
    """Return one such sentence if its node is far behind, unless the run has a table of groups."""
    sentences = {} if "node_groups" in summary else describe_worst_lags(summary)
    return [sentences[role] for role in sentences if _is_far_behind(summary["worst_lag"][role])][:1]


def _is_far_behind(lag: Summary) -> bool:
    limit = max(FAR_BEHIND_FACTOR * lag["others"], lag["others"] + FAR_BEHIND_SECONDS)
    return bool(lag["seconds"] > limit)
