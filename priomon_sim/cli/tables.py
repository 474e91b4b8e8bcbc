"""Tables on the screen."""

from __future__ import annotations

import json
from collections.abc import Sequence
from textwrap import wrap
from typing import Any

import click
from rich import box
from rich.console import Console
from rich.markup import escape
from rich.table import Table

from priomon_results import overview
from priomon_results.compare import differing_settings
from priomon_results.formatting import PLACEHOLDER, Findings, Section, format_less_or_more
from priomon_results.measure.catalog import describe_warmup, reported_entries
from priomon_results.measure.saving import with_saving_runs
from priomon_results.schema import Run
from priomon_results.store import Store

DEFAULT_WIDTH = 120  # characters, where no terminal says how many it has


def print_overview(summaries: Sequence[dict[str, Any]]) -> None:
    """Print the short summary of a run that was just stored.

    For several seeds, add the medians of the main measures.
    """
    from priomon_results.report import seeds_section

    with Store(summaries[-1]["database"], readonly=True) as store:
        run = with_saving_runs(store.run(), store)
    console = _console()
    for line in wrap(" ".join(overview.sentences(run)), console.width):
        click.echo(line)
    table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    table.add_column(escape(run.scenario), no_wrap=True)
    table.add_column(f"seed {run.seed}", justify="right", style="bold", no_wrap=True)
    table.add_column("meaning")
    for row in overview.overview_rows(run):
        table.add_row(*map(escape, row))
    console.print(table)
    if len(summaries) > 1:
        print_section(seeds_section(summaries, "All seeds", details=False))
    for note in overview.overview_footnotes(run):
        click.echo(note)
    click.echo("Add --details for all measures.")
    _print_notes(summaries)


def print_details(summaries: Sequence[dict[str, Any]]) -> None:
    """Print all measures of a run, or of the runs of several seeds."""
    from priomon_results.report import seeds_section

    first = summaries[0]
    title = (
        f"{first['scenario']}: {first['nodes']:,} nodes, {first['virtual_seconds']:g} s, "
        f"{first['strategy']}"
    )
    print_section(seeds_section(summaries, title) if len(summaries) > 1 else _of_run(title, first))
    for told in dict.fromkeys(
        describe_warmup(summary) for summary in summaries if summary["settled"] is False
    ):
        click.echo(told)
    _print_notes(summaries)


def _print_notes(summaries: Sequence[dict[str, Any]]) -> None:
    for note in dict.fromkeys(note for summary in summaries for note in summary["notes"]):
        click.echo(f"note: {note}")


def _of_run(title: str, summary: dict[str, Any]) -> Section:
    """The measures of the report, then what the filter did and what it cost."""
    rows = [[line.name, line.format(summary)] for line in reported_entries([summary])]
    for metric in summary["published"]:
        rows.append([f"{metric}: published", _published(summary, metric)])
        rows.append([f"{metric}: error in bounds (p50, p99)", _error(summary, metric)])
    if baseline := summary["saving_vs_baseline"]:
        rows.append(
            [f"bytes against {baseline['scenario']}", format_less_or_more(baseline["bytes_ratio"])]
        )
    rows.append(["wall time", f"{summary['wall_seconds']:.3g} s for {summary['events']:,} events"])
    return Section(title, ["measure", f"seed {summary['seed']}"], rows)


def print_runs(runs: Sequence[Run]) -> None:
    """Print the runs of a store, one per line, with the settings in which they differ."""
    headings = (
        "run",
        "scenario",
        "settings",
        "seed",
        "strategy",
        "nodes",
        "status",
        "started",
        "code",
    )
    rows = [
        (
            run.id,
            run.scenario,
            apart,
            run.seed,
            run.strategy,
            run.nodes,
            run.status,
            run.started.partition("+")[0],
            run.code_version,
        )
        for run, apart in zip(runs, differing_settings(runs), strict=True)
    ]
    print_section(
        Section("", headings, [[*map(str, row)] for row in rows], text_columns=len(headings))
    )


def print_findings(findings: Findings, as_json: bool = False) -> None:
    """Print findings: tables and sentences, or one JSON document."""
    if as_json:
        click.echo(json.dumps(findings.document, allow_nan=False))
        return
    for section in findings.sections:
        print_section(section)
    for sentence in findings.sentences:
        click.echo(sentence)


def print_section(section: Section) -> None:
    """Print a section of a report, without columns that say nothing; nothing if it is empty."""
    if not section.rows:
        return
    table = Table(title=escape(section.title), title_justify="left")
    told = [
        index
        for index in range(len(section.headings))
        if any(row[index] not in ("", PLACEHOLDER) for row in section.rows)
    ]
    told = told[: section.terminal_columns]
    for index in told:
        name = escape(section.headings[index])
        table.add_column(
            name,
            justify="left" if index < section.text_columns else "right",
            no_wrap=index == 0,
            overflow="fold",
        )
    for row in section.rows:
        table.add_row(*(escape(row[index]) for index in told))
    _console().print(table)


def _console() -> Console:
    return Console(width=None if Console().is_terminal else DEFAULT_WIDTH)


def _published(summary: dict[str, Any], metric: str) -> str:
    published, filtered = summary["published"][metric], summary["filtered"][metric]
    return (
        f"{published:,} of {published + filtered:,} ({published / (published + filtered or 1):.1%})"
    )


def _error(summary: dict[str, Any], metric: str) -> str:
    errors = summary["error_in_bounds"][metric]
    settled = summary["settled_error_in_bounds"][metric]["max"]
    if errors["p50"] is None:
        return "none known"
    return f"{errors['p50']:.2g}, {errors['p99']:.2g}" + (
        "" if settled is None else f"; at most {settled:.6g} where nothing is missed"
    )
