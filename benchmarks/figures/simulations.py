"""The parts that publish the results of shipped scenarios."""

from __future__ import annotations

from pathlib import Path

import priomon_sim as sim
from benchmarks.failures import detection
from benchmarks.figures.commands import simulate, sweep
from benchmarks.figures.pages import publish_picture
from benchmarks.tables import format_table
from priomon_results.formatting import format_percent
from priomon_results.store import Store
from priomon_results.sweep.table import SweepTable, format_level, read_table
from priomon_results.sweep.tournament import Tournament, rank_strategies
from priomon_sim.sweeps.plan import load_plan


def read_sweep(results: Path) -> SweepTable:
    """Return the table of the sweep in a folder."""
    with Store(results / f"{results.name}-sweep.db", readonly=True) as store:
        return read_table(store)


def priorities(folder: Path) -> str:
    """Return the latency of each priority on slow lines."""
    delivery = sim.run(folder / "scenarios/priorities.yaml", quiet=True).delivery
    rows = [
        (priority, f"{updates['p50']:.1f} s", format_percent(updates["rate"]))
        for priority, updates in delivery["by_priority"].items()
    ]
    in_time = f"Delivered within {delivery['deadline']:g} s"
    return format_table(("Priority", "Median latency", in_time), rows)


def period(folder: Path) -> str:
    """Draw what the gossip period saves and delays, and return the link to the picture."""
    publish_picture(sweep("period", folder) / "plots/sweep-period.svg", "period")
    return "![Traffic, reaction and detection times against the period](../pictures/period.svg)"


def tournament(folder: Path) -> str:
    """Draw the traffic of the strategies, and return their traffic and lag."""
    scenario, results = "scenarios/tournament.yaml", folder / "results/tournament"
    simulate(f"tournament {scenario} --set sweep.seeds=1 --on serial --quiet", folder)
    publish_picture(results / "plots/growth.png", "tournament-growth")
    goals = load_plan(folder / scenario, []).goals
    ranking = rank_strategies(read_sweep(results), goals)
    return f"Goal: {', '.join(map(str, goals))}.\n\n{_tabulate_configurations(ranking)}"


def _tabulate_configurations(ranking: Tournament) -> str:
    """Return a row for each configuration, with each strategy's traffic and lag."""
    strategies = [standing.strategy for standing in ranking.standings()]
    cells = {}
    for entry in ranking.entries:
        cell = f"{entry.figures['bytes per node']} ({entry.figures['lag p99']})"
        wins = entry is ranking.winner(entry.setting)
        cells[entry.setting, entry.strategy] = f"**{cell}**" if wins else cell
    rows = [
        (*map(format_level, setting), *(cells[setting, strategy] for strategy in strategies))
        for setting in ranking.settings
    ]
    legend = "Cells have B/s and (lag p99 in s). Bold marks the least traffic that meets the goal."
    return f"{legend}\n\n{format_table((*ranking.paths, *strategies), rows)}"


def detectors(folder: Path) -> None:
    """Draw the comparison of the failure detectors, without its largest cluster."""
    results = sweep(
        "detectors", folder, "--set sweep.either.1.grid.nodes=[100] --set sweep.seeds=2"
    )
    detection.detectors(results / "detectors-sweep.db")
