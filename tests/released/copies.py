"""Saves each kind of scenario that a release copies into its results, in copies.tar.gz.

plain/, agent/    the same scenario with `defaults: simulator` and `defaults: agent`. Each has the
                  output folders run/, sweep/, tune/, live/, and export/ with a run of exported/
windows-1252/     a run whose recording is not Unicode; only in the snapshot of 0.13.0
"""

from __future__ import annotations

import shutil
import subprocess
import tarfile
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.released.make import Release

# The result depends on the defaults: of the detector, of the workload's pace, and of both faults.
SCENARIO = """\
nodes: 4
duration: 30 s
gossip: {period: 2 s}
metrics:
  cpu: {alarm: 90}
workload: synthetic
faults:
  - {kind: spike, at: 8 s, lasts: 3 s, nodes: node2, metric: cpu, value: 98}
  - {kind: crash, at: 12 s, nodes: 25%}
sweep:
  grid: {network.loss: [0%, 10%]}
  seeds: 2
"""
DRAWN = ("plots", "report.html", "play.html")


def save_scenario_copies(release: Release) -> None:
    """Run every command that stores a scenario, and save the output without its pictures."""
    copies = release.place / "copies"
    for name, defaults in (("plain", "simulator"), ("agent", "agent")):
        _run_commands(release, f"copies/{name}", defaults)
    with tarfile.open(release.folder / "copies.tar.gz", "w:gz") as archive:
        for file in sorted(copies.rglob("*")):
            if file.is_file() and not set(DRAWN) & set(file.parts):
                archive.add(file, file.relative_to(copies))


def _run_commands(release: Release, output: str, defaults: str) -> None:
    (release.place / "copied.yaml").write_text(f"defaults: {defaults}\n{SCENARIO}")
    to = ["copied.yaml", "--quiet", "--output"]
    release.run("-m", "priomon_sim", "run", *to, f"{output}/run")
    release.run("-m", "priomon_sim", "sweep", *to, f"{output}/sweep")
    goal = ["--goal", "lag_p99 <= 1 min", "--trials", "2", "--seeds", "1..2"]
    release.run("-m", "priomon_sim", "tune", *to, f"{output}/tune", *goal)
    # The exit status is only the verdict.
    live = [release.python, "-m", "priomon_lab", "cluster", *to, f"{output}/live"]
    subprocess.run(live, cwd=release.place, env=release.environment)

    exported = shutil.copytree(release.folder / "exported", release.place / output / "exported")
    if defaults == "simulator":
        lines = (exported / "scenario.yaml").read_text("utf-8").splitlines(keepends=True)
        kept = "".join(line for line in lines if not line.startswith("defaults:"))
        (exported / "scenario.yaml").write_text(f"{kept}defaults: {defaults}\n", "utf-8")
    release.run(
        "-m", "priomon_sim", exported / "scenario.yaml", "--quiet", "--output", f"{output}/export"
    )
