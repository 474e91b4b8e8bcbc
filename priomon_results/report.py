"""A report of one run as a single HTML file: what happened in words, the measures with their
meaning, the plots, how to repeat it.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml
from jinja2 import Environment, PackageLoader, StrictUndefined

from priomon_results.files import replace_file
from priomon_results.formatting import (
    PLACEHOLDER,
    Section,
    format_bytes,
    format_estimate,
    format_number,
    format_percent,
    format_quantiles,
    format_seconds,
)
from priomon_results.measure.catalog import (
    PRIORITIES,
    Measure,
    Summary,
    custom_entries,
    measures_in,
    metric_measures,
    reported_entries,
)
from priomon_results.measure.saving import run_saving_findings, with_saving_runs
from priomon_results.overview import overview_footnotes, overview_rows
from priomon_results.overview import sentences as sentences
from priomon_results.plots.groups import describe_runs, metric_unit
from priomon_results.plots.run import PLOTS
from priomon_results.schema import Run
from priomon_results.stats.quantiles import interval_name, median, median_interval
from priomon_results.store import Store
from priomon_results.sweep.table import with_unit

MAIN_PLOTS = ("convergence", "delivery", "saving", "priorities")  # shown right below the summary
MAIN_MEASURES = (
    "convergence time",
    "delivery rate",
    "lag p99",
    "bytes per node",
    "within bound",
    "alarms in time",
    "99 % hold it dead",
)
MAX_SEED_COLUMNS = 6  # with a column each; --json has all


def write_report(
    store: Store,
    runs: Sequence[int],
    path: Path,
    *,
    pictures: Sequence[Path],
    command: str,
    film: Path | None = None,
) -> None:
    """Write the report of the last of `runs` to `path`, which is replaced whole or not at all.

    `pictures` are the files of `draw_all` for the same runs; `command` repeats the run; `film` is
    the page beside the report that plays the run. Raises `StoreError` when a run is missing and
    `OutputError` when `path` cannot be written.
    """
    stored = [store.run(number) for number in runs]
    run = with_saving_runs(stored[-1], store)
    plots = _plots(pictures)
    summaries = [
        one.summary for one in stored if one.summary and one.scenario_hash == run.scenario_hash
    ]
    environment = Environment(
        loader=PackageLoader("priomon_results"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
    )
    html = environment.get_template("report.html").render(
        run=run,
        summary=run.summary,
        sentences=sentences(run),
        overview=overview_rows(run),
        footnotes=overview_footnotes(run),
        seeds=seeds_section(summaries) if len(summaries) > 1 else None,
        measures=[
            (line.name, line.meaning, line.format(run.summary))
            for line in reported_entries([run.summary])
        ]
        if run.summary
        else [],
        metrics=_metrics(run),
        sections=saving.sections if (saving := run_saving_findings(run, store)) else [],
        baseline=_baseline(run.summary),
        main_plots=[plot for plot in plots if plot["name"] in MAIN_PLOTS],
        other_plots=[plot for plot in plots if plot["name"] not in MAIN_PLOTS],
        caption=describe_runs(stored),
        parameters=yaml.safe_dump(dict(run.parameters), sort_keys=False, allow_unicode=True),
        machine=run.machine,
        command=command,
        film=film and film.name,
    )
    replace_file(path, html.encode())


def seeds_section(
    summaries: Sequence[Summary], title: str = "Over the seeds", details: bool = True
) -> Section:
    """The median of every measure over runs that differ in the seed alone, its interval, and each
    run if they are few.

    Without `details`, only the main measures are included.
    """
    each = summaries if len(summaries) <= MAX_SEED_COLUMNS else []
    found = [
        *measures_in(reported_entries(summaries)),
        *(measure for metric in summaries[0]["published"] for measure in metric_measures(metric)),
    ]
    if not details:
        main = {*MAIN_MEASURES, *(f"{priority} latency p50" for priority in PRIORITIES)}
        main |= {measure.name for measure in measures_in(custom_entries(summaries))}
        found = [
            measure
            for measure in found
            if measure.name in main
            and any(measure.read(summary) is not None for summary in summaries)
        ]
    if baseline := summaries[0]["saving_vs_baseline"]:
        found.append(
            Measure(
                f"bytes of {baseline['scenario']}",
                "times",
                lambda summary: summary["saving_vs_baseline"]["bytes_ratio"],
            )
        )
    table = []
    for measure in found:
        values = [measure.read(summary) for summary in summaries]
        singles = (
            "never" if value is None else format_number(value) for value in values[: len(each)]
        )
        table.append(
            [
                with_unit(measure.name, measure.unit),
                format_estimate(median(values), median_interval(values)),
                *singles,
            ]
        )
    heading = f"median of {len(summaries)} seeds\n[{interval_name(len(summaries))}]"
    return Section(
        title, ["measure", heading, *(f"seed\n{summary['seed']}" for summary in each)], table
    )


def _exactly(value: float | None) -> str:
    """To six digits, for 0.9999 is within a bound and 1 is not."""
    return PLACEHOLDER if value is None else f"{value:.6g}"


def _metrics(run: Run) -> list[dict[str, str]]:
    """One line per metric: what was published, and how far held values were from the truth."""
    lines = []
    for name, published in run.summary.get("published", {}).items():
        total = published + run.summary["filtered"][name]
        lines.append(
            {
                "name": name,
                "published": f"{published:,} of {total:,}",
                "share": format_percent(published / total) if total else PLACEHOLDER,
                "within": format_percent(
                    (run.summary.get("within_bound") or {}).get("by_metric", {}).get(name)
                ),
                "error": (
                    f"{format_quantiles(run.summary['error'].get(name), format_number)} "
                    f"{metric_unit(run, name)}"
                ),
                "bounds": format_quantiles(run.summary["error_in_bounds"].get(name), format_number),
                "settled": _exactly(run.summary["settled_error_in_bounds"][name]["max"]),
            }
        )
    return lines


def _baseline(summary: Summary) -> dict[str, Any] | None:
    """The comparison with the baseline: its name and lines of (measure, this run, baseline)."""
    baseline = summary.get("saving_vs_baseline")
    if not baseline:
        return None
    traffic, ratio = summary["bytes_per_node_per_second"], baseline["bytes_ratio"]
    lines = [
        (
            "Traffic per node",
            f"{format_bytes(traffic)}/s",
            f"{format_bytes(traffic * ratio)}/s ({format_number(ratio)} times this run)",
        ),
        (
            "Lag",
            format_quantiles(summary["lag_seconds"], format_seconds),
            format_quantiles(baseline["lag_seconds"], format_seconds),
        ),
    ]
    for name, values in summary["error_in_bounds"].items():
        lines.append(
            (
                f"Error of {name}, in bounds",
                format_quantiles(values, format_number),
                format_quantiles(baseline["error_in_bounds"].get(name), format_number),
            )
        )
    return {"scenario": baseline["scenario"], "lines": lines}


def _plots(pictures: Sequence[Path]) -> list[dict[str, str]]:
    """The drawing and the text of every plot that was drawn."""
    drawn = {path.stem: path for path in pictures if path.suffix == ".svg"}
    return [
        {"name": plot.name, "svg": drawn[plot.name].read_text("utf-8"), "text": plot.text}
        for plot in PLOTS
        if plot.name in drawn
    ]
