"""The parts that compare real nodes with their simulation. They publish any verdict."""

from __future__ import annotations

import json
from pathlib import Path

from benchmarks.figures.commands import VERDICTS, run_python
from benchmarks.figures.pages import publish_picture
from benchmarks.tables import format_table
from priomon_lab.orchestrator.records import find_records, read_record
from priomon_results.comparison.runs import compare_stores
from priomon_results.formatting import format_number

SLOWDOWNS = {30: 4, 100: 10}  # by the number of agents, for two cores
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


def scale(folder: Path) -> str:
    """Compare the main demo at each size, on a slow clock."""
    rows = []
    for nodes, slowdown in SLOWDOWNS.items():
        command = f"-m priomon_lab cluster scenarios/loss20.yaml --strict --set nodes={nodes}"
        output = run_python(f"{command} --slowdown {slowdown} --json -o {nodes}", folder, VERDICTS)
        measures = {row["measure"]: row for row in json.loads(output)["comparison"]["rows"]}
        simulated, live = (measures["bytes per node"][side]["median"] for side in "ab")
        traffic = (f"{format_number(value)} B/s" for value in (simulated, live))
        verdict = read_record(find_records(folder / str(nodes))[-1]).verdict
        rows.append((str(nodes), str(slowdown), *traffic, f"{live / simulated - 1:+.1%}", verdict))
    return format_table(("Agents", "Slowdown", *HEADINGS[1:], "Verdict"), rows)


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
