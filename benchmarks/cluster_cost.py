"""Compare the traffic, CPU time and memory of real agents with those of an earlier version.

    python -m benchmarks.cluster_cost BASELINE [SECONDS]

BASELINE is a compiled checkout. Two clusters run side by side on this Linux machine, so that both
measure the same load. Each has 20 agents with 30 containers each, 20 checks and 20 heartbeats with
50 past runs each. They are measured for SECONDS while no job runs, and again while every job runs
once a minute. Half of the jobs also report their start. Traffic includes all headers.
"""

from __future__ import annotations

import json
import os
import secrets
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any, NamedTuple

import psutil

from benchmarks.health import BUSIEST, ITEMS, USAGE, cpu_seconds
from priomon_node.client.http_client import Client
from priomon_node.network.keys import Key
from tests.support.agent_process import NO_HOST_ALERTS, Running
from tests.support.inspected_agent import report_as_root_service, start_inspecting_agent
from tests.support.waiting import until

AGENTS = CHECKS = JOBS = 20
PAST_RUNS = 50
HEADER_BYTES = 42  # Ethernet, IPv4 and UDP
SETTLE_SECONDS = 120
STEP_SECONDS = 60 / JOBS
TOKEN = secrets.token_hex(16)


class Cost(NamedTuple):
    """The means over a cluster's agents."""

    sent_bytes: float
    cpu_seconds: float
    memory_bytes: float


class Site(BaseHTTPRequestHandler):
    """The target of all checks."""

    def do_GET(self) -> None:
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


class Cluster:
    """The agents of the PrioMon in `checkout`, which `stack` stops."""

    def __init__(self, folder: Path, checkout: Path, stack: ExitStack) -> None:
        self.folder = folder
        self._agents: list[Running] = []
        report_as_root_service(folder, ITEMS, BUSIEST, USAGE)
        (folder / "agent.yaml").write_text(NO_HOST_ALERTS)
        (folder / "token").touch(0o600)
        (folder / "token").write_text(TOKEN)
        environment = {
            "PYTHONPATH": f"{folder}{os.pathsep}{checkout}",
            "PYTHONSAFEPATH": "1",
            "PRIOMON_KEY": Key.generate().text,
            "PRIOMON_CHECK_NETWORKS": "loopback",
            "PRIOMON_HTTP_COMMAND_TOKEN_FILE": str(folder / "token"),
        }
        for number in range(AGENTS):
            name = f"machine-{number}"
            options = ["--period", "1", "--config", str(folder / "agent.yaml")]
            options += ["--state-dir", str(folder / name)]
            options += ["--seeds", self._agents[0].address] if self._agents else []
            agent = start_inspecting_agent(folder, name, *options, environment=environment)
            stack.callback(agent.end)
            agent.started()
            self._agents.append(agent)
        self._urls = [f"http://127.0.0.1:{agent.http}" for agent in self._agents]

    def request(self, agent: int, path: str, field: str, body: Any = None) -> Any:
        with closing(Client(self._urls[agent], TOKEN)) as client:
            return client.request("GET" if body is None else "POST", path, field, body, 60)[field]

    def populate(self, site_url: str) -> None:
        """Add the checks, the heartbeats and their past runs."""
        until(lambda: len(self.request(0, "/v1/nodes", "nodes")) == AGENTS, 1)
        checks = {f"site-{number}": f"{site_url}/{number}" for number in range(CHECKS)}
        self.request(0, "/v1/check-definitions", "added", {"checks": checks})
        for job in range(JOBS):
            self.request(0, "/v1/heartbeats", "heartbeat", {"name": f"job-{job}", "every": "1d"})
        time.sleep(5)
        for run in range(PAST_RUNS):
            for job in range(JOBS):
                self.ping(job, "0", agent=(job + run) % AGENTS)

    def ping(self, job: int, event: str, agent: int) -> None:
        path = f"/v1/heartbeats/job-{job}/ping"
        self.request(agent, path, "ok", {"event": event})

    def require_all_well(self) -> None:
        """Fail unless all checks are up and all containers are counted."""
        rows = self.request(0, "/v1/checks", "checks")
        assert [row["state"] for row in rows] == ["up"] * (CHECKS + JOBS), json.dumps(rows)
        for node in self.request(0, "/v1/nodes", "nodes"):
            assert node["health"]["counts"]["container"]["ok"] == len(USAGE), node["health"]

    def read_totals(self) -> Cost:
        counters = [self.request(agent, "/v1/status", "counters") for agent in range(AGENTS)]
        sent = sum(each["bytes_sent"] + HEADER_BYTES * each["datagrams_sent"] for each in counters)
        memory = sum(psutil.Process(agent.process.pid).memory_info().rss for agent in self._agents)
        return Cost(sent / AGENTS, sum(map(cpu_seconds, self._agents)) / AGENTS, memory / AGENTS)


def run_job(cluster: Cluster, step: int) -> None:
    """End one job, and start the next one if it is among those that report their start."""
    job, following = step % JOBS, (step + 1) % JOBS
    cluster.ping(job, "0", agent=job)
    if following % 2:
        cluster.ping(following, "start", agent=following)


def run(
    clusters: Sequence[Cluster], seconds: float, act: Callable[[Cluster, int], None] | None = None
) -> list[Cost]:
    """Return each cluster's cost per second, and its memory at the end."""
    before, began = [cluster.read_totals() for cluster in clusters], time.monotonic()
    for step in range(round(seconds / STEP_SECONDS)):
        for cluster in clusters:
            if step % (JOBS // 2) == 0:
                report_as_root_service(cluster.folder, ITEMS, BUSIEST, USAGE)
            if act is not None:
                act(cluster, step)
        time.sleep(max(0, began + (step + 1) * STEP_SECONDS - time.monotonic()))
    after = [cluster.read_totals() for cluster in clusters]
    return [
        Cost((end[0] - start[0]) / seconds, (end[1] - start[1]) / seconds, end.memory_bytes)
        for start, end in zip(before, after, strict=True)
    ]


def main(baseline: Path, seconds: float) -> None:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        site = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Site))
        Thread(target=site.serve_forever, daemon=True).start()
        checkouts = {"baseline": baseline.resolve(), "current": Path(__file__).parents[1].resolve()}
        clusters = [Cluster(folder / name, path, stack) for name, path in checkouts.items()]
        for cluster in clusters:
            cluster.populate(f"http://127.0.0.1:{site.server_port}")
        run(clusters, SETTLE_SECONDS)
        for title, act in (("no job runs", None), ("each job runs once a minute", run_job)):
            old, new = run(clusters, seconds, act)
            print(title)
            for unit, factor, before, after in zip(
                ("B/s", "ms of CPU a minute", "MB"), (1, 60_000, 1e-6), old, new, strict=True
            ):
                ratio = f"{after / before:.2f} times {before * factor:.1f}"
                print(f"  {after * factor:.1f} {unit}: {ratio}", flush=True)
        for cluster in clusters:
            cluster.require_all_well()


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(Path(sys.argv[1]), float(sys.argv[2]) if sys.argv[2:] else 180)
