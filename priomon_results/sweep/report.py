"""The report of a sweep as a single HTML file: what it came to in words, the pictures, tables, and
how to repeat it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import yaml
from jinja2 import Environment, PackageLoader, StrictUndefined

from priomon_results.files import replace_file
from priomon_results.formatting import NO_FINDINGS, PLACEHOLDER, Findings, Section, format_count
from priomon_results.plots.chart import Chart
from priomon_results.plots.render import render_svg, save_chart
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_overview
from priomon_results.sweep.store import planned_points
from priomon_results.sweep.table import (
    MAIN_MEASURES,
    Sensitivity,
    SweepTable,
    point_section,
    sensitivities,
)

MAX_TABLE_POINTS = 200  # in the table; the store has all
SENSITIVITY_NOTE = """Share of a measure's variation between points that a setting explains on its own, and in brackets the rank correlation: + rises
with it, - falls. What is missing to 100 % is due to settings together, or to chance."""


def write_sweep_report(
    store: Store,
    table: SweepTable,
    path: Path,
    command: str,
    findings: Findings = NO_FINDINGS,
    charts: Mapping[str, Chart] | None = None,
) -> None:
    """Write the report of a sweep to `path`, which is replaced whole or not at all, and its
    pictures into the folder `plots` beside it.

    `findings` and `charts` are what there is to tell of this sweep beside what is told of every
    one. Raises `StoreError` and `OutputError`.
    """
    environment = Environment(
        loader=PackageLoader("priomon_results"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
    )
    failed = planned_points(store, table.sweep.id, ["failed"])
    failures = [
        (", ".join(f"{name}={value}" for name, value in one.axes.items()), str(one.seed), one.error)
        for one in failed
    ]
    found = sensitivities(table)
    pending = len(planned_points(store, table.sweep.id, ["pending"]))
    charts = {"sweep": plot_overview(table), **(charts or {})}
    (path.parent / "plots").mkdir(exist_ok=True)
    for name, chart in charts.items():
        save_chart(chart, path.parent / "plots" / name)
    html = environment.get_template("sweep.html").render(
        kind=path.stem,
        sweep=table.sweep,
        sentences=[*findings.sentences, *_sentences(table, found, pending, len(failures))],
        pictures=[render_svg(chart) for chart in charts.values()],
        sections=[
            *findings.sections,
            _weight_section(table, found),
            point_section(table, MAX_TABLE_POINTS),
            Section("Failures", ("point", "seed", "error"), failures),
        ],
        parameters=yaml.safe_dump(
            dict(table.sweep.parameters), sort_keys=False, allow_unicode=True
        ),
        command=command,
    )
    replace_file(path, html.encode())


def _sentences(
    table: SweepTable, found: Sequence[Sensitivity], pending: int, failed: int
) -> list[str]:
    """The sweep in plain words."""
    rows = [row for row in table.rows if not row.is_baseline]
    result = [
        (
            f"{format_count(len({row.point for row in rows}), 'point')}, "
            f"each with {format_count(table.seeds, 'seed')}."
        )
    ]
    if pending:
        result.append(
            f"{format_count(pending, 'run')} still to do: the same command goes on from there."
        )
    if failed:
        result.append(f"{format_count(failed, 'run')} failed; the reasons are below.")
    heaviest = {weight.measure: weight for weight in reversed(found)}  # the first of each measure
    for measure in MAIN_MEASURES:
        if measure in heaviest and heaviest[measure].share >= 0.5:
            result.append(
                f"{heaviest[measure].share * 100:.0f} % of the variation of {measure} is due to "
                f"{heaviest[measure].path}."
            )
    return result


def _weight_section(table: SweepTable, found: Sequence[Sensitivity]) -> Section:
    """A line per measure with a cell per setting."""
    cells = {(weight.measure, weight.path): str(weight) for weight in found}
    paths = table.dimensions()
    rows = [
        [measure, *(cells.get((measure, path), PLACEHOLDER) for path in paths)]
        for measure in dict.fromkeys(one.measure for one in found)
    ]
    return Section("What decides what", ["measure", *paths], rows, SENSITIVITY_NOTE)
