"""Keeps probes away from the real resolver and from proxies."""

import pytest

from tests.support.sites import closed_port, hosts, serve  # noqa: F401


@pytest.fixture(autouse=True)
def _isolate(hosts):  # noqa: F811
    pass
