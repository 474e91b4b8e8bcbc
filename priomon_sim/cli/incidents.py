"""The subcommand `incidents`, which simulates the alerts of a scenario or of a chaos test."""

import json
from collections.abc import Sequence
from pathlib import Path

import click

from priomon_sim.cli.compile import compile_if_quicker
from priomon_sim.cli.options import (
    JOBS_OPTION,
    JSON_OPTION,
    NO_PROGRESS_OPTION,
    SET_OPTION,
    compute_with_progress,
    parse_overrides,
    parse_seed_range,
)
from priomon_sim.cli.restart import fix_string_hashes
from priomon_sim.shipped import locate_scenario
lazy from priomon_results.stats.quantiles import percentiles
lazy from priomon_sim.alerts.recipients import FALSE_DEATHS, FLAWS, AlertingResult
lazy from priomon_sim.alerts.report import simulate_alerts
lazy from priomon_sim.cli.alert_report import print_report
lazy from priomon_sim.host.progress import print_notes
lazy from priomon_sim.invariants.alerting import LOSS, NODES, run_chaos_test
lazy from priomon_sim.scenario.document import load

CHAOS_SEEDS = "1..10"


@click.command()
@click.argument(
    "scenario",
    required=False,
    type=click.Path(path_type=Path),
    callback=lambda _, __, path: path and locate_scenario(path),
)
@SET_OPTION
@click.option(
    "--seeds",
    metavar="FIRST..LAST",
    help=f"Seeds to run. [default: the scenario's seed, or {CHAOS_SEEDS} without a scenario]",
)
@JOBS_OPTION
@JSON_OPTION
@NO_PROGRESS_OPTION
def incidents(
    seeds: str | None,
    jobs: int | None,
    as_json: bool,
    quiet: bool,
    scenario: Path | None = None,
    overrides: tuple[str, ...] = (),
) -> None:
    """Measure how reliably notifications are sent during faults.

    With SCENARIO, its nodes run the agents' alerting during its own faults and alarms. The command
    lists each message, the false alerts and duplicates, the outages that nobody reported, and each
    group's bytes of shared state. Nothing is stored.

    Without one, each run has about 30 incidents: crashes, partitions, upgrades and a power failure.

    \b
    python -m priomon_sim incidents scenarios/fleet.yaml
    python -m priomon_sim incidents --seeds 1..3
    """
    if scenario is None:
        if overrides:
            raise click.UsageError("--set changes a scenario; name one, or leave out --set")
        _run_chaos_test(CHAOS_SEEDS if seeds is None else seeds, jobs, as_json, quiet)
        return
    fix_string_hashes(scenario, overrides)
    chosen: Sequence[int | None] = [None] if seeds is None else parse_seed_range(seeds)
    scenarios = [load(scenario, parse_overrides(overrides, seed)) for seed in chosen]
    compile_if_quicker(scenarios[0])
    reports = [*compute_with_progress(simulate_alerts, scenarios, jobs, quiet or as_json)]
    reports.sort(key=lambda report: report.seed)
    if as_json:
        click.echo(json.dumps({"runs": [report.to_dict() for report in reports]}))
        return
    print_notes(reports[0].notes, False)
    for report in reports:
        print_report(scenarios[0].name, report)


def _run_chaos_test(seeds: str, jobs: int | None, as_json: bool, quiet: bool) -> None:
    seed_range = parse_seed_range(seeds)
    total = AlertingResult()
    for result in compute_with_progress(run_chaos_test, seed_range, jobs, quiet or as_json):
        total.add(result)
    if as_json:
        _print_json(total)
    else:
        _print_text(total, len(seed_range))


def _count_incidents(result: AlertingResult) -> int:
    return len(result.delays) + len(result.outage_delays)


def _print_json(result: AlertingResult) -> None:
    document = {
        "counts": {"incidents": _count_incidents(result), **result.counts},
        "delays": percentiles(result.delays),
        "direct_delays": percentiles(result.first_try_delays),
        "powerless_delays": percentiles(result.outage_delays),
        "longest_fine_seconds": result.max_false_ok_seconds,
        "findings": sorted(result.findings),
    }
    click.echo(json.dumps(document))


def _print_text(result: AlertingResult, runs: int) -> None:
    for finding in sorted(result.findings):
        click.echo(finding)
    click.echo(
        f"{_count_incidents(result):,} incidents in {runs:,} clusters of {NODES} nodes with "
        f"{LOSS * 100:g}% packet loss"
    )
    delays_by_label = {
        "notification delay": result.delays,
        "delay if the first attempt to send succeeded": result.first_try_delays,
        "delay for nodes lost in the power failure": result.outage_delays,
    }
    for label, delays in delays_by_label.items():
        stats = percentiles(delays)
        if stats["max"] is not None:
            click.echo(
                f"{label}: median {stats['p50']:.1f} s, p99 {stats['p99']:.1f} s, "
                f"max {stats['max']:.1f} s"
            )
    for flaw, label in FLAWS.items():
        click.echo(
            f"{label}: {result.counts[flaw]} alerts, {result.counts[f'end {flaw}']} resolutions"
        )
    click.echo(
        "longest time that a dashboard showed no problem while a node was down: "
        f"{result.max_false_ok_seconds:.1f} s"
    )
    click.echo(f"healthy nodes declared dead: {result.counts[FALSE_DEATHS]}")
