"""Saves the experiments of a release that can replay a folder and measure a real network.

replayed.tar.gz       the output folder of a sweep, with the copy of its traces in inputs/
results/real.db.gz    a live run on running agents, with their hosts and measured network
live-sweep.tar.gz     the output folder of a sweep on real agents, with a crash
followed.tar.gz       one folder with a run that follows a spike, its replay, and a simulated and a
                      slowed live sweep of the same file
fleet.tar.gz          one folder with a run of groups, a sweep over a group, a live run of groups,
                      and a run on a latency matrix
"""

from __future__ import annotations

import gzip
import secrets
import subprocess
import tarfile
from contextlib import ExitStack
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.released.make import Release

# Storage never changes, so the sweep stores that it has no reaction time.
REPLAYED = """\
nodes: 3
duration: 30 s
alarm_every: 500 ms
shared_state: isolated
metrics:
  cpu: {alarm: 60, average: true}
  network: {lasting_error: 3 s}
workload: {kind: trace, path: machines, align: start}
sweep:
  grid: {gossip.period: [1 s, 2 s]}
  seeds: 2
plots:
  price: {x: gossip.period, y: traffic, beside: [accuracy]}
"""
LIVE_SWEEP = """\
defaults: agent
nodes: 4
duration: 40 s
topology: {kind: ring}
gossip: {period: 2 s}
detection: {suspicion_unit: 1 s}
workload: {kind: trace, path: machines, separator: comma, join_files: false}
faults:
  - {kind: crash, at: 12 s, nodes: node1}
sweep:
  grid: {nodes: [4, 5]}
  seeds: 1
plots:
  size: {x: nodes, y: traffic}
"""
FOLLOWED = """\
nodes: 4
duration: 20 s
metrics:
  cpu: {alarm: 90}
workload: {kind: synthetic}
measure: {follow: node2}
faults:
  - {kind: spike, at: 10 s, lasts: 4 s, nodes: node2, metric: cpu, value: 98, exact: true}
sweep:
  grid: {network.loss: [5%]}
  seeds: 1
"""
FLEET = """\
defaults: agent
duration: 40 s
start: seed
workload_seed: 7
metrics:
  cpu: {alarm: 60}
groups:
  office: {count: 2, metrics: {cpu: critical}}
  shops: {count: 2, latency: 40 ms, loss: 2%, data: 2 GB/month, reaches: office}
  cloud: {count: 2, latency: 15 ms, line: shared}
faults:
  - {kind: join, at: 15 s, nodes: cloud}
  - {kind: leave, at: 30 s, nodes: 1 of cloud, removed: true}
sweep:
  grid: {groups.shops.count: [2, 3]}
  seeds: 2
"""
REGIONS = """\
nodes: 4
duration: 10 s
network:
  regions: {file: latencies.csv, unit: s}
"""


def save_replayed_sweep(release: Release) -> None:
    """Sweep over a folder of traces, and save the output without the plots' files."""
    (machines := release.place / "machines").mkdir()
    for index in range(3):
        rows = (f"{at},{(7 * at + 30 * index) % 100},40,{90 * (at % 3)},50\n" for at in range(40))
        (machines / f"m{index}.csv").write_text("time,cpu,memory,network,storage\n" + "".join(rows))
    (release.place / "replayed.yaml").write_text(REPLAYED)
    release.run("-m", "priomon_sim", "sweep", "replayed.yaml", "--quiet", "--output", "replayed")
    _archive_output(release, "replayed")


def save_live_sweep(release: Release) -> None:
    """Sweep on real agents, which replay the traces of `save_replayed_sweep`."""
    (release.place / "grid.yaml").write_text(LIVE_SWEEP)
    sweep = ["-m", "priomon_lab", "sweep", "grid.yaml", "--quiet", "--output", "live-sweep"]
    # The exit status is only the verdict.
    subprocess.run([release.python, *sweep], cwd=release.place, env=release.environment)
    _archive_output(release, "live-sweep")


def save_followed_values(release: Release) -> None:
    """Follow a node through a spike in a run and in both kinds of sweep."""
    (release.place / "followed.yaml").write_text(FOLLOWED)
    common = ["followed.yaml", "--quiet", "--output", "followed"]
    release.run("-m", "priomon_sim", "run", *common)
    release.run("-m", "priomon_sim", "sweep", *common)
    live = [release.python, "-m", "priomon_lab", "sweep", *common, "--slowdown", "2"]
    # The exit status is only the verdict.
    subprocess.run(live, cwd=release.place, env=release.environment)
    _archive_output(release, "followed")


def save_fleet(release: Release) -> None:
    """Run a fleet of groups in the simulator, in a sweep and on real agents."""
    (release.place / "fleet.yaml").write_text(FLEET)
    (release.place / "regions.yaml").write_text(REGIONS)
    (release.place / "latencies.csv").write_text("from,east,west\neast,0.01,0.08\nwest,,0.01\n")
    output = ["--quiet", "--output", "fleet"]
    release.run("-m", "priomon_sim", "run", "regions.yaml", *output)
    release.run("-m", "priomon_sim", "run", "fleet.yaml", *output)
    release.run("-m", "priomon_sim", "sweep", "fleet.yaml", *output)
    live = [release.python, "-m", "priomon_lab", "cluster", "fleet.yaml", *output]
    # The exit status is only the verdict.
    subprocess.run(live, cwd=release.place, env=release.environment)
    _archive_output(release, "fleet")


def _archive_output(release: Release, name: str) -> None:
    with tarfile.open(release.folder / f"{name}.tar.gz", "w:gz") as archive:
        for path in sorted((release.place / name).iterdir()):
            if path.name != "plots":
                archive.add(path, path.name)


def save_real_run(release: Release, port: int) -> None:
    """Measure the network between three agents on the six ports from `port`, and run on it."""
    (token := release.place / "http.token").write_text(secrets.token_hex(32))
    token.chmod(0o600)
    (release.place / "real.yaml").write_text("nodes: 3\nduration: 15 s\ngossip: {sealed: true}\n")
    lab = [release.python, "-m", "priomon_lab"]
    where = {"cwd": release.place, "env": release.environment}
    run = ["cluster", "real.yaml", "--network", "real", "--token-file", token, "--output", "real"]
    with ExitStack() as agents:
        for gossip in range(port, port + 6, 2):
            http = f"127.0.0.1:{gossip + 1}"
            own = ["--name", f"edge-{gossip}", "--bind", f"127.0.0.1:{gossip}", "--http", http]
            agent = subprocess.Popen(
                [*lab, "agent", *own, "--http-command-token-file", token], **where
            )
            agents.enter_context(agent)
            agents.callback(agent.terminate)
            run += ["--agents", http]
        subprocess.run([*lab, *run, "--quiet"], **where)  # the exit status is only the verdict
    (database,) = (release.place / "real").glob("*.db")
    stored = gzip.compress(database.read_bytes(), mtime=0)
    (release.folder / "results/real.db.gz").write_bytes(stored)
