"""Starts local agent processes for one run, and stops them afterwards.

The agents run with `--once`, so they exit on their own if this process is killed. The files with
their key and token are deleted as soon as they have started.
"""

import json
import os
import secrets
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any

import psutil

from priomon_core.errors import PriomonError, SettingError
from priomon_core.state.identity import Address
from priomon_lab.kernel.layout import Layout
from priomon_lab.kernel.namespaces import find_program
from priomon_lab.kernel.network import KernelNetwork, build_network, control_address, gossip_address
from priomon_lab.orchestrator.agents import Member, create_client, greet
from priomon_lab.orchestrator.forking import CAN_FORK, ForkedProcess, ForkServer, Launch
from priomon_node.network.keys import Key, write_key
from priomon_node.settings.agent import PREFIX
from priomon_node.settings.values import parse_address
from priomon_sim.host.resources import available_memory
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import Scenario

START_TIMEOUT_SECONDS = 60.0  # for the first agent to become ready, and then for each further one
START_SECONDS_PER_AGENT = 2.0  # added to that, because all agents share the processors
STOP_TIMEOUT_SECONDS = 5.0
MAX_LOG_LINES = 20
ANY_PORT = ("--bind", "127.0.0.1:0", "--http", "127.0.0.1:0")
SMALLEST_BURST = ("network.burst", "1500B")  # one packet
MAX_AGENTS = 200  # on any machine; for more, its free memory decides
AGENT_BYTES = 40_000_000


class StartError(PriomonError):
    """An agent failed to start."""


class AgentProcess:
    """The agent that runs in the process `popen`, and listens on free ports.

    A thread reads the log, so the agent never blocks on a full pipe.
    """

    def __init__(self, name: str, popen: subprocess.Popen[bytes] | ForkedProcess) -> None:
        self.name = name
        self.popen = popen
        self.log: list[str] = []
        # The gossip and HTTP addresses, keyed by the log message that reported them.
        self._addresses: dict[str, Address] = {}
        self._reader = Thread(target=self._read_log, daemon=True)
        self._reader.start()

    def _read_log(self) -> None:
        assert self.popen.stderr is not None
        with self.popen.stderr as lines:
            for line in lines:
                self.log = [*self.log[1 - MAX_LOG_LINES :], line.decode(errors="replace").rstrip()]
                if b'"address"' not in line:
                    continue
                # Skip tracebacks, which are not JSON.
                with suppress(ValueError, TypeError, KeyError):
                    entry: Any = json.loads(line)
                    self._addresses[entry["message"]] = parse_address(entry["address"])

    def wait_until_ready(self, deadline: float) -> tuple[Address, Address]:
        """Wait for the agent to start, and return its gossip and HTTP addresses.

        Raises `StartError` if it exits or the `deadline` passes.
        """
        while not {"started", "serving HTTP"} <= self._addresses.keys():
            problem = "did not start in time" if time.monotonic() > deadline else None
            if self.popen.poll() is not None:
                self.wait_or_kill(STOP_TIMEOUT_SECONDS)  # read the rest of its log
                problem = f"exited with code {self.popen.returncode} during startup"
            if problem is not None:
                raise StartError(
                    f"{self.name} {problem}: {self.log[-1] if self.log else 'no output'}"
                )
            time.sleep(0.02)
        return self._addresses["started"], self._addresses["serving HTTP"]

    def wait_or_kill(self, timeout: float) -> None:
        """Wait up to `timeout` seconds for the process to exit, then kill it."""
        try:
            self.popen.wait(timeout)
        except subprocess.TimeoutExpired:
            self.popen.kill()
            self.popen.wait()
        self._reader.join()


class LocalAgents:
    """A context manager that runs `size` agents, on loopback or in the hosts of `network`.

    Entering it waits until all agents are ready, and raises `StartError` if one fails.
    """

    def __init__(self, size: int, sealed: bool, network: KernelNetwork | None = None) -> None:
        self._network = network
        self._size = size
        self._sealed = sealed
        self._server: ForkServer | None = None
        self.processes: list[AgentProcess] = []
        self.members: list[Member] = []

    def __enter__(self) -> LocalAgents:
        try:
            with TemporaryDirectory(prefix="priomon-") as folder:
                self._start(Path(folder))
        except BaseException:
            self.__exit__()
            raise
        return self

    def _start(self, folder: Path) -> None:
        token, secret, key = folder / "token", secrets.token_hex(16), folder / "key"
        token.touch(0o600)
        token.write_text(secret)
        arguments = ["--http-command-token-file", str(token), "--once", "--log-format", "json"]
        extra_seconds = START_SECONDS_PER_AGENT * self._size
        arguments += ["--extra-seconds", str(extra_seconds)]  # the first agent waits for the last
        if self._sealed:
            write_key(key, Key.generate())
            arguments += ["--key-file", str(key)]
        elif self._network is not None:
            arguments.append("--insecure")  # only these agents can reach their namespaces
        try:
            self._launch([self._describe(node, arguments) for node in range(self._size)])
        except OSError as error:
            raise StartError(
                f"cannot start agent{len(self.processes)} ({error.strerror}); use fewer nodes"
            ) from error
        timeout = START_TIMEOUT_SECONDS + extra_seconds
        for process in self.processes:
            gossip, http = process.wait_until_ready(time.monotonic() + timeout)
            client = create_client(http, secret)
            with closing(client):
                greeting = greet(client)
            self.members.append(
                Member(process.name, gossip, client, self._network, self._sealed, greeting, True)
            )

    def _describe(self, node: int, common: Sequence[str]) -> Launch:
        arguments = ["--name", f"agent{node}", *common]
        if self._network is None:
            return Launch([*arguments, *ANY_PORT])
        addresses = ["--bind", f"{gossip_address(node)}:0", "--http", f"{control_address(node)}:0"]
        return Launch([*arguments, *addresses], self._network.hosts[node].path)

    def _launch(self, launches: Sequence[Launch]) -> None:
        environment = {key: text for key, text in os.environ.items() if not key.startswith(PREFIX)}
        processes: Iterable[subprocess.Popen[bytes] | ForkedProcess]
        if CAN_FORK:
            # An agent that outlived this process would keep its namespace alive.
            launcher = [find_program("setpriv"), "--pdeathsig", "KILL"] if self._network else []
            self._server = ForkServer(launches, environment, launcher)
            processes = self._server.processes
        else:
            processes = (_start_interpreter(launch, environment) for launch in launches)
        for process in processes:
            self.processes.append(AgentProcess(f"agent{len(self.processes)}", process))

    def __exit__(self, *error: object) -> None:
        """Terminate all processes, and kill those that do not exit in time."""
        for member in self.members:
            member.client.close()
        for process in self.processes:
            process.popen.terminate()
        deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
        for process in self.processes:
            process.wait_or_kill(max(0.0, deadline - time.monotonic()))
        if self._server is not None:
            self._server.wait()


def _start_interpreter(launch: Launch, environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        [sys.executable, "-m", "priomon_lab", "agent", *launch.arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        env=environment,
        # Ctrl-C must reach only the parent, which then stops the agents cleanly.
        start_new_session=True,
    )


def check_size(scenario: Scenario) -> None:
    """Raise `SettingError` if the scenario has too many nodes for one machine."""
    free = min(available_memory(), psutil.virtual_memory().available)  # swapping would stall them
    limit = max(MAX_AGENTS, free // AGENT_BYTES)
    if scenario.nodes > limit:
        raise SettingError(
            f"nodes: found {scenario.nodes}, but this machine can run at most {limit} agents "
            f"with its {free / 1e9:.1f} GB of free memory; "
            "use fewer, or simulate them with `python -m priomon_sim`"
        )


def needs_burst(scenario: Scenario) -> bool:
    """Return whether tc would have to limit a bandwidth without a burst. Raises `SettingError`."""
    check_size(scenario)
    return bool(Layout(plan_cluster(scenario)).shaped_edges) and scenario.network.burst is None


@contextmanager
def start_agents(scenario: Scenario) -> Iterator[Sequence[Member]]:
    """Start one local agent per node. Raises `SettingError` or `StartError`."""
    check_size(scenario)
    with LocalAgents(scenario.nodes, scenario.gossip.sealed) as agents:
        yield agents.members


@contextmanager
def start_kernel_agents(scenario: Scenario) -> Iterator[Sequence[Member]]:
    """Build the scenario's network, and start one agent per node in it. Raises `PriomonError`."""
    check_size(scenario)
    with (
        build_network(Layout(plan_cluster(scenario))) as network,
        LocalAgents(scenario.nodes, scenario.gossip.sealed, network) as agents,
    ):
        yield agents.members
