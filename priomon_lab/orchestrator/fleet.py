"""Runs agents as processes on this machine for one run, and ends them whatever happens.

If this program is killed, they end by themselves, because they take part in one experiment only.
Files with their key and token exist only while they start.
"""

from __future__ import annotations

import json
import os
import secrets
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any

from priomon_core.errors import PriomonError, SettingError
from priomon_core.identity import Address
from priomon_lab.orchestrator.agents import Member
from priomon_node.client import Client
from priomon_node.network.keys import Key, write_key
from priomon_node.settings.agent import PREFIX
from priomon_node.settings.values import parse_address
from priomon_sim.scenario.document import Scenario

# Seconds that agents have to come up; thirty on two busy cores take ten.
START_TIMEOUT_SECONDS = 60.0
STOP_TIMEOUT_SECONDS = 5.0  # seconds that agents have to end by themselves
MAX_LOG_LINES = 20  # of a log that are kept
ANY_PORT = ("--bind", "127.0.0.1:0", "--http", "127.0.0.1:0")
MAX_AGENTS = 200  # that one machine is asked to carry; 40 MB each


class StartError(PriomonError):
    """An agent did not come up."""


class AgentProcess:
    """An agent at free ports.

    A thread reads its log, so it never blocks on a full pipe. Raises `StartError`.
    """

    def __init__(self, name: str, arguments: Sequence[str]) -> None:
        self.name = name
        self.log: list[str] = []
        # Where it gossips and serves HTTP, by the message that says so.
        self._addresses: dict[str, Address] = {}
        try:
            self.popen = subprocess.Popen(
                [
                    sys.executable,
                    "-m",
                    "priomon_lab",
                    "agent",
                    "--name",
                    name,
                    *ANY_PORT,
                    *arguments,
                ],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                env={
                    name: value for name, value in os.environ.items() if not name.startswith(PREFIX)
                },
                # Ctrl-C is for the program that started it, which ends it in order.
                start_new_session=True,
            )
        except OSError as error:
            raise StartError(
                f"{name} cannot be started ({error.strerror}); set nodes to fewer"
            ) from error
        self._reader = Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.popen.stderr is not None
        with self.popen.stderr as lines:
            for line in lines:
                self.log = [*self.log[1 - MAX_LOG_LINES :], line.decode(errors="replace").rstrip()]
                # A traceback is not JSON, and other lines name no address.
                with suppress(ValueError, TypeError, KeyError):
                    entry: Any = json.loads(line)
                    self._addresses[entry["message"]] = parse_address(entry["address"])

    def wait_until_ready(self, deadline: float) -> tuple[Address, Address]:
        """Wait until the agent is up; returns where it gossips and serves HTTP. Raises
        `StartError`.
        """
        while not {"started", "serving HTTP"} <= self._addresses.keys():
            problem = "was not up in time" if time.monotonic() > deadline else None
            if self.popen.poll() is not None:
                self.wait_or_kill(STOP_TIMEOUT_SECONDS)  # its last words may still be in the pipe
                problem = f"ended with code {self.popen.returncode} before it was up"
            if problem is not None:
                raise StartError(
                    f"{self.name} {problem}: {self.log[-1] if self.log else 'it said nothing'}"
                )
            time.sleep(0.02)
        return self._addresses["started"], self._addresses["serving HTTP"]

    def wait_or_kill(self, patience: float) -> None:
        """Wait `patience` seconds for its end, then kill it."""
        try:
            self.popen.wait(patience)
        except subprocess.TimeoutExpired:
            self.popen.kill()
            self.popen.wait()
        self._reader.join()


class Fleet:
    """A context with `size` agents.

    Entering it waits until all answer, and raises `StartError` if one does not.
    """

    def __init__(self, size: int, sealed: bool) -> None:
        self._size = size
        self._sealed = sealed
        self.processes: list[AgentProcess] = []
        self.members: list[Member] = []

    def __enter__(self) -> Fleet:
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
        if self._sealed:
            write_key(key, Key.generate())
            arguments += ["--key-file", str(key)]
        for number in range(self._size):
            self.processes.append(AgentProcess(f"agent{number}", arguments))
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        for process in self.processes:
            gossip, http = process.wait_until_ready(deadline)
            self.members.append(Member(process.name, gossip, Client(f"http://{http}", secret)))

    def __exit__(self, *error: object) -> None:
        """End all processes: ask them, wait, then kill."""
        for member in self.members:
            member.client.close()
        for process in self.processes:
            process.popen.terminate()
        deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
        for process in self.processes:
            process.wait_or_kill(max(0.0, deadline - time.monotonic()))


def check_size(scenario: Scenario) -> None:
    """Raises `SettingError` for more nodes than one machine can run as agents."""
    if scenario.nodes > MAX_AGENTS:
        raise SettingError(
            f"nodes: found {scenario.nodes}, but one machine carries at most {MAX_AGENTS} agents"
        )


@contextmanager
def start_agents(scenario: Scenario) -> Iterator[Sequence[Member]]:
    """An agent on this machine for each node of a scenario.

    Raises `SettingError` and `StartError`.
    """
    check_size(scenario)
    with Fleet(scenario.nodes, scenario.gossip.sealed) as fleet:
        yield fleet.members
