"""Fixtures for the tests that run real agents behind a browser."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.browser import Visitor
from tests.support.page_browser import Start

# When updates stop, the page looks for another agent. The demo cluster's peers have made-up
# addresses, which may belong to real hosts on the local network.
LOOPBACK_ONLY_SCRIPT = """{
  const originalFetch = fetch;
  window.fetch = async (url, options) => {
    if (!new URL(url, location).hostname.startsWith("127.")) throw new TypeError("not loopback");
    return originalFetch(url, options);
  };
}"""


@pytest.fixture
def visitor(visitor: Visitor) -> Visitor:
    """Return a browser whose pages can fetch only from loopback addresses."""
    source = {"source": LOOPBACK_ONLY_SCRIPT}
    visitor.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", source)
    return visitor


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Return a function that starts Python programs, which are killed after the test.

    Agents get `disable_health: all`, so they do not inspect the host's containers, units or disks.
    """
    started: list[subprocess.Popen[bytes]] = []

    def run(*arguments: str) -> subprocess.Popen[bytes]:
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith("PRIOMON_")
        } | {"PRIOMON_DISABLE_HEALTH": "all"}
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
