"""Time the simulator's commands as users type them, on a small input and on one ten times larger.

    python -m benchmarks.commands [WORD...] [--against CHECKOUT] [--small]

Words select the cases whose names contain them. A growth above 10 is worse than linear. The other
checkout must be compiled and have its own .venv; it takes turns with this one. For the agent's
commands, see agent/routes.py. Needs Linux.
"""

import shlex
import subprocess
import sys
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import NamedTuple

import click

from benchmarks.tables import format_table
from benchmarks.turns import run_in_turns

Files = dict[str, str]  # the text of each file; the scenario is `it.yaml`

SIM = "-m priomon_sim"
RUN = f"{SIM} it.yaml"
SWEEP = f"{SIM} sweep it.yaml --on serial"
DB, SWEEP_DB = "results/it/it.db", "results/it/it-sweep.db"
API = "-c 'import priomon_sim as sim\n{}'"
RUN_TWICE = API.format('for each in "ab": sim.run("it.yaml", folder=each, quiet=True)')
ONE_MESSAGE = """
import priomon_sim as sim

class OneMessage(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        self.send(peers[0], None, size=16)

    def received(self, peer, message):
        pass
"""


class Case(NamedTuple):
    """Python's arguments, the input for a size, the small size, and a command that comes first."""

    command: str
    write: Callable[[int], Files]
    size: int = 0  # 0 if there is nothing to scale
    after: str = ""


def cluster(nodes: int = 20, seconds: int = 30, more: str = "") -> Files:
    """Return a scenario. It names its defaults, so that it means the same in every release."""
    network = "network: {latency: 7 ms, loss: 3%}"
    text = f"defaults: agent\nseed: 7\nnodes: {nodes}\nduration: {seconds} s\n{network}\n{more}\n"
    return {"it.yaml": text}


def long_run(seconds: int) -> Files:
    """Return a small cluster that runs for a long time."""
    return cluster(10, seconds)


def metrics(count: int) -> Files:
    """Return a cluster with further metrics."""
    defined = ", ".join(f"m{n}: {{unit: x, bound: 3}}" for n in range(count - 4))
    models = ", ".join(f"m{n}: {{model: random-walk, deviation: 2}}" for n in range(count - 4))
    return cluster(more=f"metrics: {{{defined}}}\nworkload: {{kind: synthetic, {models}}}")


def crashes(count: int) -> Files:
    """Return a cluster whose nodes crash in turn."""
    faults = [
        f"- {{kind: crash, at: {5 + 50 * n / count} s, nodes: node{n % 30:02}, back_after: 3 s}}"
        for n in range(count)
    ]
    return cluster(30, 60, "\n".join(["faults:", *faults]))


def churn(seconds: int) -> Files:
    """Return a cluster with churn."""
    return cluster(20, seconds, "faults: [{kind: churn, at: 5 s, per_minute: 20, down: 8 s}]")


def grid(points: int) -> Files:
    """Return a sweep of tiny runs."""
    losses = f"network.loss: {{from: 0%, to: 30%, points: {points // 5}}}"
    latencies = "network.latency: [1 ms, 3 ms, 10 ms, 30 ms, 100 ms]"
    return cluster(6, 5, f"sweep: {{seeds: 1, grid: {{{losses}, {latencies}}}}}")


def graph(nodes: int, file: str = "", role: str = "overlay") -> Files:
    """Return a ring with chords, as an edge list, as GML or in the scenario itself."""
    edges = [(node, (node + step) % nodes) for node in range(nodes) for step in (1, 7, 61)]
    text = f"nodes: {nodes}\nduration: 2 s\ngossip: {{strategy: 'one:OneMessage'}}\n"
    if not file:
        text += f"topology: {{kind: graph, edges: {[[*edge] for edge in edges]}}}"
        return {"it.yaml": text, "one.py": ONE_MESSAGE}
    lines = [f"{a} {b}" for a, b in edges]
    if file.endswith(".gml"):
        lines = ["graph [", *(f"node [ id {node} ]" for node in range(nodes))]
        lines += [*(f"edge [ source {a} target {b} ]" for a, b in edges), "]"]
    text += f"topology: {{kind: file, path: {file}, role: {role}}}"
    return {"it.yaml": text, "one.py": ONE_MESSAGE, file: "\n".join(lines)}


def recording(rows: int, hosts: int = 10, has_dates: bool = False) -> Files:
    """Return a cluster that replays a recording."""
    draw = Random(1).uniform
    lines = ["time,host,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"]
    for row in range(rows):
        at = 1_760_000_000 + row // hosts
        time = f"{datetime.fromtimestamp(at, UTC):%F %T}" if has_dates else at
        values = f"{draw(0, 99):.2f},{draw(30, 40):.2f},{draw(0, 1e6):.0f},41.5"
        lines.append(f"{time},h{row % hosts},{values}")
    workload = "workload: {kind: trace, path: load.csv}"
    return cluster(10, 10, workload) | {"load.csv": "\n".join(lines) + "\n"}


def wide_recording(columns: int) -> Files:
    """Return a cluster that replays a dashboard's export, with a column for each machine."""
    draw = Random(1).uniform
    lines = [",".join(["time", *(f"host{n}" for n in range(columns))])]
    for row in range(100):
        lines.append(",".join([str(row), *(f"{draw(0, 99):.2f}" for _ in range(columns))]))
    off = ", ".join(f"{name}: {{enabled: false}}" for name in ("memory", "network", "storage"))
    more = f"metrics: {{{off}}}\nworkload: {{kind: trace, path: load.csv}}"
    return cluster(10, 10, more) | {"load.csv": "\n".join(lines) + "\n"}


def jumps(count: int) -> Files:
    """Return a cluster in which spikes travel like alarms."""
    spike = "kind: spike, lasts: 2 s, nodes: 1, metric: cpu, value: 95"
    faults = [f"- {{{spike}, at: {5 + 50 * n / count} s}}" for n in range(count)]
    return cluster(30, 60, "\n".join(["metrics: {cpu: {jump: 30}}", "faults:", *faults]))


def budgets(seconds: int) -> Files:
    """Return a cluster whose nodes have a data budget."""
    return cluster(6, seconds, "data: 20 MB/month")


def trade_off(seeds: int) -> Files:
    """Return a sweep that compares two filters at equal error."""
    axes = "{filter: [bounded, weighted], metrics.cpu.bound: [1, 3, 9]}"
    plot = "{x: bytes per node, y: 'cpu: mean error', by: filter}"
    return cluster(6, 20, f"sweep: {{seeds: {seeds}, grid: {axes}}}\nplots: {{error: {plot}}}")


def usual(size: int) -> Files:
    """Return the usual cluster, for a case whose command has the size, or that has none."""
    return cluster()


CASES = {
    "start: help": Case(f"{SIM} --help", usual),
    "start: validate": Case(f"{SIM} validate it.yaml", usual),
    "start: least run": Case(RUN, lambda _: cluster(2, 1)),
    "run: nodes": Case(RUN, cluster, 20),
    "run: seconds": Case(RUN, long_run, 100),
    "run: metrics": Case(RUN, metrics, 5),
    "run: crashes": Case(RUN, crashes, 10),
    "run: seconds of churn": Case(RUN, churn, 40),
    "run: jumps": Case(RUN, jumps, 10),
    "run: seconds with budgets": Case(RUN, budgets, 600),
    "run: seeds": Case(f"{RUN} --seeds 1..SIZE --jobs 1", usual, 2),
    "show: seconds": Case(f"{SIM} show {DB}", long_run, 100, RUN),
    "report: seconds": Case(f"{SIM} report {DB}", long_run, 100, RUN),
    "plot: seconds": Case(f"{SIM} plot {DB}", long_run, 100, RUN),
    "plot: nodes": Case(f"{SIM} plot {DB}", cluster, 10, RUN),
    "play: seconds": Case(f"{SIM} play {DB}", long_run, 100, RUN),
    "play: nodes": Case(f"{SIM} play {DB}", cluster, 10, RUN),
    "export: seconds": Case(f"{SIM} export {DB} node_sample", long_run, 100, RUN),
    "export as JSON: seconds": Case(
        f"{SIM} export {DB} node_sample --format json", long_run, 100, RUN
    ),
    "compare: nodes": Case(f"{SIM} compare a/it.db b/it.db", cluster, 10, RUN_TWICE),
    "why: nodes": Case(f"{SIM} why it.yaml --set metrics.cpu.alarm=20", cluster, 10),
    "why: seconds": Case(f"{SIM} why {DB} node5 --metric cpu --at 20s", long_run, 100, RUN),
    "saving: nodes": Case(f"{SIM} saving it.yaml --on serial", cluster, 10),
    "sweep: points": Case(SWEEP, grid, 20),
    "sweep again: points": Case(SWEEP, grid, 20, SWEEP),
    "sweep's table: points": Case(f"{SIM} points {SWEEP_DB}", grid, 20, SWEEP),
    "sweep's CSV: points": Case(f"{SIM} points {SWEEP_DB} --format csv", grid, 20, SWEEP),
    "sweep-plot: points": Case(f"{SIM} sweep-plot {SWEEP_DB}", grid, 20, SWEEP),
    "equal error: seeds": Case(f"{SIM} points {SWEEP_DB} --equal-error", trade_off, 3, SWEEP),
    "sweep with a plot again: seeds": Case(SWEEP, trade_off, 3, SWEEP),
    "plot of means: seeds": Case(
        f"{SIM} sweep-plot {SWEEP_DB} --statistic mean", trade_off, 3, SWEEP
    ),
    "edge list: nodes": Case(RUN, partial(graph, file="edges.txt"), 2000),
    "GML: nodes": Case(RUN, partial(graph, file="graph.gml"), 1000),
    "underlay: nodes": Case(RUN, partial(graph, file="edges.txt", role="underlay"), 600),
    "edges in YAML: nodes": Case(f"{SIM} validate it.yaml", graph, 300),
    "recording: rows": Case(RUN, recording, 30_000),
    "recording: rows with dates": Case(RUN, partial(recording, has_dates=True), 30_000),
    "recording: hosts": Case(RUN, lambda hosts: recording(30 * hosts, hosts), 300),
    "recording: columns": Case(RUN, wide_recording, 1000),
    "validate a recording: rows": Case(f"{SIM} validate it.yaml", recording, 30_000),
    "API: import": Case(API.format(""), usual),
    "API: nodes": Case(API.format('sim.run("it.yaml", quiet=True)'), cluster, 20),
    "API: tiny runs": Case(
        API.format('for n in range(SIZE): sim.run("it.yaml", seed=n, quiet=True)'),
        lambda _: cluster(5, 5),
        10,
    ),
}


def measure(case: Case, size: int, pythons: list[str], root: Path) -> list[tuple[float, float]]:
    """Return the processor time (s) and the peak memory (MB) of a case with each Python.

    Cases that read the same results share a folder below `root`, so those are computed once.
    """
    files, commands = case.write(size), []
    for python in pythons:
        folder = root / str(hash((python, case.after or case.command, *files.values())))
        if not folder.exists():
            folder.mkdir()
            for name, text in files.items():
                (folder / name).write_text(text)
            if case.after:
                arguments = [python, *shlex.split(case.after), "--quiet"]
                subprocess.run(arguments, cwd=folder, check=True)
        line = f"exec {shlex.quote(python)} {case.command.replace('SIZE', str(size))} >/dev/null"
        commands.append((["sh", "-c", line], folder))
    usages = run_in_turns(commands)
    return [(each.ru_utime + each.ru_stime, each.ru_maxrss * 1024 / 1e6) for each in usages]


@click.command(help=__doc__)
@click.argument("words", nargs=-1)
@click.option("--against", type=click.Path(exists=True, resolve_path=True, path_type=Path))
@click.option("--small", is_flag=True, help="Leave out the large inputs.")
def main(words: tuple[str, ...], against: Path | None, small: bool) -> None:
    """Print a table with a row for each case."""
    pythons = [sys.executable, *([str(against / ".venv/bin/python")] if against else [])]
    headings = [
        "Case",
        "Size",
        "CPU time",
        "Peak memory",
        "Growth",
        *["Time ratio"] * bool(against),
    ]
    print(format_table(headings, []))
    failed = []
    with TemporaryDirectory() as root:
        for name, case in CASES.items():
            if words and not any(word in name for word in words):
                continue
            sizes = [case.size, 10 * case.size][: 1 if small or not case.size else 2]
            try:
                costs = [measure(case, size, pythons, Path(root)) for size in sizes]
            except subprocess.CalledProcessError:  # the command has said why
                failed.append(name)
                continue
            seconds, megabytes = zip(*(each[0] for each in costs), strict=True)
            cells = [
                name,
                " / ".join(f"{size:,}" for size in sizes if size),
                " / ".join(f"{each:.2f} s" for each in seconds),
                " / ".join(f"{each:,.0f} MB" for each in megabytes),
                f"{seconds[1] / seconds[0]:.1f}" if sizes[1:] else "",
            ]
            if against:
                cells.append(" / ".join(f"{ours[0] / theirs[0]:.2f}" for ours, theirs in costs))
            print(f"| {' | '.join(cells)} |", flush=True)
    if failed:
        raise click.ClickException(f"these cases failed: {'; '.join(failed)}")


if __name__ == "__main__":
    main()
