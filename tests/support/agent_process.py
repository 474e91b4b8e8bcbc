"""Runs a real agent in a subprocess on loopback."""

from __future__ import annotations

import http.client
import json
import os
import re
import subprocess
import sys
import time
from contextlib import closing, suppress
from itertools import pairwise
from pathlib import Path
from typing import Any

import psutil

from priomon_core.errors import PriomonError
from priomon_node.network.keys import Keyring
from priomon_node.network.tokens import Permission, derive_token
from tests.support.waiting import WAIT_SECONDS, until

STARTED = re.compile(r"started name=(\S+) generation=(\d+) address=(\S+):(\d+) ")
# Makes stdin the controlling terminal, then runs Python with the remaining arguments.
IN_TERMINAL = """
import fcntl, os, sys, termios
os.setsid()
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
"""
# Keeps an agent from inspecting, and alerting on, the test machine's containers, units and disks.
NO_INSPECTION = {"PRIOMON_DISABLE_HEALTH": "all"}
# A settings file that keeps the test machine's disks, memory, swap and temperature from alerting.
NO_HOST_ALERTS = (
    "alerts: {disk_full: off, disk_filling: off, memory_full: off, alarm: off, not_measured: off}\n"
)
# The environment for subprocesses: the current one, with no PrioMon setting but `NO_INSPECTION`.
UNCOMMON = {
    name: value for name, value in os.environ.items() if not name.startswith("PRIOMON_")
} | NO_INSPECTION


class Running:
    """An agent process with free loopback ports and a short gossip period.

    `terminal` is the file descriptor of a pseudo-terminal to start it in.
    """

    def __init__(
        self,
        folder: Path,
        name: str,
        *arguments: str,
        environment: dict[str, str] | None = None,
        terminal: int | None = None,
    ) -> None:
        self.name = name
        self._options, self._environment = dict(pairwise(arguments)), environment or {}
        self._passwords: dict[str, None] = {}
        self._log = folder / f"{time.monotonic_ns()}.log"
        command = [sys.executable] if terminal is None else [sys.executable, "-c", IN_TERMINAL]
        command += ["-m", "priomon_node", "run", "--name", name]
        command += ["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--period", "0.05"]
        state = {"PRIOMON_STATE_DIR": str(self._log.with_suffix(""))}  # or it refuses changes
        with self._log.open("w") as log:
            self.process = subprocess.Popen(
                [*command, *arguments],
                stdin=terminal,
                stdout=log,
                stderr=log,
                env=UNCOMMON
                | ({} if "state_dir" in self._read_config() else state)
                | (environment or {}),
            )

    @property
    def log(self) -> str:
        return self._log.read_text()

    def started(self) -> re.Match[str]:
        """Wait for the log line "started", and return its name, generation, host and port."""

        def find_line() -> re.Match[str] | None:
            has_exited = self.process.poll() is not None
            match = STARTED.search(self.log)
            assert match or not has_exited, self.log
            return match

        return until(find_line)

    @property
    def generation(self) -> int:
        return int(self.started()[2])

    @property
    def address(self) -> str:
        return f"{self.started()[3]}:{self.started()[4]}"

    @property
    def http(self) -> int:
        """The port of the HTTP API, once the agent is listening."""

        def find_port() -> int | None:
            for connection in psutil.Process(self.process.pid).net_connections("tcp"):
                if connection.status == "LISTEN":
                    return int(connection.laddr.port)
            return None

        return until(find_port)

    def get(self, path: str) -> dict[str, Any]:
        """Return the JSON response to a GET request."""
        response: dict[str, Any] = json.loads(self.get_text(path))
        return response

    def get_text(self, path: str) -> str:
        """Return the body of the response to a GET request, with the read password of its key."""
        for password in self._list_passwords() or [""]:
            connection = http.client.HTTPConnection("127.0.0.1", self.http, timeout=WAIT_SECONDS)
            with closing(connection):
                connection.request("GET", path, headers={"Authorization": f"Bearer {password}"})
                response = connection.getresponse()
                body = response.read().decode()
            if response.status != 401:
                break
        return body

    def _list_passwords(self) -> list[str]:
        """Return the read passwords of the present keys, and of earlier ones until a reload."""
        file = self._options.get("--key-file") or self._environment.get("PRIOMON_KEY_FILE")
        if not file and (setting := re.search(r"key_file: *([^\s,}]+)", self._read_config())):
            file = Path(self._options["--config"]).parent / setting[1]
        with suppress(PriomonError):
            if keyring := Keyring.load(Path(file) if file else None, self._environment):
                self._passwords[derive_token(keyring.keys[0], Permission.READ)] = None
        return list(reversed(self._passwords))

    def _read_config(self) -> str:
        with suppress(KeyError, OSError):
            return Path(self._options["--config"]).read_text()
        return ""

    def nodes(self) -> dict[str, dict[str, Any]]:
        """Return all nodes that the agent knows, by name."""
        return {node["name"]: node for node in self.get("/v1/nodes")["nodes"]}

    def complete(self, *names: str) -> dict[str, dict[str, Any]]:
        """Wait until the agent knows exactly the named nodes, and return them by name.

        Each node must also have reported its CPU and memory metrics.
        """

        def nodes_if_complete() -> dict[str, dict[str, Any]] | None:
            nodes = self.nodes()
            measured = all({"cpu", "memory"} <= node["metrics"].keys() for node in nodes.values())
            return nodes if measured and nodes.keys() == set(names) else None

        return until(nodes_if_complete)

    def end(self) -> int:
        """Stop the agent with SIGTERM, and return its exit code."""
        self.process.terminate()
        return self.process.wait(WAIT_SECONDS)
