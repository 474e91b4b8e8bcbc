"""Provides fixtures that run `orchestrate` as a process, and an event loop in virtual time."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest

from tests.support.virtual_cluster import VirtualLoop


class OrchestratorProcess(subprocess.Popen[str]):
    """An `orchestrate` process that listens on `port`."""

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
        self.port = int(self.until(r"^pages at http://127\.0\.0\.1:(\d+)$")[1])

    def until(self, pattern: str) -> re.Match[str]:
        """Read stderr until a line matches `pattern`, and return the match."""
        assert self.stderr is not None
        lines = []
        for line in self.stderr:
            lines.append(line)
            if match := re.search(pattern, line):
                return match
            if line.startswith("internal error"):
                break
        raise AssertionError(f"no line matched {pattern}: {''.join(lines)}")


@contextmanager
def orchestrate(folder: Path, *arguments: str) -> Iterator[OrchestratorProcess]:
    with OrchestratorProcess(folder, *arguments) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture(scope="session")
def orchestrating() -> Callable[..., AbstractContextManager[OrchestratorProcess]]:
    """Return a context manager that runs `orchestrate` in a directory."""
    return orchestrate


@pytest.fixture
def virtual_loop() -> Iterator[VirtualLoop]:
    """Yield an event loop that skips ahead instead of waiting."""
    loop = VirtualLoop()
    yield loop
    loop.close()
