"""Tests under which name the history stores a machine that appears at another address."""

import pytest

from priomon_core.cluster.namesakes import CLAIM_SECONDS
from priomon_node.runtime.concurrency import DiskWorker, Worker
from tests.support.programs import Cluster


@pytest.fixture
def cluster():
    with Cluster(("history",), history="10 MB", period=2) as cluster:
        cluster.replace(DiskWorker, "call", Worker.call)
        cluster["other"].hardware.set_memory(10)
        cluster.start("web")
        yield cluster


def read_memory(cluster, name, seconds):
    chart = cluster["web"].expect("GET", f"/v1/history/{name}?seconds={seconds}")
    return set(chart["metrics"]["memory"]["mean"])


def start_original_and_copy(cluster, name="db"):
    for host in ("db", "other"):
        cluster.start(host, name=name)
        cluster.wait(30)


def test_machine_that_moves_keeps_its_name_and_all_of_its_values(cluster):
    cluster.start("db")
    cluster.wait(10)
    cluster.crash("db")
    cluster.start("other", name="db")
    cluster.wait(30)
    assert set(cluster["web"].agent.registry.members) == {"web", "db"}
    assert read_memory(cluster, "db", 29) == {10}


@pytest.mark.parametrize("name", ["db", "d" * 60])
def test_original_and_copy_have_a_history_each(cluster, name):
    start_original_and_copy(cluster, name)
    assert read_memory(cluster, name, 55) == {40}
    assert read_memory(cluster, cluster["db"].agent.identity.name, 55) == {40}
    assert read_memory(cluster, cluster["other"].agent.identity.full_name, 29) == {10}


@pytest.mark.verify
@pytest.mark.parametrize("is_forgotten", [True, False])
def test_copy_succeeds_a_retired_original(cluster, is_forgotten):
    start_original_and_copy(cluster)
    cluster.stop("db")
    cluster.wait(5 if is_forgotten else CLAIM_SECONDS)
    if is_forgotten:
        cluster["web"].expect("DELETE", f"/v1/nodes/db@{cluster['db'].address}")
    cluster.wait(70)
    assert read_memory(cluster, "db", 5) == {10}
    chart = cluster["web"].expect("GET", "/v1/history/db?seconds=5")
    assert set(chart["metrics"]["storage"]["mean"]) == {70}  # it has not been published since
