"""Measure the memory, CPU time and traffic of an agent, with and without the monitor.

    python benchmarks/agent/agent_size.py [--against OTHER_CHECKOUT]

Each variant is a cluster of three agents with a key, a state directory and HTTP. The clusters run
side by side, and the figures are means. Another checkout needs its own .venv.
"""

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import fmean
from tempfile import TemporaryDirectory
from urllib.request import Request, urlopen

import click
import psutil

from priomon_node.network.keys import Key
from priomon_node.network.tokens import Permission, derive_token

ROOT = Path(__file__).parents[2]
AGENTS = 3
START_TIMEOUT_SECONDS = 60
WARM_UP_SECONDS = 30


class Agent:
    """A real agent on loopback, which runs until `stack` is closed."""

    def __init__(
        self,
        stack: ExitStack,
        python: str,
        variables: dict[str, str],
        options: Sequence[str] = ("--state-dir", ".", "--disable-health", "all"),
    ) -> None:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        log = folder / "log"
        command = [python, "-m", "priomon_node", "run", "--name", folder.name, *options]
        command += ["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0"]
        with log.open("w") as output:
            self.process = psutil.Popen(
                command, cwd=folder, env=os.environ | variables, stderr=output
            )
        stack.enter_context(self.process)
        stack.callback(self.process.terminate)
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while "serving HTTP" not in (text := log.read_text()):
            if time.monotonic() > deadline:
                raise click.ClickException(f"an agent did not start:\n{text}")
            time.sleep(0.02)
        key = Key.parse(variables["PRIOMON_KEY"], "PRIOMON_KEY")
        self._headers = {"Authorization": f"Bearer {derive_token(key, Permission.READ)}"}
        self.start_cpu_seconds = self.cpu_seconds()
        self.address = re.findall(r"started .*address=(\S+)", text)[0]
        self._http = re.findall(r"serving HTTP.*?(127\.0\.0\.1:\d+)", text)[0]

    def bytes_sent(self) -> int:
        """Return the size of all datagrams that the agent has sent."""
        request = Request(f"http://{self._http}/v1/status", headers=self._headers)
        with urlopen(request, timeout=START_TIMEOUT_SECONDS) as response:
            return int(json.load(response)["counters"]["bytes_sent"])

    def cpu_seconds(self) -> float:
        """Return the CPU time that the agent has used."""
        times = self.process.cpu_times()
        return times.user + times.system


@click.command(help=__doc__)
@click.option("--against", type=click.Path(exists=True, resolve_path=True, path_type=Path))
@click.option("--seconds", default=180, show_default=True)
def main(against: Path | None, seconds: int) -> None:
    """Run the clusters, and print a table."""
    hidden = {"PYTHONPATH": str(ROOT / "tests/support/without_monitor")}
    variants = {"node and monitor": (sys.executable, {}), "node alone": (sys.executable, hidden)}
    if against is not None:
        variants["other checkout"] = str(against / ".venv/bin/python"), {}
    key = subprocess.check_output([sys.executable, "-m", "priomon", "keygen"], text=True).strip()
    clusters: dict[str, list[Agent]] = {name: [] for name in variants}
    with ExitStack() as stack:  # writes the bytecode
        for python, variables in variants.values():
            Agent(stack, python, variables | {"PRIOMON_KEY": key})
    with ExitStack() as stack:
        for name, (python, variables) in AGENTS * [*variants.items()]:
            seeds = ",".join(agent.address for agent in clusters[name])
            joining = {"PRIOMON_KEY": key, "PRIOMON_SEEDS": seeds}
            clusters[name].append(Agent(stack, python, variables | joining))
        time.sleep(WARM_UP_SECONDS)
        sent = {agent: agent.bytes_sent() for agents in clusters.values() for agent in agents}
        before = {agent: agent.cpu_seconds() for agents in clusters.values() for agent in agents}
        time.sleep(seconds)
        print("| Agent | Resident memory | Of which private | CPU | CPU time to start | Sent |")
        print("| --- | --- | --- | --- | --- | --- |")
        for name, agents in clusters.items():
            memory = [agent.process.memory_full_info() for agent in agents]
            cpu = fmean(agent.cpu_seconds() - before[agent] for agent in agents) / seconds
            traffic = fmean(agent.bytes_sent() - sent[agent] for agent in agents) / seconds
            print(
                f"| {name} | {fmean(each.rss for each in memory) / 1e6:.1f} MB "
                f"| {fmean(each.uss for each in memory) / 1e6:.1f} MB | {cpu:.3%} of a core "
                f"| {fmean(agent.start_cpu_seconds for agent in agents):.2f} s "
                f"| {traffic:.1f} B/s |"
            )


if __name__ == "__main__":
    main()
