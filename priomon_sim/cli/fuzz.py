"""The verbs of the checkers: `check` examines a scenario, `fuzz` the random scenarios of many
seeds.
"""

from __future__ import annotations

import json
import os
import time
from pathlib import Path
from typing import Any

import click

from priomon_sim.cli.options import (
    JSON_OPTION,
    SCENARIO_ARGUMENT,
    SET_OPTION,
    make_folder,
    parse_overrides,
    parse_seed_range,
)

EXIT_VIOLATION = 1  # exit code


@click.command()
@SCENARIO_ARGUMENT
@SET_OPTION
@JSON_OPTION
@click.pass_context
def check(
    context: click.Context, scenario: Path, overrides: tuple[str, ...], as_json: bool
) -> None:
    """Run SCENARIO while checkers look for what must never happen; store nothing.

    The run ends early if the cluster has converged after its last fault and stayed so for a while.
    Convergence is not checked if the scenario ends amid faults or soon after.

    Exit codes: 0 all is well, 1 a checker objects, 2 usage or a bad scenario.
    """
    from priomon_sim.invariants.check import check_scenario
    from priomon_sim.scenario.document import load

    examination = check_scenario(load(scenario, parse_overrides(overrides)))
    if as_json:
        click.echo(json.dumps(examination.to_dict()))
    else:
        click.echo(f"{scenario}: {examination}")
    if examination.finding is not None:
        context.exit(EXIT_VIOLATION)


@click.command()
@click.option(
    "--seeds",
    metavar="FIRST..LAST",
    default="1..100",
    show_default=True,
    help="Seeds of the scenarios, such as 1..1000.",
)
@click.option("--jobs", type=click.IntRange(min=1), help="Processes. [default: one per core]")
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    default=Path("results/fuzz"),
    show_default=True,
    help="Folder for what fails.",
)
@JSON_OPTION
@click.option("--quiet", is_flag=True, help="No progress.")
@click.pass_context
def fuzz(
    context: click.Context, seeds: str, jobs: int | None, output: Path, as_json: bool, quiet: bool
) -> None:
    """Examine random scenarios, one per seed: random graphs, networks, settings and faults, a phase
    of chaos, then calm.

    For each failure it prints the seed and what was found, and writes a small scenario that fails
    alike, for `check`.

    \b
    python -m priomon_sim fuzz --seeds 1..1000
    python -m priomon_sim check results/fuzz/seed-17.yaml

    Exit codes: 0 all is well, 1 a checker objects, 2 usage, 130 interrupted.
    """
    from priomon_results.stats.quantiles import finite_or_none, median
    from priomon_sim.invariants.fuzz import fuzz as examine_all
    from priomon_sim.runner.experiment import write_settings
    from priomon_sim.runner.progress import sweep_progress
    from priomon_sim.sweeps.run import RunCounts

    chosen = parse_seed_range(seeds)
    began = time.perf_counter()
    failures: list[dict[str, Any]] = []
    took: list[float] = []
    messages = 0
    with sweep_progress("seeds", quiet or as_json) as progress:
        for done, outcome in enumerate(
            examine_all(chosen, jobs or len(os.sched_getaffinity(0))), 1
        ):
            messages += outcome.result.messages
            if outcome.result.converged_after is not None:
                took.append(outcome.result.converged_after)
            if outcome.smallest is not None:
                found, (scenario, smallest) = outcome.result.finding, outcome.smallest
                make_folder(output)
                path = output / f"seed-{outcome.seed}.yaml"
                write_settings(
                    scenario, path, [f"python -m priomon_sim check {path.name}", str(smallest)]
                )
                failures.append(
                    {
                        "seed": outcome.seed,
                        **outcome.result.to_dict()["finding"],
                        "scenario": str(path),
                    }
                )
                if not as_json:
                    click.echo(f"seed {outcome.seed}: {found}\n  smallest: {smallest}\n  {path}")
            progress(RunCounts(len(chosen), done, len(failures)))
    seconds = time.perf_counter() - began
    if as_json:
        figures = {"median_s": finite_or_none(median(took)), "most_s": max(took, default=None)}
        click.echo(
            json.dumps(
                {
                    "seeds": len(chosen),
                    "failures": failures,
                    "messages": messages,
                    "converged_after": figures,
                    "wall_seconds": seconds,
                }
            )
        )
    else:
        click.echo(
            f"{len(chosen):,} seeds in {seconds:.0f} s, {messages:,} messages: "
            f"{len(failures) or 'none'} failed"
        )
        if took:
            click.echo(
                f"converged after the last fault: median {median(took):.1f} s, "
                f"most {max(took):.1f} s"
            )
    if failures:
        context.exit(EXIT_VIOLATION)
