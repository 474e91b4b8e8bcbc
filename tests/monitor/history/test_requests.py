"""Tests which peers whole agents ask for history, and what they make of a refusal."""

import pytest

from priomon_monitor.history.joint_start import JointStart
from priomon_node.client.http_client import ClientError
from tests.support.programs.sockets import HttpConnection
from tests.support.recorded_cluster import RecordedCluster


@pytest.fixture
def cluster():
    """Yield a cluster that lists the requests between its agents as (client, server)."""
    request = HttpConnection.request

    def record(connection, *arguments):
        cluster.requests.append((connection._caller.name, connection._find_server().name))
        request(connection, *arguments)

    with RecordedCluster(("history",), period=2) as cluster:
        cluster.requests = []
        cluster.replace(HttpConnection, "request", record)
        yield cluster


def start_in_turn(cluster, names):
    for name in names:
        cluster.start(name)
        cluster.wait(0.3)


def cut_off(cluster, name):
    """Cut a machine off until it takes all others for dead, and let it return."""
    cluster.isolate(name)
    cluster.until(lambda: cluster[name].agent.is_alone, 600)
    cluster.requests.clear()
    cluster.isolate()
    cluster.wait(70)


@pytest.mark.verify
def test_healthy_machines_ask_only_the_one_that_returns(cluster):
    start_in_turn(cluster, ["a", "b", "c", "laptop"])
    cluster.wait(130)
    cut_off(cluster, "laptop")
    asked = {pair for pair in cluster.requests if pair[0] != "laptop"}
    assert asked == {(name, "laptop") for name in "abc"}


@pytest.mark.verify
@pytest.mark.parametrize("is_collector_stuck", [False, True])
def test_after_a_power_cut_one_agent_collects_the_records_for_all(cluster, is_collector_stuck):
    names, take = "abcdef", JointStart.take

    async def take_or_stall(self, due):
        return (
            due
            if is_collector_stuck and self._agent.identity.name == "a"
            else await take(self, due)
        )

    start_in_turn(cluster, names)
    cluster.wait(10)
    cluster.crash(*names)
    cluster.wait(60)
    cluster.replace(JointStart, "take", take_or_stall)
    start_in_turn(cluster, names)
    cluster.wait(15)
    cluster.requests.clear()
    cluster.wait(90)
    assert any("a" not in pair for pair in cluster.requests) == is_collector_stuck
    assert not list(cluster["d"].history.gaps)
    for name in names:
        assert "interrupted" in [event["kind"] for event in cluster.chart("d", name)["events"]]


@pytest.mark.verify
def test_peer_without_a_history_closes_the_gap_about_itself(cluster):
    cluster.start("web")
    cluster.start("pi", history="off")
    cluster.wait(25)
    cut_off(cluster, "pi")
    status = cluster["web"].history.status()
    assert (status["gap"], status["machine_gaps"]) == (None, [])


@pytest.mark.verify
def test_own_gap_is_filled_by_another_peer_than_those_without_a_history(cluster):
    cluster.start("pi1", "pi2", history="off")
    cluster.wait(1)
    cluster.start("web")
    cluster.wait(30)
    cluster.start("new")
    cluster.wait(15)
    assert cluster.chart("new", "pi1")["metrics"]["cpu"]["mean"][15] == 10


@pytest.mark.parametrize(("error", "side"), [(-1800, "behind"), (1800, "ahead of")])
def test_wrong_clock_of_a_peer_is_not_blamed_on_a_token(cluster, error, side):
    cluster["db"].clock_error = error
    cluster.start("web", "db")
    web = cluster["web"]
    with pytest.raises(ClientError, match=f"^the peer's clock is (29|30) min {side} this"):
        web.call(web.program.peer_client.get, cluster["db"].url, "/v1/history", "blocks")


def test_member_is_asked_at_its_own_http_port(cluster):
    cluster.start("old", http="10.0.0.1:8000")
    cluster.wait(30)
    cluster.start("new")
    cluster.wait(40)
    assert cluster.chart("new", "old")["metrics"]["cpu"]["mean"][10] == 10


def test_history_from_another_machine_than_the_one_asked_is_refused(cluster):
    cluster.start("old")
    cluster.wait(30)
    cluster.start("new")
    new = cluster["new"]
    new.program.peer_client.url_of = lambda peer: new.url
    cluster.wait(20)
    assert "belongs to a machine other than old" in new.history.backfill_error
