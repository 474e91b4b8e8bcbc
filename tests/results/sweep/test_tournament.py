"""Tournaments: who wins a setting, who wins overall, what the filter saves, and how that is told
and drawn.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from html import unescape
from math import sqrt
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from priomon_results.measure.catalog import COMMON_ENTRIES, DETECTION_ENTRIES, Goal, measures_in
from priomon_results.store import Store
from priomon_results.sweep.frontier import plot_frontier, plot_growth, tournament_charts
from priomon_results.sweep.report import write_sweep_report
from priomon_results.sweep.store import SweepError
from priomon_results.sweep.table import Value, format_setting, read_table
from priomon_results.sweep.tournament import Tournament, rank_strategies

MakeSweep = Callable[..., Path]
STRATEGY, NODES, LOSS = "gossip.strategy", "nodes", "network.loss"
KNOWN = {measure.name: measure for measure in measures_in([*COMMON_ENTRIES, *DETECTION_ENTRIES])}
LAGGARD = Goal(KNOWN["lag p99"], "<=", 3.0)
BYTES = {
    ("digests", 10): 100.0,
    ("digests", 40): 400.0,
    ("tree", 10): 200.0,
    ("tree", 40): 300.0,
    ("old", 10): 9e3,
    ("old", 40): 4e4,
}
LATE = {("digests", 40)}  # where a strategy misses the goal


def traffic(strategy: str, nodes: int, seed: int, **others: Value) -> float:
    unfiltered = others.get("filter") == "none"
    return BYTES[strategy, nodes] * (5 if unfiltered else 1) + seed - 2


def change(summary: dict[str, Any], strategy: str, nodes: int, seed: int, **others: Value) -> None:
    late = (strategy, nodes) in LATE
    summary["lag_seconds"] = {"p50": 0.5, "p99": 4.0 if late else 1.0, "max": 9.0}
    summary["every_update_once_bytes_per_node_per_second"] = nodes * 5.0


def hold(
    make_sweep: MakeSweep, goals: tuple[Goal, ...] = (LAGGARD,), **axes: list[Value]
) -> Tournament:
    every: Mapping[str, Any] = {STRATEGY: ["digests", "tree", "old"], NODES: [10, 40], **axes}
    with Store(make_sweep(every, traffic, change=change), readonly=True) as store:
        return rank_strategies(read_table(store), goals)


def test_the_fewest_bytes_among_those_that_hold_the_goal_win_a_setting(
    make_sweep: MakeSweep,
) -> None:
    it = hold(make_sweep)
    assert it.settings == [(10,), (40,)]
    winners = [it.winner(setting) for setting in it.settings]
    assert [winner and winner.strategy for winner in winners] == ["digests", "tree"]


def test_without_a_goal_nobody_wins(make_sweep: MakeSweep) -> None:
    it = hold(make_sweep, ())
    assert all(not entry.missed for entry in it.entries)
    told = it.findings()
    assert told.document["default"] is None
    assert told.sentences == [
        (
            "No strategy wins without a goal, for who sends less may be later. Set sweep.goal, "
            "such as lag_p99 <= 3 s."
        )
    ]
    assert "wins" not in str(told.sections)
    by_name = {one.strategy: one for one in it.standings()}
    assert by_name["digests"].excess == pytest.approx(sqrt(400 / 300))
    assert by_name["tree"].excess == pytest.approx(sqrt(200 / 100))


def test_a_default_holds_the_goal_everywhere(make_sweep: MakeSweep) -> None:
    it = hold(make_sweep)
    first, second, third = it.standings()
    assert (first.strategy, first.held, first.won) == ("tree", 2, 1)
    assert first.excess == pytest.approx(sqrt(2))
    assert second.strategy == "old" and second.won == 0
    assert (third.strategy, third.held, third.won, third.excess) == ("digests", 1, 1, 1.0)
    assert it.findings().document["default"] == "tree"


def test_nobody_is_the_default_where_nobody_holds_the_goal(make_sweep: MakeSweep) -> None:
    it = hold(make_sweep, (Goal(KNOWN["lag p99"], "<=", 0.1),))
    assert it.findings().document["default"] is None
    assert it.winner((10,)) is None
    assert {entry.missed for entry in it.entries} == {("lag p99",)}
    assert all(one.excess == float("inf") for one in it.standings())
    assert (
        "No strategy holds it in all 2 settings; digests does in 0, and in 2 nobody does."
        in it.findings().sentences
    )


def test_what_was_never_reached_or_is_not_there_does_not_hold(make_sweep: MakeSweep) -> None:
    for name in ("dissemination to 100 %", "99 % hold it dead"):
        assert (
            hold(make_sweep, (Goal(KNOWN[name], "<=", 1e9),)).findings().document["default"] is None
        )


def test_settings_have_their_units_in_the_table(make_sweep: MakeSweep) -> None:
    axes = {STRATEGY: ["digests", "tree"], NODES: [10], "gossip.period": [0.5, 1]}
    path = make_sweep(
        axes, traffic, change=change, units={STRATEGY: "", NODES: "", "gossip.period": "s"}
    )
    with Store(path, readonly=True) as store:
        assert (
            "gossip.period (s)"
            in rank_strategies(read_table(store), ()).findings().sections[-1].headings
        )


def test_points_without_a_filter_take_no_part_and_tell_what_it_saves(make_sweep: MakeSweep) -> None:
    it = hold(make_sweep, filter=["bounded", "none"])
    assert it.paths == [NODES]
    assert len(it.entries) == 6
    assert [entry.filter_saving for entry in it.entries] == [pytest.approx(5)] * 6
    assert it.findings().sections[1].rows[0][2:4] == ["wins", "5"]
    assert hold(make_sweep).entries[0].filter_saving is None


def test_a_tournament_needs_two_strategies(make_sweep: MakeSweep) -> None:
    with (
        pytest.raises(SweepError, match="two strategies or more"),
        Store(make_sweep({STRATEGY: ["tree"], NODES: [10, 40]}, traffic), readonly=True) as store,
    ):
        rank_strategies(read_table(store), ())


def test_the_verdict_is_told_in_words(make_sweep: MakeSweep) -> None:
    told = hold(make_sweep).findings().sentences
    assert told[0] == "Goal: lag_p99 <= 3 s."
    assert told[1] == (
        "tree wins: it holds the goal in all 2 settings with 1.41 times the fewest bytes "
        "(geometric mean)."
    )


def test_the_report_has_the_verdict_every_entry_and_the_pictures(
    make_sweep: MakeSweep, tmp_path: Path
) -> None:
    it = hold(make_sweep)
    with Store(tmp_path / "sweep.db", readonly=True) as store:
        write_sweep_report(
            store,
            it.table,
            tmp_path / "tournament.html",
            "python -m it",
            it.findings(),
            tournament_charts(it),
        )
    names = {
        f"{name}.{kind}" for name in ("sweep", "frontier", "growth") for kind in ("svg", "png")
    }
    assert {path.name for path in (tmp_path / "plots").iterdir()} == names
    html = unescape((tmp_path / "tournament.html").read_text("utf-8"))
    for part in (
        *it.findings().sentences,
        "2 of 2",
        "misses lag p99",
        "python -m it",
        "PrioMon tournament",
    ):
        assert part in html, part
    assert html.count("<figure><svg") == 3


def test_the_frontier_has_a_panel_per_setting_with_every_update_once_and_the_goal(
    make_sweep: MakeSweep,
) -> None:
    panels = plot_frontier(hold(make_sweep, **{LOSS: [0.0, 0.2]})).panels
    assert [panel.title for panel in panels] == [
        "0% loss, 10 nodes",
        "0% loss, 40 nodes",
        "20% loss, 10 nodes",
        "20% loss, 40 nodes",
    ]
    shapes = {shape.label: shape for shape in panels[1].shapes}
    assert shapes["every update once"].x.tolist() == [200.0, 200.0]
    assert shapes["goal: lag_p99 <= 3 s"].y.tolist() == [3.0, 3.0]
    places = {
        label: (float(shape.x.flat[0]), float(shape.y.flat[0]))
        for label, shape in shapes.items()
        if label in ("digests", "tree")
    }
    assert places == {"digests": (400.0, 4.0), "tree": (300.0, 1.0)}


def test_growth_has_a_line_per_strategy_and_every_update_once(make_sweep: MakeSweep) -> None:
    (panel,) = plot_growth(hold(make_sweep)).panels
    drawn = {shape.label: np.unique(shape.y).tolist() for shape in panel.shapes if shape.label}
    assert drawn == {
        "strategy digests": [100, 400],
        "strategy tree": [200, 300],
        "strategy old": [9e3, 4e4],
        "every update once": [50, 200],
    }


@pytest.mark.parametrize(
    ("path", "value", "unit", "words"),
    [
        (NODES, 1000, "", "1,000 nodes"),
        (LOSS, 0.2, "", "20% loss"),
        ("gossip.period", 0.5, "s", "period 0.5 s"),
        ("workload.kind", "trace", "", "workload trace"),
    ],
)
def test_settings_are_told_for_people(path: str, value: Value, unit: str, words: str) -> None:
    assert format_setting(path, value, unit) == words
