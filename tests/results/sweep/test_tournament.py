"""Tests how a tournament ranks, reports and plots its strategies."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from html import unescape
from math import sqrt
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from priomon_results.measure.built_in import COMMON_ENTRIES, DETECTION_ENTRIES
from priomon_results.measure.catalog import measures_in
from priomon_results.measure.entry import Goal
from priomon_results.store import Store
from priomon_results.sweep.frontier import plot_frontier, plot_growth, tournament_charts
from priomon_results.sweep.report import write_sweep_report
from priomon_results.sweep.store import SweepError
from priomon_results.sweep.table import Value, format_setting, read_table
from priomon_results.sweep.tournament import Tournament, rank_strategies

MakeSweep = Callable[..., Path]
STRATEGY, NODES, LOSS = "gossip.strategy", "nodes", "network.loss"
KNOWN = {measure.name: measure for measure in measures_in([*COMMON_ENTRIES, *DETECTION_ENTRIES])}
LAG_GOAL = Goal(KNOWN["lag p99"], "<=", 3.0)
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


def run_tournament(
    make_sweep: MakeSweep, goals: tuple[Goal, ...] = (LAG_GOAL,), **axes: list[Value]
) -> Tournament:
    every: Mapping[str, Any] = {STRATEGY: ["digests", "tree", "old"], NODES: [10, 40], **axes}
    with Store(make_sweep(every, traffic, change=change), readonly=True) as store:
        return rank_strategies(read_table(store), goals)


def test_least_traffic_among_strategies_that_meet_the_goal_wins(
    make_sweep: MakeSweep,
) -> None:
    tournament = run_tournament(make_sweep)
    assert tournament.settings == [(10,), (40,)]
    winners = [tournament.winner(setting) for setting in tournament.settings]
    assert [winner and winner.strategy for winner in winners] == ["digests", "tree"]


@pytest.mark.parametrize(("empty_runs", "missed"), [(1, ()), (2, ("bytes per node",))])
def test_goal_is_missed_if_most_runs_have_no_value(
    make_sweep: MakeSweep, empty_runs: int, missed: tuple[str, ...]
) -> None:
    def forget(summary: dict[str, Any], strategy: str, nodes: int, seed: int) -> None:
        if seed <= empty_runs:
            summary["bytes_per_node_per_second"] = None

    path = make_sweep({STRATEGY: ["digests", "tree"], NODES: [10]}, traffic, change=forget)
    with Store(path, readonly=True) as store:
        tournament = rank_strategies(read_table(store), [Goal(KNOWN["bytes per node"], "<=", 1e6)])
    assert [entry.missed for entry in tournament.entries] == [missed] * 2


def test_there_is_no_winner_without_a_goal(make_sweep: MakeSweep) -> None:
    tournament = run_tournament(make_sweep, ())
    assert all(not entry.missed for entry in tournament.entries)
    result = tournament.findings()
    assert result.document["default"] is None
    assert result.sentences == [
        (
            "There is no winner without a goal, because less traffic can mean more lag. "
            "Set sweep.goal, such as lag_p99 <= 3 s."
        )
    ]
    assert "wins" not in str(result.sections)
    by_name = {standing.strategy: standing for standing in tournament.standings()}
    assert by_name["digests"].excess == pytest.approx(sqrt(400 / 300))
    assert by_name["tree"].excess == pytest.approx(sqrt(200 / 100))


def test_overall_winner_meets_the_goal_everywhere(make_sweep: MakeSweep) -> None:
    tournament = run_tournament(make_sweep)
    first, second, third = tournament.standings()
    assert (first.strategy, first.held, first.won) == ("tree", 2, 1)
    assert first.excess == pytest.approx(sqrt(2))
    assert second.strategy == "old" and second.won == 0
    assert (third.strategy, third.held, third.won, third.excess) == ("digests", 1, 1, 1.0)
    assert tournament.findings().document["default"] == "tree"


def test_there_is_no_winner_if_no_strategy_meets_the_goal(make_sweep: MakeSweep) -> None:
    tournament = run_tournament(make_sweep, (Goal(KNOWN["lag p99"], "<=", 0.1),))
    assert tournament.findings().document["default"] is None
    assert tournament.winner((10,)) is None
    assert {entry.missed for entry in tournament.entries} == {("lag p99",)}
    assert all(standing.excess == float("inf") for standing in tournament.standings())
    assert tournament.findings().sentences[1] == (
        "No strategy meets the goal in all 2 configurations. digests meets it in 0, "
        "and no strategy meets it in 2."
    )


def test_missing_value_misses_the_goal(make_sweep: MakeSweep) -> None:
    for name in ("dissemination to 100 %", "99 % hold it dead"):
        assert (
            run_tournament(make_sweep, (Goal(KNOWN[name], "<=", 1e9),))
            .findings()
            .document["default"]
            is None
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


def test_unfiltered_runs_are_not_ranked_but_give_the_bandwidth_saved_by_the_filter(
    make_sweep: MakeSweep,
) -> None:
    tournament = run_tournament(make_sweep, filter=["bounded", "none"])
    assert tournament.paths == [NODES]
    assert len(tournament.entries) == 6
    assert [entry.filter_saving for entry in tournament.entries] == [pytest.approx(5)] * 6
    assert tournament.findings().sections[1].rows[0][2:4] == ["wins", "5"]
    assert run_tournament(make_sweep).entries[0].filter_saving is None


def test_a_tournament_needs_two_strategies(make_sweep: MakeSweep) -> None:
    with (
        pytest.raises(SweepError, match="at least two strategies"),
        Store(make_sweep({STRATEGY: ["tree"], NODES: [10, 40]}, traffic), readonly=True) as store,
    ):
        rank_strategies(read_table(store), ())


def test_findings_name_the_goal_and_the_winner(make_sweep: MakeSweep) -> None:
    result = run_tournament(make_sweep).findings().sentences
    assert result[0] == "Goal: lag_p99 <= 3 s."
    assert result[1] == (
        "tree wins: it meets the goal in all 2 configurations with 1.41 times the winners' "
        "traffic (geometric mean)."
    )


def test_report_has_the_verdict_all_entries_and_the_plots(
    make_sweep: MakeSweep, tmp_path: Path
) -> None:
    tournament = run_tournament(make_sweep)
    with Store(tmp_path / "sweep.db", readonly=True) as store:
        write_sweep_report(
            store,
            tournament.table,
            tmp_path / "tournament.html",
            "python -m it",
            tournament.findings(),
            tournament_charts(tournament),
        )
    names = {
        f"{name}.{kind}"
        for name in ("headlines", "sweep", "frontier", "growth", "sweep-traffic_by_purpose")
        for kind in ("svg", "png")
    }
    assert {path.name for path in (tmp_path / "plots").iterdir()} == names
    html = unescape((tmp_path / "tournament.html").read_text("utf-8"))
    for part in (
        *tournament.findings().sentences,
        "2 of 2",
        "misses lag p99",
        "python -m it",
        "PrioMon tournament",
    ):
        assert part in html, part
    distinct = {path.read_bytes() for path in (tmp_path / "plots").glob("*.svg")}
    assert html.count("<figure ") == len(distinct) >= 4  # the overview may add nothing


def test_frontier_plot_has_a_panel_per_setting_with_the_reference_cost_and_the_goal(
    make_sweep: MakeSweep,
) -> None:
    panels = plot_frontier(run_tournament(make_sweep, **{LOSS: [0.0, 0.2]})).panels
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


def test_growth_plot_has_a_line_per_strategy_and_one_for_sending_every_update_once(
    make_sweep: MakeSweep,
) -> None:
    (panel,) = plot_growth(run_tournament(make_sweep)).panels
    drawn = {shape.label: np.unique(shape.y).tolist() for shape in panel.shapes if shape.label}
    assert drawn == {
        "digests": [100, 400],
        "tree": [200, 300],
        "old": [9e3, 4e4],
        "every update once": [50, 200],
    }


def test_panels_of_growth_plot_have_the_same_scale(make_sweep):
    def grow_faster_under_loss(strategy, nodes, seed, loss):
        return nodes ** (3 if loss else 1)

    axes = {STRATEGY: ["digests", "tree"], NODES: [10, 40], LOSS: [0.0, 0.2]}
    with Store(make_sweep(axes, grow_faster_under_loss), readonly=True) as store:
        first, second = plot_growth(rank_strategies(read_table(store), ())).panels
    assert (first.y.low, first.y.high, first.y.log) == (second.y.low, second.y.high, second.y.log)
    assert first.y.high > 40**3


def test_caption_of_growth_plot_names_a_single_seed_and_explains_the_marks(make_sweep):
    def fail_one(summary, strategy, nodes, seed):
        return "crashed" if (strategy, nodes, seed) == ("tree", 40, 2) else None

    def caption(seeds):
        axes = {STRATEGY: ["digests", "tree"], NODES: [10, 40]}
        with Store(make_sweep(axes, traffic, seeds=seeds, change=fail_one), readonly=True) as store:
            return plot_growth(rank_strategies(read_table(store), ())).caption

    assert caption(1).endswith(" · 1 seed")
    assert caption(3).endswith(" · k/n: only k of n runs have a value")


@pytest.mark.parametrize(
    ("path", "value", "unit", "words"),
    [
        (NODES, 1000, "", "1,000 nodes"),
        (LOSS, 0.2, "", "20% loss"),
        ("gossip.period", 0.5, "s", "period 0.5 s"),
        ("workload.kind", "trace", "", "workload trace"),
    ],
)
def test_format_setting_gives_readable_labels(
    path: str, value: Value, unit: str, words: str
) -> None:
    assert format_setting(path, value, unit) == words
