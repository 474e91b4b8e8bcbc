"""Fixtures for the simulator's tests."""

from __future__ import annotations

import gc
import sys
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import pytest

from priomon_sim.scenario.document import Scenario, load
from tests.support.user_folder import UserFolder

SMALL = """
nodes: 8
duration: 6 s
workload: {kind: synthetic}
measure: {every: 1 s}
defaults: simulator
"""


@pytest.fixture
def small(tmp_path: Path) -> Path:
    """Return the path of a scenario that runs in a fraction of a second."""
    path = tmp_path / "small.yaml"
    path.write_text(SMALL)
    return path


@pytest.fixture
def scenario(small: Path) -> Callable[..., Scenario]:
    """Return a function that loads the small scenario with `path=value` overrides."""

    def load_with(*settings: str) -> Scenario:
        overrides = [setting.partition("=") for setting in settings]
        return load(small, [(path, value) for path, _, value in overrides])

    return load_with


@pytest.fixture
def record(tmp_path: Path) -> Callable[[str, float], None]:
    """Return a function that writes a 10 s recording in which cpu alternates by `jump` points."""

    def write(name: str, jump: float) -> None:
        columns = "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"
        (tmp_path / name).write_text(
            "\n".join([columns, *(f"{t},{50 + jump * (t % 2)},50,50,50" for t in range(10))])
        )

    return write


@pytest.fixture(scope="session")
def in_plain_python() -> Iterator[Callable[..., Any]]:
    """Return a function that calls a module-level function in a process without compiled modules.

    Use it to compare with compiled results, or to patch what cannot be patched in compiled code.
    """
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PRIOMON_PURE", "1")
            pool.submit(int).result()  # start the process while the variable is set
        yield lambda function, *arguments: pool.submit(function, *arguments).result()


@pytest.fixture
def dask(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Collect the sockets that Dask leaves open, so that later tests get no warnings."""
    # Dask's timer for garbage collections fails an assertion if the scheduler starts it while
    # another thread is collecting. Python ignores that error, but pytest would fail the test.
    monkeypatch.setattr("distributed.scheduler.enable_gc_diagnosis", lambda: None)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)
        yield
        gc.collect()


@pytest.fixture
def user_folder(tmp_path, monkeypatch):
    """Return the current folder, from which a user's modules can be imported."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)  # it misses edits within one second
    folder = UserFolder(tmp_path)
    yield folder
    folder.forget()
