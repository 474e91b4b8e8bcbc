"""Tests for the rows and alerts of the checks in a machine's settings file."""

import time
from unittest.mock import AsyncMock

import pytest

from priomon_core.shared.checks import LocalCheck, publish_check_failures, publish_local_checks
from priomon_monitor.alerts.silences import Silence
from priomon_monitor.alerts.views import find_typo
from priomon_monitor.checks.local import local_check_rows
from priomon_monitor.checks.uptime import availability_of
from priomon_node.cluster.machines import collect_machines
from priomon_node.cluster.shared_state import SharedState
from priomon_node.measure.custom import MetricSource
from tests.support.programs import (
    CHECKS,
    Cluster,
)

REASON = "blog.test answered HTTP 502 Bad Gateway"


@pytest.fixture
def cluster(monkeypatch):
    """Two agents. n1 has the check `blog`, whose results the test publishes."""
    monkeypatch.setattr(SharedState, "publish_checks", lambda *_: None)
    with Cluster(CHECKS) as cluster:
        set_value(cluster, 0.0)
        cluster.start("n0")
        cluster.start("n1", metrics={"blog": {"check": "https://blog.test"}})
        cluster.until(cluster.all_alive, 10)
        yield cluster


def set_value(cluster, value):
    cluster.replace(MetricSource, "read", AsyncMock(return_value=value))


def report(cluster, value, reason="", **details):
    """Let n1 publish a result, and return the row that n0 then shows."""
    agent = cluster.agents["n1"]
    status, now = agent.node.stores.status, agent.now_ns()
    set_value(cluster, value)
    publish_check_failures(status, {"blog": reason} if reason else {}, now)
    publish_local_checks(status, {"blog": LocalCheck("http", "https://blog.test", **details)}, now)
    cluster.wait(5)
    return row_on_n0(cluster)


def row_on_n0(cluster):
    agent = cluster.agents["n0"]
    (row,) = local_check_rows(agent, collect_machines(agent).values())
    return row


def test_row_has_the_state_and_reason_on_every_machine(cluster):
    row = report(cluster, 0.0, response_seconds=0.04, changed_at=time.time() - 3600)
    assert (row["name"], row["node"], row["target"]) == ("blog", "n1", "https://blog.test")
    assert (row["state"], row["reason"], row["response_seconds"]) == ("up", "", 0.04)
    assert 3600 <= row["since_seconds"] < 7200
    row = report(cluster, 0.0, warning="the certificate expires")
    assert (row["state"], row["reason"]) == ("warning", "the certificate expires")
    row = report(cluster, 1.0, REASON, response_seconds=0.04)
    assert (row["state"], row["reason"], row["response_seconds"]) == ("down", REASON, None)
    assert [(result["node"], result["state"]) for result in row["results"]] == [("n1", "down")]


def test_check_of_an_agent_that_publishes_no_details_has_a_row(cluster):
    set_value(cluster, 1.0)
    cluster.wait(5)
    row = row_on_n0(cluster)
    assert (row["name"], row["state"], row["target"]) == ("blog", "down", "")


def test_check_that_cannot_run_is_unknown(cluster):
    row = report(cluster, float("nan"), obstacle="the agent may not send pings")
    assert (row["state"], row["reason"]) == ("unknown", "the agent may not send pings")


@pytest.mark.parametrize(
    ("details", "rule", "reason"),
    [
        ({"failure_rate": 0.4}, "local_check_flaky", "40% of the recent runs failed"),
        ({"warning": "it expires"}, "local_certificate_expires", "it expires"),
    ],
)
def test_warning_is_an_alert_that_ends_only_when_the_check_passes(cluster, details, rule, reason):
    evaluator = cluster["n0"].evaluator

    def alerts():
        active = (key for key, alert in evaluator.alerts.items() if alert.state != "resolved")
        return [key for key in active if key.startswith(rule)]

    cluster.wait(300)  # the check of a machine that has just started cannot recover
    row = report(cluster, 0.0, changed_at=1, **details)
    assert row["state"] == "warning" and row["reason"].endswith(reason)
    assert availability_of(row) == 1
    (key,) = alerts()
    assert evaluator.alerts[key].title.endswith(reason)
    assert evaluator.is_silenced(key, [Silence("blog", 60, "", "")])
    report(cluster, 1.0, REASON, changed_at=2)
    assert alerts() == [key]
    report(cluster, 0.0, changed_at=3)
    assert alerts() == []


def test_check_of_a_dead_machine_is_unknown(cluster):
    report(cluster, 0.0)
    cluster.crash("n1")
    cluster.until(lambda: cluster.all_see("n1", "dead"), 60)
    assert row_on_n0(cluster)["state"] == "unknown"


def test_notice_is_about_the_check_and_not_its_machine(cluster):
    report(cluster, 1.0, REASON)
    (notice,) = cluster["n0"].evaluator.notices()
    assert (notice["rule"], notice["subject"]) == ("blog_alarm", {"kind": "check", "name": "blog"})
    assert REASON in notice["text"]


@pytest.mark.parametrize(
    ("nodes", "subject", "is_silenced"),
    [("blog", "", True), ("n1", "blog", True), ("n1", "", True), ("n0", "", False)],
)
def test_check_can_be_silenced_by_name(cluster, nodes, subject, is_silenced):
    report(cluster, 1.0, REASON)
    evaluator, silence = cluster["n0"].evaluator, Silence(nodes, 60, "", subject)
    assert find_typo(cluster.agents["n0"], evaluator, silence) is None
    assert evaluator.is_silenced("blog_alarm n1", [silence]) == is_silenced
