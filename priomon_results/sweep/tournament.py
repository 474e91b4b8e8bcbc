"""Ranks the strategies of a tournament, which is a sweep that varies the gossip strategy.

A *configuration* is a combination of the other settings, such as a cluster size, a loss rate and a
workload. The code and the JSON call it a `setting`. In each configuration, the winner is the
strategy that meets the goals with the least traffic.

The overall winner must meet the goals in every configuration. Among those strategies, it has the
lowest *excess*: the geometric mean of its traffic divided by that of each configuration's winner.

All figures are medians over the seeds. Points with `filter: none` do not compete; they only show
how much the filter saves for their strategy.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from math import exp, inf, log
from typing import Any, NamedTuple

from priomon_results.formatting import PLACEHOLDER, Findings, Section, format_number, with_unit
from priomon_results.measure.caveats import WITHOUT_SAVING
from priomon_results.measure.entry import Goal, Missing
from priomon_results.stats.quantiles import finite_or_none
from priomon_results.sweep.store import SweepError
from priomon_results.sweep.table import (
    Key,
    PointRows,
    SweepTable,
    Value,
    format_level,
    title_with_seeds,
)

STRATEGY_PATH = "gossip.strategy"
FILTER_PATH = "filter"
UNFILTERED = "none"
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
RANKING_NOTE = (
    "In each configuration, the strategy that meets the goals with the least traffic wins. The "
    "overall winner must meet the goals everywhere, and have the least traffic relative to each "
    "configuration's winner (geometric mean)."
)
COLUMNS_NOTE = (
    "Errors are those of the worst metric, and the settled error counts only up-to-date nodes. "
    "The saving is the baseline's traffic divided by the strategy's. The filter saving is the "
    "strategy's traffic without the filter divided by its traffic with the filter."
)


@dataclass(frozen=True, slots=True)
class Entry:
    """The results of one gossip strategy under one combination of the other swept settings.

    The field `unfiltered` has the results without the priority filter, if the sweep includes them.
    The field `missed` names the measures whose goal the strategy misses.
    """

    strategy: str
    setting: Key
    figures: PointRows
    unfiltered: PointRows | None
    missed: tuple[str, ...]

    @property
    def bytes(self) -> float:
        """The traffic per node and second, or infinity if it is unknown."""
        return _median(self.figures, BYTES_MEASURE) or inf

    @property
    def filter_saving(self) -> float | None:
        """The traffic without the filter divided by the traffic with it, if both are known.

        It is unknown if either run did not do its job, as on a saturated line.
        """
        if self.unfiltered is None:
            return None
        rows = (*self.figures.values(), *self.unfiltered.values())
        if any(caveat in WITHOUT_SAVING for row in rows for caveat in row.caveats):
            return None
        return (_median(self.unfiltered, BYTES_MEASURE) or inf) / self.bytes


class Standing(NamedTuple):
    """The result of one strategy over all configurations. The field names are also JSON keys.

    `held` counts the configurations in which the strategy meets the goals, and `won` counts those
    that it wins. `excess` is the geometric mean of its traffic relative to the winner's, over the
    configurations in which it meets the goals, or infinity if there are none.
    """

    strategy: str
    held: int
    won: int
    excess: float


@dataclass(frozen=True, slots=True)
class Tournament:
    """A ranking of gossip strategies, with one entry per configuration and strategy, in that order.

    `paths` are the settings that make up a configuration.
    """

    table: SweepTable
    goals: Sequence[Goal]
    paths: Sequence[str]
    entries: Sequence[Entry]

    @property
    def settings(self) -> list[Key]:
        """The distinct configurations, each as a tuple of the values of `paths`."""
        return list(dict.fromkeys(entry.setting for entry in self.entries))

    def winner(self, setting: Key) -> Entry | None:
        """Return the winner of a configuration, or None if no strategy meets the goals there."""
        qualified = [
            entry for entry in self.entries if entry.setting == setting and not entry.missed
        ]
        return min(qualified, key=lambda entry: entry.bytes, default=None)

    def standings(self) -> list[Standing]:
        """Return each strategy's result over all configurations, best strategy first."""
        winners = {setting: winner for setting in self.settings if (winner := self.winner(setting))}
        results = []
        for strategy in dict.fromkeys(entry.strategy for entry in self.entries):
            qualified = [
                entry for entry in self.entries if entry.strategy == strategy and not entry.missed
            ]
            logs = [log(entry.bytes / winners[entry.setting].bytes) for entry in qualified]
            won = sum(entry is winners[entry.setting] for entry in qualified)
            results.append(
                Standing(strategy, len(qualified), won, exp(sum(logs) / len(logs)) if logs else inf)
            )
        return sorted(results, key=lambda standing: (-standing.held, standing.excess))

    def findings(self) -> Findings:
        """Return the result as sentences, tables and a JSON document."""
        standings = self.standings()
        best = standings[0]
        has_winner = bool(self.goals) and best.held == len(self.settings)
        sections = [self._entries_section()]
        if self.goals:
            sections.insert(0, self._standings_section(standings))
        document = {
            "default": best.strategy if has_winner else None,
            "goals": [str(goal) for goal in self.goals],
            "standings": [
                standing._asdict() | {"excess": finite_or_none(standing.excess)}
                for standing in standings
            ],
            "entries": [self._entry_document(entry) for entry in self.entries],
        }
        return Findings(self._sentences(best), sections, document)

    def _sentences(self, best: Standing) -> list[str]:
        if not self.goals:
            return [
                "There is no winner without a goal, because less traffic can mean more lag. "
                "Set sweep.goal, such as lag_p99 <= 3 s."
            ]
        count = len(self.settings)
        everywhere = "the only configuration" if count == 1 else f"all {count} configurations"
        if best.held < count:
            unwon = sum(self.winner(setting) is None for setting in self.settings)
            result = (
                f"No strategy meets the goal in {everywhere}. {best.strategy} meets it in "
                f"{best.held}, and no strategy meets it in {unwon}."
            )
        else:
            cost = "the least traffic"
            if best.excess != 1:
                cost = f"{best.excess:.3g} times the winners' traffic (geometric mean)"
            result = f"{best.strategy} wins: it meets the goal in {everywhere} with {cost}."
        return [f"Goal: {', '.join(map(str, self.goals))}.", result]

    def _standings_section(self, standings: Sequence[Standing]) -> Section:
        rows = []
        for strategy, held, won, excess in standings:
            meets = f"{held} of {len(self.settings)}"
            rows.append((strategy, meets, str(won), format_number(finite_or_none(excess))))
        headings = ("strategy", "meets the goals", "wins", "relative traffic")
        return Section("Standings", headings, rows, RANKING_NOTE)

    def _entries_section(self) -> Section:
        units = self.table.measures
        measures = [name for name in COLUMNS if name in units]
        headings = [with_unit(path, self.table.sweep.units[path]) for path in self.paths]
        headings += [STRATEGY_PATH, "verdict", "filter saving"]
        headings += map(self.table.heading, measures)
        rows = []
        for entry in self.entries:
            row = [format_level(value) for value in entry.setting]
            row += [entry.strategy, self._verdict(entry), format_number(entry.filter_saving)]
            row += [str(entry.figures.get(name, PLACEHOLDER)) for name in measures]
            rows.append(row)
        return Section(
            title_with_seeds("All configurations", self.table),
            headings,
            rows,
            COLUMNS_NOTE,
            text_columns=len(self.paths) + 2,
            terminal_columns=len(self.paths) + 6,
        )

    def _verdict(self, entry: Entry) -> str:
        if not self.goals:
            return PLACEHOLDER
        if entry.missed:
            return f"misses {', '.join(entry.missed)}"
        return "wins" if entry is self.winner(entry.setting) else "meets"

    def _entry_document(self, entry: Entry) -> dict[str, Any]:
        return {
            "setting": dict(zip(self.paths, entry.setting, strict=True)),
            "strategy": entry.strategy,
            "missed": entry.missed,
            "filter_saving": entry.filter_saving,
            "figures": {measure: row.median for measure, row in entry.figures.items()},
        }


def require_rivals(scenario: str, strategy_count: int) -> None:
    """Raise `SweepError` if there are too few strategies for a tournament."""
    if strategy_count < 2:
        raise SweepError(
            f"{scenario}: a tournament needs results for at least two strategies; "
            f"list them in the sweep, such as 'grid: {{{STRATEGY_PATH}: [scuttlebutt, tree]}}'"
        )


def rank_strategies(table: SweepTable, goals: Sequence[Goal]) -> Tournament:
    """Rank a sweep's strategies against `goals`. Raises `SweepError` for fewer than two."""
    require_rivals(table.sweep.scenario, len(table.levels(STRATEGY_PATH)))
    paths = [path for path in table.dimensions() if path not in (STRATEGY_PATH, FILTER_PATH)]
    # Sort by cluster size last, so that configurations that differ only in size are adjacent.
    paths.sort(key=lambda path: path == "nodes")

    filtered: dict[tuple[Key, Value], PointRows] = {}
    unfiltered: dict[tuple[Key, Value], PointRows] = {}
    for point in table.points():
        row = next(iter(point.values()))
        if row.is_baseline:
            continue
        key = (tuple(row.axes[path] for path in paths), row.axes[STRATEGY_PATH])
        if row.axes.get(FILTER_PATH) == UNFILTERED:
            unfiltered[key] = point
        else:
            filtered[key] = point

    entries = []
    for key, figures in filtered.items():
        setting, strategy = key
        missed = tuple(goal.measure.name for goal in goals if _misses(goal, figures))
        entries.append(Entry(str(strategy), setting, figures, unfiltered.get(key), missed))
    all_levels = [table.levels(path) for path in paths]

    def position(entry: Entry) -> list[int]:
        return [
            levels.index(value) for levels, value in zip(all_levels, entry.setting, strict=True)
        ]

    return Tournament(table, goals, paths, sorted(entries, key=position))


def _misses(goal: Goal, figures: PointRows) -> bool:
    row = figures.get(goal.measure.name)
    if row is None or (row.missing == Missing.NO_VALUE and 2 * row.finished <= len(row.by_seed)):
        return True  # the median has left out half of the runs
    return goal.shortfall(goal.worst([row.median])) > 0


def _median(figures: PointRows, measure: str) -> float | None:
    row = figures.get(measure)
    return None if row is None else row.median
