"""Fixtures for the tests that run real agents behind a browser."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.page_browser import Start


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Return a function that starts Python programs, which are killed after the test.

    Agents get `disable_health: all`, so they do not inspect the host's containers, units or disks.
    """
    started: list[subprocess.Popen[bytes]] = []

    def run(*arguments: str) -> subprocess.Popen[bytes]:
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith("PRIOMON_")
        } | {
            "PRIOMON_DISABLE_HEALTH": "all",
            "PRIOMON_STATE_DIR": f"{tmp_path}/state{len(started)}",
        }
        with (tmp_path / f"{len(started)}.log").open("w") as log:
            started.append(
                subprocess.Popen(
                    [sys.executable, *arguments], env=environment, stdout=log, stderr=log
                )
            )
        return started[-1]

    yield run
    for program in started:
        program.kill()
        program.wait()
