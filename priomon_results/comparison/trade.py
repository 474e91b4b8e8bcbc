"""Says what a change of settings gained, what it cost, and what may be chance."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from priomon_results.comparison.changes import SettingChange, find_changes
from priomon_results.formatting import PLACEHOLDER, Findings, Section, format_factor, format_number
from priomon_results.measure.catalog import describe_yardstick
from priomon_results.measure.headlines import (
    ACCURACY,
    CONVERGENCE,
    DELIVERY,
    DETECTION,
    HIGHER_IS_BETTER,
    REACTION,
    SAVING,
    TRAFFIC,
    Figure,
    Headline,
    read_figures,
)
from priomon_results.schema import Run
from priomon_results.stats.quantiles import finite_or_none, median
from priomon_results.stats.significance import SIGNIFICANCE_LEVEL, welch_p_value
from priomon_results.workload_speed import note_different_speeds

Effect = Literal["better", "worse", "may be chance", "same", "not comparable"]

# A single run does not show its own variation. Two seeds of a small, short scenario rarely differ
# by more than these factors, or by more than these percentage points.
CHANCE_FACTORS = {CONVERGENCE: 3.0, REACTION: 2.0, TRAFFIC: 1.3, SAVING: 1.3, DETECTION: 1.75}
# Traffic mostly follows the workload, which runs with the same seed share.
SAME_SEED_FACTORS = CHANCE_FACTORS | {TRAFFIC: 1.15, SAVING: 1.15}
CHANCE_POINTS = {DELIVERY: 2.0, ACCURACY: 10.0}
# A reaction time leaves out missed changes, so a larger difference in their share outweighs it.
CHANCE_MISSED_SHARE = 0.4
SINGLE_RUN_NOTE = "With a single run, only a large change counts; several seeds can tell more."


class TradeRow(NamedTuple):
    """A headline before and after a change. A side is None if it had nothing to measure."""

    headline: Headline
    before: Figure | None
    after: Figure | None
    effect: Effect

    def cells(self) -> list[str]:
        """Return the row as table cells."""
        sides = (self.before, self.after)
        priority = " to ".join(dict.fromkeys(side.priority for side in sides if side))
        label = self.headline.label + (f" ({priority})" if priority else "")
        values = map(_format_side, sides)
        return [label, *values, self._format_change(), self.effect]

    def _format_change(self) -> str:
        if not self.before or not self.after or self.effect == "same":
            return ""
        before, after = self.before.median, self.after.median
        if self.headline.kind in CHANCE_POINTS:
            return f"{after - before:+z.1f} points"
        if not before or math.isinf(before + after):
            return ""
        ratio = after / before
        return format_factor(ratio) if ratio >= 2 else f"{ratio - 1:+z.0%}"


@dataclass(frozen=True, slots=True)
class Trade:
    """The settings that differ between two groups of runs, and the effect on each headline."""

    changes: Sequence[SettingChange]
    rows: Sequence[TradeRow]
    notes: Sequence[str]

    def section(self) -> Section:
        """Return the table of all headlines, with the changed settings as its title."""
        settings = "; ".join(map(str, self.changes))
        title = f"Changed {settings}" if settings else "No setting changed"
        headings = ["measure", "before", "after", "change", "effect"]
        return Section(title, headings, [row.cells() for row in self.rows], " ".join(self.notes))

    def sentences(self) -> list[str]:
        """Return one sentence about the gains, and one about the costs."""
        sentences = []
        for effect in ("better", "worse"):
            labels = ", ".join(row.headline.label for row in self.rows if row.effect == effect)
            sentences.append(f"{effect.capitalize()}: {labels or 'nothing beyond chance'}.")
        return sentences

    def findings(self) -> Findings:
        """Return the trade as sentences, a table and a JSON document."""
        document: dict[str, Any] = {
            "settings": [change._asdict() for change in self.changes],
            "rows": [
                {
                    "measure": headline.name,
                    "before": before and finite_or_none(before.median),
                    "after": after and finite_or_none(after.median),
                    "effect": effect,
                }
                for headline, before, after, effect in self.rows
            ],
            "notes": self.notes,
        }
        return Findings([*self.sentences(), *self.notes], [self.section()], document)


def weigh_change(before: Sequence[Run], after: Sequence[Run]) -> Trade:
    """Compare the headlines of two groups of complete runs."""
    changes = find_changes(before[0], after[0])
    paths = {change.path for change in changes}
    has_truth = all(run.summary.get("truth") for run in (*before, *after))
    old, new = (
        read_figures([run.summary if has_truth else {**run.summary, "truth": {}} for run in runs])
        for runs in (before, after)
    )
    factors = SAME_SEED_FACTORS if before[0].seed == after[0].seed else CHANCE_FACTORS
    rows, notes = [], note_different_speeds(before[0].parameters, after[0].parameters)
    for headline in max(old, new, key=len) | old | new:
        a, b = old.get(headline), new.get(headline)
        is_redefined = _is_redefined(headline, paths)
        effect = _judge(a, b, factors) if a and b and not is_redefined else "not comparable"
        rows.append(TradeRow(headline, a, b, effect))
        if a and b and is_redefined and headline.metric and headline.kind == ACCURACY:
            notes.append(_compare_errors(headline.metric, before, after))
    uses_samples = describe_yardstick(run.summary for run in (*before, *after))
    if uses_samples and any(headline.kind == ACCURACY for headline in new):
        notes.append("Reaction time and accuracy are measured against the samples.")
    if min(len(before), len(after)) == 1:
        notes.append(SINGLE_RUN_NOTE)
    else:
        notes.append(f"The figures are medians of {len(before)} and {len(after)} seeds.")
    return Trade(changes, rows, notes)


def _is_redefined(headline: Headline, paths: Collection[str]) -> bool:
    """Return whether a changed setting is part of a measure's definition.

    A wider error bound, for example, is easier to meet, although the values are further off.
    """
    if headline.kind == DELIVERY:
        return "measure.deadline" in paths
    if headline.is_alarm:
        return headline.kind == ACCURACY and "measure.alarm_within" in paths
    prefix = f"metrics.{headline.metric}." if headline.metric else "metrics."
    return headline.kind in (REACTION, ACCURACY) and any(
        path.startswith(prefix) and path.endswith((".bound", ".scale", ".floor")) for path in paths
    )


def _compare_errors(metric: str, *groups: Sequence[Run]) -> str:
    results = [[run.summary["truth"]["metrics"][metric] for run in runs] for runs in groups]
    old, new = (format_number(median([each["error"]["mean"] for each in side])) for side in results)
    unit = results[0][0]["unit"].replace("%", "points")
    return (
        f"Reaction time and accuracy refer to the bound of {metric}, which changed. "
        f"Its mean error went from {old} to {f'{new} {unit}'.strip()}."
    )


def _format_side(figure: Figure | None) -> str:
    if figure is None:
        return PLACEHOLDER
    return f"{figure}, {figure.missed:.0%} missed" if figure.missed >= 0.01 else str(figure)


def _judge(before: Figure, after: Figure, factors: Mapping[str, float]) -> Effect:
    more_missed = after.missed - before.missed
    if abs(more_missed) > CHANCE_MISSED_SHARE and not (before.is_scarce and after.is_scarce):
        return "worse" if more_missed > 0 else "better"
    if str(before) == str(after):
        return "same"
    if _may_be_chance(before, after, factors):
        return "may be chance"
    has_risen = after.median > before.median
    return "better" if has_risen == (before.headline.kind in HIGHER_IS_BETTER) else "worse"


def _may_be_chance(before: Figure, after: Figure, factors: Mapping[str, float]) -> bool:
    if math.inf not in (*before.values, *after.values):
        p_value = welch_p_value(before.values, after.values)
        if p_value is not None:
            return p_value > SIGNIFICANCE_LEVEL
    kind = before.headline.kind
    low, high = sorted((before.median, after.median))
    margins = 3 if before.is_scarce or after.is_scarce else 1
    if kind in CHANCE_POINTS:
        return high - low <= margins * CHANCE_POINTS[kind]
    return high <= low * margins * factors[kind]
