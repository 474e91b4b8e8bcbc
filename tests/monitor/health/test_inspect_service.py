"""`--inspect`, which installs the root service, and the advice of `doctor` about it.

Units go into a temporary directory, and systemctl is replaced.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from priomon_monitor.health import inspect_service
from priomon_monitor.health.doctor import health_findings
from priomon_monitor.health.inspection import snapshot
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.root_service import READINGS_PATH
from priomon_node.cli import main, systemd
from priomon_node.cli.run import load_up_settings
from priomon_node.installation import root_copy
from priomon_node.installation.root_only import NotRootOnlyError
from priomon_node.network.keys import Key
from tests.support.inspected_agent import start_inspecting_agent
from tests.support.ports import free_port
from tests.support.secret_files import write_secret
from tests.support.waiting import until

pytestmark = pytest.mark.linux

UNIT = "priomon-inspect.service"


@pytest.fixture
def calls(tmp_path, monkeypatch):
    """Simulate root on a machine with systemd, and return the calls of systemctl."""
    calls = []

    def systemctl(*arguments):
        calls.append(" ".join(arguments))
        return "is-active" not in arguments

    monkeypatch.delenv("SUDO_USER", raising=False)
    monkeypatch.setenv("CONFIGURATION_DIRECTORY", str(tmp_path / "etc"))
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "var"))
    monkeypatch.setenv("PRIOMON_BIND", f"127.0.0.1:{free_port()}")
    monkeypatch.setenv("PRIOMON_HTTP", "off")
    monkeypatch.setenv("PRIOMON_URL", f"http://127.0.0.1:{free_port()}")
    monkeypatch.setattr(root_copy, "COPIES", tmp_path / "copies")
    monkeypatch.setattr(root_copy, "COMMAND", tmp_path / "command")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(systemd, "UNIT_FILE", tmp_path / "priomon.service")
    monkeypatch.setattr(systemd, "systemctl", systemctl)
    monkeypatch.setattr(systemd, "has_systemd", lambda: True)
    monkeypatch.setattr(systemd, "cache_bytecode", lambda: None)
    monkeypatch.setattr(inspect_service, "require_root_only", lambda paths: None)
    return calls


def run(*arguments):
    return CliRunner().invoke(main, arguments)


@pytest.mark.parametrize("removal", [("down",), ("up", "--service", "--no-inspect")])
def test_root_service_is_optional_and_stays_until_it_is_removed(calls, tmp_path, removal):
    assert run("up", "--service").exit_code == 0
    assert not (tmp_path / UNIT).exists()
    for options in (["--inspect"], []):
        calls.clear()
        assert run("up", "--service", *options).exit_code == 0
        assert calls[-2:] == [f"enable --quiet {UNIT}", f"restart {UNIT}"]

    assert run(*removal).exit_code == 0
    assert f"disable --quiet --now {UNIT}" in calls
    assert not (tmp_path / UNIT).exists()


@pytest.mark.parametrize("command", [("up",), ("join", "127.0.0.1:1", "hwi6-32w5-uw5y-64w3-np5q")])
def test_unsafe_copy_is_refused_before_anything_is_changed(calls, tmp_path, monkeypatch, command):
    def refuse(paths):
        raise NotRootOnlyError("/home/ada does not belong to root")

    monkeypatch.setattr(inspect_service, "require_root_only", refuse)
    monkeypatch.setattr(root_copy, "is_running_from_copy", lambda: True)
    monkeypatch.setattr("priomon_node.cli.join.hide_from_process_list", lambda code: None)
    result = run(*command, "--service", "--inspect")
    assert result.exit_code == 1
    assert "but /home/ada does not belong to root" in result.output
    assert (calls, list(tmp_path.iterdir())) == ([], [])


def test_inspect_without_service_is_a_usage_error(calls):
    result = run("up", "--inspect")
    assert result.exit_code == 2
    assert "--inspect requires --service" in result.output


def test_unit_has_the_absolute_path_of_a_relative_key_file(calls, tmp_path, monkeypatch):
    key_file = write_secret(tmp_path, Key.generate().text, "office.key")
    monkeypatch.chdir(tmp_path)
    assert run("up", "--service", "--key-file", key_file.name).exit_code == 0
    assert str(key_file) in systemd.UNIT_FILE.read_text()


@pytest.mark.parametrize(
    ("module", "name", "value", "reason"),
    [
        (systemd, "IMPORT_ROOT", Path("/opt/a:/tmp/b"), "has a colon"),
        (sys, "prefix", "/home/a/.cache/uv", "is temporary"),
    ],
)
def test_unsuitable_installation_leaves_the_command_to_a_copy(
    calls, tmp_path, monkeypatch, module, name, value, reason
):
    copy = root_copy.COPIES / "new/priomon"
    copy.parent.mkdir(parents=True)
    copy.write_text(f'#!/bin/sh\necho "$@" > "{tmp_path}/arguments"; exit 7')
    copy.chmod(0o755)
    monkeypatch.setattr(root_copy, "create_copy", lambda: copy)
    monkeypatch.setattr(module, name, value)
    monkeypatch.setattr(sys, "argv", ["priomon", "up", "--service", "--inspect"])
    result = run(*sys.argv[1:])
    assert (result.exit_code, calls, copy.exists()) == (7, [], False)
    assert reason in result.output
    assert (tmp_path / "arguments").read_text() == "up --service --inspect\n"


def test_service_keeps_its_options_until_others_are_given(calls, tmp_path):
    key_file = write_secret(tmp_path, Key.generate().text, "office.key")
    for given, cluster in [
        (["--cluster=100% $a", f"--key-file={key_file}"], "100% $a"),
        ([], "100% $a"),
        (["--inspect", "--name=web"], "100% $a"),
        (["--cluster=b"], "b"),
    ]:
        assert run("up", "--service", *given).exit_code == 0
        assert systemd.read_service_arguments() == [f"--key-file={key_file}"]
        settings, _ = load_up_settings(None, {})  # as the unit's `priomon up` finds them
        assert (settings.cluster, settings.key_file) == (cluster, key_file)
    assert settings.name == "web"


@pytest.mark.verify
def test_every_directory_from_which_the_service_imports_is_checked():
    output = subprocess.check_output(
        [sys.executable, "-S", "-P", "-c", "import sys; print(*sys.path, sep='\\n')"],
        env={"PYTHONPATH": str(systemd.IMPORT_ROOT)},
        text=True,
    )
    checked = [path.resolve() for path in inspect_service.installation_paths()]
    for line in output.splitlines():
        assert any(Path(line).resolve().is_relative_to(path) for path in checked), line


def test_unit_gives_the_service_the_directories_that_it_writes_to():
    unit = inspect_service.render_unit().splitlines()
    assert inspect_service.UNIT_NAME == snapshot.SERVICE_NAME
    assert f"RuntimeDirectory={Path(snapshot.SNAPSHOT_PATH).parent.relative_to('run')}" in unit
    assert f"StateDirectory={Path(READINGS_PATH).parent.relative_to('var/lib')}" in unit
    assert "Environment=" + systemd.quote(f"PYTHONPATH={systemd.IMPORT_ROOT}") in unit


@pytest.mark.verify
@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd-analyze")
@pytest.mark.parametrize("folder", ["plain", "a 100% stranger's folder"])
def test_systemd_analyze_accepts_both_units(tmp_path, monkeypatch, folder):
    program = tmp_path / folder
    program.mkdir()
    (program / "python").symlink_to("/usr/bin/true")
    monkeypatch.setattr(systemd, "IMPORT_ROOT", program)
    monkeypatch.setattr(sys, "executable", str(program / "python"))
    units = {
        tmp_path / "priomon.service": systemd.render_unit(tmp_path / "cluster.key", []),
        tmp_path / UNIT: inspect_service.render_unit(),
    }
    for file, text in units.items():
        file.write_text(text)
    command = ["systemd-analyze", "verify", "--man=no", *units]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    assert result.returncode == 0, result.stderr
    assert "priomon" not in result.stderr


def advice_for(kind, name="x", is_local=True):
    items = [
        {"kind": "md", "name": "md0", "state": "warning", "reason": "md0 is degraded."},
        {"kind": kind, "name": name, "state": "unknown", "reason": f"{name} cannot be read."},
    ]
    ((fine, text, advice),) = health_findings({"health": {"items": items}}, is_local)
    assert (fine, text) == (None, f"{name} cannot be read")
    return advice


def test_doctor_gives_a_command_that_adds_the_root_service(calls):
    assert advice_for("container").endswith(": priomon up --service --inspect")


def test_doctor_advice_depends_on_what_is_missing(calls, monkeypatch):
    monkeypatch.setattr(Host, "find_program", lambda self, name: None)
    assert advice_for("disk").startswith("install the package smartmontools, and add the root")
    assert advice_for("btrfs") == ""  # root cannot read more
    assert "on that machine" in advice_for("disk", is_local=False)
    inspect_service.unit_file().touch()
    assert advice_for("zfs").endswith("systemctl start priomon-inspect")
    assert "journalctl -u priomon-inspect" in advice_for("unit", UNIT)
    monkeypatch.setattr(systemd, "has_systemd", lambda: False)
    assert advice_for("container") == "check it with `priomon inspect`"


@pytest.mark.parametrize("node", [{}, {"health": None}])
def test_doctor_accepts_an_agent_that_reports_no_health(node):
    assert list(health_findings(node, is_local=True)) == []


@pytest.mark.verify
def test_doctor_names_a_source_that_a_real_agent_cannot_read(calls, tmp_path):
    environment = {"DOCKER_HOST": f"unix://{tmp_path}/missing.sock"}
    agent = start_inspecting_agent(tmp_path / "nas", "nas", is_quick=True, environment=environment)
    try:
        until(lambda: agent.nodes()["nas"]["health"])
        output = run("doctor", "--url", f"http://127.0.0.1:{agent.http}").output
    finally:
        agent.end()
    assert "? Docker cannot be read" in output
    assert "priomon up --service --inspect" in output


@pytest.mark.parametrize(
    ("option", "text"), [("--http-token-file=", "s3cret"), ("--notify=file:", "ntfy:topic")]
)
def test_service_is_not_replaced_by_one_that_cannot_use_its_secrets(calls, tmp_path, option, text):
    (state := tmp_path / "var").mkdir()
    for folder, mode, advice in ((tmp_path, 0o600, f"only in {state}"), (state, 0o644, "chmod")):
        result = run("up", "--service", f"{option}{write_secret(folder, text, mode=mode)}")
        assert result.exit_code and advice in result.output
        assert not systemd.UNIT_FILE.exists() and "restart priomon.service" not in calls
    assert run("up", "--service", f"{option}{write_secret(state, text)}").exit_code == 0
