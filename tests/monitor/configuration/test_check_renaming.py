"""A renamed check or heartbeat keeps its settings, history and all that refers to it."""

import json
import time
from pathlib import Path

import pytest

from priomon_monitor.alerts.silences import active_silences, start_silence
from priomon_monitor.configuration import commands as configuration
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
    start_silence(agent.node, "shop", 600, "", agent.now_ns())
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
