"""In whole agents, a slow source is read shortly before its sample, and only once for it."""

import asyncio
import time

import pytest

from priomon_node.measure.checks import LocalCheckRunner
from priomon_node.measure.custom import MetricSource
from priomon_node.measure.storage import Storage
from priomon_node.probes.result import ProbeResult
from tests.support.programs import Cluster

SAMPLES = 6


def assert_fresh(cluster, period, read_at):
    cluster.start("a")
    cluster.wait(2 * period + 10)
    ages, earlier = [], len(read_at)
    cluster["a"].agent.after_sampling = lambda *_: ages.append(time.time() - read_at[-1])
    cluster.wait(SAMPLES * period)
    assert len(ages) == SAMPLES and max(ages) <= 1.5
    assert len(read_at) - earlier == SAMPLES


@pytest.mark.parametrize(("period", "seconds"), [(60, 7.2), (10, 0), (2, 0.3), (1, 0.3)])
def test_custom_metric(period, seconds):
    read_at = []

    async def measure(_):
        await asyncio.sleep(seconds)
        read_at.append(time.time())
        return 1

    metrics = {"queue": {"unit": "jobs", "bound": 1, "file": "/queue"}}
    with Cluster([], period=period, metrics=metrics) as cluster:
        cluster.replace(MetricSource, "_measure", measure)
        assert_fresh(cluster, period, read_at)


@pytest.mark.parametrize("period", [10, 60])
def test_storage(period):
    read_at, read = [], Storage.read
    with Cluster([], period=period) as cluster:
        cluster.replace(Storage, "read", lambda *given: read_at.append(time.time()) or read(*given))
        assert_fresh(cluster, period, read_at)


def test_local_check():
    read_at = []

    async def run(_):
        read_at.append(time.time())
        return ProbeResult(None)

    with Cluster([], period=30, metrics={"db": {"check": "127.0.0.1:5432"}}) as cluster:
        cluster.replace(LocalCheckRunner, "_run", run)
        assert_fresh(cluster, 30, read_at)
