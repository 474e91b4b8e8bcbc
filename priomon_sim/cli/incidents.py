"""The subcommand `incidents`, a chaos test of alert notifications."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import click

from priomon_sim.cli.options import (
    JOBS_OPTION,
    JSON_OPTION,
    NO_PROGRESS_OPTION,
    count_workers,
    parse_seed_range,
)

if TYPE_CHECKING:
    from priomon_sim.invariants.alerting import AlertingResult


@click.command()
@click.option(
    "--seeds",
    metavar="FIRST..LAST",
    default="1..10",
    show_default=True,
    help="Seeds to run. Each run has about 30 incidents.",
)
@JOBS_OPTION
@JSON_OPTION
@NO_PROGRESS_OPTION
def incidents(seeds: str, jobs: int | None, as_json: bool, quiet: bool) -> None:
    """Measure how reliably notifications are sent during faults.

    Each run simulates a cluster in which nodes crash, are partitioned, restart for an upgrade, and
    die while sending a notification. It ends with a power failure, after which some nodes do not
    come back.
    """
    from priomon_sim.invariants.alerting import AlertingResult, run_chaos_test
    from priomon_sim.runner.pools import compute_all
    from priomon_sim.runner.progress import RunCounts, sweep_progress

    seed_range = parse_seed_range(seeds)
    total = AlertingResult()
    with sweep_progress("runs", quiet or as_json) as progress:
        results = compute_all(run_chaos_test, seed_range, count_workers("processes", jobs))
        for done, result in enumerate(results, 1):
            total.add(result)
            progress(RunCounts(len(seed_range), done))
    if as_json:
        _print_json(total)
    else:
        _print_text(total, len(seed_range))


def _count_incidents(result: AlertingResult) -> int:
    return len(result.delays) + len(result.outage_delays)


def _print_json(result: AlertingResult) -> None:
    from priomon_results.stats.quantiles import percentiles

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
    from priomon_results.stats.quantiles import percentiles
    from priomon_sim.invariants.alerting import FALSE_DEATHS, FLAWS, LOSS, NODES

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
