"""Tests that what earlier releases accepted or stored keeps its meaning."""

import json

import pytest

from priomon_core.alerting.incidents import Subject
from priomon_monitor.alerts.silences import Silence
from priomon_monitor.heartbeats.definitions import Heartbeat
from priomon_monitor.heartbeats.schedule import Cron
from priomon_node.settings.agent import load
from priomon_node.settings.rules import Rule
from priomon_node.settings.values import SettingWarning
from tests.support.agent_server import run

TASK, POD = "x7k2p" * 5, "0f8fad5b-d9cb-469f-a165-70867728950e"


def restore_backup(cluster):
    """Export the configuration, remove it, and apply the export. Return the warnings."""
    assert run("export", "--secrets", "--key-file", "key", "-o", "backup.yaml").exit_code == 0
    cluster.apply(dict.fromkeys(cluster.export()), prune=True)
    result = run("apply", "backup.yaml")
    assert result.exit_code == 0, result.output
    return result.stderr


@pytest.mark.parametrize(
    ("stored", "meaning"),
    [
        ({"for": "0.1M", "within": "720M"}, {"for": "6s", "within": "12h"}),
        ({"above": 101}, {"above": 101}),
        ({"advice": "x" * 600}, {"advice": "x" * 600}),
        ({"advice": "pr\udcfcfen \ud83d 💀"}, {"advice": "prüfen \ufffd 💀"}),
        ({"nodes": ["b\udcfcro"]}, {"nodes": ["büro"]}),
    ],
)
def test_stored_rule_is_in_effect_and_survives_a_backup(cluster, stored, meaning):
    entry = json.dumps({"rule": "memory_full", **stored})
    cluster["n0"].shared.entries.write("alerting 4e6dba6f", entry)
    restore_backup(cluster)
    assert cluster.export()["rules"] == {"memory_full": meaning}


@pytest.mark.parametrize(
    ("zone", "is_ambiguous"), [("EST", True), ("MST", True), ("posix/Europe/Berlin", False)]
)
def test_stored_time_zone_survives_a_backup(cluster, zone, is_ambiguous):
    service = cluster["n0"].heartbeats
    service.store(Heartbeat("job", Cron("0 3 * * *", zone), 60, "ab" * 16))
    assert ("no daylight saving time" in restore_backup(cluster)) == is_ambiguous
    assert service.get("job").schedule.timezone in (zone, zone.removeprefix("posix/"))


@pytest.mark.parametrize(
    "command",
    [
        "alerts rule memory_full --for 10M",
        "alerts silence n1 --for 10M",
        "heartbeat add job --every 10M",
    ],
)
def test_capital_m_in_a_command_means_minutes_with_a_warning(cluster, command):
    result = run(*command.split())
    assert result.exit_code == 0, result.output
    assert "10 min" in result.stdout
    assert result.stderr.count("10M means minutes") == 1
    assert "means minutes" not in run(*command.lower().split()).stderr


def test_settings_file_keeps_its_meaning(tmp_path):
    file = tmp_path / "agent.yaml"
    file.write_text('alerts:\n  memory_full: [{for: 10M, advice: "\\ud83d\\udc80 \\udcfc"}]')
    with pytest.warns(SettingWarning, match="agent.yaml:2: for: 10M means minutes"):
        rule = load({"name": "web"}, {}, file)[0].alerts[0]
    assert (rule.wait, rule.advice) == (600, "💀 ü")


@pytest.mark.parametrize(
    ("path", "body", "field"),
    [
        ("/v1/alerts/rules", {"rule": "down", "advice": "pr\udcfcfen"}, "advice"),
        ("/v1/alerts/rules", {"rule": "down", "nodes": ["b\udcfcro"]}, "nodes"),
        ("/v1/alerts/rules", {"rule": "down", "f\udcfcr": "1m"}, "für"),
        ("/v1/alerts/channels", {"add": "ntfy:b\udcfcro"}, "add"),
        ("/v1/configuration", {"configuration": {"rules": {"\udcfc": {}}}}, "configuration"),
    ],
)
def test_text_that_is_not_unicode_is_not_stored(cluster, path, body, field):
    status, response = cluster.call("POST", path, body)
    assert (status, response["field"]) == (400, field)
    assert not any(cluster.export().values())


def test_dns_failing_follows_no_internet_unless_it_has_its_own_settings(cluster):
    rulebook = cluster["n0"].evaluator.rulebook
    cluster.apply({"rules": {"no_internet": "off"}})
    assert rulebook.built_in("dns_failing") is None
    cluster.apply({"rules": {"dns_failing": "warning"}})
    assert rulebook.built_in("dns_failing").severity == "warning"
    assert rulebook.built_in("no_internet") is None

    home = Subject.of_cluster("location", "home")
    assert Silence("*", 60, "", rule="no_internet").covers_alert({"dns_failing"}, home, ())
    assert not Silence("*", 60, "", rule="dns_failing").covers_alert({"no_internet"}, home, ())


@pytest.mark.parametrize(
    ("pattern", "covered", "other"),
    [
        ("shop.1.*", "shop.1", "shop.11"),
        (f"shop.1.{TASK}", "shop.1", "shop.2"),
        ("shop.*", "shop", "shops"),
        (f"shop.{TASK}.{TASK}", "shop", "shop.1"),
        ("*.*", "shop.1", "web"),
        ("k8s_*", "prod/db-0/db", "web"),
        ("*_prod_*", "prod/db-0/db", "test/db-0/db"),
        (f"k8s_db_db-0_prod_{POD}_3", "prod/db-0/db", "prod/db-1/db"),
        ("k8s_main_dump-*", "prod/dump/main", "prod/sync/main"),
        ("app-web-run-*", "app-web-run", "app-web"),
        ("sshd@*-*.service", "sshd@.service", "sshd.service"),
    ],
)
def test_pattern_for_a_former_name_covers_the_renamed_item(pattern, covered, other):
    rule, silence = Rule("container_failing", subjects=(pattern,)), Silence("nas", 60, "", pattern)
    for name in (covered, other):
        part = Subject.part("nas", "container", name)
        assert rule.covers_subject(name) == (name == covered)
        assert silence.covers_alert({rule.name}, part, ()) == (name == covered)


def test_only_containers_and_units_have_former_names():
    assert not Rule("check_down", subjects=("shop.*",)).covers_subject("shop")
    pool = Subject.part("nas", "zfs", "shop")
    assert not Silence("nas", 60, "", "shop.*").covers_alert({"array_degraded"}, pool, ())
