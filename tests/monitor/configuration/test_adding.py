"""Adding never replaces, editing changes only what was edited, and a trial is never saved."""

import asyncio

import pytest

from priomon_node.probes.result import Cause
from tests.support.app_client import call_app
from tests.support.programs import HEARTBEATS, Cluster

SHOP = {"name": "shop", "target": "https://shop.example/"}
PLAN = {"nodes": "n1", "cron": "0 2 * * sat"}


@pytest.fixture
def cluster():
    with Cluster(HEARTBEATS) as cluster:
        cluster.start("n0", "n1")
        cluster.wait(12)
        yield cluster


def read_everything(host):
    silences = host.expect("GET", "/v1/silences")["silences"]
    return host.call(host.configuration.export, True), [each["reason"] for each in silences]


@pytest.mark.parametrize(
    ("path", "first", "second"),
    [
        ("alerts/channels", {"add": "ntfy:a", "name": "ops"}, {"add": "ntfy:a", "name": "shop"}),
        ("alerts/rules", {"rule": "down", "for": "1m"}, {"rule": "disk_full", "above": 80}),
        ("alerts/rules", {"rule": "down", "for": "1m"}, {"rule": "down", "severity": "off"}),
        ("silences", {"nodes": "n1", "seconds": 9, "reason": "a"}, {"nodes": "n1", "seconds": 99}),
        ("silences", PLAN | {"seconds": 60}, PLAN | {"seconds": 600}),
        ("checks", SHOP, SHOP | {"every": "5m"}),
        ("heartbeats", {"name": "job", "every": "1h"}, {"name": "job", "every": "1d"}),
    ],
)
def test_addition_that_clashes_is_refused_and_names_the_other(cluster, path, first, second):
    host = cluster["n0"]
    host.expect("POST", f"/v1/{path}", first)
    before = read_everything(host)
    refusal = {} if "add" in second else {"replace": False}
    status, answer = host.request("POST", f"/v1/{path}", second | refusal)
    assert (status, bool(answer["existing"])) == (409, True)
    assert read_everything(host) == before


@pytest.mark.parametrize(("start", "key"), [({"nodes": "n1"}, "silences"), (PLAN, "maintenance")])
def test_second_silence_never_shortens_the_first(cluster, start, key):
    def add(**fields):
        answer = cluster["n0"].expect("POST", "/v1/silences", start | fields)
        (silence,) = answer[key]
        return round(silence["seconds"], -1), silence["reason"], len(answer["warnings"])

    assert add(seconds=7200, reason="disks") == (7200, "disks", 0)
    assert add(seconds=600, reason="reboot") == (7200, "disks", 1)
    assert add(seconds=9000) == (9000, "disks", 1)
    assert add(seconds=600, replace=True) == (600, "", 0)


def test_added_rule_takes_nothing_from_a_broader_one(cluster):
    rule = {"rule": "busy", "metric": "cpu", "above": 90}
    cluster["n0"].expect("POST", "/v1/alerts/rules", rule | {"for": "1h"})
    added = cluster["n0"].expect(
        "POST", "/v1/alerts/rules", rule | {"nodes": "n1", "replace": False}
    )
    assert [each["for_seconds"] for each in added["rules"] if each["rule"] == "busy"] == [0, 3600]


@pytest.mark.parametrize("is_edit", [False, True])
def test_trial_runs_on_the_chosen_machine_and_is_never_saved(cluster, is_edit):
    host, method, path = cluster["n0"], "POST", "/v1/checks"
    if is_edit:
        host.expect(method, path, SHOP)
        method, path = "PATCH", "/v1/checks/shop"
    cluster.internet.add_site("shop.example").failure = Cause.STATUS
    changes = host.agent.node.stores.config.changes
    answer = host.expect(method, f"{path}?unless_failing=1", SHOP | {"nodes": "n1"})
    results = [(each["node"], each["state"]) for each in answer["check"]["results"]]
    assert (answer["saved"], results) == (False, [("n1", "down")])
    assert host.agent.node.stores.config.changes == changes
    cluster.internet.sites["shop.example"].failure = None
    assert host.expect(method, f"{path}?unless_failing=1", SHOP | {"nodes": "n1"})["saved"]


def test_edit_keeps_a_pause_that_comes_during_its_trial(cluster):
    host = cluster["n0"]
    host.expect("POST", "/v1/checks", SHOP)

    async def edit_and_pause():
        path = "/v1/checks/shop"
        edit = call_app(host.app, "PATCH", f"{path}?unless_failing=1", {"every": "5m"}, "admin")
        await asyncio.gather(edit, call_app(host.app, "POST", f"{path}/pause", {}, "admin"))

    host.run(edit_and_pause())
    check = host.checks.catalog.get("shop")
    assert (check.every_seconds, check.paused) == (300, True)


def test_removed_check_leaves_no_dependency_and_no_silence(cluster):
    host = cluster["n0"]
    host.expect("POST", "/v1/checks", SHOP)
    host.expect("POST", "/v1/heartbeats", {"name": "job", "every": "1h", "depends": "shop,n1"})
    for start in ({}, PLAN):
        host.expect("POST", "/v1/silences", start | {"nodes": "shop", "seconds": 600})
    changes = host.expect("DELETE", "/v1/checks/shop")["changes"]
    assert [change["section"] for change in changes] == ["heartbeats", "silences"]
    document, silences = read_everything(host)
    assert document["heartbeats"]["job"]["depends"] == ["n1"]
    assert not (document["silences"] or silences)


def test_removed_check_leaves_no_rule_and_no_filter(cluster):
    host = cluster["n0"]
    host.expect("POST", "/v1/checks", SHOP)
    rules = [("check_down", "shop"), ("check_slow", "shop, blog"), ("container_failing", "shop")]
    for rule, subjects in rules:
        host.expect("POST", "/v1/alerts/rules", {"rule": rule, "subjects": subjects, "for": "9m"})
    channel = {"set": "ntfy:secret", "name": "ops", "filter": {"subjects": "shop"}}
    host.expect("POST", "/v1/alerts/channels", channel)
    before = read_everything(host)
    status, answer = host.request("DELETE", "/v1/checks/shop")
    assert (status, read_everything(host)) == (400, before)
    assert "the channel ops gets only the alerts of shop" in answer["error"]

    host.expect("POST", "/v1/alerts/channels", channel | {"filter": {"subjects": "shop, n1"}})
    host.expect("DELETE", "/v1/checks/shop")
    document, _ = read_everything(host)
    assert document["channels"]["ops"]["subjects"] == ["n1"]
    subjects = {name: rule["subjects"] for name, rule in document["rules"].items()}
    assert subjects == {"check_slow": ["blog"], "container_failing": ["shop"]}


def test_only_a_file_may_give_a_check_the_name_of_a_machine(cluster):
    host = cluster["n0"]
    for path, body in (
        ("checks", SHOP | {"name": "n1"}),
        ("heartbeats", {"name": "n1", "every": "1h"}),
    ):
        assert (
            "a machine has the same name" in host.request("POST", f"/v1/{path}", body)[1]["error"]
        )
    assert host.expect("POST", "/v1/checks", {"target": "ping:n1"})["check"]["name"] == "n1-ping"
    host.expect("POST", "/v1/configuration", {"configuration": {"checks": {"n1": "ping:n1"}}})
    host.expect("PATCH", "/v1/checks/n1", {"every": "5m"})


@pytest.mark.parametrize("start", [{}, PLAN, {"at": "2027-02-01 02:00"}])
def test_edited_silence_clashes_only_with_others(cluster, start):
    host = cluster["n0"]

    def save(nodes, **fields):
        body = start | {"nodes": nodes, "seconds": 600, "replace": False} | fields
        status, _ = host.request("POST", "/v1/silences", body)
        listed = host.expect("GET", "/v1/silences")
        return status, {row["nodes"]: row for row in listed["silences"] + listed["maintenance"]}

    _, rows = save("n1")
    zone = {"timezone": "Africa/Abidjan"} if start else {}  # the same times as in UTC
    _, rows = save("n0, n1", edits=rows["n1"], **zone)
    assert {name: row.get("timezone") for name, row in rows.items()} == dict.fromkeys(
        ("n0", "n1"), zone.get("timezone")
    )
    assert save("n0", edits=rows["n1"], **zone)[0] == 409
    assert save("n*", edits=rows["n1"], **zone)[1].keys() == {"n0", "n*"}


@pytest.mark.parametrize(
    ("narrow", "broad"),
    [("n1", "n1, web-2"), ("n1, n2", "role=database"), ("n*", "n*, webserver-*")],
)
def test_narrower_exception_applies_and_is_edited_in_place(cluster, narrow, broad):
    host = cluster["n0"]

    def save(nodes, **fields):
        body = {"rule": "memory_full", "nodes": nodes, "above": 98, "replace": False} | fields
        rules = host.expect("POST", "/v1/alerts/rules", body)["rules"]
        return [", ".join(rule["nodes"]) for rule in rules if rule["shared"]]

    save(broad)
    assert save(narrow) == [narrow, broad]
    assert save("n0", edits={"rule": "memory_full", "nodes": narrow}) == ["n0", broad]
