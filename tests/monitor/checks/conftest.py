"""Fixtures for the tests of checks."""

import pytest

from tests.monitor.checks.checking import CheckingCluster


@pytest.fixture
def cluster():
    """Yield a cluster in which no agent has started yet."""
    with CheckingCluster() as cluster:
        yield cluster
