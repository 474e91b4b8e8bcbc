"""Tests for the endpoints for checks. tests/monitor/checks/test_commands.py uses them too."""

import pytest

from priomon_monitor.checks.views import check_view
from priomon_monitor.overview.combined import summarize_checks
from priomon_node.probes.result import Cause, ProbeResult
from tests.monitor.checks.checking import CheckingCluster
from tests.support.editing import put_heartbeat
from tests.support.programs import (
    HEARTBEATS,
)

URL = "https://shop.example/"


@pytest.fixture
def cluster():
    with CheckingCluster(HEARTBEATS) as cluster:
        cluster.start("n0")
        cluster.internet.add_site("shop.example")
        yield cluster


@pytest.fixture
def api(cluster):
    return cluster["n0"]


def add(api, target=URL, **fields):
    status, response = api.request("POST", "/v1/checks", {"target": target, **fields})
    return response["check"]["name"] if status == 200 else status


def test_added_check_is_saved_and_returned_with_its_first_result(api):
    status, response = api.request("POST", "/v1/checks", {"target": URL})
    assert (status, response["check"]["state"]) == (200, "up")
    assert [result["node"] for result in response["check"]["results"]] == ["n0"]
    api.cluster.power_cycle()
    assert api.request("GET", "/v1/checks/shop.example")[1]["check"]["target"] == URL


def test_unnamed_check_is_added_once_per_target(api):
    targets = [URL, f"{URL}cart", f"{URL}help", URL, f"{URL}cart"]
    suffixes = ["", "-2", "-3", "", "-2"]
    assert [add(api, target) for target in targets] == [f"shop.example{end}" for end in suffixes]


def test_only_a_change_to_the_probes_of_a_failing_check_is_taken_back(cluster, api):
    def is_saved(**fields):
        body = {"name": "shop", "target": URL, "replace": True, **fields}
        return api.request("POST", "/v1/checks?unless_failing=1", body)[1]["saved"]

    cluster.internet.sites["shop.example"].failure = Cause.STATUS
    add(api, name="shop")
    assert (is_saved(public="Shop"), is_saved(public="Shop", contains="Basket")) == (True, False)


def test_existing_check_is_changed_only_on_request(api):
    assert add(api, name="shop") == add(api, name="shop") == "shop"
    assert add(api, name="shop", every="5m") == 409
    assert add(api, name="shop", every="5m", replace=True) == "shop"
    assert api.request("GET", "/v1/checks/shop")[1]["check"]["every_seconds"] == 300


@pytest.mark.parametrize(
    ("path", "body", "problem"),
    [
        ("/v1/checks", {}, "target: expected a target"),
        ("/v1/checks", {"target": URL, "every": 1}, "every: expected 10s to 1d"),
        ("/v1/checks", {"target": URL, "name": ["a"]}, "name: expected"),
        ("/v1/checks", {"target": URL, "replace": "no"}, "replace: expected true or false"),
        ("/v1/checks", {"target": "https://\ud800"}, "target: expected UTF-8"),
        ("/v1/check-definitions", {"checks": []}, 'expected {"checks"'),
        ("/v1/check-definitions", {"checks": {}, "dryrun": True}, 'expected {"checks"'),
        ("/v1/check-definitions", {"checks": {"a": URL, "b": 7}}, "b: target: "),
    ],
)
def test_invalid_request_is_explained_and_changes_nothing(api, path, body, problem):
    status, response = api.request("POST", path, body)
    assert (status, response["error"][: len(problem)]) == (400, problem)
    assert api.request("GET", "/v1/checks") == (200, {"checks": []})


def test_edit_changes_only_the_given_fields_and_keeps_the_password(cluster, api):
    add(api, "https://me:secret@shop.example/", name="shop", every="5m", slow="2s", probes=1)
    changes = {"slow": None, "probes": "", "depends": ["n0"], "public": "Shop", "group": "A"}
    status, response = api.request("PATCH", "/v1/checks/shop", changes)
    labels = {key: changes[key] for key in ("depends", "public", "group")}
    assert status == 200 and response["check"].items() >= {"state": "up", **labels}.items()
    fields = cluster.any_service.catalog.get("shop").to_fields()
    assert fields == {"target": "https://me:secret@shop.example/", "every": "5m", **labels}


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"every": "1s"}, "every"),
        ({"every": "10s", "timeout": "20s"}, "timeout"),
        ({"slow": "10s"}, "slow"),
        ({"target": None}, "target"),
        ({"target": "https://me:***@other.example/"}, "target"),
        ({"target": "db:5432", "contains": "a"}, "contains"),
        ({"depends": {"a": 1}}, "depends"),
        ({"depends": "shop"}, "depends"),
        ({"public": False}, "public"),
        ({"group": "a" * 61}, "group"),
        ({"name": "other"}, "name"),
        ({"evry": "1m"}, "evry"),
    ],
)
def test_invalid_edit_names_the_field_and_changes_nothing(cluster, api, changes, field):
    add(api, name="shop")
    status, response = api.request("PATCH", "/v1/checks/shop", changes)
    assert (status, response["field"]) == (400, field)
    assert response["error"].startswith(f"{field}: ")
    assert cluster.any_service.catalog.get("shop").to_fields() == {"target": URL}


def test_only_admins_edit_and_only_existing_checks(api):
    assert api.request("PATCH", "/v1/checks/shop", {"target": URL})[0] == 404
    add(api, name="shop")
    assert api.request("PATCH", "/v1/checks/shop", {"group": "a"}, token="reader")[0] == 403


def test_check_of_a_machine_is_listed_but_cannot_be_changed(cluster, api):
    rows = [check_view("blog", "http", "", "up") | {"node": node} for node in ("a", "b")]
    cluster.any_service.row_sources.append(lambda: rows)
    assert api.request("GET", "/v1/checks/blog?node=b")[1]["check"]["node"] == "b"
    for method, path in (("DELETE", "/v1/checks/blog"), ("POST", "/v1/checks/blog/pause")):
        status, response = api.request(method, path)
        assert status == 409
        assert "blog is defined in the settings file of a" in response["error"]
    assert add(api, name="blog") == "blog"
    assert api.request("DELETE", "/v1/checks/blog") == (200, {"removed": "blog"})


def test_heartbeat_keeps_its_name_and_is_paused_and_removed_like_a_check(cluster, api):
    cluster.call(put_heartbeat, api.heartbeats, {"name": "backup", "every": "1d"})
    assert add(api, name="backup") == 409
    assert api.request("POST", "/v1/check-definitions", {"checks": {"backup": URL}})[0] == 409
    assert api.request("POST", "/v1/checks/backup/pause")[1]["check"]["state"] == "paused"
    assert api.request("DELETE", "/v1/checks/backup") == (200, {"removed": "backup"})
    assert not api.heartbeats.heartbeats


def test_only_admins_see_the_number_that_fails_a_condition(cluster, api, monkeypatch):
    async def probe(*_):
        return ProbeResult(Cause.CONTENT, "it fails queue < 100", found="queue was 250")

    monkeypatch.setattr(cluster.internet, "probe", probe)
    add(api, name="shop")
    assert api.request("GET", "/v1/checks/shop")[1]["found"] == "queue was 250"
    assert "was 250" not in str(api.request("GET", "/v1/checks/shop", token="reader"))


def test_headline_does_not_count_a_check_under_maintenance_as_failing():
    down = check_view("shop", "http", URL, "down")
    silenced = down | {"in_maintenance": True}
    assert summarize_checks([silenced]) == "1 check is silenced"
    assert summarize_checks([silenced, down]) == "1 check is failing"
    assert summarize_checks([silenced | {"state": "up"}]) == ""
