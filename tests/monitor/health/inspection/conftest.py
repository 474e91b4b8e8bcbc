"""Fixtures for the tests of the health collectors."""

import pytest

from tests.support.fake_host import FakeHost
from tests.support.skips import require_linux


@pytest.fixture
def host(tmp_path):
    return FakeHost(tmp_path)


def pytest_runtest_setup():
    require_linux()
