"""Tests the cluster-wide settings, and the subcommand `settings`."""

import json

import pytest

from priomon_core.errors import SettingError
from priomon_monitor.settings.definitions import (
    CLUSTER_SETTINGS,
    change_cluster_settings,
    read_cluster_settings,
)
from tests.support.agent_server import run
from tests.support.programs import ALERTS, Cluster


@pytest.fixture
def settings():
    with Cluster(ALERTS) as cluster:
        cluster.start("me")
        cluster.direct_commands_to("me")
        yield lambda *words: run("settings", *words)


def test_setting_is_changed_shown_and_unset(settings):
    changed = settings("public_url", "HTTPS://example.org/monitor/")
    assert changed.stdout == "public_url is now https://example.org/monitor\n"
    settings("status_notice", "Störung:\r\n  we are on it 👩\u200d💻")
    assert settings("status_notice").stdout == "Störung:\nwe are on it 👩💻\n"
    assert settings().stdout.splitlines()[:2] == [
        "public_url     https://example.org/monitor",
        "status_title   not set. The heading of the public status page.",
    ]
    assert settings("public_url", "--unset").stdout == "public_url is not set\n"
    values = json.loads(settings("--json").stdout)["settings"]
    assert (values["public_url"], values["status_notice"]) == (
        "",
        "Störung:\nwe are on it 👩\u200d💻",
    )
    assert "public_url: expected a URL such as" in settings("public_url", "example.org").stderr


@pytest.mark.parametrize(
    ("name", "value", "problem"),
    [
        ("public_url", "javascript:alert(1)", "expected a URL such as"),
        ("public_url", "http://example.org:port", "expected a URL such as"),
        ("public_url", "https://ann:secret@example.org", "expected a URL without a user name"),
        ("public_url", "https://example.org/#machine=a", "expected a URL without a user name"),
        ("public_url", 7, "expected text, found 7"),
        ("status_notice", "ä" * 351, "expected at most 700 bytes, found 702"),
        ("status_notice", "\x1b[2J", "expected printable text"),
        ("public-url", "", "there is no such cluster-wide setting; did you mean public_url"),
    ],
)
def test_error_names_the_setting_and_changes_nothing(still_agent, name, value, problem):
    config = still_agent().stores.config
    with pytest.raises(SettingError, match=f"^{name}: {problem}"):
        change_cluster_settings(config, {"status_title": "Shop", name: value}, 0)
    assert not any(read_cluster_settings(config, 0).values())


def test_longest_values_fit_and_are_written_only_when_they_change(still_agent):
    config = still_agent().stores.config
    values = {
        name: "http://a/".ljust(setting.max_bytes, "a")
        for name, setting in CLUSTER_SETTINGS.items()
        if not setting.is_secret
    }
    change_cluster_settings(config, values, 0)
    changes = config.changes
    change_cluster_settings(config, values, 0)
    assert (read_cluster_settings(config, 0), config.changes) == (values, changes)


def test_invalid_url_from_a_peer_is_not_used(still_agent):
    config = still_agent().stores.config
    config.put({"setting public_url": "javascript:alert(1)"}, 0, None)
    assert read_cluster_settings(config, 0)["public_url"] == ""
