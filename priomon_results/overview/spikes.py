"""Describes the spikes of a run in sentences: how soon the nodes knew, or why they did not."""

from typing import Literal, get_args

from priomon_results.formatting import format_bytes, format_moment, format_number, format_seconds
from priomon_results.measure.catalog import spreads_metrics
from priomon_results.measure.entry import Summary

# docs/reference/measures.md defines these.
Outcome = Literal[
    "known",
    "unsampled",
    "averaged",
    "flattened",
    "filtered",
    "undelivered",
    "down",
    "overridden",
    "unchanged",
    "unfinished",
    "untracked",
]
# Each follows "it was" or "3 were".
PREDICATES: dict[Outcome, str] = {
    "known": "known to all within {seconds}",
    "unsampled": "missed between two samples",
    "averaged": "missed, because samples are means and reached only {averaged}",
    "flattened": "averaged to {flattened}, which still crossed the alarm threshold",
    "filtered": "missed, because the filter skipped the samples",
    "undelivered": "published, but overtaken or lost on the way to some or all nodes",
    "down": "missed, because the node was down or paused",
    "overridden": "hidden by another spike",
    "unchanged": "within the error bound of the value already published",
    "unfinished": "not known to all when the run ended",
    "untracked": "not followed, because too many nodes spiked at once",
}
VERBS = {"up": "rose", "down": "fell", None: "went"}


def describe_spikes(summary: Summary) -> list[str]:
    """Return a sentence for each group of spikes."""
    return [
        _describe_event(group)
        + (f"; {_describe_outcomes(group)}." if spreads_metrics(summary) else ".")
        for group in summary.get("spike_groups", ())
    ]


def _describe_event(group: Summary) -> str:
    who, metric = group["who"], group["metric"]
    subject = f"{who}'s {metric}" if group["nodes"] == 1 else f"the {metric} of {who}"
    value = _format_range(group["value"], group["unit"], "between {} and {}")
    event = f"{subject} {VERBS[group['direction']]} to {value}"
    if group["lasted_seconds"]:
        event += f" for {_format_range(group['lasted_seconds'], 's')}"
    first, last = format_moment(group["at"]), format_moment(group["last_at"])
    if first == last:
        return f"At {first}, {event}"
    return f"From {first} to {last}, {event} ({group['count']:,} spikes)"


def _describe_outcomes(group: Summary) -> str:
    counts = group["outcomes"]
    if counts.keys() == {"known"}:
        return f"all knew within {format_seconds(group['seconds'])}"
    reached = f"{group['knew']:,} of {group['observers']:,} other nodes"
    if counts == {"undelivered": 1}:
        return f"it was published, but reached {reached} in time"
    if counts == {"unfinished": 1}:
        return f"{reached} knew when the run ended"
    parts = [
        f"{_name_spikes(counts[outcome], group['count'])} {PREDICATES[outcome]}"
        for outcome in get_args(Outcome)
        if outcome in counts
    ]
    means = {name: _format_range(ends, group["unit"]) for name, ends in group["means"].items()}
    return "; ".join(parts).format(seconds=format_seconds(group["seconds"]), **means)


def _name_spikes(count: int, total: int) -> str:
    if count == total:
        return "it was" if total == 1 else "each spike was"
    return "1 spike was" if count == 1 else f"{count:,} spikes were"


def _format_range(ends: Summary, unit: str, template: str = "{} to {}") -> str:
    low, high = (_format_value(ends[end], unit) for end in ("min", "max"))
    return low if low == high else template.format(low, high)


def _format_value(value: float, unit: str) -> str:
    if unit == "B/s":
        return f"{format_bytes(value)}/s"
    return format_number(value) + (unit if unit == "%" else f" {unit}")
