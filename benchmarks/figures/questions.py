"""The parts that draw the answers to a reader's first questions, and return their numbers."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from benchmarks.figures.commands import sweep
from benchmarks.figures.pages import publish_picture
from benchmarks.figures.simulations import read_sweep
from benchmarks.tables import format_table
from priomon_results.formatting import format_factor, format_percent
from priomon_results.sweep.table import PointRows, SweepTable


def convergence(folder: Path) -> str:
    """Draw the convergence time by the size of the cluster."""
    results = sweep("convergence", folder)
    publish_picture(results / "plots/sweep-convergence.svg", "convergence")
    table = read_sweep(results)
    return _tabulate(table, "description", lambda point: str(point["convergence time"]))


def query_success(folder: Path) -> None:
    """Draw the success of queries by the share of crashed nodes."""
    publish_picture(sweep("queries", folder) / "plots/sweep-success.svg", "query-success")


def filter_factor(folder: Path) -> str:
    """Draw the filter's own factor by nodes and metrics."""

    def describe(point: PointRows) -> str:
        factor, accuracy = (point[name].median for name in ("saving", "accuracy"))
        return f"{format_factor(factor)} ({format_percent(accuracy / 100)})"

    results = sweep("filter-factor", folder)
    publish_picture(results / "plots/sweep-factor.svg", "filter-factor")
    return _tabulate(read_sweep(results), "description", describe)


def _tabulate(table: SweepTable, by: str, describe: Callable[[PointRows], str]) -> str:
    """Return a table with a column for each number of nodes, and a row for each value of `by`."""
    cells = {}
    for point in table.points():
        if not (row := point["bytes per node"]).is_baseline:
            cells[row.axes[by], row.axes["nodes"]] = describe(point)
    sizes = table.levels("nodes")
    rows = [
        (table.legend(by, level), *(cells[level, nodes] for nodes in sizes))
        for level in table.levels(by)
    ]
    return format_table(("", *(f"{nodes:,} nodes" for nodes in sizes)), rows)
