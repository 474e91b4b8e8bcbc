"""Tests that a machine's configuration follows it to a new name, and stays with it otherwise."""

import json
import shutil
import time
from math import inf

import pytest

from priomon_core.cluster import acceptances, renames
from priomon_core.cluster.namesakes import CLAIM_SECONDS
from priomon_core.shared.health import HealthItem, State
from priomon_monitor.alerts.silences import Silence, active_silences, start_silence
from priomon_monitor.checks.views import check_view

ARRAY = HealthItem("array", "md0", State.FAILING, "is degraded", 1)


def silences(cluster):
    agent = cluster.agents["n0"]
    return [(str(each), each.reason) for each in active_silences(agent.node, agent.now_ns())]


def rename(cluster, old="n1", new="n2", **options):
    return cluster.call("POST", "/v1/renames", {"old": old, "new": new, **options})


def replace_n1(cluster):
    cluster.start("n2")
    cluster.wait(3)
    cluster.crash("n1")
    cluster.wait(15)


def start_with_the_state_of_n1(cluster, has_same_host):
    shutil.copytree(cluster["n1"].state_dir, cluster["n2"].state_dir)
    cluster.start("n2", address=cluster["n1"].address.host if has_same_host else None)


def test_everything_follows_the_machine(cluster, everything):
    cluster.apply(everything)
    agent = cluster.agents["n0"]
    config = agent.node.stores.config
    start_silence(agent.node, Silence("n1", 3600, "noisy", subject="web"), agent.now_ns())
    acceptances.accept(config, "n1", ARRAY, agent.now_ns())
    before = cluster.export()
    replace_n1(cluster)

    planned = rename(cluster, dry_run=True)
    assert cluster.export() == before
    assert rename(cluster) == planned
    assert planned[1]["warnings"] == []
    assert {"check db", "silence web on n1", "accepted array md0 on n1"} < {*planned[1]["moved"]}
    cluster.wait(2)
    assert cluster.export("n2") == json.loads(json.dumps(before).replace("n1", "n2"))
    assert silences(cluster) == [("web on n2", "noisy")]
    assert acceptances.list_acceptances(config, agent.now_ns()) == [("n2", ARRAY)]
    assert "n1" not in cluster.agents["n2"].registry.members


def test_uptime_of_a_machines_own_check_follows_it(cluster):
    uptime = cluster["n0"].checks.uptime
    row = check_view("disk", "command", "", "up") | {"node": "n1"}
    for seconds in (0, 10):
        uptime.record([row], seconds, time.time() - 10 + seconds)
    replace_n1(cluster)
    rename(cluster)
    cluster.wait(2)
    assert uptime.fill(row | {"node": "n2"}, time.time())["observed_seconds"]["1d"] == 10


@pytest.mark.parametrize(
    ("target", "renamed"),
    [
        ("ping:n1", "ping:n2"),
        ("http://N1:8096/n1", "http://n2:8096/n1"),
        ("http://n1:8096/?apikey=1", None),
        ("https://n1/", None),
        ("http://me:password@n1/", None),
        ("dns:n1", None),
    ],
)
def test_target_follows_unless_a_certificate_or_secret_belongs_to_it(cluster, target, renamed):
    cluster.apply({"checks": {"site": target}})
    replace_n1(cluster)
    warnings = rename(cluster)[1]["warnings"]
    assert cluster.export()["checks"]["site"]["target"] == (renamed or target)
    assert warnings == ([] if renamed else ["the check site refers to n1, but not to n2"])


def test_pattern_is_reported_and_a_rule_for_the_new_name_wins(cluster):
    entries = [{"nodes": "n1", "for": "1m"}, {"nodes": "n2", "for": "2m"}, {"nodes": "*1"}]
    cluster.apply({"rules": {"down": entries}})
    for pattern in ("?1", "n*"):
        cluster.call("POST", "/v1/silences", {"nodes": pattern, "seconds": 600})
    replace_n1(cluster)
    assert rename(cluster)[1]["warnings"] == [
        "the rule down for *1 refers to *1, but not to n2",
        "the silence ?1 refers to ?1, but not to n2",
    ]
    assert cluster.export()["rules"]["down"] == [{"nodes": ["*1"]}, {"nodes": ["n2"], "for": "2m"}]


@pytest.mark.parametrize("longer", ["n1", "n2"])
def test_new_name_keeps_the_longer_of_two_silences(cluster, longer):
    replace_n1(cluster)
    for name in ("n1", "n2"):
        seconds = 3600 if name == longer else 600
        cluster.call("POST", "/v1/silences", {"nodes": name, "seconds": seconds, "reason": name})
    rename(cluster)
    agent = cluster.agents["n0"]
    (silence,) = active_silences(agent.node, agent.now_ns())
    assert silence[:3] == ("n2", pytest.approx(3600, abs=10), longer)


def test_check_with_the_old_name_keeps_its_silences(cluster):
    window = {"cron": "@weekly", "for": "1h"}
    cluster.apply({"checks": {"n1": "ping:10.0.0.9"}, "silences": {"n1": window}})
    cluster.call("POST", "/v1/silences", {"nodes": "n1", "seconds": 600})
    replace_n1(cluster)
    rename(cluster)
    assert list(cluster.export()["silences"]) == ["n1", "n2"]
    assert silences(cluster) == [("n1", ""), ("n2", "")]


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("n1", "n0", "run `priomon up --name n0` on it"),
        ("gone", "typo", "expected another member"),
        ("typo", "n0", "no machine named 'typo'"),
    ],
)
def test_wrong_names_are_refused(cluster, old, new, message):
    status, response = rename(cluster, old, new)
    assert status == 409
    assert message in response["error"]


@pytest.mark.parametrize(
    ("is_gone", "has_same_host", "owner", "is_pending"),
    [(True, True, "n2", False), (False, False, "n1", False), (True, False, "n1", True)],
    ids=["renamed", "copy of a running machine", "copy of a machine that is off"],
)
def test_agent_with_a_new_name_takes_over_only_if_it_is_the_same_machine(
    cluster, is_gone, has_same_host, owner, is_pending
):
    cluster.apply({"required": {"n1": {"container": "web"}}})
    if is_gone:
        cluster.crash("n1")
    start_with_the_state_of_n1(cluster, has_same_host)
    cluster.wait(5)
    assert [target for target, _ in silences(cluster)] == ["n2"]
    cluster.wait(25)
    assert (list(cluster.export()["required"]), silences(cluster)) == ([owner], [])
    agent = cluster.agents["n0"]
    assert renames.is_being_renamed(agent.node.stores.config, "n1", agent.now_ns()) == is_pending
    assert sum("priomon rename n1 n2" in line for line in cluster.logged) == is_pending


@pytest.mark.parametrize(
    ("steps", "name", "periods"),
    [
        ("ab bc", "c", [("a", 0, 1), ("b", 0, 2), ("c", 0, inf)]),
        ("ab", "a", [("a", 1, inf)]),
        ("ab ba", "a", [("a", 0, 1), ("b", 0, 2), ("a", 1, inf)]),
        ("at ba tb", "a", [("b", 0, 2), ("a", 1, inf)]),
        ("ac bc", "c", [("a", 0, 1), ("b", 0, 2), ("c", 0, inf)]),
    ],
)
def test_periods_of_names(steps, name, periods):
    history = [renames.Rename(*step, at) for at, step in enumerate(steps.split(), 1)]
    assert renames.find_periods(history, name) == periods


def test_oldest_renames_are_forgotten(cluster, monkeypatch):
    monkeypatch.setattr(renames, "MAX_RENAMES", 2)
    agent = cluster.agents["n0"]
    config, now = agent.node.stores.config, agent.now_ns()
    for at, name in enumerate("abc"):
        renames.record_rename(config, renames.Rename(name, "z", at), now)
    assert [each.old for each in renames.list_renames(config, now)] == ["b", "c"]


@pytest.mark.verify
def test_renamed_copy_takes_nothing_while_the_original_reboots(cluster):
    cluster.apply({"required": {"n1": {"container": "web"}}})
    cluster.start("n3")
    for name in ("n1", "n2"):
        cluster.start("n2", name=name)
        cluster.wait(20)
        cluster.stop("n2")
    cluster.wait(CLAIM_SECONDS)
    cluster.stop("n1")
    cluster.start("n2")
    cluster.wait(30)
    assert list(cluster.export()["required"]) == ["n1"]
