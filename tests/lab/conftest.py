"""Provides fixtures that run `orchestrate` as a process, and an event loop in virtual time."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

import pytest

from tests.support.orchestrator_process import OrchestratorProcess, orchestrate
from tests.support.virtual_cluster import VirtualLoop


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
