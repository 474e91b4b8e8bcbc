"""The parts that compare real nodes with their simulation. They publish any verdict."""

from __future__ import annotations

import json
from pathlib import Path

from benchmarks.figures.commands import VERDICTS, run_python
from benchmarks.figures.pages import publish_picture
from benchmarks.tables import format_table
from priomon_results.comparison.runs import compare_stores
from priomon_results.measure.built_in import BYTES_KEY
from priomon_results.store import Store
from priomon_results.sweep.live import compare_modes
from priomon_results.sweep.table import read_table

SEEDS = "--seeds 601..603"  # do not tune the protocol or the model on these
HEADINGS = ("Measure", "Simulated", "Live", "Difference")  # the verdict names any that is outside


def compare(name: str, options: str, folder: Path) -> str:
    """Run a scenario live and simulated, and return the command, its table and its verdict."""
    command = f"-m priomon_lab cluster scenarios/{name}.yaml {options}".strip()
    output = json.loads(run_python(f"{command} --json -o .", folder, VERDICTS))
    comparison = compare_stores(
        folder / f"{name}.db", None, (), folder / "compare", "--strict" in options
    )
    verdict = f"Result: {comparison.verdict}."
    for run in output["runs"]:
        examination = run["live"].get("examination")
        if examination and examination["finding"]:
            verdict += f" Checkers, seed {run['live']['seed']}: {examination['verdict']}."
    table = format_table(HEADINGS, [row.cells()[: len(HEADINGS)] for row in comparison.judged])
    return f"```console\n$ python {command}\n```\n\n{table}\n\n{verdict}"


def alarms(folder: Path) -> str:
    """Compare the scenario of docker-compose.yml."""
    return compare("live-alarms", "--strict", folder)


def sweep(folder: Path) -> str:
    """Run the example of a live sweep, and draw its chart."""
    command = "-m priomon_lab sweep scenarios/live-grid.yaml"
    run_python(f"{command} -o .", folder, VERDICTS)
    publish_picture(folder / "plots/sweep-live.png", "live-sweep")
    with Store(folder / "live-grid-lab-sweep.db", readonly=True) as store:
        findings = compare_modes(store, read_table(store))
    [section] = findings.sections
    pairs = [run[BYTES_KEY] for run in findings.document["live"]]
    close = sum(abs((pair["live"] or 0) / pair["simulated"] - 1) <= 0.1 for pair in pairs)
    reasons = "".join(
        f" Row {row}: {run['verdict']}."
        for row, run in enumerate(findings.document["live"], 1)
        if run["outside"]
    )
    return (
        f"```console\n$ python {command}\n```\n\n{format_table(section.headings, section.rows)}\n\n"
        f"Result: at {close} of {len(pairs)} points, the traffic is within 10% of the simulated."
        + reasons
    )


def priorities(folder: Path) -> str:
    """Compare priorities on slow lines that the kernel shapes."""
    text = compare("live-priorities", f"--network kernel {SEEDS}", folder)
    publish_picture(folder / "compare/priorities.png", "kernel-priorities")
    return text


def sites(folder: Path) -> str:
    """Compare two sites on a kernel network, whose line fails and returns."""
    return compare("live-sites", f"--network kernel {SEEDS}", folder)


def sockets(folder: Path) -> str:
    """Compare two protocols of the library on real sockets."""
    options = "--set nodes=200 --set duration=30s"
    return "\n\n".join(compare(name, options, folder) for name in ("cyclon", "push-sum"))
