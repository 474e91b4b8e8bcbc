"""Runs PrioMon with this Python, or with one that a script in tests/platforms has prepared."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from priomon_node.network import invitations
from priomon_node.network.handshake import SECRET_LENGTH, encode_code
from priomon_node.state.directory import replace_file
from tests.support.agent_process import UNCOMMON
from tests.support.passwords import reader_headers
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS

ROOT = Path(__file__).parents[2]
POLL_SECONDS = 0.5  # an emulated agent must not be kept busy with requests


def emulated_python(system: str) -> str:
    """Return the program that runs Python for "windows" or "arm"."""
    python = Path(os.environ.get("EMULATED", ROOT / ".venv/emulated"), system, "python")
    if not python.exists():
        pytest.fail(f"{python} is missing; `make test-{system}` creates it")
    return str(python.absolute())


class Machine:
    """A Python with its own folder, and loopback ports for an agent."""

    def __init__(self, name: str, folder: Path, python: str = sys.executable) -> None:
        self.name = name
        self.python = python
        self.folder = folder / name
        self.config = self.folder / "config"
        self.config.mkdir(parents=True)
        self.address = f"127.0.0.1:{free_port()}"
        self.url = f"http://127.0.0.1:{free_port()}"
        self.log: list[str] = []
        self.process: subprocess.Popen[str] | None = None
        self.environment = UNCOMMON | {
            "PYTHONPATH": str(ROOT),
            "PYTHONDONTWRITEBYTECODE": "",  # compiling takes most of an emulated start
            "CONFIGURATION_DIRECTORY": str(self.config),
            "STATE_DIRECTORY": str(self.folder / "state"),
            "PRIOMON_NAME": name,
            "PRIOMON_BIND": self.address,
            "PRIOMON_HTTP": self.url.removeprefix("http://"),
            "no_proxy": "127.0.0.1",
        }

    def _start(self, *arguments: str) -> subprocess.Popen[str]:
        # Under Wine, Python cannot use a file as its standard output.
        return subprocess.Popen(
            [self.python, *arguments],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
        )

    def run(self, *arguments: str) -> str:
        """Run Python with these arguments, and return its output."""
        with self._start(*arguments) as process:
            try:
                output, _ = process.communicate(timeout=2 * WAIT_SECONDS)
            finally:
                process.kill()
        assert process.returncode == 0 and "Traceback" not in output, output
        return output

    def priomon(self, *arguments: str) -> str:
        return self.run("-m", "priomon", *arguments)

    def save_invitation(self, uses: int) -> str:
        """Give the agent an invitation before it starts, and return its code.

        `priomon invite` would refuse, because the agent listens on loopback.
        """
        secret = os.urandom(SECRET_LENGTH)
        invitation = {"secret": secret.hex(), "uses": uses, "ends": time.time() + 3600}
        text = invitations.FILE.write({"invitations": [invitation]})
        replace_file(self.folder / "state" / invitations.FILE.name, text)
        return encode_code(secret)

    @contextmanager
    def agent(self, *arguments: str) -> Iterator[None]:
        """Run `priomon up` or `priomon join`, and wait until the agent serves HTTP."""
        self.process = process = self._start("-m", "priomon", *arguments)

        def read_log() -> None:
            with process.stdout as lines:
                for line in lines:
                    self.log.append(line)

        Thread(target=read_log, daemon=True).start()
        try:
            self.until(lambda: self.get("/v1/status"))
            yield
        finally:
            process.kill()
            process.wait()

    def until(self, probe: Any) -> Any:
        """Wait until `probe` returns a true value. Fail with the log if the agent has exited."""
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            with suppress(OSError):
                if found := probe():
                    return found
            assert self.process.poll() is None and time.monotonic() < deadline, "".join(self.log)
            time.sleep(POLL_SECONDS)

    def fetch(self, path: str) -> str:
        key_file = self.config / "cluster.key"  # which a starting agent has not written yet
        if self.name == "windows" and key_file.exists():
            key_file.chmod(0o600)  # Wine ignores the mode, and Linux refuses a readable key
        request = Request(
            self.url + path, headers=reader_headers(key_file) if key_file.exists() else {}
        )
        with build_opener(ProxyHandler({})).open(request, timeout=WAIT_SECONDS) as response:
            return response.read().decode()

    def get(self, path: str) -> Any:
        return json.loads(self.fetch(path))

    def node(self, name: str) -> Any:
        """Return what this machine's agent knows about a machine, or None."""
        return next((node for node in self.get("/v1/nodes")["nodes"] if node["name"] == name), None)
