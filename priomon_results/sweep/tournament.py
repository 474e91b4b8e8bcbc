"""Which strategy wins a sweep over strategies (a tournament), by a rule.

A *setting* is a point without its strategy: so many nodes, so much loss, this workload. Of the
strategies that hold the goals in a setting, the one that sends the fewest bytes wins it. A default
has to hold the goals in every setting. Of the strategies that do, it is the one with the least
*excess*: its bytes over the fewest with which any strategy held the goals there, as the geometric
mean over the settings.

All figures are medians over the seeds. Points that publish every sample (`filter: none`) take no
part: where a sweep varies the filter, they tell how many bytes the filter saves their strategy.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from math import exp, inf, log
from typing import NamedTuple

from priomon_results.formatting import PLACEHOLDER, Findings, Section, format_number
from priomon_results.measure.catalog import Goal
from priomon_results.stats.quantiles import finite_or_none
from priomon_results.sweep.store import SweepError
from priomon_results.sweep.table import (
    Key,
    PointRows,
    SweepTable,
    Value,
    format_level,
    title_with_seeds,
    with_unit,
)

STRATEGY_PATH, FILTER_PATH, UNFILTERED = "gossip.strategy", "filter", "none"
BYTES_MEASURE = "bytes per node"
COLUMNS = (
    BYTES_MEASURE,
    "lag p99",
    "error p99",
    "saving",
    "bytes over every update once",
    "lag p50",
    "error p50",
    "settled error",
    "alarm p50",
)
RANKING_NOTE = """Of the strategies that hold the goals in a setting, the one with the fewest bytes wins it. A default has to hold the goals in
every setting; of those that do, the one wins whose bytes over the fewest are the least, as the geometric mean over the settings."""
COLUMNS_NOTE = """Errors are those of the worst metric; settled, where no publication is missed. Saving: bytes of the baseline over those of the
strategy; by the filter: its own without filter over with it."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A strategy in a setting: its figures, those of the same without a filter (None: not in the
    sweep), and the goals that it misses.
    """

    strategy: str
    setting: Key
    figures: PointRows
    unfiltered: PointRows | None
    missed: tuple[str, ...]

    @property
    def bytes(self) -> float:
        """Bytes per node and second; infinite if there is no such figure."""
        return _median(self.figures, BYTES_MEASURE) or inf

    @property
    def filter_saving(self) -> float | None:
        """Bytes without the filter over bytes with it."""
        return (
            None
            if self.unfiltered is None
            else (_median(self.unfiltered, BYTES_MEASURE) or inf) / self.bytes
        )


class Standing(NamedTuple):
    """What a strategy came to: in how many settings it held the goals, how many it won, and its
    excess where it held (inf: nowhere).
    """

    strategy: str
    held: int
    won: int
    excess: float


@dataclass(frozen=True, slots=True)
class Tournament:
    """See the top of this file.

    `paths` name what a setting is made of; entries are in the order of settings, then of
    strategies.
    """

    table: SweepTable
    goals: Sequence[Goal]
    paths: Sequence[str]
    entries: Sequence[Entry]

    @property
    def settings(self) -> list[Key]:
        """All settings."""
        return list(dict.fromkeys(entry.setting for entry in self.entries))

    def winner(self, setting: Key) -> Entry | None:
        """Who wins a setting; None if nobody holds the goals there."""
        good = [entry for entry in self.entries if entry.setting == setting and not entry.missed]
        return min(good, key=lambda entry: entry.bytes, default=None)

    def standings(self) -> list[Standing]:
        """All strategies, the best one first."""
        winners = {setting: winner for setting in self.settings if (winner := self.winner(setting))}
        found = []
        for strategy in dict.fromkeys(entry.strategy for entry in self.entries):
            good = [
                entry for entry in self.entries if entry.strategy == strategy and not entry.missed
            ]
            logs = [log(entry.bytes / winners[entry.setting].bytes) for entry in good]
            won = sum(entry is winners[entry.setting] for entry in good)
            found.append(
                Standing(strategy, len(good), won, exp(sum(logs) / len(logs)) if logs else inf)
            )
        return sorted(found, key=lambda one: (-one.held, one.excess))

    def findings(self) -> Findings:
        """The verdict in plain words, the standings, and a line for each strategy in each setting."""
        standings, count = self.standings(), len(self.settings)
        first, settings = standings[0], "the one setting" if count == 1 else f"all {count} settings"
        nobody = sum(self.winner(setting) is None for setting in self.settings)
        sentences = [f"Goal: {', '.join(map(str, self.goals))}."]
        if not self.goals:
            sentences = [
                (
                    "No strategy wins without a goal, for who sends less may be later. "
                    "Set sweep.goal, such as lag_p99 <= 3 s."
                )
            ]
        elif first.held == count:
            cost = (
                "the fewest bytes"
                if first.excess == 1
                else f"{first.excess:.3g} times the fewest bytes (geometric mean)"
            )
            sentences.append(f"{first.strategy} wins: it holds the goal in {settings} with {cost}.")
        else:
            sentences.append(
                f"No strategy holds it in {settings}; {first.strategy} does in {first.held}, "
                f"and in {nobody} nobody does."
            )
        table = [
            (
                one.strategy,
                f"{one.held} of {count}",
                str(one.won),
                format_number(finite_or_none(one.excess)),
            )
            for one in standings
        ]
        measures = [name for name in COLUMNS if name in self.table.measures]
        headings = [
            *(with_unit(path, self.table.sweep.units[path]) for path in self.paths),
            STRATEGY_PATH,
            "verdict",
            "saving by the filter",
        ]
        headings += [with_unit(name, self.table.measures[name]) for name in measures]
        lines, entries = [], []
        for entry in self.entries:
            result = (
                f"misses {', '.join(entry.missed)}"
                if entry.missed
                else "wins"
                if entry is self.winner(entry.setting)
                else "holds"
            )
            result = result if self.goals else PLACEHOLDER
            figures = [str(entry.figures.get(name, PLACEHOLDER)) for name in measures]
            lines.append(
                [
                    *map(format_level, entry.setting),
                    entry.strategy,
                    result,
                    format_number(entry.filter_saving),
                    *figures,
                ]
            )
            known = {
                "strategy": entry.strategy,
                "missed": entry.missed,
                "filter_saving": entry.filter_saving,
            }
            medians = {measure: row.median for measure, row in entry.figures.items()}
            entries.append(
                {
                    "setting": dict(zip(self.paths, entry.setting, strict=True)),
                    **known,
                    "figures": medians,
                }
            )
        sections = [
            Section(
                "Standings",
                ("strategy", "holds the goals", "wins", "bytes over the fewest"),
                table,
                RANKING_NOTE,
            ),
            Section(
                title_with_seeds("Every setting", self.table),
                headings,
                lines,
                COLUMNS_NOTE,
                text_columns=len(self.paths) + 2,
                terminal_columns=len(self.paths) + 6,
            ),
        ]
        document = {
            "default": first.strategy if self.goals and first.held == count else None,
            "goals": [str(goal) for goal in self.goals],
            "standings": [
                one._asdict() | {"excess": finite_or_none(one.excess)} for one in standings
            ],
            "entries": entries,
        }
        return Findings(sentences, sections if self.goals else sections[1:], document)


def rank_strategies(table: SweepTable, goals: Sequence[Goal]) -> Tournament:
    """The verdict on a sweep. Raises `SweepError` if there are no two strategies with results."""
    if len(table.levels(STRATEGY_PATH)) < 2:
        raise SweepError(
            f"{table.sweep.scenario}: a tournament needs complete points of two strategies or "
            "more; expected them in the sweep, such as "
            f"'grid: {{{STRATEGY_PATH}: [scuttlebutt, tree]}}'"
        )
    # Nodes change fastest, so that clusters that differ in their size alone stand beside each
    # other.
    paths = sorted(
        (path for path in table.dimensions() if path not in (STRATEGY_PATH, FILTER_PATH)),
        key=lambda path: path == "nodes",
    )
    found: dict[bool, dict[tuple[Key, Value], PointRows]] = {True: {}, False: {}}
    for point in table.points():
        row = next(iter(point.values()))
        if not row.is_baseline:
            found[row.axes.get(FILTER_PATH) != UNFILTERED][
                tuple(row.axes[path] for path in paths), row.axes[STRATEGY_PATH]
            ] = point
    entries = []
    for (setting, strategy), figures in found[True].items():
        missed = [
            goal.measure.name
            for goal in goals
            if goal.shortfall(goal.worst([_median(figures, goal.measure.name)]))
        ]
        entries.append(
            Entry(
                str(strategy),
                setting,
                figures,
                found[False].get((setting, strategy)),
                tuple(missed),
            )
        )
    order = [table.levels(path) for path in paths]
    entries.sort(
        key=lambda entry: [
            levels.index(value) for levels, value in zip(order, entry.setting, strict=True)
        ]
    )
    return Tournament(table, goals, paths, entries)


def _median(figures: PointRows, measure: str) -> float | None:
    row = figures.get(measure)
    return None if row is None else row.median
