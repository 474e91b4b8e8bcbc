"""One alert per cause, and maintenance that covers what depends on a machine."""

import time

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import Subject
from priomon_monitor.alerts.dependencies import Dependencies
from priomon_monitor.checks.alerts import down_incident
from priomon_monitor.checks.uptime import availability_of
from priomon_node.probes.result import Cause
from tests.monitor.alerts.hosting import HOST, HostingCluster
from tests.support.editing import put_check
from tests.support.programs import (
    FakeChannel,
)


@pytest.fixture
def cluster():
    with HostingCluster() as cluster:
        yield cluster


def add_channel(cluster, **arguments):
    channel = FakeChannel(**arguments)
    cluster.channels.append(channel)
    return channel


def received(channel):
    """Return each message as its state and the sorted names of its subjects."""
    return [
        (message["state"], *sorted(part["subject"]["name"] for part in message["alerts"]))
        for message in channel.messages
    ]


def graph(**depends):
    dependencies = Dependencies(on_error=pytest.fail)
    dependencies.sources.append(
        lambda: {
            Subject.of_cluster("check", name): names.split() for name, names in depends.items()
        }
    )
    dependencies.update({"web", "db"})
    return dependencies


@pytest.mark.parametrize(
    ("depends", "causes"),
    [
        ({"shop": "api", "api": "sql web", "sql": "db"}, ["web", "db", "sql", "api"]),
        ({"shop": "gone"}, ["gone"]),  # a machine that has left can still be silenced
        ({"shop": "db", "db": "web"}, ["db"]),  # the machine, not the check of the same name
        ({"shop": "api", "api": "shop web"}, ["web"]),  # two admins have made a cycle
    ],
)
def test_causes_start_with_the_roots(depends, causes):
    found = graph(**depends).causes(Subject.of_cluster("check", "shop"))
    assert [each.node or each.name for each in found] == causes


@pytest.mark.verify
def test_machine_with_sites_and_jobs_causes_one_message_each_way(cluster):
    webhook = add_channel(cluster, address="https://example.invalid/hook")
    chat = add_channel(cluster, address="https://example.invalid/services/T1/B2/x")
    owner = add_channel(cluster, name="owner", subjects="site0")
    cluster.set_up(site_count=2, job_count=1)
    assert cluster.row("site0")["depends_on"] == [HOST]
    cluster.crash_host()
    cluster.wait(70)
    notices = cluster["n0"].evaluator.notices()
    assert {each["id"]: each["cause"] for each in notices if each["subject"]["name"] < "o"} == {
        "down n2": None,
        "heartbeat_late:heartbeat:job0": "down n2",
    }
    cluster.boot_host()
    cluster.wait(110)

    assert received(cluster.channel) == received(chat) == [("firing", HOST), ("resolved", HOST)]
    assert "At risk: job0, site0 and site1." in cluster.channel.messages[0]["text"]
    assert received(owner) == [("firing", "site0"), ("resolved", "site0")]
    parts = webhook.alerts
    assert sorted((part["subject"]["name"], part["state"]) for part in parts) == [
        (name, state)
        for name in ("job0", HOST, "site0", "site1")
        for state in ("firing", "resolved")
    ]


@pytest.mark.verify
def test_what_outlasts_its_cause_is_sent_with_the_resolution(cluster):
    cluster.set_up(site_count=2)
    cluster.crash_host()
    cluster.wait(50)
    cluster.boot_host()
    cluster.sites[1].failure = Cause.STATUS
    cluster.wait(110)
    assert received(cluster.channel) == [("firing", HOST), ("firing", HOST, "site1")]
    assert cluster.channel.messages[1]["title"] == "site1 is down (and 1 resolved)"


@pytest.mark.verify
def test_machine_that_comes_back_without_its_agent_stops_explaining_its_sites(cluster):
    cluster.set_up(site_count=2)
    cluster.crash_host()
    cluster.wait(50)
    cluster.closed.add(cluster[HOST].address)
    cluster.sites[0].failure = None
    cluster.wait(150)
    assert received(cluster.channel) == [("firing", HOST), ("firing", "site1")]


@pytest.mark.verify
def test_flapping_cause_that_has_recovered_does_not_hide_a_new_failure(cluster):
    cluster.set_up(site_count=0)
    ledger, now = cluster["n0"].evaluator.ledger, cluster.agents["n0"].now_ns()
    flapping = Episode(phase=10, times=5, ended=int(time.time()))
    cluster.call(ledger.put_episodes, {down_incident("sql"): flapping}, now)
    sql, shop = cluster.add_check("sql"), cluster.add_check("shop", depends=["sql"])
    sql.failure = Cause.REFUSED
    cluster.wait(40)
    sql.failure = None
    cluster.wait(90)
    shop.failure = Cause.STATUS
    cluster.wait(45)
    assert received(cluster.channel) == [("firing", "sql"), ("firing", "shop")]


@pytest.mark.parametrize("why", ["edited", "restarted"])
def test_site_keeps_its_machine_while_it_has_no_votes(cluster, why):
    cluster.set_up(site_count=1)
    cluster.silence(HOST, 600)
    if why == "edited":
        cluster.set_sites(Cause.TIMEOUT)
        cluster.wait(50)
        catalog = cluster.any_service.catalog
        cluster.call(put_check, catalog, catalog.with_changes("site0", {"timeout": "20s"}))
    else:
        cluster.crash_host()
        cluster.wait(50)
        cluster.power_cycle("n0", "n1")
    cluster.wait(40)
    assert down_incident("site0") in cluster["n0"].evaluator.ledger.firing
    assert not cluster.channel.messages


def test_failing_source_of_dependencies_stops_no_alert(cluster):
    cluster.set_up(site_count=1)
    errors = set()
    for host in cluster.running:
        host.agent.on_error = lambda task, error: errors.add(task)
        host.evaluator.dependencies.sources.insert(0, lambda: 1 / 0)
    cluster.crash_host()
    cluster.wait(45)
    assert received(cluster.channel) == [("firing", HOST)]
    assert errors == {"dependencies"}
    texts = [notice["text"] for notice in cluster["n0"].evaluator.notices()]
    assert any("Some dependencies cannot be read" in text for text in texts)


@pytest.mark.verify
def test_stopped_machine_is_reported_after_three_minutes_as_urgently_as_its_site(cluster):
    cluster.set_up(site_count=1)
    cluster.shut_down_host()
    cluster.wait(175)
    assert not cluster.channel.messages
    assert availability_of(cluster.row("site0")) == 0
    cluster.wait(35)
    (message,) = cluster.channel.messages
    assert received(cluster.channel) == [("firing", HOST)]
    assert message["severity"] == "critical"
    assert "Affected: site0." in message["text"]


@pytest.mark.parametrize("why", ["rule off", "rule silenced", "machine responds"])
def test_dependants_alert_as_usual_unless_their_cause_is_sent(cluster, why):
    cluster.set_up(site_count=1)
    if why == "rule off":
        rule = {"rule": "down", "severity": "off", "nodes": [HOST]}
        cluster["n0"].expect("POST", "/v1/alerts/rules", rule)
    elif why == "rule silenced":
        cluster.silence(HOST, 600, rule="down")
    else:
        cluster.closed.add(cluster[HOST].address)
    cluster.crash_host()
    cluster.wait(75)
    assert ("firing", "site0") in received(cluster.channel)


def test_check_that_is_rarely_probed_explains_its_dependant(cluster):
    cluster.set_up(site_count=0)
    sql = cluster.add_check("sql", every="1h")
    shop = cluster.add_check("shop", depends=["sql"])
    cluster.wait(20)
    sql.failure = shop.failure = Cause.REFUSED
    cluster.wait(50)
    assert received(cluster.channel) == [("firing", "sql")]
    assert "Affected: shop." in cluster.channel.messages[0]["text"]


@pytest.mark.verify
def test_maintenance_covers_dependants_and_their_uptime_only_during_its_window(cluster):
    cluster.set_up(site_count=1, job_count=1)
    cluster.plan(nodes=HOST, at="in 20s", **{"for": "200s"})
    assert availability_of(cluster.row("site0")) == 1
    assert not cluster.row("site0")["in_maintenance"]
    cluster.wait(22)
    cluster.shut_down_host()
    cluster.wait(190)
    row = cluster.row("site0")
    assert (row["state"], row["in_maintenance"], availability_of(row)) == ("down", True, None)
    assert not cluster.channel.messages

    cluster.wait(30)
    assert availability_of(cluster.row("site0")) == 0
    assert received(cluster.channel) == [("firing", HOST)]
    assert "Affected: job0 and site0." in cluster.channel.messages[0]["text"]
