"""Tests the alerts when a silence ends, after a reboot, and about a job on a silenced machine."""

from datetime import UTC, datetime
from unittest.mock import patch

import pytest

from priomon_core.config import SECOND
from priomon_core.shared.clock import ClusterClock
from priomon_monitor.alerts.evaluation import causes
from priomon_monitor.alerts.evaluation.reboots import rebooting_machines, record_reboot
from priomon_monitor.checks.scheduler import Scheduler
from priomon_monitor.checks.uptime import availability_of
from priomon_monitor.heartbeats.pings import PingDetails
from priomon_monitor.heartbeats.runs import SUCCESS
from priomon_node.probes.result import Cause
from tests.monitor.alerts.hosting import HOST
from tests.monitor.alerts.test_dependencies import cluster as cluster
from tests.monitor.alerts.test_dependencies import received
from tests.monitor.checks.checking import CheckingCluster
from tests.support.lone_node import lone_stores
from tests.support.programs import START_TIME


def fail_until_silence_ends(cluster):
    """Let a site fail during a silence, which then has less than a second left."""
    cluster.set_up(site_count=1)
    cluster.silence("site0", 600)
    cluster.set_sites(Cause.STATUS)
    cluster.wait(50)
    assert cluster.row("site0")["state"] == "down"
    cluster.silence("site0", 1)


@pytest.mark.verify
def test_site_that_was_repaired_in_the_last_second_causes_no_message_or_downtime(cluster):
    fail_until_silence_ends(cluster)
    cluster.set_sites(None)
    for _ in range(50):
        cluster.wait(0.1)
        assert availability_of(cluster.row("site0")) != 0
    assert cluster.row("site0")["state"] == "up"
    cluster.wait(80)
    assert not cluster.channel.messages


def test_site_that_is_still_down_is_reported_at_once(cluster):
    fail_until_silence_ends(cluster)
    cluster.wait(12)
    assert received(cluster.channel) == [("firing", "site0")]
    assert "last result" not in cluster.channel.messages[0]["text"]
    assert availability_of(cluster.row("site0")) == 0


@pytest.mark.verify
def test_last_result_is_sent_with_its_age_if_no_new_one_comes(cluster, monkeypatch):
    fail_until_silence_ends(cluster)
    monkeypatch.setattr(Scheduler, "update", lambda *_: None)
    cluster.wait(55)
    assert not cluster.channel.messages
    cluster.wait(15)
    assert "The last result is at least" in cluster.channel.messages[0]["text"]


@pytest.mark.verify
@pytest.mark.parametrize(("is_silenced", "seconds_off"), [(False, 45), (True, 200)])
def test_clean_reboot_sends_nothing(cluster, is_silenced, seconds_off):
    cluster.set_up(site_count=2, job_count=1, depends=())
    cluster.wait(20)
    if is_silenced:
        cluster.silence(HOST, seconds_off + 15)
    cluster.shut_down_host()
    cluster.wait(seconds_off)
    cluster.boot_host()
    cluster.wait(200)
    assert not cluster.channel.messages


@pytest.mark.verify
def test_earlier_failure_neither_hastens_nor_escalates_the_alert_about_a_shutdown(cluster):
    cluster.set_up(site_count=1)
    cluster.set_sites(Cause.TIMEOUT)
    cluster.wait(90)
    cluster.shut_down_host()
    cluster.wait(580)
    assert received(cluster.channel) == [("firing", "site0")]
    cluster.wait(90)
    assert [message["severity"] for message in cluster.channel.messages] == ["critical", "warning"]


def test_machine_that_keeps_rebooting_does_not_mute_its_sites_for_ever():
    store, is_muted = lone_stores().incidents, []
    for now in range(0, 360 * SECOND, 60 * SECOND):
        record_reboot(store, "web", now, now)
        is_muted.append(rebooting_machines(store, now) == ["web"])
    assert is_muted == [True, True, True, False, False, True]


@pytest.mark.parametrize(
    ("depends", "first_runner", "is_covered"),
    [((), HOST, True), ((), "n1", False), (["n1"], HOST, False)],
)
def test_silence_covers_a_job_that_always_runs_there(cluster, depends, first_runner, is_covered):
    cluster.set_up(site_count=0, job_count=1, depends=depends)
    jobs = cluster["n0"].heartbeats
    cluster.call(jobs.ping, jobs.get("job0"), SUCCESS, PingDetails(machine=first_runner))
    cluster.wait(30)
    cluster.silence(HOST, 600)
    cluster.crash_host()
    cluster.wait(75)
    assert received(cluster.channel) == ([] if is_covered else [("firing", "job0")])


def test_crash_explains_only_the_jobs_that_its_message_names(cluster, monkeypatch):
    monkeypatch.setattr(causes, "MAX_NAMES", 1)
    cluster.set_up(site_count=0, job_count=3, depends=())
    cluster.wait(20)
    cluster.crash_host()
    cluster.wait(75)
    assert "At risk: job0 and 2 more." in cluster.channel.messages[0]["text"]
    assert received(cluster.channel) == [("firing", HOST), ("firing", "job1", "job2")]


@pytest.mark.verify
@pytest.mark.parametrize("has_run_before", [False, True])  # its clock is then in doubt
def test_window_that_was_open_only_by_a_wrong_clock_ends_with_the_correction(has_run_before):
    """n2 sees no later result, so an ordinary end of the window would last a minute there."""
    with CheckingCluster() as cluster:
        cluster.start("n0", "n1")
        began = datetime.fromtimestamp(START_TIME - 9000, UTC)  # it ended 90 minutes ago
        plan = {"nodes": "shop*", "seconds": 3600, "cron": f"{began.minute} {began.hour} * * *"}
        cluster["n0"].expect("POST", "/v1/silences", plan | {"timezone": "UTC"})
        cluster.add_check("shop", nodes="n0,n1").failure = Cause.STATUS
        slow = cluster["n2"]
        if has_run_before:
            cluster.start("n2")
            cluster.wait(5)
            cluster.stop("n2")
        slow.clock_error = -7200
        with patch.object(ClusterClock, "hear", return_value=False):
            cluster.start("n2")
            cluster.wait(50)
            assert slow.call(slow.checks.row, "shop")["in_maintenance"]
        slow.agent.node.stores.replicator.catch_up()
        cluster.until(lambda: slow.agent.cluster_clock.error_seconds, 60)
        cluster.wait(1.5)  # for the next evaluation, which can be a whole second away
        row = slow.call(slow.checks.row, "shop")
        assert (row["state"], row["in_maintenance"]) == ("down", False)
