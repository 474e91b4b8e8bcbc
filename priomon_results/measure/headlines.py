"""Lists the headline measures, with which the summary, reports, comparisons and sweeps all lead.

Each headline is a measure of the catalog. Results of earlier releases lack the reaction time and
the accuracy against the workload, and show those against the samples instead. The SQL view
`headlines` has the same list.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Sequence
from typing import Any, NamedTuple

from priomon_results.formatting import (
    NOT_YET,
    format_bytes,
    format_factor,
    format_percent,
    format_seconds,
)
from priomon_results.measure.built_in import COMPUTED_SAVING_ENTRY, PRIORITIES
from priomon_results.measure.catalog import common_entries, measures_in, metrics_of
from priomon_results.measure.delivery import MIN_UPDATES_PER_PRIORITY
from priomon_results.measure.entry import Summary
from priomon_results.measure.names import DETECTION_TIME, measure_label
from priomon_results.stats.quantiles import median

CONVERGENCE = "convergence time"
DELIVERY = "delivery rate"
REACTION = "reaction time"
ACCURACY = "accuracy"
TRAFFIC = "traffic"
SAVING = "bandwidth saving"
DETECTION = "detection time"
RECOVERY = "recovery"
AGREEMENT = "agreement time"
QUERIES = "query success"
BUDGET = "data budget used"
HIGHER_IS_BETTER = (DELIVERY, ACCURACY, SAVING, QUERIES)
AWAITED = (CONVERGENCE, REACTION, DETECTION, RECOVERY, AGREEMENT)  # a missing value means never
IN_PERCENT = (DELIVERY, ACCURACY, QUERIES, BUDGET)


class Headline(NamedTuple):
    """A headline measure of a `kind` such as `REACTION`, and its `name` in the catalog.

    It covers one `metric`, the alarms, or else the whole run.
    """

    kind: str
    name: str
    metric: str = ""
    is_alarm: bool = False

    @property
    def label(self) -> str:
        """The name that every view shows."""
        return measure_label(self.name)

    def format(self, value: float) -> str:
        """Format a value of this measure with its unit."""
        if self.kind in IN_PERCENT:
            return format_percent(value / 100)
        if self.kind == TRAFFIC:
            return f"{format_bytes(value)}/s"
        if self.kind == SAVING:
            return format_factor(value)
        return format_seconds(None if math.isinf(value) else value)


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

    def __str__(self) -> str:
        if self.is_pending and math.isinf(self.median):
            return NOT_YET
        return self.headline.format(self.median)


def select_headlines(names: Collection[str], metrics: Iterable[str]) -> list[Headline]:
    """Return the headlines among the measures with these `names`, in the order of all views."""
    by_metric = [
        Headline(kind, f"{metric}: {name}", metric)
        for metric in metrics
        for kind, name in ((REACTION, "reaction time p50"), (ACCURACY, "accuracy"))
    ]
    if any(headline.name in names for headline in by_metric):
        quality = [
            *by_metric,
            Headline(REACTION, "alarm reaction time p50", is_alarm=True),
            Headline(ACCURACY, "alarm accuracy", is_alarm=True),
        ]
    else:
        quality = [Headline(REACTION, f"{priority} reaction time p50") for priority in PRIORITIES]
        quality.append(Headline(ACCURACY, "within bound"))
    headlines = [
        Headline(CONVERGENCE, "convergence time"),
        Headline(DELIVERY, "delivery rate"),
        *quality,
        Headline(TRAFFIC, "bytes per node"),
        # A sweep can have a baseline of its own.
        Headline(SAVING, "saving" if "saving" in names else COMPUTED_SAVING_ENTRY.name),
        Headline(DETECTION, DETECTION_TIME),
        Headline(RECOVERY, RECOVERY),
        Headline(AGREEMENT, AGREEMENT),
        Headline(QUERIES, "query success"),
        Headline(BUDGET, "data budget used max"),
    ]
    return [headline for headline in headlines if headline.name in names]


def read_figures(summaries: Sequence[Summary]) -> dict[Headline, Figure]:
    """Return the figure of each headline for which at least one run had something to measure."""
    measures = {measure.name: measure for measure in measures_in(common_entries(summaries))}
    figures = {}
    custom = {name for summary in summaries for name in summary.get("custom_measures", ())}
    for headline in select_headlines(measures.keys() - custom, metrics_of(summaries[0])):
        measure = measures[headline.name].for_display()
        values = {
            position: math.inf if value is None else value
            for position, summary in enumerate(summaries)
            if not measure.lacks_changes(summary)
            and ((value := measure.read(summary)) is not None or headline.kind in AWAITED)
        }
        if values:
            results = [_results_of(headline, summary) for summary in summaries]
            figure = _create_figure(headline, [*values.values()], results)
            is_pending = measure.describe_missing(summaries) == NOT_YET
            figures[headline] = figure._replace(positions=[*values], is_pending=is_pending)
    return figures


def _results_of(headline: Headline, summary: Summary) -> Any:
    """Return the part of a summary about a headline's metric or about alarms, or else {}."""
    if headline.is_alarm:
        return summary["truth"]["alarms"]
    return summary["truth"]["metrics"][headline.metric] if headline.metric else {}


def _create_figure(headline: Headline, values: list[float], results: Sequence[Summary]) -> Figure:
    priority = results[0].get("priority", "")
    if not results[0] or (headline.kind == ACCURACY and not headline.is_alarm):
        return Figure(headline, values, priority)
    events = sum(each["count" if headline.is_alarm else "changes"] for each in results)
    missed = sum(each["missed"] for each in results) if headline.kind == REACTION else 0
    is_scarce = events - missed < MIN_UPDATES_PER_PRIORITY * len(results)
    return Figure(headline, values, priority, is_scarce, missed / max(events, 1))
