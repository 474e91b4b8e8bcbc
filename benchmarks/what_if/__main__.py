"""Compare the predictions of `priomon export --scenario` with real agents.

The step `record` exports a cluster of twelve agents into FOLDER, and `predict` writes all
predictions there. Only then can `bound` and `size` measure the changed clusters. Without STEPS, all
four run. A prediction is the mean of five seeds. This needs root and /dev/net/tun.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

import click

from benchmarks.peers.testbed import isolate
from benchmarks.tables import format_table
from benchmarks.what_if.cluster import start_cluster
from priomon_core.metrics import CPU

STEPS = ("record", "predict", "bound", "size")
PREDICTIONS = "predictions.json"
SETTLE_SECONDS = 40


class Case(NamedTuple):
    """A cluster, and the tolerated error of its prediction."""

    title: str
    tolerance: float
    nodes: int = 12
    cpu_bound: float = CPU.bound


CASES = {
    "record": Case("12 machines, as recorded", 0.15),
    "bound": Case("CPU bound of 1, after `apply`", 0.20, cpu_bound=1),
    "size": Case("24 machines", 0.25, nodes=24),
}


def measure(case: Case, output: Path, seconds: int) -> None:
    """Run real agents, and export them to the folder `output`."""
    with start_cluster(case.nodes, seconds) as cluster:
        cluster.wait_for_cpu_bound(CPU.bound)
        if case.cpu_bound != CPU.bound:
            file = output.with_suffix(".yaml")
            file.write_text(json.dumps({"metrics": {"cpu": {"bound": case.cpu_bound}}}))
            cluster.run("apply", str(file))
            cluster.wait_for_cpu_bound(case.cpu_bound)
        time.sleep(SETTLE_SECONDS)
        click.echo(cluster.run("export", f"--scenario={output}", f"--for={seconds}s"), err=True)


def predict(case: Case, folder: Path, output: Path) -> list[float]:
    """Simulate a variant of the recorded cluster, and return each seed's traffic in B/s."""
    command = [
        *(sys.executable, "-m", "priomon_sim", str(folder / "record/scenario.yaml")),
        *("--set", f"nodes={case.nodes}", "--set", f"metrics.cpu.bound={case.cpu_bound}"),
        *("--seeds", "1..5", "--json", "--output", str(output)),
    ]
    runs = json.loads(subprocess.check_output(command))["runs"]
    return [run["bytes_per_node_per_second"] for run in runs]


def list_rows(folder: Path) -> Iterator[list[str]]:
    """Yield a row for each case that has been measured."""
    for step, seeds in json.loads((folder / PREDICTIONS).read_text()).items():
        case, file = CASES[step], folder / step / "measured.json"
        if not file.exists():
            continue
        measured = json.loads(file.read_text())
        if measured["recorded_machines"] != case.nodes:
            raise click.ClickException(f"{file} lacks machines; delete its folder, and repeat it")
        real = measured["gossip_bytes_per_second"]
        yield [
            case.title,
            f"{fmean(seeds):.0f} B/s ({min(seeds):.0f} to {max(seeds):.0f})",
            f"{real:.0f} B/s",
            f"{fmean(seeds) / real - 1:+.1%}",
            f"{case.tolerance:.0%}",
        ]


@click.command(help=__doc__)
@click.argument("folder", type=click.Path(file_okay=False, resolve_path=True, path_type=Path))
@click.argument("steps", nargs=-1, type=click.Choice(STEPS), metavar="[STEPS]...")
@click.option("--seconds", default=150, type=click.IntRange(5, 1800), help="Of each measurement.")
def main(folder: Path, steps: tuple[str, ...], seconds: int) -> None:
    """Run the steps, and print a table."""
    if sys.platform != "linux" or os.geteuid():
        raise click.UsageError("run this as root on Linux, because it creates namespaces")
    isolate()
    folder.mkdir(parents=True, exist_ok=True)
    predictions = folder / PREDICTIONS
    for step in steps or STEPS:
        if (predictions if step == "predict" else folder / step).exists():
            click.echo(f"{folder} already has the step {step}", err=True)
        elif step == "predict":
            rates = {
                name: predict(case, folder, folder / "simulated" / name)
                for name, case in CASES.items()
            }
            predictions.write_text(json.dumps(rates, indent=2))
        elif step == "record" or predictions.exists():
            measure(CASES[step], folder / step, seconds)
        else:
            raise click.UsageError(f"the step predict must come before {step}")
    if predictions.exists():
        headings = ["Cluster", "Predicted", "Measured", "Error", "Tolerance"]
        click.echo(format_table(headings, list_rows(folder)))


if __name__ == "__main__":
    main()
