"""The parts that compare real nodes with their simulation. They publish any verdict."""

from __future__ import annotations

import json
from pathlib import Path

from benchmarks.figures.commands import VERDICTS, run_python
from benchmarks.figures.pages import publish_picture
from benchmarks.tables import format_table
from priomon_results.comparison.runs import compare_stores

SLOW_CLOCK = "--slowdown 30"  # for two cores
SEEDS = "--seeds 601..603"  # do not tune the protocol or the model on these
HEADINGS = ("Measure", "Simulated", "Live", "Difference")  # the verdict names any that is outside


def compare(name: str, options: str, folder: Path) -> str:
    """Run a scenario live and simulated, and return the command, its table and its verdict."""
    command = f"-m priomon_lab cluster scenarios/{name}.yaml {options}".strip()
    output = json.loads(run_python(f"{command} --json -o .", folder, VERDICTS))
    comparison = compare_stores(
        folder / f"{name}.db", None, (), folder / "compare", "--strict" in options
    )
    verdict = f"Result: {comparison.verdict}. {comparison.network}"
    for run in output["runs"]:
        examination = run["live"].get("examination")
        if examination and examination["finding"]:
            verdict += f" Checkers, seed {run['live']['seed']}: {examination['verdict']}."
    table = format_table(HEADINGS, [row.cells()[: len(HEADINGS)] for row in comparison.judged])
    return f"```console\n$ python {command}\n```\n\n{table}\n\n{verdict}"


def alarms(folder: Path) -> str:
    """Compare the scenario of docker-compose.yml, and draw the README's plot of it."""
    text = compare("live-alarms", "--strict", folder)
    publish_picture(folder / "compare/reaction.png", "simulated-against-live")
    return text


def scale(folder: Path) -> str:
    """Compare the main demo on 200 agents, whose packets the kernel drops. It takes 35 minutes."""
    return compare("loss20", f"--strict --network kernel --set nodes=200 {SLOW_CLOCK}", folder)


def sweep(folder: Path) -> None:
    """Run the example of a live sweep, and draw its chart."""
    command = "-m priomon_lab sweep scenarios/live-grid.yaml"
    run_python(f"{command} -o .", folder, VERDICTS)
    publish_picture(folder / "plots/sweep-live.png", "live-sweep")


def priorities(folder: Path) -> str:
    """Compare priorities on slow lines that the kernel shapes."""
    text = compare("live-priorities", f"--network kernel {SEEDS}", folder)
    publish_picture(folder / "compare/priorities.png", "kernel-priorities")
    return text
