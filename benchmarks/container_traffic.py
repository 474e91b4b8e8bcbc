"""Compare the bytes at the containers' network interfaces with those of the simulation.

    python benchmarks/container_traffic.py LOSS SEED...

LOSS says where 20% of the datagrams are dropped: `none`, `inside` (by the agents' emulated links)
or `outside` (by iptables at the receiver; see docker-compose.loss.yml). The containers of
docker-compose.yml must be running on this Linux machine. Reading their counters needs root.
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import urlsplit
from urllib.request import Request, urlopen

from priomon_lab.orchestrator.live import LEAD_PER_NODE_SECONDS, LEAD_SECONDS
from priomon_results.stats.quantiles import median
from priomon_results.store import Store
from priomon_sim.runner.experiment import execute
from priomon_sim.scenario.document import load

ORCHESTRATOR_URL = "http://127.0.0.1:4000"
SCENARIO = Path("scenarios/live10.yaml")
STORE = Path("results/live10/live10.db")
LOSS_RATE = 0.2
FROM, TO = 15.0, 50.0  # the measured part of the run, in seconds
ETHERNET = 14  # B of an Ethernet header
ARP = 42  # B of an ARP frame at an interface


@dataclass(frozen=True, slots=True)
class Counters:
    """The totals that the gossip interfaces of all nodes have sent."""

    bytes: int
    frames: int
    datagrams: int


def main(where: str, seeds: list[int]) -> None:
    """Run the scenario with each seed, and print a table with the medians."""
    nodes = _gossip_interfaces()
    rows = [_measure(where, seed, nodes) for seed in seeds]
    print(
        "| Seed | Interface, B/s per node | ARP | Simulated, with Ethernet | Without ARP | With "
        "ARP | Rounds, live | Rounds, simulated |"
    )
    print("| --- | --- | --- | --- | --- | --- | --- | --- |")
    columns = list(zip(*rows, strict=True))
    for name, row in [
        *zip(map(str, seeds), rows, strict=True),
        ("median", tuple(map(median, columns))),
    ]:
        sent, arp, twin, live_rounds, twin_rounds = row
        print(
            (
                f"| {name} | {sent:.1f} | {arp:.1f} | {twin:.1f} | {(sent - arp) / twin - 1:+.1%} "
                f"| {sent / twin - 1:+.1%} "
            ),
            end="",
        )
        print(f"| {live_rounds:.1f} | {twin_rounds:.1f} |")


def _measure(where: str, seed: int, nodes: list[tuple[int, str]]) -> tuple[float, ...]:
    """Run one seed live and in the simulator.

    Return the bytes per second and node (at the interface, of ARP alone, and simulated), then the
    live and the simulated convergence time in rounds.
    """
    _wait_for(lambda state: not state["running"])
    request = {
        "scenario": SCENARIO.stem,
        "seed": seed,
        "set": [f"network.loss={LOSS_RATE if where == 'inside' else 0:.0%}"],
    }
    urlopen(
        Request(
            f"{ORCHESTRATOR_URL}/start",
            json.dumps(request).encode(),
            {"Content-Type": "application/json"},
        )
    ).close()
    log = _wait_for(lambda state: state["phase"] == "live")["log"]
    begin = log[-1]["unix_seconds"] + LEAD_SECONDS + LEAD_PER_NODE_SECONDS * len(nodes)
    first, last = _read_counters(nodes, begin + FROM), _read_counters(nodes, begin + TO)
    _wait_for(lambda state: not state["running"])
    with Store(STORE, readonly=True) as store:
        live = [run for run in store.runs() if run.mode == "live" and run.seed == seed][-1]
    seconds, count = TO - FROM, len(nodes)
    frames = (last.frames - first.frames) - (last.datagrams - first.datagrams)
    rounds, twin = _simulate(where, seed)
    return (
        (last.bytes - first.bytes) / seconds / count,
        frames * ARP / seconds / count,
        twin / count,
        live.summary["convergence_rounds"],
        rounds,
    )


def _simulate(where: str, seed: int) -> tuple[float, float]:
    """Return the simulated convergence time in rounds, and all nodes' bytes per second."""
    scenario = load(
        SCENARIO,
        [("seed", str(seed)), ("network.loss", f"{0 if where == 'none' else LOSS_RATE:.0%}")],
    )
    with TemporaryDirectory() as folder, Store(Path(folder) / "twin.db") as store:
        number, summary = execute(scenario, store, lambda now: None)
        rows = store.rows(number, "sample")
    at = {
        t: sent + ETHERNET * count
        for t, sent, count in zip(
            rows["t"], rows["bytes_sent"], rows["datagrams_sent"], strict=True
        )
    }
    # The link model loses datagrams before the interface.
    share_sent = 1 - LOSS_RATE if where == "inside" else 1.0
    return summary["convergence_rounds"], (at[TO] - at[FROM]) / (TO - FROM) * share_sent


def _wait_for(reached: Any) -> dict[str, Any]:
    """Poll the orchestrator until its state satisfies `reached`, and return that state."""
    while True:
        time.sleep(0.05)
        try:
            with urlopen(f"{ORCHESTRATOR_URL}/api/state") as answer:
                state: dict[str, Any] = json.load(answer)
        except OSError:
            continue  # the containers are still coming up
        if reached(state):
            return state
        if state["problem"]:
            raise SystemExit(state["problem"])


def _read_counters(nodes: list[tuple[int, str]], when: float) -> Counters:
    """Wait until the Unix time `when`, and read the interface counters."""
    time.sleep(when - time.time())
    sent = frames = datagrams = 0
    for process, interface in nodes:
        net = Path(f"/proc/{process}/net")
        (line,) = (
            line
            for line in (net / "dev").read_text().splitlines()
            if line.strip().startswith(f"{interface}:")
        )
        columns = line.split()
        sent, frames = sent + int(columns[9]), frames + int(columns[10])
        names, values = (
            line.split()
            for line in (net / "snmp").read_text().splitlines()
            if line.startswith("Udp:")
        )
        datagrams += int(values[names.index("OutDatagrams")])
    return Counters(sent, frames, datagrams)


def _gossip_interfaces() -> list[tuple[int, str]]:
    """Return the process id and the gossip interface of each agent's container."""
    label = "com.docker.compose.project"
    project = _docker(
        "ps",
        "--filter",
        f"publish={urlsplit(ORCHESTRATOR_URL).port}",
        "--format",
        f'{{{{.Label "{label}"}}}}',
    ).strip()
    names = _docker(
        "ps",
        "--quiet",
        "--filter",
        f"label={label}={project}",
        "--filter",
        "label=com.docker.compose.service=node",
    ).split()
    found = []
    for container in json.loads(_docker("inspect", *names)):
        (address,) = (
            net["MacAddress"]
            for name, net in container["NetworkSettings"]["Networks"].items()
            if name.endswith("_gossip")
        )
        listed = _docker(
            "exec", container["Id"], "sh", "-c", f"grep -l {address} /sys/class/net/*/address"
        )
        found.append((container["State"]["Pid"], Path(listed.strip()).parent.name))
    return found


def _docker(*words: str) -> str:
    return subprocess.run(["docker", *words], check=True, capture_output=True, text=True).stdout


if __name__ == "__main__":
    main(sys.argv[1], [int(seed) for seed in sys.argv[2:]])
