"""Measure the traffic, lag and error of agents in containers.

    python benchmarks/container_accuracy.py URL SCENARIO SEED...

URL is the orchestrator of docker-compose.yml, such as http://127.0.0.1:4000. SCENARIO names one of
its scenarios, with one node per container. Traffic is what the kernel counts at each gossip
interface, including all headers and ARP. Lag and error come from the database in results/. Run this
as root on Linux, in the folder of docker-compose.yml.
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path
from statistics import mean
from typing import Any
from urllib.request import Request, urlopen

from priomon_lab.orchestrator.live import LEAD_PER_NODE_SECONDS, LEAD_SECONDS
from priomon_results.stats.quantiles import median
from priomon_results.store import Store

SETTLED = 15.0  # seconds at the start of a run that are not measured
REST = 5.0  # seconds at the end of a run that are not measured


def main(url: str, scenario: str, seeds: list[int]) -> None:
    """Run the scenario with each seed, and print a table."""
    interfaces = _interfaces()
    print(
        "| Seed | Sent, B/s: mean | median | max | Frames/s | Coverage | Lag p50 | p99 | max | "
        "Error once delivered, in bounds |"
    )
    print("| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |")
    for seed in seeds:
        _wait_for(url, lambda state: not state["running"])
        request = json.dumps({"scenario": scenario, "seed": seed}).encode()
        urlopen(Request(f"{url}/start", request, {"Content-Type": "application/json"})).close()
        state = _wait_for(url, lambda state: state["phase"] == "live")
        begin = (
            state["log"][-1]["unix_seconds"]
            + LEAD_SECONDS
            + LEAD_PER_NODE_SECONDS * len(interfaces)
        )
        until = state["duration_seconds"] - REST
        first, last = (
            _read_counters(interfaces, begin + SETTLED),
            _read_counters(interfaces, begin + until),
        )
        _wait_for(url, lambda state: not state["running"])
        with Store(Path("results") / scenario / f"{scenario}.db", readonly=True) as store:
            (summary,) = [
                run.summary for run in store.runs() if run.mode == "live" and run.seed == seed
            ][-1:]
        rates = [
            [(b - a) / (until - SETTLED) for a, b in zip(*pair, strict=True)]
            for pair in zip(first, last, strict=True)
        ]
        sent, frames = [rate[0] for rate in rates], [rate[1] for rate in rates]
        lag, errors = summary["lag_seconds"], summary["settled_error_in_bounds"]
        worst = ", ".join(f"{name} {error['max']:.2f}" for name, error in errors.items())
        print(
            (
                f"| {seed} | {mean(sent):.0f} | {median(sent):.0f} | {max(sent):.0f} | "
                f"{mean(frames):.1f} | {summary['coverage_final']:.0%} "
            ),
            end="",
        )
        print(
            f"| {lag['p50']:.2f} s | {lag['p99']:.2f} s | {lag['max']:.2f} s | {worst} |",
            flush=True,
        )


def _wait_for(url: str, reached: Any) -> dict[str, Any]:
    """Poll the orchestrator until its state satisfies `reached`, and return that state."""
    while True:
        with urlopen(f"{url}/api/state") as answer:
            state: dict[str, Any] = json.load(answer)
        if reached(state):
            return state
        if state["problem"]:
            raise SystemExit(state["problem"])
        time.sleep(0.05)


def _read_counters(interfaces: list[tuple[int, str]], when: float) -> list[tuple[int, int]]:
    """Wait until the Unix time `when`, and return each interface's sent bytes and frames."""
    time.sleep(when - time.time())
    found = []
    for process, interface in interfaces:
        lines = Path(f"/proc/{process}/net/dev").read_text().splitlines()
        (columns,) = (line.split() for line in lines if line.strip().startswith(f"{interface}:"))
        found.append((int(columns[9]), int(columns[10])))
    return found


def _interfaces() -> list[tuple[int, str]]:
    """Return the process id and the gossip interface of each agent's container."""
    found = []
    for container in json.loads(
        _output("docker", "inspect", *_output("docker-compose", "ps", "--quiet", "node").split())
    ):
        (address,) = (
            net["MacAddress"]
            for name, net in container["NetworkSettings"]["Networks"].items()
            if name.endswith("_gossip")
        )
        listed = _output(
            "docker",
            "exec",
            container["Id"],
            "sh",
            "-c",
            f"grep -l {address} /sys/class/net/*/address",
        )
        found.append((container["State"]["Pid"], Path(listed.strip()).parent.name))
    return found


def _output(*words: str) -> str:
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], [int(seed) for seed in sys.argv[3:]])
