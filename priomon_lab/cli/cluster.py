"""Implements the `cluster` command, which compares local agents with their simulation."""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING

import click

from priomon_core.errors import PriomonError

if TYPE_CHECKING:
    from priomon_sim.scenario.document import Scenario

EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INTERRUPTED = 1, 3, 130


@click.command(
    epilog="""\b
Examples:
  python -m priomon_lab cluster scenarios/live10.yaml
  python -m priomon_lab cluster scenarios/live10.yaml --seeds 1..5 --set network.loss=20%"""
)
@click.argument("scenario", type=click.Path(path_type=Path))
@click.option(
    "--set",
    "overrides",
    multiple=True,
    metavar="PATH=VALUE",
    help="Override a setting, such as nodes=20. May be repeated.",
)
@click.option(
    "--seeds", metavar="FIRST..LAST", help="Run once for each seed of a range, such as 1..5."
)
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Output directory. [default: results/NAME]",
)
@click.option(
    "--json", "as_json", is_flag=True, help="Print one JSON document on stdout instead of tables."
)
@click.option("--quiet", is_flag=True, help="Print only errors.")
@click.pass_context
def cluster(
    context: click.Context,
    scenario: Path,
    overrides: tuple[str, ...],
    seeds: str | None,
    output: Path | None,
    as_json: bool,
    quiet: bool,
) -> None:
    """Compare SCENARIO on real agents with its simulation.

    Each node is an agent process on the loopback interface. It samples the scenario's workload, or
    this machine if the scenario has no workload. The scenario's latency and loss are applied to its
    datagrams. Requires the `sim` extra.

    After the run, the agents' traces are checked against the same invariants as in `python -m
    priomon_sim check`.

    Exit codes: 0 success; 1 a measure is outside its tolerance, an invariant is violated or the run
    failed; 2 usage error or invalid scenario; 3 a measure is outside its tolerance but the host was
    overloaded; 130 interrupted.
    """
    try:
        from priomon_sim.cli.main import EXIT_CODES, load_scenarios
    except ImportError as error:
        raise click.ClickException(
            f"{error}; install the simulator from a clone of PrioMon: pip install '.[sim]'"
        ) from None
    try:
        scenarios = load_scenarios(scenario, overrides, seeds)

        from priomon_lab.orchestrator.validation import expand_seeds

        exit_code = _run(scenarios if seeds else expand_seeds(scenarios[0]), output, as_json, quiet)
    except PriomonError as error:
        click.echo(f"error: {error}" if "\n" not in str(error) else str(error), err=True)
        context.exit(EXIT_CODES.get(type(error).__name__, EXIT_FAILED))
    except KeyboardInterrupt:
        click.echo("interrupted; all agents were stopped", err=True)
        context.exit(EXIT_INTERRUPTED)
    context.exit(exit_code)


def _run(scenarios: Sequence[Scenario], output: Path | None, as_json: bool, quiet: bool) -> int:
    """Run the scenarios live and simulated, print how they compare, and return the exit code."""
    from priomon_lab.orchestrator.fleet import check_size, start_agents
    from priomon_lab.orchestrator.live import check_live_scenario
    from priomon_lab.orchestrator.validation import validate
    from priomon_sim.cli.options import make_folder
    from priomon_sim.cli.tables import print_findings
    from priomon_sim.runner.progress import run_progress

    check_size(scenarios[0])  # the other scenarios differ only in their seed
    check_live_scenario(scenarios[0])
    folder = output or Path("results") / scenarios[0].name
    make_folder(folder)
    command = ["python", "-m", "priomon_lab", *sys.argv[1:]]
    pairs, comparison = validate(
        scenarios,
        start_agents,
        folder,
        lambda current, mode: run_progress(current, quiet, mode),
        Event(),
        command,
    )
    check_results = [live["examination"] for live, _ in pairs]
    report = folder / "report.html"
    if as_json:
        runs = [{"live": live, "simulated": simulated} for live, simulated in pairs]
        click.echo(
            json.dumps(
                {"runs": runs, "comparison": comparison.findings().document, "report": str(report)},
                allow_nan=False,
            )
        )
    elif not quiet:
        print_findings(comparison.findings())
        for scenario, result in zip(scenarios, check_results, strict=True):
            click.echo(f"checkers, seed {scenario.seed}: {result['verdict']}")
        click.echo(f"report: {report}")
    if any(result["finding"] is not None for result in check_results):
        return EXIT_FAILED
    if comparison.inside:
        return 0
    return EXIT_INCONCLUSIVE if comparison.inconclusive else EXIT_FAILED
