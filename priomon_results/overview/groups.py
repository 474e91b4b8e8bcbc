"""Shows which machines pay and which wait: the tables by group, and the nodes that lag most."""

import re
from statistics import fmean

from priomon_core.helpers.formatting import format_names
from priomon_results.formatting import (
    PLACEHOLDER,
    Section,
    format_number,
    format_percent,
    format_seconds,
)
from priomon_results.measure.caveats import NOT_CONVERGED
from priomon_results.measure.entry import Summary, spreads_metrics
from priomon_results.measure.names import MIN_SHOWN_MISSED_PERCENT
from priomon_results.overview.tables import METRIC_HEADINGS, format_results
from priomon_results.schema import Run

# A node is far behind if its mean lag exceeds that of the others by both of these.
FAR_BEHIND_FACTOR = 4
FAR_BEHIND_SECONDS = 1.0
# The factor for a group is lower: a group that hears late also tells late, so the others lag too.
LATE_GROUP_FACTOR = 1.5
LAG_SENTENCES = {
    "observer": "{node} is furthest behind (mean lag {seconds}; others {others}).",
    "origin": "{node} is seen latest: the mean lag behind it is {seconds} (others: {others}).",
}
WORST_MACHINE = "Worst\nmachine"
FAULTS_RECUR = (
    "Monthly figures repeat the run's faults all month; for calm ones, add `--set 'faults=[]'`."
)


def group_section(run: Run, is_narrow: bool = False) -> Section:
    """Return the table with a row for each group, without the columns that none of them has.

    A narrow table does not repeat the group's name: in the row of the shops, shops-3 is #3.
    """
    groups = run.summary.get("node_groups", {})
    if not groups:
        return Section("Groups", [], [])
    means = [each["monthly_bytes"]["mean"] for each in groups.values() if each["monthly_bytes"]]
    unit = "GB" if min(means, default=0) >= 1e8 else "MB"
    has_metrics = spreads_metrics(run.summary)
    rows = [_list_cells(name, results, unit, has_metrics) for name, results in groups.items()]
    if is_narrow:
        for name, row in zip(groups, rows, strict=True):
            row[WORST_MACHINE] = re.sub(rf" {re.escape(name)}-(?=\d+$)", " #", row[WORST_MACHINE])
    shown = {"Reaction\ntime"} if has_metrics else set()  # its dashes say that nothing changed
    shown |= {name for row in rows for name, cell in row.items() if cell != PLACEHOLDER}
    headings = [name for name in rows[0] if name in shown]
    notes = ["Monthly data is gossip only, in both directions, for a machine that always runs."]
    notes += describe_recurring_faults(run)
    if has_metrics:
        notes.append("Reaction time and accuracy are those of a group's own values.")
        notes += _name_late_groups(groups)
    cells = [[row[name] for name in headings] for row in rows]
    return Section("Groups", headings, cells, " ".join(notes))


def describe_recurring_faults(run: Run) -> list[str]:
    """Return a sentence if a run has faults, which its monthly figures assume to go on."""
    if not (run.summary.get("faults") or run.summary.get("spike_groups")):
        return []
    return [FAULTS_RECUR]


def _name_late_groups(groups: Summary) -> list[str]:
    """Return a sentence if some groups get updates much later than the quickest group does."""
    lags = {name: each["lag_seconds"]["observer"] for name, each in groups.items()}
    lags = {name: lag for name, lag in lags.items() if lag is not None}
    least = min(lags.values(), default=0)
    late = [name for name, lag in lags.items() if _is_far_behind(lag, least, LATE_GROUP_FACTOR)]
    if not late:
        return []

    def format_mean(names: list[str]) -> str:
        sizes = [groups[name]["nodes"] for name in names]
        return format_seconds(fmean([lags[name] for name in names], sizes))

    rest = [name for name in lags if name not in late]
    return [
        f"The members of {format_names(late)} see the others much later than the rest do: "
        f"their mean lag is {format_mean(late)}, against {format_mean(rest)}."
    ]


def _list_cells(name: str, results: Summary, unit: str, has_metrics: bool) -> dict[str, str]:
    """Return a group's cells by their headings. The `unit` of the monthly data is MB or GB."""
    mean = worst = reaction = missed = accuracy = in_time = PLACEHOLDER
    if monthly := results["monthly_bytes"]:
        size = {"MB": 1e6, "GB": 1e9}[unit]
        mean = format_number(monthly["mean"] / size)
        worst = f"{format_number(monthly['max'] / size)} {monthly['node']}"
    if has_metrics and (alarms := results["alarms"])["count"]:
        in_time = f"{format_percent(alarms['in_time'])} of {alarms['count']:,}"
    if has_metrics and results["nodes"]:
        truth = results["truth"]
        reaction, *_, accuracy = format_results(truth)
        percent = 100 * truth["missed"] / max(truth["changes"], 1)
        if percent >= MIN_SHOWN_MISSED_PERCENT:
            missed = f"{percent:.0f}%"
    budget, deaths = results["budget_used"], results["called_dead"]
    return {
        "\nGroup": name,
        "\nNodes": f"{results['nodes']:,}",
        "Sent\n(B/s)": format_number(results["sent_per_second"]),
        f"{unit} a\nmonth": mean,
        WORST_MACHINE: worst,
        "Budget\nused": format_percent(budget and budget / 100),
        "Reaction\ntime": reaction,
        "\nMissed": missed,
        "\nAccuracy": accuracy,
        "Alarms\nin time": in_time,
        "Called\ndead": PLACEHOLDER if deaths is None else f"{deaths:,}",
    }


def group_lag_section(run: Run) -> Section:
    """Return each group's mean lag behind the other nodes, and their mean lag behind it."""
    groups = run.summary.get("node_groups", {}) if spreads_metrics(run.summary) else {}
    rows = [
        [name, *(_format_lag(results["lag_seconds"][role]) for role in ("observer", "origin"))]
        for name, results in groups.items()
    ]
    note = (
        "Sees: how late the group gets others' updates. Seen: how late others get its updates. "
        "These means include all the time without news, so they are shorter than a delay."
    )
    return Section("Mean lag by group", ["Group", "Sees (s)", "Seen (s)"], rows, note)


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
            *format_results(each),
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
    """Return one such sentence if its node is far behind, or if the cluster did not converge.

    A run with a table of groups gets none.
    """
    sentences = {} if "node_groups" in summary else describe_worst_lags(summary)
    for role, sentence in sentences.items():
        lag = summary["worst_lag"][role]
        if _is_far_behind(lag["seconds"], lag["others"]):
            return [sentence]
    return [*sentences.values()][:1] if NOT_CONVERGED.applies(summary) else []


def _is_far_behind(seconds: float, others: float, factor: float = FAR_BEHIND_FACTOR) -> bool:
    return seconds > max(factor * others, others + FAR_BEHIND_SECONDS)
