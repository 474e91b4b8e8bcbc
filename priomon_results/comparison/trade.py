"""Says what a difference gained, what it cost, and what may be chance.

`judge_difference` gives these labels for two runs, two groups of seeds, two sweeps and the live
page. They never decide an exit code. Each label rests on one test, and one of a dozen tests often
succeeds by chance, so the concluding sentences are corrected for their number.
"""

import math
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from statistics import fmean
from typing import Any, Literal, NamedTuple

from priomon_results.comparison.changes import Changes, OtherChange, SettingChange, find_changes
from priomon_results.comparison.corrections import Correction, find_corrections
from priomon_results.comparison.purposes import PurposeChange
from priomon_results.formatting import PLACEHOLDER, Findings, Section, format_factor
from priomon_results.measure.built_in import BYTES_KEY, COMPUTED_SAVING_ENTRY
from priomon_results.measure.catalog import describe_yardstick
from priomon_results.measure.caveats import OVERLOADED, describe_caveats
from priomon_results.measure.definitions import explain_redefinition, find_redefining
from priomon_results.measure.entry import Missing, Summary
from priomon_results.measure.headlines import (
    AGREEMENT,
    Figure,
    Headline,
    read_figures,
    read_leading_figures,
    read_mean_error,
)
from priomon_results.measure.names import ACCURACY
from priomon_results.measure.purposes import PURPOSES_KEY
from priomon_results.schema import Run
from priomon_results.stats.quantiles import finite_or_none
from priomon_results.stats.significance import (
    SIGNIFICANCE_LEVEL,
    holm_correction,
    paired_p_value,
    relative_difference,
    welch_p_value,
)
from priomon_results.sweep.store import Sweep

type Effect = Literal["better", "worse", "may be chance", "same", "not comparable"]
DIRECTIONS: tuple[Effect, Effect] = ("better", "worse")

# Smaller differences count as none.
SAME_SHARE = 0.001
SAME_POINTS = 0.01
# A reaction time leaves out missed changes, so a larger difference in their share outweighs it.
CHANCE_MISSED_SHARE = 0.4
SINGLE_RUN_NOTE = "With a single run, only a large change counts; several seeds can tell more."


type Pairs = Sequence[tuple[float, float]]  # a headline's values in runs with the same seed


class Side(NamedTuple):
    """The complete runs on one side of a comparison, and the run or sweep that describes them.

    Runs of the two sides are paired by their `keys`: the seed, and in a sweep also the point.
    """

    source: Run | Sweep
    keys: Sequence[Hashable]
    summaries: Sequence[Summary]


class TradeRow(NamedTuple):
    """A headline before and after a change. A side is None if it had nothing to measure."""

    headline: Headline
    before: Figure | None
    after: Figure | None
    effect: Effect
    pairs: Pairs = ()

    def cells(self) -> list[str]:
        """Return the row as table cells."""
        sides = (self.before, self.after)
        priority = " to ".join(dict.fromkeys(side.priority for side in sides if side))
        label = self.headline.label + (f" ({priority})" if priority else "")
        values = map(_format_side, sides)
        if not self.before or not self.after or self.effect == "same":
            return [label, *values, "", self.effect]
        medians = self.before.median, self.after.median
        effect: str = self.effect
        if effect in DIRECTIONS and not misses_differ(self.before, self.after):
            shown, tested = _mean_difference([medians]), _mean_difference(self.pairs or [medians])
            effect += "" if shown * tested > 0 else " in the mean"
        return [label, *values, format_change(*medians, self.headline.is_percent), effect]


@dataclass(frozen=True, slots=True)
class Trade:
    """Everything that differs between two sides, and the effect on each headline.

    `doubtful` has the headlines that are better or worse only if each is tested alone.
    """

    causes: Changes
    rows: Sequence[TradeRow]
    notes: Sequence[str]
    doubtful: Sequence[Headline] = ()
    purposes: PurposeChange | None = None  # if the traffic differs
    corrections: Sequence[Correction] = ()  # by the releases between the sides

    def can_compare(self, measure: str) -> bool:
        """Return whether neither a changed setting nor a release has redefined a measure."""
        paths = [change.path for change in self.causes.settings]
        is_corrected = any(each.rules_out(measure) for each in self.corrections)
        return not (is_corrected or find_redefining(measure, paths))

    @property
    def changes(self) -> list[SettingChange | OtherChange]:
        """The changed settings, followed by the other differences."""
        return [*self.causes.settings, *self.causes.others]

    @property
    def shown_rows(self) -> list[TradeRow]:
        """The rows without the saving vs. JSON, which only the JSON document has."""
        return [row for row in self.rows if row.headline.name != COMPUTED_SAVING_ENTRY.name]

    def section(self) -> Section:
        """Return the table of all headlines, with the changes as its title."""
        changes = "; ".join(map(str, self.changes))
        title = f"Changed {changes}" if changes else "No setting changed"
        headings = ["measure", "before", "after", "change", "effect"]
        rows = [row.cells() for row in self.shown_rows]
        return Section(title, headings, rows, " ".join(self.notes))

    def labels(self, effect: Effect) -> list[str]:
        """Return the names of the headlines that have an effect beyond doubt."""
        rows = [row for row in self.shown_rows if row.headline not in self.doubtful]
        return [row.headline.label for row in rows if row.effect == effect]

    def sentences(self) -> list[str]:
        """Return one sentence about the gains, and one about the costs."""
        return [state_verdict(effect, self.labels(effect)) for effect in DIRECTIONS]

    def explain_traffic(self) -> list[str]:
        """Return a sentence that names the parts of a difference in traffic, if there is one."""
        return [self.purposes.explain()] if self.purposes else []

    def findings(self) -> Findings:
        """Return the trade as sentences, a table and a JSON document."""
        document: dict[str, Any] = {
            "settings": [change._asdict() for change in self.causes.settings],
            "other_changes": [change._asdict() for change in self.causes.others],
            "unknown": self.causes.unknown,
            "rows": [
                {
                    "measure": headline.name,
                    "before": before and finite_or_none(before.median),
                    "after": after and finite_or_none(after.median),
                    "effect": effect,
                    "doubtful": headline in self.doubtful,
                }
                for headline, before, after, effect, _ in self.rows
            ],
            "notes": self.notes,
            PURPOSES_KEY: self.purposes and self.purposes.document(),
        }
        sentences = [*self.sentences(), *self.explain_traffic(), *self.notes]
        return Findings(sentences, [self.section()], document)


def state_verdict(effect: Effect, labels: Sequence[str]) -> str:
    """Return a sentence such as "Worse: traffic, delivery rate."."""
    return f"{effect.capitalize()}: {', '.join(labels) or 'nothing beyond chance'}."


def format_change(before: float, after: float, is_percent: bool) -> str:
    """Format the change between two figures, such as "-16%", "3.1x" or "+2.5 points"."""
    if not (math.isfinite(before) and math.isfinite(after)):
        return ""
    if is_percent:
        return f"{after - before:+z.1f} points"
    if before <= 0 or after < 0:
        return ""
    ratio = after / before
    if ratio >= 2:
        return format_factor(ratio)
    return f"{ratio - 1:+z.1%}" if 0 < abs(ratio - 1) < 0.01 else f"{ratio - 1:+z.0%}"


def weigh_change(before: Sequence[Run], after: Sequence[Run], is_brief: bool = False) -> Trade:
    """Compare the headlines of two groups of complete runs. See `judge_difference`."""
    first, second = (
        Side(
            max(runs, key=_count_faults), [run.seed for run in runs], [run.summary for run in runs]
        )
        for runs in (before, after)
    )
    return judge_difference(first, second, is_brief)


def _count_faults(run: Run) -> int:
    """Return a run's number of faults. A user's actions add them to single seeds of a live run."""
    return len(run.parameters.get("faults") or ())


def judge_difference(before: Side, after: Side, is_brief: bool = False) -> Trade:
    """Name everything that differs between two sides, and judge its effect on each headline.

    With `is_brief`, the secondary headlines are left out.
    """
    read = read_leading_figures if is_brief else read_figures
    changes = find_changes(before.source, after.source)
    if isinstance(before.source, Sweep) and isinstance(after.source, Sweep):
        # No run uses the scenario's own value of a setting that both sweeps vary.
        varied = tuple(f"{path}." for path in before.source.units if path in after.source.units)
        used = [each for each in changes.settings if not f"{each.path}.".startswith(varied)]
        changes = replace(changes, settings=used)
    paths = [change.path for change in changes.settings]
    summaries = [*before.summaries, *after.summaries]
    has_truth = all(summary.get("truth") for summary in summaries)
    old, new = (
        read([each if has_truth else {**each, "truth": {}} for each in side.summaries])
        for side in (before, after)
    )
    for metric in dict.fromkeys(each.metric for each in old if each.metric and each in new):
        if find_redefining(f"{metric}: {ACCURACY}", paths):
            old |= read_mean_error(metric, before.summaries)
            new |= read_mean_error(metric, after.summaries)
    same_seed = before.keys[0] == after.keys[0]
    is_paired = _can_pair(before, after)
    has_baseline = not any(map(OVERLOADED.applies, before.summaries))
    rows, notes = [], changes.describe_doubts()
    corrections = find_corrections(
        *((side.source.code_version, side.summaries) for side in (before, after))
    )
    notes += map(str, corrections)
    last_events = {_find_last_events(side.summaries) for side in (before, after)}
    for headline in max(old, new, key=len) | old | new:
        a, b = old.get(headline), new.get(headline)
        redefining = find_redefining(headline.name, paths)
        differs = redefining or any(each.rules_out(headline.name) for each in corrections)
        is_unlike = headline.name == AGREEMENT and len(last_events) > 1
        if a and b and has_baseline and not (differs or is_unlike or a.is_pending or b.is_pending):
            pairs = _pair_values(a, before, b, after) if is_paired else []
            rows.append(TradeRow(headline, a, b, _judge(a, b, pairs, same_seed), pairs))
        else:
            rows.append(TradeRow(headline, a, b, "not comparable"))
        if a and b and (a.is_pending or b.is_pending):
            notes.append(f"The {headline.label} is not comparable: a run ended too soon for it.")
        elif a and b and is_unlike:
            notes.append(f"The {headline.label} is not comparable: it follows different events.")
        if a and b and redefining and headline.name != COMPUTED_SAVING_ENTRY.name:
            notes += _explain_redefined(headline, redefining[0])
    notes += _note_not_stored(rows, summaries)
    if describe_yardstick(summaries) and any(headline.kind == ACCURACY for headline in new):
        notes.append("Reaction time and accuracy are measured against the samples.")
    notes += describe_caveats(before.summaries, "before the change")
    notes += describe_caveats(after.summaries, "after the change")
    if doubtful := _find_doubtful(rows, same_seed):
        labels = ", ".join(headline.label for headline in doubtful)
        notes.append(f"Among this many measures, chance may explain the label of: {labels}.")
    notes.append(_describe_method(before, after, is_paired))
    is_moved = any(row.headline.entry.key == BYTES_KEY and row.effect != "same" for row in rows)
    purposes = PurposeChange(before.summaries, after.summaries) if is_moved else None
    return Trade(changes, rows, notes, doubtful, purposes, corrections)


def _find_last_events(summaries: Sequence[Summary]) -> frozenset[str]:
    """Return the kinds of events from which some runs measured their agreement time."""
    events = set()
    for summary in summaries:
        if agreement := summary.get("agreement"):
            groups = summary.get("fault_groups", ())
            begun = {each["kind"] for each in groups if each["last_at"] == agreement["since"]}
            events |= begun or {f"end of {each['kind']}" for each in groups if each["ended"]}
    return frozenset(events)


def _note_not_stored(rows: Sequence[TradeRow], summaries: Sequence[Summary]) -> list[str]:
    labels = [
        row.headline.label
        for row in rows
        if not row.headline.metric
        and Missing.NOT_STORED in map(row.headline.measure.reading, summaries)
    ]
    return [f"Not stored on one side: {', '.join(labels)}."] if labels else []


def _find_doubtful(rows: Sequence[TradeRow], same_seed: bool) -> list[Headline]:
    """Return the better or worse headlines that are not significant after Holm's correction.

    Two or three seeds can hardly pass that, so a difference that would count between single runs
    is never doubtful.
    """
    tests = []
    for headline, before, after, effect, pairs in rows:
        if not before or not after or effect in ("same", "not comparable"):
            continue
        if (p_value := _find_p_value(before, after, pairs)) is not None:
            is_large = misses_differ(before, after) or not _is_small(before, after, same_seed)
            tests.append((p_value, headline, effect != "may be chance" and not is_large))
    corrected = holm_correction([p_value for p_value, _, _ in tests])
    return [
        headline
        for p_value, (_, headline, rests_on_test) in zip(corrected, tests, strict=True)
        if rests_on_test and p_value > SIGNIFICANCE_LEVEL
    ]


def _can_pair(before: Side, after: Side) -> bool:
    """Return whether there are several runs, and each one of the smaller side has one partner."""
    fewer, more = sorted((set(before.keys), set(after.keys)), key=len)
    are_distinct = len(fewer) + len(more) == len(before.keys) + len(after.keys)
    return are_distinct and len(fewer) > 1 and fewer <= more


def _pair_values(a: Figure, before: Side, b: Figure, after: Side) -> Pairs:
    """Return the values of the partners that both measured a headline, if there are several."""
    first, second = (
        {side.keys[at]: value for at, value in zip(figure.positions, figure.values, strict=True)}
        for figure, side in ((a, before), (b, after))
    )
    pairs = [(value, second[key]) for key, value in first.items() if key in second]
    return pairs if len(pairs) > 1 else []


def _describe_method(before: Side, after: Side, is_paired: bool) -> str:
    if min(len(before.keys), len(after.keys)) == 1:
        return SINGLE_RUN_NOTE
    noun = "runs" if isinstance(before.source, Sweep) else "seeds"
    text = f"The figures are medians of {len(before.keys):,} and {len(after.keys):,} {noun}"
    return (
        f"{text}; the effect is judged by the mean over equal seeds." if is_paired else f"{text}."
    )


def _explain_redefined(headline: Headline, path: str) -> list[str]:
    if not headline.metric:
        reason = explain_redefinition(headline.name, path)
        return [f"The {headline.label} is not comparable: {reason}."]
    if headline.kind != ACCURACY or headline.rule.group:
        return []  # the note on the metric's accuracy covers these
    return [f"Reaction time and accuracy refer to the bound of {headline.metric}, which changed."]


def _format_side(figure: Figure | None) -> str:
    if figure is None:
        return PLACEHOLDER
    return f"{figure}, {figure.missed:.0%} missed" if figure.has_missed else str(figure)


def _judge(before: Figure, after: Figure, pairs: Pairs, same_seed: bool) -> Effect:
    if misses_differ(before, after):
        return "worse" if after.missed > before.missed else "better"
    headline, compared = before.headline, pairs or [(before.median, after.median)]
    if all(_are_same(headline, *pair) for pair in compared):
        return "same"
    if _may_be_chance(before, after, pairs, same_seed):
        return "may be chance"
    has_risen = _mean_difference(compared) > 0
    return "better" if has_risen == headline.entry.higher_is_better else "worse"


def misses_differ(before: Figure, after: Figure) -> bool:
    """Return whether the share of missed changes differs enough to outweigh a reaction time."""
    is_scarce = before.is_scarce and after.is_scarce
    return abs(after.missed - before.missed) > CHANCE_MISSED_SHARE and not is_scarce


def _are_same(headline: Headline, a: float, b: float) -> bool:
    if headline.is_percent:
        return abs(a - b) <= SAME_POINTS
    return math.isclose(a, b, rel_tol=SAME_SHARE)


def _mean_difference(pairs: Pairs) -> float:
    return fmean(relative_difference(*pair) for pair in pairs)


def _may_be_chance(before: Figure, after: Figure, pairs: Pairs, same_seed: bool) -> bool:
    p_value = _find_p_value(before, after, pairs)
    return _is_small(before, after, same_seed) if p_value is None else p_value > SIGNIFICANCE_LEVEL


def _find_p_value(before: Figure, after: Figure, pairs: Pairs) -> float | None:
    p_value = paired_p_value([relative_difference(*pair) for pair in pairs])
    if p_value is None and math.inf not in (*before.values, *after.values):
        p_value = welch_p_value(before.values, after.values)
    return p_value


def _is_small(before: Figure, after: Figure, same_seed: bool) -> bool:
    """Return whether the medians differ no more than two runs of one scenario usually do."""
    rule = before.headline.rule
    chance = (same_seed and rule.same_seed_chance) or rule.chance
    low, high = sorted((before.median, after.median))
    if before.is_scarce and after.is_scarce and math.isinf(high):
        return True  # the few changes of one side were all missed
    margins = 3 if before.is_scarce or after.is_scarce else 1
    if before.headline.is_percent:
        return high - low <= margins * chance
    return high <= low * margins * chance
