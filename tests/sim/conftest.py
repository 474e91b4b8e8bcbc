"""Scenarios for tests of what runs them."""

from __future__ import annotations

import gc
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import pytest

from priomon_sim.scenario.document import Scenario, load

SMALL = """
nodes: 8
duration: 6 s
workload: {kind: synthetic}
measure: {every: 1 s}
"""


@pytest.fixture
def small(tmp_path: Path) -> Path:
    """The file of a scenario that runs in a moment."""
    path = tmp_path / "small.yaml"
    path.write_text(SMALL)
    return path


@pytest.fixture
def scenario(small: Path) -> Callable[..., Scenario]:
    """A function that loads the small scenario with `path=value` settings changed."""

    def change(*settings: str) -> Scenario:
        return load(
            small,
            [(path, value) for path, _, value in (setting.partition("=") for setting in settings)],
        )

    return change


@pytest.fixture
def record(tmp_path: Path) -> Callable[[str, float], None]:
    """A function that writes a recording of ten seconds, in which cpu jumps up and down by a number
    of points.
    """

    def write(name: str, jump: float) -> None:
        columns = "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"
        (tmp_path / name).write_text(
            "\n".join([columns, *(f"{t},{50 + jump * (t % 2)},50,50,50" for t in range(10))])
        )

    return write


@pytest.fixture(scope="session")
def in_plain_python() -> Iterator[Callable[..., Any]]:
    """Calls a function of a module in a process where nothing is compiled: to compare, or to break
    what it likes.
    """
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PRIOMON_PURE", "1")
            pool.submit(int).result()  # the process has started
        yield lambda function, *arguments: pool.submit(function, *arguments).result()


@pytest.fixture
def dask() -> Iterator[None]:
    """For tests that start Dask: it leaves sockets to the garbage collector, which must not be told
    of another test.
    """
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)
        yield
        gc.collect()
