"""Lists the headline measures, with which the summary, reports, comparisons and sweeps all lead.

A headline is an entry of the catalog that has a `HeadlineRule`. Results of earlier releases lack
the reaction time and the accuracy against the workload, and show those against the samples instead.
"""

import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from priomon_results.formatting import (
    NOT_YET,
    format_factor,
)
from priomon_results.measure.built_in import COMPUTED_SAVING_ENTRY
from priomon_results.measure.catalog import (
    Subjects,
    applicable_entries,
    built_in_entries,
    find_built_in,
)
from priomon_results.measure.delivery import MIN_UPDATES_PER_PRIORITY
from priomon_results.measure.entry import (
    CatalogEntry,
    HeadlineRule,
    Measure,
    Missing,
    Summary,
    format_value,
    value_or_none,
)
from priomon_results.measure.names import (
    ACCURACY,
    MIN_SHOWN_MISSED_PERCENT,
    REACTION,
    SQL_LABELS,
    measure_label,
    name_missed,
)
from priomon_results.stats.quantiles import median

# The kinds of headlines that some view treats specially.
CONVERGENCE = "convergence time"
TRAFFIC = "traffic"
DETECTION = "detection time"
RECOVERY = "recovery"
AGREEMENT = "agreement time"


@dataclass(frozen=True, slots=True)
class Headline:
    """A headline: its stored `name`, its `measure` as tables show it, and its declaration."""

    name: str
    measure: Measure = field(compare=False, repr=False)
    entry: CatalogEntry = field(compare=False, repr=False)
    rule: HeadlineRule = field(compare=False, repr=False)

    @property
    def label(self) -> str:
        """The name that every view shows."""
        return measure_label(self.name)

    @property
    def kind(self) -> str:
        """The name that related headlines share, such as `REACTION`."""
        return self.rule.kind or self.label

    @property
    def metric(self) -> str:
        """The only metric that the headline covers, or else ""."""
        return self.rule.metric

    @property
    def is_percent(self) -> bool:
        """Whether the values are percentages, which differ by points and not by a factor."""
        return self.measure.unit == "%"

    def explain(self, summary: Summary) -> str:
        """Return the text that follows the value in a run's summary."""
        return self.rule.text(summary) if callable(self.rule.text) else self.rule.text

    def format(self, value: float) -> str:
        """Format a value of this measure with its unit."""
        if self.measure.unit == "times":
            return format_factor(value)
        return Missing.NEVER if math.isinf(value) else format_value(value, self.measure.unit)


class Figure(NamedTuple):
    """The values of a headline in runs that differ only in their seed. Infinity means never.

    `is_scarce` says that a typical run had too few changes or alarms for a comparison. `missed` is
    the share of the changes that a reaction time leaves out, because they were never published.
    `positions` says which of the runs each value comes from, as some may have nothing to measure.
    `is_pending` says that some values are infinite, but only because their runs ended too soon.
    """

    headline: Headline
    values: Sequence[float]
    priority: str = ""
    is_scarce: bool = False
    missed: float = 0.0
    positions: Sequence[int] = ()
    is_pending: bool = False

    @property
    def median(self) -> float:
        """The median of the runs."""
        return median(self.values)

    @property
    def has_missed(self) -> bool:
        """Whether enough changes were missed to show their share beside the reaction time."""
        return 100 * self.missed >= MIN_SHOWN_MISSED_PERCENT

    def __str__(self) -> str:
        if self.is_pending and math.isinf(self.median):
            return NOT_YET
        return self.headline.format(self.median)


def _find_headlines(entries: Iterable[CatalogEntry]) -> Iterator[Headline]:
    for entry in entries:
        if rule := entry.headline:
            measure = entry.measure(rule.part).for_display()
            yield Headline(measure.name, measure, entry, rule)


def _arrange(headlines: Sequence[Headline]) -> list[Headline]:
    """Sort headlines as all views do, and drop the fallbacks unless they are needed."""
    metrics = [headline.metric for headline in headlines]
    groups = [headline.rule.group for headline in headlines]
    return sorted(
        (each for each in headlines if not (each.rule.is_fallback and any(metrics))),
        key=lambda each: (
            each.rule.position,
            metrics.index(each.metric),
            groups.index(each.rule.group),
            each.kind != REACTION,
        ),
    )


def select_headlines(
    names: Collection[str], metrics: Iterable[str], groups: Sequence[str] = ()
) -> list[Headline]:
    """Return the headlines among the measures of a sweep, which have these `names`."""
    entries = built_in_entries(Subjects(dict.fromkeys(metrics, ""), groups))
    if "saving" in names:  # the sweep has a baseline of its own
        entries.remove(COMPUTED_SAVING_ENTRY)
        entries.append(replace(COMPUTED_SAVING_ENTRY, name="saving"))
    return _arrange([each for each in _find_headlines(entries) if each.name in names])


def is_secondary(name: str) -> bool:
    """Return whether a measure is a headline with which no view leads."""
    found = find_built_in(name)
    return bool(
        found and found.entry and found.entry.headline and found.entry.headline.is_secondary
    )


def list_headlines(summaries: Sequence[Summary]) -> list[Headline]:
    """Return the headlines of some runs, including those with nothing to time."""
    headlines = _find_headlines(applicable_entries(summaries))
    return _arrange([each for each in headlines if any(map(each.rule.is_shown, summaries))])


def read_figures(summaries: Sequence[Summary]) -> dict[Headline, Figure]:
    """Return the figure of each headline for which at least one run had something to measure."""
    figures = {}
    for headline in list_headlines(summaries):
        values = {}
        for position, reading in enumerate(map(headline.measure.reading, summaries)):
            if not isinstance(reading, Missing):
                values[position] = reading
            elif headline.measure.unit == "s" and reading in (Missing.NEVER, Missing.NOT_YET):
                values[position] = math.inf  # for a time, "never" is a result too
        if values:
            results = [_results_of(headline, summary) for summary in summaries]
            figure = _create_figure(headline, [*values.values()], results)
            is_pending = headline.measure.describe_missing(summaries) is Missing.NOT_YET
            figures[headline] = figure._replace(positions=[*values], is_pending=is_pending)
    return figures


def read_leading_figures(summaries: Sequence[Summary]) -> dict[Headline, Figure]:
    """Return `read_figures` without the secondary headlines, for a summary or the live page."""
    figures = read_figures(summaries)
    return {each: figure for each, figure in figures.items() if not each.rule.is_secondary}


def add_missed(names: Iterable[str], summaries: Sequence[Summary]) -> list[str]:
    """Return the names of measures once each, with the missed changes after each reaction time."""
    result = []
    for name in names:
        result.append(name)
        if (other := name_missed(name)) and (missed := find_built_in(other)):
            percentages = (each or 0 for each in missed.read_all(summaries))
            result += [missed.name] * (max(percentages) >= MIN_SHOWN_MISSED_PERCENT)
    return [*dict.fromkeys(result)]


def read_mean_error(metric: str, summaries: Sequence[Summary]) -> dict[Headline, Figure]:
    """Return a metric's mean error as a headline. Unlike the accuracy, it ignores the bound."""
    found = find_built_in(f"{metric}: mean error")
    assert found is not None and found.entry is not None
    results = [each["truth"]["metrics"][metric] for each in summaries]
    measure = replace(found, unit=results[0]["unit"].replace("%", "points"))
    rule = HeadlineRule(3, chance=1.5, same_seed_chance=1.15, metric=metric)
    headline = Headline(measure.name, measure, found.entry, rule)
    readings = enumerate(map(measure.read, summaries))
    values = {position: value for position, value in readings if value is not None}
    figure = Figure(headline, [*values.values()], results[0]["priority"], positions=[*values])
    return {headline: figure} if values else {}


def headline_rows(summary: Summary) -> Iterator[tuple[Any, ...]]:
    """Yield a run's rows of the table `headline`."""
    for headline in list_headlines([summary]):
        reading, results = headline.measure.reading(summary), _results_of(headline, summary)
        events = results.get("count" if headline.rule.is_alarm else "changes")
        yield (
            SQL_LABELS.get(headline.name, headline.label),
            headline.rule.position,
            results.get("priority", ""),
            value_or_none(reading),
            headline.measure.unit,
            100 * results["missed"] / events if events and headline.kind == REACTION else None,
            reading.value if isinstance(reading, Missing) else "",
        )


def _results_of(headline: Headline, summary: Summary) -> Any:
    """Return the part of a summary about a headline's metric or about alarms, or else {}."""
    if headline.rule.is_alarm:
        return summary["truth"]["alarms"]
    if headline.rule.group:
        summary = summary["node_groups"][headline.rule.group]
    return summary["truth"]["metrics"][headline.metric] if headline.metric else {}


def _create_figure(headline: Headline, values: list[float], results: Sequence[Summary]) -> Figure:
    priority = results[0].get("priority", "")
    if not results[0] or (headline.kind == ACCURACY and not headline.rule.is_alarm):
        return Figure(headline, values, priority)
    events = sum(each["count" if headline.rule.is_alarm else "changes"] for each in results)
    missed = sum(each["missed"] for each in results) if headline.kind == REACTION else 0
    is_scarce = events - missed < MIN_UPDATES_PER_PRIORITY * len(results)
    return Figure(headline, values, priority, is_scarce, missed / max(events, 1))
