"""Runs `orchestrate` as a process."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Timer

from tests.support.waiting import WAIT_SECONDS


class OrchestratorProcess(subprocess.Popen[str]):
    """An `orchestrate` process that listens on `port`, and accepts the `token` of its link."""

    def __init__(self, folder: Path, *arguments: str) -> None:
        command = [
            sys.executable,
            "-m",
            "priomon_lab",
            "orchestrate",
            "--http",
            "127.0.0.1:0",
            *arguments,
        ]
        environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2])}
        super().__init__(command, cwd=folder, env=environment, stderr=subprocess.PIPE, text=True)
        link = self.until(r"^log in at http://127\.0\.0\.1:(\d+)/login\?token=(\w+)$")
        self.port, self.token = int(link[1]), link[2]
        self.headers = {"Authorization": f"Bearer {self.token}"}

    def log_in(self, visitor) -> None:
        visitor.site = f"http://127.0.0.1:{self.port}"
        visitor.open(f"/login?token={self.token}")

    def until(self, pattern: str) -> re.Match[str]:
        return read_until(self, pattern)


def read_until(orchestrator: subprocess.Popen[str], pattern: str) -> re.Match[str]:
    """Read stderr until a line matches `pattern`, and return the match."""
    assert orchestrator.stderr is not None
    lines = []
    timeout = Timer(WAIT_SECONDS, orchestrator.kill)  # the server outlives a run that fails
    timeout.start()
    try:
        for line in orchestrator.stderr:
            lines.append(line)
            if match := re.search(pattern, line):
                return match
            if line.startswith("internal error"):
                break
    finally:
        timeout.cancel()
    raise AssertionError(f"no line matched {pattern}: {''.join(lines)}")


@contextmanager
def orchestrate(folder: Path, *arguments: str) -> Iterator[OrchestratorProcess]:
    with OrchestratorProcess(folder, *arguments) as process:
        try:
            yield process
        finally:
            process.kill()
