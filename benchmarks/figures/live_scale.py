"""Validates the main demo with hundreds of real agents, and draws them on the simulated lines.

Each case is a part of its own, because the largest takes most of an hour. Its result is kept, and
the case runs again only if it did not agree or the code has changed. `publish` shows the kept ones.
"""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from benchmarks.figures.commands import VERDICTS, run_python, simulate
from benchmarks.figures.pages import ROOT, publish_picture
from benchmarks.tables import format_table
from priomon_lab.orchestrator.records import find_records, read_record
from priomon_results.files import replace_file
from priomon_results.formatting import format_duration, format_number
from priomon_results.plots.chart import PALETTE, Axis, Chart, Panel
from priomon_results.plots.render import save_chart
from priomon_results.slowdown import name_slowdown
from priomon_results.store import Store
from priomon_results.sweep.table import SweepTable, read_table
from priomon_sim.host.provenance import code_version

Result = dict[str, Any]
KEPT = ROOT / "results/figures/live-scale-runs"
SIMULATED_SIZES, SIMULATED_SEEDS = [30, 100, 300, 1000], 3
TRAFFIC = "bytes per node"
DRAWN = (TRAFFIC, "convergence time", "latency p50", "cpu: accuracy")
HEADINGS = ("Agents", "Slowdown", "Time", "Simulated", "Live", "Difference", "Verdict")


class Case(NamedTuple):
    """A live run of the main demo. One with `settings` is not on the simulated lines."""

    name: str
    nodes: int
    slowdown: int
    settings: Sequence[str] = ()

    def read(self) -> Result | None:
        """Return the kept result, if there is one."""
        path = KEPT / f"{self.name}.json"
        return json.loads(path.read_bytes()) if path.exists() else None

    def measure(self, _: Path) -> None:
        """Run the case unless it has agreed. After an overload, use the suggested factor."""
        result = self.read()
        if result is None or result["code"] != code_version():
            result = self._run(self.slowdown, [])
        elif result["outcome"] != "agrees":
            result = self._run(result["next_slowdown"], [*result["earlier"], result["outcome"]])
        print(format_table(HEADINGS, [self.format_row(result)]))

    def _run(self, slowdown: int, earlier: Sequence[str]) -> Result:
        folder, started = KEPT / self.name, time.monotonic()
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        command = f"-m priomon_lab cluster scenarios/loss20.yaml --set nodes={self.nodes} --strict"
        command += "".join(f" --set {setting}" for setting in self.settings)
        output = run_python(f"{command} --slowdown {slowdown} --json -o .", folder, VERDICTS)
        if not output:  # an error has the same exit code as a disagreement
            raise RuntimeError(f"{self.name} has failed; see the error above")
        rows = json.loads(output)["comparison"]["rows"]
        record = read_record(find_records(folder)[-1])
        [live] = record.runs
        result = {
            "code": live.code_version,
            "slowdown": slowdown,
            "next_slowdown": live.summary["timers"].get("suggested_slowdown", slowdown),
            "seconds": time.monotonic() - started,
            "outcome": record.outcome,
            "verdict": record.verdict,
            "earlier": earlier,
            "simulated": {row["measure"]: row["a"]["median"] for row in rows},
            "live": {row["measure"]: row["b"]["median"] for row in rows},
        }
        replace_file(KEPT / f"{self.name}.json", json.dumps(result).encode())
        return result

    def format_row(self, result: Result | None) -> list[str]:
        """Return the case's cells for `HEADINGS`."""
        label = ", ".join([str(self.nodes), *(f"`{setting}`" for setting in self.settings)])
        if result is None:
            return [label, *[""] * (len(HEADINGS) - 2), "not measured"]
        simulated, live = result["simulated"][TRAFFIC], result["live"][TRAFFIC]
        earlier = (
            f" (earlier attempts: {', '.join(result['earlier'])})" if result["earlier"] else ""
        )
        return [
            label,
            str(result["slowdown"]),
            format_duration(result["seconds"]),
            *(f"{format_number(value)} B/s" for value in (simulated, live)),
            f"{live / simulated - 1:+.1%}",
            result["verdict"] + earlier,
        ]


CASES = (
    Case("live-30", 30, 4),
    Case("live-100", 100, 10),
    # A round has about 550 B of updates, which fill these datagrams: the tree's mode `large`.
    Case("live-large", 100, 12, ("filter=none", "gossip.datagram_limit=340B")),
    Case("live-300", 300, 30),
)


def publish(folder: Path) -> str:
    """Simulate the lines, draw the measured cases on them, and return the table and the chart."""
    results = {case: result for case in CASES if (result := case.read())}
    if not results:
        raise ValueError(f"no case has been measured; start with the part {CASES[0].name}")
    grid = json.dumps({"grid": {"nodes": SIMULATED_SIZES}, "seeds": SIMULATED_SEEDS})
    simulate(f"sweep scenarios/loss20.yaml --set 'sweep={grid}' --on serial --quiet -o .", KEPT)
    with Store(KEPT / "loss20-sweep.db", readonly=True) as store:
        table = read_table(store)
    drawn = {case.nodes: result for case, result in results.items() if not case.settings}
    save_chart(_draw_chart(table, drawn), folder / "scale")
    publish_picture(folder / "scale.png", "live-scale")
    rows = [case.format_row(results.get(case)) for case in CASES]
    picture = (
        "![Real agents on the simulated lines, by cluster size](../docs/pictures/live-scale.png)"
    )
    return f"{format_table(HEADINGS, rows)}\n\n{picture}"


def _draw_chart(table: SweepTable, results: dict[int, Result]) -> Chart:
    sizes = {float(nodes): f"{nodes:,}" for nodes in SIMULATED_SIZES}
    x = Axis("nodes", min(sizes) / 1.3, max(sizes) * 1.3, log=True, names=sizes)
    panels = []
    for measure in DRAWN:
        panels.append(panel := Panel(replace(x), Axis(table.heading(measure))))
        rows = table.rows_of(measure)
        low, high = zip(*(row.interval for row in rows), strict=True)
        panel.area(SIMULATED_SIZES, low, high, PALETTE[0])
        medians = np.array([row.median for row in rows], float)
        panel.line(SIMULATED_SIZES, medians, PALETTE[0], "simulated")
        values = [result["live"][measure] for result in results.values()]
        panel.outlines([*results], values, PALETTE[1], "real agents", 11)
    versions = {table.sweep.code_version, *(result["code"] for result in results.values())}
    slowed = name_slowdown(result["slowdown"] for result in results.values())
    caption = [
        f"line and band: median and range of {table.seeds} seeds",
        f"real agents: one run each, {slowed}",
        *(
            f"{nodes} agents: {result['outcome']}"
            for nodes, result in results.items()
            if result["outcome"] != "agrees"
        ),
        f"PrioMon {', '.join(sorted(versions))}",
    ]
    return Chart("The main demo, simulated and on real agents", " · ".join(caption), panels, 2, 240)
