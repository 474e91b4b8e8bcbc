"""A renamed check or heartbeat keeps its settings, history and all that refers to it."""

import json
import time
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from priomon_monitor.alerts.silences import Silence, active_silences, start_silence
from priomon_monitor.configuration import commands as configuration
from priomon_monitor.history.fetcher import Fetcher, NoHistoryError
from priomon_node.network.keys import write_key
from priomon_node.probes.result import Cause
from tests.monitor.configuration.conftest import ConfiguredCluster
from tests.support.agent_server import run

CHECKS = {"checks": {"shop": "https://me:secret@store.example/"}}
HEARTBEATS = {"heartbeats": {"shop": {"every": "1d"}}}
REFERENCES = {
    "channels": {"phone": {"address": "ntfy:topic", "subjects": ["shop", "n1"]}},
    "rules": {"check_down": {"subjects": ["shop"], "for": "5m"}},
    "checks": {"cart": {"target": "ping:n1", "depends": ["shop"]}},
    "silences": {"shop": {"cron": "0 2 * * *", "timezone": "UTC", "for": "1h"}},
}


def observed_since(cluster, name):
    """Return the Unix time at which the uptime of a check begins on n1."""
    cluster.wait(2)
    return cluster["n1"].checks.uptime.copy_record(name).intervals[0].start


@pytest.mark.parametrize("document", [CHECKS, HEARTBEATS])
def test_everything_follows_the_new_name_on_all_machines(cluster, document):
    cluster.apply(document)
    cluster.apply(REFERENCES)
    agent = cluster.agents["n1"]
    start_silence(agent.node, Silence("shop", 600, ""), agent.now_ns())
    if document is HEARTBEATS:
        cluster["n0"].expect("POST", "/v1/heartbeats/shop/ping", {"event": "0"})
    cluster.wait(40)
    began = observed_since(cluster, "shop")
    before = cluster.export()
    assert run("rename", "shop", "till", "--dry-run").exit_code == 0
    assert cluster.export() == before

    assert run("rename", "shop", "till").stderr == ""
    assert observed_since(cluster, "till") == began
    assert cluster.export("n1") == json.loads(json.dumps(before).replace("shop", "till"))
    assert [each.nodes for each in active_silences(agent.node, agent.now_ns())] == ["till"]


def test_job_keeps_its_runs_and_its_deadline(cluster):
    cluster.apply(HEARTBEATS)
    service = cluster["n1"].heartbeats
    cluster.wait(2)
    service.ping(service.get("shop"), "fail")
    cluster.wait(20)
    run("rename", "shop", "till")
    cluster.wait(2)
    job = service.get("till")
    assert [each.has_failed for each in service.runs(job)] == [True]
    assert service.status(job).failure and service.pings(job).waiting_seconds >= 20


def test_later_check_with_the_former_name_keeps_its_own_uptime(cluster):
    cluster.apply(CHECKS)
    cluster.wait(38)
    began, renamed = observed_since(cluster, "shop"), time.time()
    run("rename", "shop", "till")
    cluster.wait(2)
    cluster.apply(CHECKS)
    cluster.wait(40)
    cluster["n0"].checks.catalog.remove("shop")
    assert observed_since(cluster, "till") == began
    assert observed_since(cluster, "shop") > renamed


def test_machine_and_container_with_the_same_name_keep_their_configuration(cluster):
    rules = {"down": {"nodes": ["n1"]}, "container_failing": {"subjects": ["n1"]}}
    cluster.apply(
        {"checks": {"n1": "ping:n1"}, "rules": rules | {"check_down": {"subjects": "n*"}}}
    )
    before = cluster.export()
    assert "refers to n*, but not to link" in run("rename", "n1", "link").stderr
    assert cluster.export() == before | {"checks": {"link": {"target": "ping:n1"}}}


@pytest.mark.parametrize(("new", "error"), [("cart", "named 'cart' already"), ("a/b", "a/b")])
def test_taken_or_invalid_name_changes_nothing(cluster, new, error):
    cluster.apply(CHECKS | {"heartbeats": {"cart": {"every": "1d"}}})
    before = cluster.export()
    assert error in run("rename", "shop", new).stderr
    assert cluster.export() == before


@pytest.mark.parametrize("document", [CHECKS, HEARTBEATS])
@pytest.mark.parametrize(("has_terminal", "remains"), [(True, "shop"), (False, "till")])
def test_apply_warns_before_it_replaces_a_twin(
    cluster, monkeypatch, document, has_terminal, remains
):
    cluster.apply(document)
    monkeypatch.setattr(configuration, "is_interactive", lambda: has_terminal)
    Path("file.yaml").write_text(json.dumps(document).replace("shop", "till"))
    assert run("apply", "file.yaml", "--prune").stderr.count("`priomon rename shop till`") == 1
    (section,) = document
    assert list(cluster.export()[section]) == [remains]


def fail_and_remove(cluster, document):
    """Add `shop`, let it have an incident, and remove it."""
    site = cluster.internet.add_site("store.example", True)
    cluster.apply(document)
    site.failure = Cause.STATUS
    if document is HEARTBEATS:
        cluster["n0"].expect("POST", "/v1/heartbeats/shop/ping", {"event": "fail"})
    cluster.until(lambda: cluster["n1"].evaluator.ledger.firing, 200)
    cluster.wait(40)
    assert run("heartbeat" if document is HEARTBEATS else "check", "remove", "shop").exit_code == 0
    site.failure = None
    cluster.until(lambda: not cluster["n1"].evaluator.ledger.firing, 200)
    cluster.wait(5)


def describe_past(host, name):
    """Return whether a check has had downtime, and the number of its incidents."""
    incidents = host.expect("GET", f"/v1/incidents?about={name}")["incidents"]
    record = host.checks.uptime.copy_record(name)
    has_downtime = any(day.down for day in record.days.values())
    assert has_downtime == bool(record.outages)
    return has_downtime, len(incidents)


@pytest.mark.verify
@pytest.mark.parametrize("removed", [CHECKS, HEARTBEATS], ids=["check", "heartbeat"])
@pytest.mark.parametrize("is_renamed", [False, True], ids=["added", "renamed"])
@pytest.mark.parametrize("is_off", [False, True], ids=["running", "off"])
def test_check_with_the_name_of_a_removed_one_has_no_past(
    tmp_path, monkeypatch, removed, is_renamed, is_off
):
    monkeypatch.chdir(tmp_path)
    with ConfiguredCluster(history="64MB") as cluster:
        cluster.replace(Fetcher, "fetch", AsyncMock(side_effect=NoHistoryError))
        cluster.start("n0", "n1", "n2")
        cluster.direct_commands_to("n0")
        write_key(tmp_path / "key", cluster.keys[0])
        cluster.wait(20)
        fail_and_remove(cluster, removed)
        assert describe_past(cluster["n1"], "shop") == (True, 1)
        if is_off:
            cluster.stop("n1")
        name = "till" if is_renamed else "shop"
        assert run("check", "add", "https://store.example/", "--name", name).exit_code == 0
        cluster.wait(30)
        if is_renamed:
            assert run("rename", "till", "shop").exit_code == 0
        if is_off:
            cluster.start("n1")
        cluster.wait(100)  # the agents fetch each other's uptime
        cluster.power_cycle("n0", "n1", "n2")
        cluster.wait(60)
        for host in cluster.running:
            assert describe_past(host, "shop") == (False, 0)
            assert host.checks.row("shop")["uptime"]["1d"] == 1
            assert describe_past(host, "shop~removed") == (True, 1)
        assert "uptime" in run("history", "shop~removed").stdout


@pytest.mark.verify
def test_agent_that_was_off_tells_a_renamed_check_from_the_next_one_of_that_name(cluster):
    cluster.apply(CHECKS)
    cluster.wait(60)
    began = observed_since(cluster, "shop")
    cluster.stop("n1")
    renamed = time.time()
    run("rename", "shop", "till")
    cluster.wait(2)
    cluster.apply(CHECKS)
    cluster.start("n1")
    cluster.wait(100)
    assert observed_since(cluster, "till") <= began
    assert observed_since(cluster, "shop") >= int(renamed)
