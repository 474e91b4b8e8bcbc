"""The history and the messages say what happened, and when."""

import sqlite3

import pytest

from priomon_monitor.history import service
from tests.support.programs import ALERTS, HEARTBEATS, Cluster, FakeChannel
from tests.support.recorded_cluster import RecordedCluster


def create_cluster(features=ALERTS):
    return RecordedCluster(("history", *features), notify=[FakeChannel()])


def read_incident(host):
    """Return the only incident's state, and the length of each of its periods."""
    (incident,) = host.expect("GET", "/v1/incidents")["incidents"]
    lengths = [end and end - start for start, end in incident["periods"]]
    return incident["is_recovering"], lengths


def read_events(host):
    return [event["text"] for event in host.expect("GET", "/v1/happened")["events"]]


def add_job(cluster, **fields):
    cluster["n0"].expect("POST", "/v1/heartbeats", {"name": "job", "every": "1d", **fields})
    return lambda event: cluster["n0"].expect("POST", "/v1/heartbeats/job/ping", {"event": event})


def test_end_shows_at_once_and_healthy_time_never_counts():
    with create_cluster(HEARTBEATS) as cluster:
        cluster.start("n0")
        ping = add_job(cluster)
        for event, seconds in (("1", 19), ("0", 43), ("1", 15)):
            ping(event)
            cluster.wait(seconds)
        assert read_incident(cluster["n0"]) == (False, [pytest.approx(19, abs=2), None])
        ping("0")
        cluster.wait(3)
        assert read_incident(cluster["n0"]) == (True, pytest.approx([19, 15], abs=2))
        cluster.wait(70)
        assert read_incident(cluster["n0"]) == (False, pytest.approx([19, 15], abs=2))
        assert len(cluster.settings["notify"][0].titles) == 2


@pytest.mark.verify
def test_restart_of_all_witnesses_does_not_lengthen_an_outage():
    with create_cluster() as cluster:
        cluster.start("n0", "n1", "n2")
        cluster.wait(15)
        cluster.crash("n2")
        cluster.wait(21)
        cluster.start("n2")
        cluster.wait(8)
        is_recovering, lengths = read_incident(cluster["n0"])
        assert (is_recovering, lengths) == (True, [pytest.approx(21, abs=4)])
        cluster.stop("n0", "n1")
        cluster.start("n0", "n1")
        cluster.wait(100)
        assert read_incident(cluster["n0"]) == (False, pytest.approx(lengths, abs=1))


@pytest.mark.parametrize(("fault", "word"), [("crash", "power cut"), ("kill", "kept running")])
def test_history_says_whether_the_machine_or_its_agent_stopped(fault, word):
    with create_cluster() as cluster:
        cluster.start("n0")
        cluster.wait(5)
        getattr(cluster, fault)("n0")
        cluster.start("n0")
        cluster.wait(5)
        assert word in read_events(cluster["n0"])[-1]


@pytest.mark.verify
def test_new_member_repeats_no_event():
    with create_cluster(HEARTBEATS) as cluster:
        cluster.start("n0")
        add_job(cluster)("1")
        cluster.wait(130)
        cluster.start("n1")
        cluster.wait(25)
        for host in cluster.running:
            assert read_events(host).count("job failed with exit code 1") == 1


@pytest.mark.verify
def test_agent_that_has_stopped_during_a_wait_repeats_no_event():
    with create_cluster(HEARTBEATS) as cluster:
        cluster.start("n0", "n1", "n2")
        cluster.wait(15)
        add_job(cluster, every="30s", grace="5s")("0")
        cluster.wait(40)
        cluster.stop("n2")
        cluster.wait(60)
        cluster.start("n2")
        cluster.wait(100)
        for host in cluster.running:
            assert sum("job is late" in text for text in read_events(host)) == 1


@pytest.mark.verify
def test_values_that_a_full_disk_has_dropped_come_from_a_peer(monkeypatch):
    def refuse(*_):
        raise sqlite3.OperationalError("database or disk is full")

    monkeypatch.setattr(service, "MAX_UNSAVED_SECONDS", 60)
    with create_cluster(()) as cluster:
        cluster.start("n0", "n1")
        cluster.wait(140)
        with monkeypatch.context() as full:
            full.setattr(cluster["n0"].history._archive, "save", refuse)
            cluster.wait(700)
        cluster.wait(30)
        chart = cluster["n0"].expect("GET", "/v1/history/n0?seconds=800&points=20")
        assert None not in chart["metrics"]["memory"]["mean"]


def test_failing_job_is_never_called_resolved():
    with Cluster(HEARTBEATS) as cluster:
        cluster.start("n0")
        ping = add_job(cluster, grace="5s")
        for event, seconds in (("start", 30), ("1", 80), ("0", 80)):
            ping(event)
            cluster.wait(seconds)
        assert cluster.channel.titles == [
            "job is late",
            "job failed with exit code 1",
            "Still open: job failed with exit code 1",
            "Resolved: job has run successfully",
        ]
        assert cluster.channel.alerts[2]["state"] == "resolved"  # a program must close that alert


@pytest.mark.parametrize(
    ("first", "is_removed", "expected"),
    [("fails", True, 1), ("fails", False, 1), ("works", True, 0), (None, False, 0)],
)
def test_next_channel_gets_only_what_every_channel_has_missed(first, is_removed, expected):
    old, new, third = map(FakeChannel, ("old", "new", "third"))
    with Cluster(HEARTBEATS, notify=None) as cluster:
        cluster.start("n0")
        if first:
            old.failing_senders = {"n0"} if first == "fails" else set()
            cluster.share(old)
        ping = add_job(cluster)
        for event, seconds in (("1", 10), ("0", 80)):
            ping(event)
            cluster.wait(seconds)
        if is_removed:
            cluster["n0"].expect("POST", "/v1/alerts/channels", {"remove": old.address})
        for channel in (new, third):
            cluster.share(channel)
            cluster.wait(10)
        counts = [each.titles.count("Missed: job failed with exit code 1") for each in (new, third)]
        assert counts == [expected, 0]


def test_new_address_starts_as_untried():
    channel = FakeChannel()
    with Cluster(HEARTBEATS, notify=None) as cluster:
        cluster.start("n0")
        cluster.share(channel)
        add_job(cluster)("1")
        cluster.wait(10)
        for change, is_tried in (({"name": "ops"}, True), ({"address": "ntfy:new"}, False)):
            body = {"set": channel.address} | change
            (row,) = cluster["n0"].expect("POST", "/v1/alerts/channels", body)["channels"]
            assert (row["delivered_seconds"] is not None) == is_tried
