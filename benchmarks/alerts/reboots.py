"""Counts the notifications for a machine's upgrade and reboot, and times those for its crash.

python -m benchmarks.alerts.reboots [upgrade|reboot|crash ...]

Each case runs three real agents of this checkout beside three of the last release, through their
command line and HTTP. The machine `web` serves three sites and runs a job. All cases together take
about 20 minutes, and need Linux for its loopback addresses.
"""

from __future__ import annotations

import json
import random
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from priomon_node.network.keys import Key
from tests.released.make import last_release, unpack
from tests.support.agent_process import NO_HOST_ALERTS, UNCOMMON, Running
from tests.support.ports import free_port
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

HOSTS = {"gate": "127.0.0.2", "db": "127.0.0.3", "web": "127.0.0.4"}
JOB_TOKEN = "ab" * 16
JOB_SECONDS = 30
URGENT = 5  # ntfy's priority
CRASHES = 10


class Site(BaseHTTPRequestHandler):
    """A healthy site."""

    def do_GET(self) -> None:
        """Send an empty page."""
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Log nothing."""


class Cluster:
    """Three agents from the checkout `source`, which run until `stack` is closed."""

    def __init__(self, source: Path, stack: ExitStack) -> None:
        self.agents: dict[str, Running] = {}
        self.phone = WebhookServer()
        stack.enter_context(serving(self.phone))
        self._stack = stack
        self._folder = Path(stack.enter_context(TemporaryDirectory()))
        self._sites = stack.enter_context(ExitStack())
        self._port, self._site_port = free_port(), free_port()
        self._environment = {
            "PRIOMON_KEY": Key.generate().text,
            "CONFIGURATION_DIRECTORY": str(self._folder),
            "STATE_DIRECTORY": str(self._folder),
            "PYTHONPATH": str(source),
            "PYTHONSAFEPATH": "1",
        }
        (self._folder / "settings.yaml").write_text(NO_HOST_ALERTS, "utf-8")
        self._start_agent("gate")
        self._start_agent("db")
        self.boot()
        self._configure()

    def _start_agent(self, name: str) -> None:
        address = f"{HOSTS[name]}:{self._port}"
        options = [
            *("--bind", address, "--http", address, "--seeds", f"{HOSTS['gate']}:{self._port}"),
            *("--period", "1", "--check-networks", "loopback"),
            *("--state-dir", str(self._folder / name)),
            *("--config", str(self._folder / "settings.yaml")),
        ]
        agent = Running(self._folder, name, *options, environment=self._environment)
        self._stack.callback(agent.process.wait)
        self._stack.callback(agent.process.kill)
        self.agents[name] = agent
        agent.started()
        until(lambda: "serving HTTP" in agent.log)

    def _configure(self) -> None:
        site = f"http://{HOSTS['web']}:{self._site_port}"
        document = {
            "channels": {"phone": {"address": f"ntfy:http://{self.phone.address}/topic"}},
            "checks": {
                name: {"target": f"{site}/{name}", "every": "20s"}
                for name in ("shop", "blog", "wiki")
            },
            "heartbeats": {"sync": {"every": "1m", "grace": "30s", "token": JOB_TOKEN}},
        }
        file = self._folder / "cluster.yaml"
        file.write_text(json.dumps(document), "utf-8")
        self.command("apply", str(file))

    def command(self, *words: str) -> None:
        """Run a subcommand of `priomon`."""
        url = f"http://{HOSTS['gate']}:{self._port}"
        command = [sys.executable, "-m", "priomon_node", *words, "--url", url]
        subprocess.check_output(command, env=UNCOMMON | self._environment)

    def boot(self) -> None:
        """Start the agent and the sites of `web`."""
        self._start_agent("web")
        server = ThreadingHTTPServer((HOSTS["web"], self._site_port), Site)
        self._sites.enter_context(serving(server))

    def halt(self, how: signal.Signals) -> None:
        """Send a signal to the agent of `web`, and stop its sites."""
        self.agents["web"].process.send_signal(how)
        self._sites.close()

    def work(self, seconds: float) -> None:
        """Run the job on `web`, now and regularly for this long."""
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            with closing(HTTPConnection(HOSTS["web"], self._port)) as connection:
                connection.request("GET", f"/ping/{JOB_TOKEN}")
                assert connection.getresponse().status == 200
            time.sleep(min(left, JOB_SECONDS))

    def describe_messages(self) -> str:
        """Return the number of notifications, and their titles."""
        urgent = sum(body["priority"] == URGENT for body in self.phone.bodies)
        titles = [body["title"] for body in self.phone.bodies]
        return f"{len(titles)} messages, {urgent} urgent {titles}"


def upgrade(cluster: Cluster) -> str:
    """Stop `web` under a silence, for longer than the grace period of a reboot."""
    cluster.command("alerts", "silence", "web", "--for", "1h")
    cluster.halt(signal.SIGTERM)
    time.sleep(200)
    cluster.boot()
    cluster.work(5)
    cluster.command("alerts", "silence", "web", "--end")
    cluster.work(90)
    return cluster.describe_messages()


def reboot(cluster: Cluster) -> str:
    """Stop `web` for 45 s, and wait until its grace period is over."""
    cluster.halt(signal.SIGTERM)
    time.sleep(45)
    cluster.boot()
    cluster.work(180)
    return cluster.describe_messages()


def crash(cluster: Cluster) -> str:
    """Time the notification of a crash."""
    start = time.monotonic()
    cluster.halt(signal.SIGSTOP)  # like a dead machine, it sends no "port unreachable"
    until(lambda: any(body["title"].startswith("web is down") for body in cluster.phone.bodies))
    return f"reported after {time.monotonic() - start:.1f} s"


def measure(case: Callable[[Cluster], str], source: Path) -> str:
    """Run a case on a new cluster."""
    with ExitStack() as stack:
        cluster = Cluster(source, stack)
        cluster.work(random.uniform(30, 35))  # so that the case starts at any point of a round
        return case(cluster)


def main() -> None:
    """Print the result of each case for both releases."""
    cases = {"upgrade": upgrade, "reboot": reboot, "crash": crash}
    release = last_release()
    with TemporaryDirectory() as folder, ThreadPoolExecutor() as threads:
        previous = Path(folder, "release")
        unpack(release["commit"], previous)
        sources = {release["version"]: previous, "this checkout": Path(__file__).parents[2]}
        for name in sys.argv[1:] or ["upgrade", "reboot", *["crash"] * CRASHES]:
            results = threads.map(partial(measure, cases[name]), sources.values())
            for label, result in zip(sources, results, strict=True):
                print(f"{name}, {label}: {result}", flush=True)


if __name__ == "__main__":
    main()
