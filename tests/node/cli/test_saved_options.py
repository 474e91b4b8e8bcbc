"""`priomon up` remembers its options, and `priomon reload` applies changes."""

import json
import os
import subprocess
import sys

import pytest

from priomon_node.cli import up
from priomon_node.cli.run import load_up_settings
from priomon_node.cli.saved_options import OPTIONS, SAVED_SETTINGS, save_options
from priomon_node.settings.default_paths import (
    configured_agent_url,
    find_agent_paths,
    paths_for_user,
)
from priomon_node.settings.values import SettingWarning
from tests.support.agent_process import UNCOMMON
from tests.support.agent_server import run
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS, until

NO_FLAGS = {"key_file": None, "state_dir": None, "name": None, "tags": (), "data": None}


@pytest.fixture
def config(tmp_path, monkeypatch):
    """Return the configuration folder of `up`."""
    monkeypatch.setenv("CONFIGURATION_DIRECTORY", str(tmp_path / "config"))
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    return tmp_path / "config"


def test_new_option_overrides_its_saved_value_and_keeps_other_saved_options(config):
    up.remember_options(
        None, NO_FLAGS | {"name": "cabin", "tags": ("role=lte", "site=north"), "data": "10MB/month"}
    )
    up.remember_options(None, NO_FLAGS | {"data": "off"})
    settings, origins = load_up_settings(None, NO_FLAGS)
    assert (settings.name, settings.tags, settings.data) == (
        "cabin",
        ("role=lte", "site=north"),
        None,
    )
    assert origins["name"] == str(config / "options.json")
    up.remember_options(None, NO_FLAGS | {"tags": ("none",)})
    assert load_up_settings(None, NO_FLAGS)[0].tags == ()


@pytest.mark.parametrize(
    ("options", "host"),
    [
        ({"bind": "[::]:7946"}, "::"),
        ({"bind": "[fd00::1]:7946"}, "::"),
        ({"bind": "10.0.0.1:7946"}, "0.0.0.0"),
        ({"bind": "[::]:7946", "http": "0.0.0.0:7947"}, "0.0.0.0"),
    ],
)
def test_http_follows_the_family_of_gossip_unless_it_is_set(config, options, host):
    assert load_up_settings(None, NO_FLAGS | options)[0].http == (host, 7947)
    up.remember_options(None, NO_FLAGS | options)
    assert load_up_settings(None, NO_FLAGS)[0].http == (host, 7947)


def test_flag_also_set_in_the_settings_file_applies_to_this_run_with_a_warning(config, capsys):
    config.mkdir()
    (config / "agent.yaml").write_text("name: from-file\n")
    remaining = up.remember_options(None, NO_FLAGS | {"name": "from-flag"})
    assert load_up_settings(None, remaining)[0].name == "from-flag"
    assert f"name is also set in {config / 'agent.yaml'}:1" in capsys.readouterr().err


def test_second_agent_neither_reads_nor_changes_saved_options(config, tmp_path):
    up.remember_options(None, NO_FLAGS | {"name": "first", "tags": ("role=db",)})
    second = NO_FLAGS | {
        "name": "second",
        "state_dir": str(tmp_path / "second"),
        "bind": "0.0.0.0:7950",
    }
    assert load_up_settings(None, up.remember_options(None, second))[0].tags == ()
    assert load_up_settings(None, NO_FLAGS)[0].name == "first"


def test_first_agent_keeps_its_options_when_two_of_them_are_repeated(config, tmp_path):
    both = {"state_dir": str(tmp_path / "data"), "bind": "127.0.0.1:7950"}
    for name, value in (both | {"http": "127.0.0.1"}).items():
        up.remember_options(None, NO_FLAGS | {name: value})
    assert load_up_settings(None, NO_FLAGS | both)[0].http.host == "127.0.0.1"


@pytest.mark.verify
def test_options_of_a_failed_start_are_not_saved(config, tmp_path):
    options = ["--bind", f"127.0.0.1:{free_port()}", "--http", f"127.0.0.1:{free_port()}"]
    result = subprocess.run(
        [sys.executable, "-m", "priomon_node", "up", *options, "--http-token-file", "missing"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=WAIT_SECONDS,
    )
    assert "cannot read the token file" in result.stderr
    assert not (config / "options.json").exists()


def test_sudo_adopts_a_saved_key_file_but_never_replaces_the_own(config, tmp_path, monkeypatch):
    monkeypatch.setattr(up, "sudo_user_home", lambda environment: tmp_path / "home")
    theirs = paths_for_user(tmp_path / "home", {})
    for name in ("first.key", "second.key"):
        (tmp_path / name).touch()
        save_options(theirs, {"key_file": str(tmp_path / name)})
        up.adopt_sudo_user_cluster()
        assert load_up_settings(None, NO_FLAGS)[0].key_file == tmp_path / "first.key"
        theirs.key_file.touch()


def test_every_option_but_secrets_is_saved_until_it_is_forgotten(config, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    given = {"http": "127.0.0.1:8000", "period": "5", "key_file": "my.key", "state_dir": "data"}
    up.remember_options(None, NO_FLAGS | given | {"insecure": True, "notify": ("ntfy:secret",)})
    monkeypatch.chdir(config)
    settings, _ = load_up_settings(None, NO_FLAGS)
    assert (settings.period, settings.state_dir) == (5, tmp_path / "data")
    assert (settings.insecure, settings.notify) == (False, ())
    # Commands still find the agent and its key.
    assert configured_agent_url(os.environ) == "http://127.0.0.1:8000"
    assert find_agent_paths(os.environ).resolve_key_file(os.environ) == tmp_path / "my.key"

    assert "Forgot --period 5" in run("config", "--forget", "period").stdout
    assert load_up_settings(None, NO_FLAGS)[0].period == 1
    assert "period is not saved" in run("config", "--forget", "period").stderr


@pytest.mark.parametrize("content", ["{", '{"version": 1, "data": "lots"}'])
def test_damaged_file_is_reported_and_ignored(config, content):
    config.mkdir()
    (config / "options.json").write_text(content)
    with pytest.warns(SettingWarning, match="options.json cannot be read"):
        assert load_up_settings(None, NO_FLAGS | {"name": "a"})[0].data is None


@pytest.mark.verify
def test_real_agent_keeps_options_across_a_restart_and_reloads_changes(config, tmp_path):
    environment = UNCOMMON | {
        "CONFIGURATION_DIRECTORY": str(config),
        "STATE_DIRECTORY": str(tmp_path / "state"),
        "PRIOMON_BIND": f"127.0.0.1:{free_port()}",
        "PRIOMON_HTTP": f"127.0.0.1:{free_port()}",
    }
    program, log, agents = [sys.executable, "-m", "priomon_node"], tmp_path / "log", []

    def cli(*words):
        return subprocess.run(
            [*program, *words],
            env=environment,
            capture_output=True,
            text=True,
            timeout=WAIT_SECONDS,
        )

    def start(*options):
        with log.open("w") as output:
            agents.append(
                subprocess.Popen([*program, "up", *options], env=environment, stderr=output)
            )
        until(lambda: "serving HTTP" in log.read_text() or agents[-1].poll() is not None)

    def name_and_tags():
        (node,) = json.loads(cli("nodes", "--json").stdout)["nodes"]
        return node["name"], node["tags"]

    try:
        start("--name", "cabin", "--tags", "role=lte", "--data", "10MB/month")
        agents[0].terminate()
        agents[0].wait(WAIT_SECONDS)
        start("--tags", "role=lte")
        assert name_and_tags() == ("cabin", {"role": "lte"})
        assert json.loads(cli("status", "--json").stdout)["data"]["budget_bytes"] == 10_000_000

        refused = cli("up", "--period", "5", "--tags", "role=lost")
        assert refused.returncode == 1 and "cannot take --period" in refused.stderr
        assert "lost" not in (config / "options.json").read_text()

        shown = cli("up", "--tags", "role=db", "--name", "hut").stderr
        assert "Ctrl-C in its terminal" in shown
        assert "Saved --name hut --tags role=db. A new name needs a restart: Ctrl-C" in shown
        assert cli("reload").stdout == (
            "Settings reloaded.\nThese changes need a restart (stop the agent and start it "
            "again): name\n"
        )
        assert name_and_tags() == ("cabin", {"role": "db"})

        (config / "agent.yaml").write_text("period: soon\n")
        failed = cli("reload")
        assert failed.returncode == 1
        assert "agent.yaml:1: period" in failed.stderr
    finally:
        for agent in agents:
            agent.kill()
            agent.wait()


def test_a_new_saved_setting_needs_a_new_version():
    """A release ignores the options that it does not know, but reports a later version."""
    first_version = """advertise alarm_every bind check_networks cluster data datagram_limit degree
        detector disable disable_health fanout flushes history hot http http_command_token_file
        http_tls_certificate http_tls_key http_token_file interfaces key_file log_format log_level
        name period probe_timeout repair sample_every scope seeds state_dir strategy suspicion
        suspicion_unit tags tombstone"""
    added_by_version = {1: first_version.split()}
    assert set(SAVED_SETTINGS) <= {name for names in added_by_version.values() for name in names}
    assert json.loads(OPTIONS.write({}))["version"] == max(added_by_version)
