"""Tests that every way of changing the configuration validates it in the same way."""

import time

import pytest
from click.testing import CliRunner

from priomon_core.errors import FieldError
from priomon_monitor.alerts.maintenance import list_plans
from priomon_monitor.checks.definitions import parse_definition
from priomon_monitor.checks.section import CheckSection
from priomon_monitor.configuration.cycles import refuse_new_cycles
from priomon_monitor.configuration.plan import Plan
from priomon_node.cli import main

CHECK = {"target": "db.test:1", "paused": True}  # so that no route waits for a probe
JOB = {"every": "1d"}
SILENCE = {"nodes": "n1", "seconds": 3000, "cron": "0 * * * *"}


def document(**sections):
    return "POST", "/v1/configuration", {"configuration": sections}


# Each returns a request that gives the check `site` or the heartbeat `job` some fields.
ROUTES = {
    "check add": lambda fields: (
        "POST",
        "/v1/checks",
        {"name": "site", "replace": True} | CHECK | fields,
    ),
    "check set": lambda fields: ("PATCH", "/v1/checks/site", fields),
    "check definitions": lambda fields: (
        "POST",
        "/v1/check-definitions",
        {"checks": {"site": CHECK | fields}},
    ),
    "apply a check": lambda fields: document(checks={"site": CHECK | fields}),
    "heartbeat add": lambda fields: ("POST", "/v1/heartbeats", {"name": "job"} | JOB | fields),
    "apply a heartbeat": lambda fields: document(heartbeats={"job": JOB | fields}),
}
OUTCOMES = [
    ({"depends": ["n1", "n1"]}, 200, ""),
    ({"depends": ""}, 200, ""),
    ({"paused": "yes"}, 200, ""),
    ({"depends": ["reprot"]}, 200, "matches reprot yet; did you mean report?"),
    ({"depends": [777]}, 200, "matches 777 yet"),
    ({"depends": "web-*"}, 200, "matches web-* yet"),
    ({"depends": {"a": "b"}}, 400, "depends: expected names"),
    ({"depends": "report"}, 400, "would form a cycle"),
    ({"evry": "1m"}, 400, "did you mean every?"),
]


@pytest.fixture
def cluster(cluster):
    heartbeats = {"job": JOB, "report": JOB | {"depends": "site,job"}}
    cluster.apply({"checks": {"site": CHECK}, "heartbeats": heartbeats})
    return cluster


@pytest.mark.parametrize("route", ROUTES)
def test_all_routes_treat_the_same_fields_alike(cluster, route):
    for fields, expected, text in OUTCOMES:
        before = cluster.export()
        status, response = cluster.call(*ROUTES[route](fields))
        message = response.get("error") or " ".join(response["warnings"])
        assert (status, text in message, bool(message)) == (expected, True, bool(text)), message
        assert status == 200 or cluster.export() == before


def test_nothing_changes_unless_a_plan_is_executed(cluster, monkeypatch):
    requests = [
        *(route({"every": f"{hours}h"}) for hours, route in enumerate(ROUTES.values(), 1)),
        ("POST", "/v1/checks/site/pause", {"paused": False}),
        ("POST", "/v1/heartbeats/job/pause", {}),
        ("DELETE", "/v1/checks/site"),
        ("DELETE", "/v1/heartbeats/job"),
        ("POST", "/v1/alerts/channels", {"add": "ntfy:topic"}),
        ("POST", "/v1/alerts/channels", {"set": "ntfy:topic", "name": "phone"}),
        ("POST", "/v1/alerts/channels", {"remove": "phone"}),
        ("POST", "/v1/alerts/rules", {"rule": "down", "severity": "off"}),
        ("POST", "/v1/alerts/rules", {"remove": "down"}),
        ("POST", "/v1/silences", SILENCE),
        ("POST", "/v1/silences", {"nodes": "n1", "remove": True}),
        ("POST", "/v1/settings", {"status_title": "Status"}),
        ("POST", "/v1/settings", {"status_title": ""}),
        document(required={"n1": {"container": "web"}}),
        ("POST", "/v1/required", {"node": "n1", "name": "web", "undo": True}),
    ]
    for request in requests:
        before = cluster.export()
        with monkeypatch.context() as patch:
            patch.setattr(Plan, "execute", lambda plan: None)
            cluster.call(*request)
        assert cluster.export() == before, request
        assert cluster.call(*request)[0] == 200 and cluster.export() != before, request


def apply_checks(cluster, checks, **options):
    return cluster.call("POST", "/v1/check-definitions", {"checks": checks, **options})


def test_check_apply_reports_its_changes_and_a_dry_run_makes_none(cluster):
    apply_checks(cluster, {"same": CHECK, "edited": CHECK})
    before = cluster.export()
    wanted = {"same": CHECK, "edited": CHECK | {"every": "5m"}, "new": CHECK}
    names = {"added": ["new"], "changed": ["edited"], "unchanged": ["same"], "removed": ["site"]}
    expected = 200, names | {"warnings": []}
    assert apply_checks(cluster, wanted, prune=True, dry_run=True) == expected
    assert cluster.export() == before
    assert apply_checks(cluster, wanted, prune=True) == expected
    assert not any(apply_checks(cluster, {})[1].values())
    assert cluster.export()["checks"] == wanted


def test_limit_can_be_reached_but_not_exceeded(cluster, monkeypatch):
    monkeypatch.setattr(CheckSection, "limit", 2)
    status, response = apply_checks(cluster, {"b": CHECK, "c": CHECK})
    assert status == 409 and "a cluster can have at most 2 checks" in response["error"]
    assert list(cluster.export()["checks"]) == ["site"]
    assert apply_checks(cluster, {"b": CHECK, "c": CHECK}, prune=True)[0] == 200
    assert cluster.call("PATCH", "/v1/checks/c", {"every": "5m"})[0] == 200
    assert list(cluster.export()["checks"]) == ["b", "c"]


def test_items_with_an_existing_conflict_stay_editable(cluster):
    cluster["n0"].checks.catalog.store([parse_definition(CHECK, "job")])
    assert cluster.call("POST", "/v1/heartbeats/job/pause", {})[0] == 200
    _, response = cluster.call("PATCH", "/v1/checks/job", {"every": "5m"})
    assert "a heartbeat has the same name" in response["warnings"][0]


def test_rules_for_a_machine_and_a_subject_of_the_same_name_are_distinct(cluster):
    for key in ("nodes", "subjects"):
        cluster.call("POST", "/v1/alerts/rules", {"rule": "disk_full", key: "*", "above": 80})
    assert len(cluster.export()["rules"]["disk_full"]) == 2
    cluster.call("POST", "/v1/alerts/rules", {"remove": "disk_full", "nodes": "*"})
    assert cluster.export()["rules"] == {"disk_full": {"subjects": ["*"], "above": 80}}


def test_ended_window_is_reopened_by_a_command_but_not_by_a_file(cluster):
    in_effect = cluster["n0"].evaluator.silences
    cluster.call("POST", "/v1/silences", SILENCE)
    assert cluster.call("POST", "/v1/silences", {"nodes": "n1", "seconds": 0})[0] == 200
    cluster.apply(cluster.export())
    assert not in_effect()
    cluster.call("POST", "/v1/silences", SILENCE)
    assert in_effect()


def test_ending_a_window_keeps_the_later_ones(cluster):
    hour, agent = time.time() // 3600 * 3600, cluster.agents["n0"]
    for body in (SILENCE, SILENCE | {"cron": None, "at": hour}, {"nodes": "n1", "seconds": 0}):
        assert cluster.call("POST", "/v1/silences", body)[0] == 200
    (kept,) = list_plans(agent.node.stores.config, agent.now_ns())
    assert kept.window(time.time()) == (hour + 3600, hour + 6600, "UTC")


def test_number_of_planned_silences_is_limited(cluster):
    window = {"at": "2027-03-01 02:00", "for": "1h"}
    cluster.apply({"silences": {f"web-{number}": window for number in range(200)}})
    assert "at most 200 silences" in cluster.call("POST", "/v1/silences", SILENCE)[1]["error"]


def test_only_new_cycles_are_refused():
    current = {"shop": ["api", "gone"], "api": ["sql"], "sql": ["db"], "loop": ["loop"]}
    machines = ["db", "web"]
    with pytest.raises(FieldError, match="cycle: sql -> shop -> api -> sql"):
        refuse_new_cycles(current, current | {"sql": ["shop"]}, machines)
    with pytest.raises(FieldError, match="cycle: new -> new"):
        refuse_new_cycles(current, current | {"new": ["new"]}, machines)
    refuse_new_cycles(current, current | {"shop": ["gone", "sql"], "web": ["web"]}, machines)
    refuse_new_cycles(current, {"shop": current["shop"], "sql": ["shop"]}, machines)


def test_commands_print_the_warnings(cluster, tmp_path):
    (tmp_path / "checks.yaml").write_text("checks: {site: {target: 'db.test:1', depends: typo}}")
    for command in (
        "check set site --depends-on typo",
        "check add db.test:2 --nodes 'x*' --depends-on typo",
        "apply checks.yaml",
        "heartbeat add job --every 1d --depends-on typo",
    ):
        result = CliRunner().invoke(main, command)
        assert result.exit_code == 0 and "matches typo yet" in result.stderr, result.output


def test_long_advice_in_a_file_is_kept_with_a_warning(cluster):
    _, response = cluster.call(*document(rules={"disk_full": {"advice": "x" * 501}}))
    assert "at most 500 characters, found 501" in response["warnings"][0]
    assert cluster.export()["rules"]["disk_full"]["advice"] == "x" * 501


def test_one_planned_silence_too_many_is_a_bad_request(cluster, monkeypatch):
    monkeypatch.setattr("priomon_monitor.alerts.sections.silences.SilenceSection.limit", 1)
    plans = [SILENCE, SILENCE | {"cron": "5 * * * *"}]
    assert [cluster.call("POST", "/v1/silences", plan)[0] for plan in plans] == [200, 400]
