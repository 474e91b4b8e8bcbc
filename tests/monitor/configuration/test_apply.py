"""Tests exporting and applying documents through the HTTP API."""

import pytest

from priomon_core.shared.kinds import ConfigStore
from priomon_monitor.alerts import maintenance
from priomon_monitor.checks import section as checks
from priomon_monitor.configuration import ENCRYPTION_PURPOSE
from priomon_monitor.configuration.plan import MAX_PROBLEMS

TOKEN = "ab" * 16


def summarize(response):
    return [f"{change['action']} {change['item']}" for change in response["changes"]]


def count_writes(cluster):
    stores = cluster.agents["n0"].node.stores
    return stores.config.changes + stores.pings.changes


def test_applying_twice_writes_nothing_and_peers_get_everything(cluster, everything):
    added = cluster.apply(everything)["changes"]
    cluster.wait(3)
    writes = count_writes(cluster)
    again = cluster.apply(everything, prune=True)
    assert (again["changes"], again["unchanged"], again["unlisted"]) == ([], len(added), [])
    assert count_writes(cluster) == writes
    assert cluster.export("n1") == cluster.export()


def test_dry_run_reports_the_same_changes_and_writes_nothing(cluster, everything):
    planned = cluster.apply(everything, dry_run=True)
    assert count_writes(cluster) == 0
    assert planned == cluster.apply(everything)


def test_export_without_secrets_keeps_them_when_it_is_applied(cluster, everything):
    changes = cluster.apply(everything)
    before = cluster.export()
    _, exported = cluster.call("GET", "/v1/configuration")
    _, encrypted = cluster.call("GET", "/v1/configuration/encrypted")
    decrypted = cluster["n0"].program.keyring.decrypt(encrypted["encrypted"], ENCRYPTION_PURPOSE)
    for secret in ("secret-", "5bf66975", "01234567"):
        assert secret in decrypted
        assert secret not in str([changes, exported, encrypted])

    document = exported["configuration"]
    assert cluster.apply(document, prune=True)["changes"] == []
    for section, name, key, value in [
        ("channels", "phone", "severity", ["warning"]),
        ("checks", "api", "every", "5m"),
        ("heartbeats", "sync", "every", "1d"),
    ]:
        document[section][name][key] = before[section][name][key] = value
    assert len(cluster.apply(document)["changes"]) == 3
    assert cluster.export() == before


@pytest.mark.parametrize("path", ["/v1/configuration", "/v1/configuration/encrypted"])
def test_only_admins_can_export(cluster, path):
    assert cluster.call("GET", path, token="reader")[0] == 403


def test_only_prune_removes_and_only_in_the_sections_of_the_document(cluster, everything):
    cluster.apply(everything)
    document = {"heartbeats": {"sync": everything["heartbeats"]["sync"]}, "required": None}
    kept = cluster.apply(document)
    assert kept["changes"] == []
    assert summarize(cluster.apply(document, prune=True)) == [
        f"remove {item}" for item in kept["unlisted"]
    ]
    assert len(kept["unlisted"]) == 3
    remaining = cluster.export()
    assert (list(remaining["heartbeats"]), list(remaining["checks"])) == (["sync"], ["api", "db"])
    cluster.apply(dict.fromkeys(everything), prune=True)
    assert not any(cluster.export().values())


def test_entry_replaces_all_fields_of_a_rule(cluster):
    cluster.apply({"rules": {"memory_full": {"above": 80, "for": "1m", "nodes": "b,a"}}})
    [change] = cluster.apply({"rules": {"memory_full": {"above": 80, "nodes": "b,a"}}})["changes"]
    assert change["fields"] == {"for": {"before": "1m", "after": None}}
    assert cluster["n0"].evaluator.rules[0].wait == 300


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        ({"check": {}}, "check: there is no such key; did you mean checks?"),
        ({"rules": ["down"]}, "rules: expected a mapping"),
        ({"settings": {"public_url": "x"}}, "settings.public_url: expected a URL"),
        ({"settings": {"status_title": None}}, "settings.status_title: expected a value"),
        ({"channels": {"a": "secret-topic"}}, "channels.a.address: expected an address that"),
        ({"channels": {"a": "command:secret-x"}}, "channels.a.address: expected an address that"),
        ({"channels": {"a": "ntfy:***"}}, "channels.a.address: *** stands for a stored address"),
        ({"channels": {"a": "ntfy:x", "b": "ntfy:x"}}, "the channel b has the same address"),
        ({"channels": {"a b": "ntfy:x"}}, "channels.a b: expected a name"),
        ({"channels": {"a": "https://x/" + "y" * 3000}}, "channels.a: this is too long"),
        ({"channels": {"a": {"from_file": "/x"}}}, "address: agents never read a file"),
        ({"checks": {"a": {"headers": {"A": {"from_env": "X"}}}}}, "agents never read a file"),
        ({"checks": {"a": "https://u:***@x.example/"}}, "checks.a.target: *** stands for"),
        ({"checks": {"a": {"target": "x:1", "evry": 1}}}, "evry: there is no such key; did you"),
        ({"checks": {"sync": "x:1"}}, "checks.sync: a heartbeat has the same name"),
        ({"checks": {f"c{n}": "x:1" for n in range(101)}}, "checks: a cluster can have at most"),
        ({"rules": {"down": [{}, "off"]}}, "rules.down: found the rule down twice"),
        ({"rules": {"down": {"for": "soon"}}}, "rules.down.for: expected a time"),
        ({"rules": {"down": {"advice": "😀" * 400}}}, "rules.down: this is too long"),
        ({"metrics": {"ram": {"bound": 0}}}, "metrics.ram.bound: expected a positive number"),
        ({"metrics": {"cpu": {}}}, "metrics.cpu: expected bound or priority"),
        ({"metrics": {"cpu": {"bound": 0}}}, "metrics.cpu.bound: expected a number from 0.001"),
        ({"metrics": {"cpu": {"bound": 5000}}}, "to 100 (in %), found 5000"),
        ({"metrics": {"network": {"bound": 1}}}, "network.bound: expected a factor from 1.001"),
        ({"metrics": {"cpu": {"priority": "urgent"}}}, "metrics.cpu.priority: expected"),
        ({"version": 2}, "version: this release reads format version 1, found 2"),
        ({"rules": {"dwon": "off"}}, "rules.dwon.metric: a custom rule needs `metric`"),
        ({"heartbeats": {"a": "1d"}}, "heartbeats.a: expected keys such as every"),
        ({"heartbeats": {"a": {"every": "1d", "token": "***"}}}, "a.token: *** stands for"),
        ({"heartbeats": {"a": {"every": "1d", "paused": "maybe"}}}, "a.paused: expected true"),
        (
            {"heartbeats": {name: {"every": "1d", "token": TOKEN} for name in "ab"}},
            "heartbeats.a: the heartbeat b has the same token",
        ),
        (
            {
                "checks": {"a": {"target": "x:1", "depends": "b"}},
                "heartbeats": {"b": {"every": "1d", "depends": "a"}},
            },
            "would form a cycle",
        ),
        ({"silences": {"n1": {"at": "sat 02:00", "for": "1h"}}}, "n1.at: expected a date"),
        ({"silences": {"a,b": {"cron": "@daily", "for": "1h"}}}, "expected one name or pattern"),
        ({"required": {"n1": {"container": "a", "unit": "b"}}}, "required.n1: expected either"),
    ],
)
def test_mistake_is_named_and_nothing_changes(cluster, everything, mistake, message):
    body = {"configuration": everything | mistake}
    status, response = cluster.call("POST", "/v1/configuration", body)
    assert (status, count_writes(cluster)) == (400, 0)
    assert message in response["error"]
    assert "secret-" not in str(response)


@pytest.mark.parametrize("value", [None, "", 7, True, [], [[1]], [{}], {}, {"a": {"b": []}}])
def test_no_value_in_any_field_causes_an_internal_error(cluster, everything, value):
    for key, section in everything.items():
        for name, entries in section.items():
            for entry in entries if isinstance(entries, list) else [entries]:
                fields = entry if isinstance(entry, dict) else {}
                variants = [value, *(fields | {field: value} for field in fields)]
                body = {"configuration": {key: {name: variants}}, "dry_run": True}
                assert cluster.call("POST", "/v1/configuration", body)[0] in (200, 400)


def test_section_can_reach_its_limit_and_can_be_changed_above_it(cluster, monkeypatch):
    def apply_checks(names, port):
        body = {"configuration": {"checks": dict.fromkeys(names, f"x:{port}")}}
        return cluster.call("POST", "/v1/configuration", body)[0]

    monkeypatch.setattr(checks.CheckSection, "limit", 3)
    assert (apply_checks("abc", 1), apply_checks("d", 1)) == (200, 400)
    monkeypatch.setattr(checks.CheckSection, "limit", 2)  # as if both sides of a partition added
    assert (apply_checks("abc", 2), apply_checks("d", 1)) == (200, 400)


def test_reading_stops_after_too_many_mistakes(cluster):
    document = {"checks": {"a": {f"key{number}": 1 for number in range(60_000)}}}
    _, response = cluster.call("POST", "/v1/configuration", {"configuration": document})
    assert len(response["problems"]) == MAX_PROBLEMS + 1
    assert response["error"].startswith("stopped reading after")


def test_many_rules_take_effect_in_one_step(cluster):
    rulebook = cluster["n0"].evaluator.rulebook
    cluster.export()
    for count in (30, 0):
        before = rulebook.changes
        rules = [{"nodes": f"web-{number}", "severity": "off"} for number in range(count)]
        cluster.apply({"rules": {"down": rules}}, prune=True)
        assert (len(cluster["n0"].shared.rules), rulebook.changes) == (count, before + 1)


@pytest.mark.parametrize(("cron", "count"), [("* * * * *", 1), ("* 2 * * *", 0)])
def test_silence_that_hardly_ever_pauses_gets_a_warning(cluster, cron, count):
    applied = cluster.apply({"silences": {"n1": {"cron": cron, "for": "59s"}}})
    _, planned = cluster.call("POST", "/v1/silences", {"nodes": "n1", "cron": cron, "seconds": 59})
    for response in (applied, planned):
        assert sum("may never be sent" in text for text in response["warnings"]) == count


def test_full_store_is_noticed_before_the_first_write(cluster, everything, monkeypatch):
    cluster.apply(everything)
    needed = cluster.agents["n0"].node.stores.config.pinned
    cluster.apply(dict.fromkeys(everything), prune=True)
    monkeypatch.setattr(ConfigStore, "quota", needed - 1)
    status, response = cluster.call("POST", "/v1/configuration", {"configuration": everything})
    assert (status, any(cluster.export().values())) == (409, False)
    assert "no room" in response["error"]


def test_stored_secret_cannot_be_sent_to_another_server(cluster, everything):
    cluster.apply(everything)
    for document in (
        {"checks": {"api": {"target": "https://x.example/", "headers": {"X-Key": "***"}}}},
        {"channels": {"mail": "smtps://x.example/***"}},
    ):
        assert cluster.call("POST", "/v1/configuration", {"configuration": document})[0] == 400


def test_channel_keeps_its_receipts_under_a_new_name_and_a_new_address(cluster):
    shared = cluster["n0"].shared
    shared.add_channel("ntfy:one")
    [(key, first)] = shared.channels.items()
    assert sorted(summarize(cluster.apply({"channels": {"phone": "ntfy:one"}}))) == [
        "add channel phone",
        f"remove channel {key.split()[1]}",
    ]
    cluster.apply({"channels": {"phone": "ntfy:two", "spare": "ntfy:one"}})
    assert shared.find_channel("phone").receipt_name == first.receipt_name
    assert shared.find_channel("spare").receipt_name != first.receipt_name
    cluster.apply({"channels": {"phone": "ntfy:one", "spare": "ntfy:two"}})
    assert cluster.export()["channels"] == {
        "phone": {"address": "ntfy:one"},
        "spare": {"address": "ntfy:two"},
    }
    before = shared.find_channel("spare").receipt_name  # no longer the hash of its address
    cluster.apply({"channels": {"tablet": "ntfy:two"}})
    assert shared.find_channel("tablet").receipt_name == before


def test_heartbeat_without_a_token_or_grace_is_the_same_at_any_time(cluster):
    document = {"heartbeats": {"job": {"cron": "0,1 * * * *"}}}
    cluster.apply(document)
    cluster.wait(30)  # the next two runs are now 59 minutes apart instead of one, or the reverse
    assert cluster.apply(document)["changes"] == []


def test_old_backup_is_applied_without_the_silence_that_is_over(cluster):
    response = cluster.apply({"silences": {"n1": {"at": "2026-01-01 02:00", "for": "1h"}}})
    assert response["changes"] == []
    assert "is over" in response["warnings"][0]


def test_window_that_was_ended_early_stays_closed(cluster):
    entry = {"cron": "0 * * * *", "for": "30m"}
    cluster.apply({"silences": {"n1": entry}})
    assert cluster.call("POST", "/v1/silences", {"nodes": "n1", "seconds": 0})[0] == 200
    cluster.apply({"silences": {"n1": entry | {"reason": "new"}}})
    assert cluster.call("GET", "/v1/silences")[1]["silences"] == []


def test_machines_that_have_not_joined_cause_only_a_warning(cluster):
    document = {
        "required": {"nas": {"container": "web"}},
        "rules": {"low": {"metric": "memroy", "below": 1}},
        "checks": {"a": {"target": "x:1", "nodes": "n1,web-*", "depends": "router"}},
    }
    assert cluster.apply(document)["warnings"] == [
        "rules.low.metric: no machine measures memroy; did you mean memory?",
        "no machine, check or heartbeat matches nas and router yet",
    ]


def test_export_says_what_it_cannot_read(cluster, everything):
    cluster.apply(everything)
    cluster.lose_key()
    agent = cluster.agents["n0"]
    agent.node.stores.config.put({maintenance.KEY_PREFIX + "x": "[]"}, agent.now_ns(), None)
    incomplete = " ".join(cluster.call("GET", "/v1/configuration")[1]["incomplete"])
    assert "cannot read 2 of the cluster's checks" in incomplete
    assert "cannot read 1 of the cluster's planned silences" in incomplete


def test_isolated_agent_exports_with_a_warning_and_applies_nothing(cluster):
    cluster.start("n2")
    cluster.wait(5)
    cluster.crash("n1")
    cluster.crash("n2")
    cluster.wait(20)
    _, exported = cluster.call("GET", "/v1/configuration")
    assert exported["incomplete"] == ["this agent cannot reach most of the cluster"]
    body = {"configuration": {"rules": {"down": "off"}}}
    assert cluster.call("POST", "/v1/configuration", body)[0] == 503
    assert cluster.export()["rules"] == {}


def test_rule_for_a_check_that_does_not_exist_gets_a_warning(cluster):
    cluster.apply({"checks": {"db": "x:1"}})
    body = {"rule": "check_down", "severity": "warning", "subjects": "db,shpo"}
    _, response = cluster.call("POST", "/v1/alerts/rules", body)
    assert response["warnings"] == ["nothing matches shpo yet"]


@pytest.mark.parametrize(
    ("name", "keys", "hint"),
    [
        ("queue", {"priority": "high"}, "the machines have cpu"),
        ("CPU", {"bound": 1}, "did you mean cpu?"),
        ("load=x", {"bound": 1}, ""),
    ],
)
def test_backup_restores_although_no_machine_has_its_metric(cluster, name, keys, hint):
    backup = {"metrics": {name: keys}, "rules": {"down": "off"}}
    [warning] = cluster.apply(backup)["warnings"]
    assert warning.startswith(f"metrics.{name}: no machine measures this metric yet; {hint}")
    cluster.wait(2)
    restored = cluster.export("n1")
    assert restored["metrics"] == backup["metrics"]
    assert "down" in restored["rules"]
