"""`--service` on macOS and Windows. A script stands in for launchctl and sudo."""

import os
import plistlib
import pwd
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import click
import pytest
from click.testing import CliRunner

from priomon_core.state.identity import Address
from priomon_node.cli import launchd, main, services, systemd, up
from priomon_node.network.keys import Key
from tests.support.ports import free_port
from tests.support.secret_files import write_secret

# Logs each call except `print`, and keeps the service's state in the file "loaded".
LAUNCHCTL = """#!/bin/sh
cd "$HOME"
[ "$1" = print ] || echo "$@" >>calls
case $1 in
  print) [ -e loaded ] && echo "state = running" ;;
  bootstrap) [ ! -e loaded ] && [ ! -e broken ] && touch loaded ;;
  bootout) rm loaded; [ ! -e slow ] || exit 36 ;;
esac
"""


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Return the home directory of a user who is not root."""
    for name in ("SUDO_USER", "XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(pwd, "getpwuid", {501: SimpleNamespace(pw_name="ada")}.__getitem__)
    monkeypatch.setenv("PRIOMON_BIND", f"127.0.0.1:{free_port()}")
    monkeypatch.setenv("PRIOMON_HTTP", "off")
    monkeypatch.setenv("PRIOMON_URL", f"http://127.0.0.1:{free_port()}")
    monkeypatch.setattr(os, "geteuid", lambda: 501)
    monkeypatch.setattr(systemd, "UNIT_FILE", tmp_path / "priomon.service")
    return tmp_path


@pytest.fixture
def macos(home, monkeypatch):
    programs = home / "bin"
    programs.mkdir()
    for name, script in {"launchctl": LAUNCHCTL, "sudo": '#!/bin/sh\nexec "$@"'}.items():
        (programs / name).write_text(script)
        (programs / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    monkeypatch.setattr(services, "IS_MACOS", True)
    monkeypatch.setattr(launchd, "PLIST_FILE", home / "local.priomon.plist")
    return home


@pytest.fixture
def windows(home, monkeypatch):
    for module in (services, up):
        monkeypatch.setattr(module, "IS_WINDOWS", True)
    return home


def run(*arguments):
    return CliRunner().invoke(main, arguments)


def launchctl_calls(home):
    return [line.split()[0] for line in (home / "calls").read_text().splitlines()]


def test_launchd_service_runs_this_program_as_the_user(macos):
    (settings := macos / "home & office").write_text("{}")
    result = run("up", "--service", "--config", str(settings), "--cluster", "home")
    assert result.exit_code == 0, result.output
    assert "Library/Logs/priomon.log" in result.output
    plist = plistlib.loads(launchd.PLIST_FILE.read_bytes())
    command = [sys.executable, "-m", "priomon", "up", f"--config={settings}"]
    assert (plist["ProgramArguments"], plist["UserName"]) == (command, "ada")
    key_file = Path(plist["EnvironmentVariables"]["PRIOMON_KEY_FILE"])
    assert key_file == macos / ".config/priomon/cluster.key"
    assert key_file.exists()
    assert Path(plist["StandardErrorPath"]).parent.is_dir()
    assert launchd.is_service_active()


def test_launchd_service_runs_as_the_current_user_after_su(macos, monkeypatch):
    monkeypatch.setenv("LOGNAME", "admin")
    assert run("up", "--service").exit_code == 0
    assert plistlib.loads(launchd.PLIST_FILE.read_bytes())["UserName"] == "ada"


def test_service_gets_absolute_paths(macos, monkeypatch):
    monkeypatch.chdir(macos)
    assert run("up", "--service", "--state-dir", "state").exit_code == 0
    plist = plistlib.loads(launchd.PLIST_FILE.read_bytes())
    assert plist["ProgramArguments"][-1] == f"--state-dir={macos / 'state'}"


def test_launchd_service_is_replaced_by_up_and_removed_by_down(macos):
    assert run("up", "--service").exit_code == 0
    assert run("up", "--service").exit_code == 0
    assert "the service is removed" in run("down").output
    assert launchctl_calls(macos) == ["enable", "bootstrap", "bootout"] * 2
    assert not launchd.PLIST_FILE.exists()


def test_launchd_service_is_removed_although_it_was_still_stopping(macos):
    assert run("up", "--service").exit_code == 0
    (macos / "slow").touch()
    assert run("down").exit_code == 0
    assert not launchd.PLIST_FILE.exists()


def test_launchd_does_not_restart_an_agent_with_invalid_settings(macos):
    plist = plistlib.loads(launchd.render_plist(macos / "key", ["--period=often"]))
    assert plist["KeepAlive"] == {"SuccessfulExit": False}
    environment = os.environ | plist["EnvironmentVariables"]
    agent = subprocess.run(plist["ProgramArguments"], env=environment, capture_output=True)
    assert agent.returncode == 0
    assert b"often" in agent.stderr


def test_failing_launchctl_is_reported(macos):
    (macos / "broken").touch()
    result = run("up", "--service")
    assert result.exit_code == 1
    assert "cannot change the service: `sudo launchctl bootstrap system" in result.output


def test_launchd_service_is_not_installed_through_sudo(macos, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("SUDO_USER", "ada")
    with pytest.raises(click.ClickException, match="leave out sudo"):
        services.require_service_support()


def test_channel_is_not_written_into_the_launchd_service(macos):
    result = run("up", "--service", "--notify", "ntfy:secret-topic")
    assert "--notify cannot be combined with --service" in result.output
    assert not launchd.PLIST_FILE.exists()


def test_launchd_service_is_refused_for_a_program_in_a_private_folder(macos, monkeypatch):
    monkeypatch.setattr(launchd, "IMPORT_ROOT", macos / "Downloads/priomon")
    assert "does not let a service read" in run("up", "--service").output
    assert not launchd.PLIST_FILE.exists()


def test_service_on_windows_prints_a_scheduled_task(windows, tmp_path):
    (settings := tmp_path / "Ada's lab").write_text("{}")
    result = run("up", "--service", "--config", str(settings))
    assert result.exit_code == 0, result.output
    assert (
        f"""-Argument '-m priomon up "--config={tmp_path}/Ada''s lab" --key-file="""
        in result.output
    )
    assert f"-LocalPort {os.environ['PRIOMON_BIND'].partition(':')[2]} " in result.output


@pytest.mark.parametrize(("host", "is_opened"), [("0.0.0.0", True), ("127.0.0.1", False)])
def test_firewall_is_opened_for_a_page_that_other_machines_may_use(host, is_opened):
    text = services.describe_scheduled_task([], 7946, Address(host, 7947))
    assert "-Protocol UDP -LocalPort 7946 " in text
    assert ("-Protocol TCP -LocalPort 7947 " in text) == is_opened


def test_scheduled_task_uses_the_key_file_from_the_environment(windows, monkeypatch):
    key_file = write_secret(windows, Key.generate().text, "office.key")
    monkeypatch.chdir(windows)
    monkeypatch.setenv("PRIOMON_KEY_FILE", key_file.name)
    assert f"--key-file={key_file}" in run("up", "--service").output


def test_scheduled_task_is_refused_for_a_key_in_the_environment(windows, monkeypatch):
    monkeypatch.setenv("PRIOMON_KEY", Key.generate().text)
    result = run("up", "--service")
    assert result.exit_code == 1
    assert "the service reads its key from a file" in result.output


def test_scheduled_task_runs_at_normal_priority():
    assert " -Priority 4\n" in services.describe_scheduled_task([], 7946)


def test_scheduled_task_escapes_typographic_quotes(monkeypatch):
    monkeypatch.setenv("USERDOMAIN", "PC")
    monkeypatch.setenv("USERNAME", "O\u2019Neil")
    assert "-UserId 'PC\\O\u2019\u2019Neil' " in services.describe_scheduled_task([], 7946)


def test_stopping_waits_until_launchd_has_unloaded_the_service(macos, monkeypatch):
    (macos / "loaded").touch()
    states = iter(["state = running", "state = stopping", "state = stopping", ""])
    monkeypatch.setattr(launchd, "_describe_service", states.__next__)
    monkeypatch.setattr(launchd, "POLL_SECONDS", 0)
    launchd.stop_service()
    assert list(states) == []
