"""The verb `incidents`: how reliably a cluster tells people what happened to it."""

from __future__ import annotations

import json
import os

import click

from priomon_sim.cli.options import JSON_OPTION, parse_seed_range


@click.command()
@click.option(
    "--seeds",
    metavar="FIRST..LAST",
    default="1..10",
    show_default=True,
    help="Seeds of the runs. Each has about 30 incidents.",
)
@click.option("--jobs", type=click.IntRange(min=1), help="Processes. [default: one per core]")
@JSON_OPTION
@click.option("--quiet", is_flag=True, help="No progress.")
def incidents(seeds: str, jobs: int | None, as_json: bool, quiet: bool) -> None:
    """Find out how truthfully a cluster tells people what happens to it.

    Each run is a cluster whose nodes crash, are cut off from each other, restart for an upgrade,
    and die while they tell people. At last its power fails, and some nodes do not come back.
    """
    from priomon_results.stats.quantiles import percentiles
    from priomon_sim.invariants.alerting import (
        FALSE_DEATHS,
        FLAWS,
        LOSS,
        NODES,
        AlertingResult,
        run_chaos_test,
    )
    from priomon_sim.runner.pools import compute_all
    from priomon_sim.runner.progress import sweep_progress
    from priomon_sim.sweeps.run import RunCounts

    chosen, heard = parse_seed_range(seeds), AlertingResult()
    with sweep_progress("runs", quiet or as_json) as progress:
        for done, one in enumerate(
            compute_all(run_chaos_test, chosen, jobs or len(os.sched_getaffinity(0))), 1
        ):
            heard.add(one)
            progress(RunCounts(len(chosen), done))
    delays, direct, powerless = map(
        percentiles, (heard.delays, heard.first_try_delays, heard.outage_delays)
    )
    count = len(heard.delays) + len(heard.outage_delays)
    if as_json:
        answer = {
            "counts": {"incidents": count, **heard.counts},
            "delays": delays,
            "direct_delays": direct,
            "powerless_delays": powerless,
        }
        click.echo(
            json.dumps(
                answer
                | {
                    "longest_fine_seconds": heard.max_false_ok_seconds,
                    "findings": sorted(heard.findings),
                }
            )
        )
        return
    for finding in sorted(heard.findings):
        click.echo(finding)
    click.echo(
        f"{count:,} incidents in {len(chosen):,} clusters of {NODES} nodes that lose "
        f"{LOSS * 100:g} % of their datagrams"
    )
    told = {
        "people heard after": delays,
        "where no message failed": direct,
        "of who did not come back with the power": powerless,
    }
    for what, found in [each for each in told.items() if each[1]["max"] is not None]:
        click.echo(
            f"{what}: median {found['p50']:.1f} s, 99 % {found['p99']:.1f} s, "
            f"longest {found['max']:.1f} s"
        )
    for flaw, meaning in FLAWS.items():
        click.echo(f"{meaning}: {heard.counts[flaw]}, ends {heard.counts[f'end {flaw}']}")
    click.echo(
        "a page showed all as fine while a node was missing: "
        f"for at most {heard.max_false_ok_seconds:.1f} s"
    )
    click.echo(f"held dead though nothing was wrong: {heard.counts[FALSE_DEATHS]}")
