"""Helpers for tests that write a fake /proc and /sys."""

from collections.abc import Callable, Mapping
from pathlib import Path

import psutil
import pytest

from priomon_node.measure import count_cores, portable
from tests.support.skips import require_linux

WriteFiles = Callable[[Mapping[str, object]], Path]  # the type of the `machine` fixture


def redirect_psutil(monkeypatch: pytest.MonkeyPatch, root: Path) -> None:
    """Make psutil read the load average and the CPU count from the files under `root`.

    Setting `psutil.PROCFS_PATH` does not affect these two values. Other systems have other
    collectors, so the test is skipped there.
    """
    require_linux()

    def getloadavg():
        return [float(load) for load in (root / "proc/loadavg").read_text().split()[:3]]

    monkeypatch.setattr(psutil, "cpu_count", lambda: count_cores(root))
    monkeypatch.setattr(psutil, "getloadavg", getloadavg)
    monkeypatch.setattr(portable, "has_load_average", (root / "proc/loadavg").exists)
