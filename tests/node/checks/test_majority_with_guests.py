"""Tests which machines send alerts in a cluster with guests, as described in docs/alerts.md."""

import time
from contextlib import closing

import pytest

from priomon_core.cluster.members import GUEST_TIMEOUT_SECONDS
from priomon_node.probes.result import Cause
from tests.support.checking_cluster import CheckingCluster
from tests.support.virtual_cluster import VirtualLoop

START_TIME = 1_800_000_000  # Unix seconds


@pytest.fixture
def cluster(monkeypatch):
    with closing(VirtualLoop()) as loop:
        monkeypatch.setattr(time, "time", lambda: START_TIME + loop.now)
        yield CheckingCluster(loop)


def start(cluster, server_count, guest_count):
    """Start servers and guests that check a site. Return the site and both lists of names."""
    names = [f"n{number}" for number in range(server_count + guest_count)]
    servers, guests = names[:server_count], names[server_count:]
    cluster.start(*servers)
    cluster.start(*guests, tags={"guest": "yes"})
    cluster.wait(5)
    site = cluster.add_check("shop")
    cluster.wait(20)
    return site, servers, guests


def notifications(cluster, senders):
    """Return the alerts that these machines sent, as sorted pairs of rule and subject."""
    return sorted(
        (alert["rule"], alert["subject"]["name"])
        for message in cluster.channel.messages
        if message["sender"] in senders
        for alert in message["alerts"]
        if alert["state"] == "firing"
    )


def rules_sent(cluster, senders):
    """Return the sorted rule names of the alerts that these machines sent."""
    return [rule for rule, _ in notifications(cluster, senders)]


@pytest.mark.verify
@pytest.mark.parametrize(("server_count", "guest_count"), [(1, 2), (3, 10)])
def test_check_alerts_wait_an_hour_if_a_majority_of_guests_dies(cluster, server_count, guest_count):
    site, servers, guests = start(cluster, server_count, guest_count)
    for name in guests:
        cluster.crash(name)
    site.failure = Cause.STATUS
    cluster.wait(GUEST_TIMEOUT_SECONDS - 60)
    assert rules_sent(cluster, servers) == ["cut-off"]
    cluster.wait(180)
    # Guests expire in the order in which they were declared dead. The last ones may therefore
    # still be members when the majority returns, and are then reported as down.
    guest_outages = {("down", name) for name in guests}
    others = [each for each in notifications(cluster, servers) if each not in guest_outages]
    assert [rule for rule, _ in others] == ["check_down", "cut-off"]


def test_removing_dead_guests_restores_the_majority(cluster):
    site, servers, guests = start(cluster, 1, 2)
    for name in guests:
        cluster.crash(name)
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, servers) == ["cut-off"]
    agent = cluster.agents["n0"]
    for name in guests:
        agent.registry.remove(name, agent.now_ns())
    cluster.wait(60)
    assert rules_sent(cluster, servers) == ["check_down", "cut-off"]


def test_guests_that_stop_together_do_not_cost_the_majority(cluster):
    site, servers, guests = start(cluster, 1, 2)
    for name in guests:
        cluster.run(cluster.leave(name))
        cluster.crash(name)
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, servers) == ["check_down"]


def test_guests_that_die_one_by_one_do_not_cost_the_majority(cluster):
    site, servers, guests = start(cluster, 1, 2)
    for name in guests:
        cluster.crash(name)
        cluster.wait(60)
    site.failure = Cause.STATUS
    cluster.wait(90)
    outages = [("down", name) for name in guests]
    assert notifications(cluster, servers + guests) == [("check_down", "shop"), *outages]


@pytest.mark.parametrize(("server_count", "guest_count"), [(0, 3), (1, 2), (2, 3)])
def test_guest_that_is_cut_off_reports_no_other_alerts(cluster, server_count, guest_count):
    site, servers, guests = start(cluster, server_count, guest_count)
    laptop = guests.pop()
    cluster.isolate(laptop)
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, [laptop]) == ["cut-off"]
    assert notifications(cluster, servers + guests) == [("check_down", "shop"), ("down", laptop)]


@pytest.mark.parametrize(
    ("server_count", "guest_count"), [(1, 2), pytest.param(3, 4, marks=pytest.mark.verify)]
)
def test_guests_send_the_alerts_if_all_servers_are_cut_off(cluster, server_count, guest_count):
    site, servers, guests = start(cluster, server_count, guest_count)
    cluster.isolate(*servers)
    site.failure = Cause.STATUS
    cluster.wait(90)
    assert rules_sent(cluster, servers) == ["cut-off"]
    outages = [("down", name) for name in servers]
    assert notifications(cluster, guests) == [("check_down", "shop"), *outages]


@pytest.mark.verify
def test_both_sides_send_alerts_once_a_partition_outlasts_the_guest_timeout(cluster):
    site, servers, guests = start(cluster, 1, 2)
    cluster.isolate(*servers)
    site.failure = Cause.STATUS
    cluster.wait(GUEST_TIMEOUT_SECONDS + 120)
    assert rules_sent(cluster, servers) == ["check_down", "cut-off"]
    assert rules_sent(cluster, guests) == ["check_down", "down"]


@pytest.mark.verify
def test_guest_that_is_cut_off_for_an_hour_reports_the_only_server_as_down(cluster):
    start(cluster, 1, 2)
    cluster.isolate("n2")
    cluster.wait(GUEST_TIMEOUT_SECONDS - 60)
    assert rules_sent(cluster, ["n2"]) == ["cut-off"]
    cluster.wait(180)
    assert notifications(cluster, ["n2"]) == [("cut-off", "n2"), ("down", "n0")]
