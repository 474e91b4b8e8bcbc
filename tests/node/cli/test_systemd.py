"""The systemd unit that `priomon up --service` writes."""

from __future__ import annotations

import os
import pwd
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import click
import pytest

from priomon_node.cli import systemd
from priomon_node.cli.systemd import render_unit, service_arguments
from priomon_node.cli.up import adopt_sudo_user_cluster
from priomon_node.features import installed_features


def directives(text: str, name: str) -> list[str]:
    return [line.partition("=")[2] for line in text.splitlines() if line.startswith(f"{name}=")]


def without_settings_copy(unit: str) -> str:
    """Return a unit as 0.14.0 wrote it."""
    return unit[: unit.index("# A settings file")] + unit[unit.index("# The key file") :]


def test_systemd_unit_runs_this_program_with_the_same_options() -> None:
    options = [
        *service_arguments(
            Path("agent.yaml"),
            {
                "name": "web 100%",
                "seeds": ("a", "b"),
                "insecure": False,
                "key_file": "k",
                "bind": None,
            },
        )
    ]
    assert options == [
        f"--config={Path.cwd() / 'agent.yaml'}",
        "--name=web 100%",
        "--seeds=a",
        "--seeds=b",
        "--no-insecure",
    ]
    text = render_unit(Path("/etc/priomon/other.key"), options)
    (command,) = directives(text, "ExecStart")
    wanted = [sys.executable, "-m", "priomon", "up", *options]
    assert shlex.split(command.replace("%%", "%"))[-len(wanted) :] == wanted
    copies = [
        shlex.split(line)
        for name in ("ExecStartPre", "ExecReload")
        for line in directives(text, name)
        if "cluster.key" in line
    ]
    assert [(words[2].split(" && ")[0], words[3]) for words in copies] == [
        ('install -m 600 "$0" $RUNTIME_DIRECTORY/cluster.key', "/etc/priomon/other.key")
    ] * 2
    # Root runs these in a folder that the agent owns, so they must not follow a symbolic link.
    assert all(words[2].split(" && ")[1].startswith("chown -h") for words in copies)


@pytest.mark.linux
@pytest.mark.parametrize(("channel", "mode"), [("ntfy:topic", 0o600), ("command:true", 0o644)])
def test_upgrade_protects_a_secret_and_gives_the_service_a_copy(
    tmp_path, monkeypatch, channel, mode
):
    file, unit = tmp_path / "agent.yaml", tmp_path / "priomon.service"
    file.write_text(f"notify: {channel}")
    file.chmod(0o644)
    os.utime(file, (1000, 1000))
    current = render_unit(tmp_path / "key", [f"--config={file}", "--name=a"])
    unit.write_text(without_settings_copy(current))
    monkeypatch.setattr(systemd, "UNIT_FILE", unit)
    monkeypatch.setattr(systemd, "systemctl", lambda *_: None)
    systemd.protect_settings()
    assert (file.stat().st_mode & 0o777, unit.read_text() == current) == (mode, mode == 0o600)
    for name in ("ExecStartPre", "ExecReload"):
        (folder := tmp_path / name).mkdir()
        command = shlex.split(directives(current, name)[0].removeprefix("+"))
        subprocess.run(command, env=os.environ | {"RUNTIME_DIRECTORY": str(folder)}, check=True)
        assert (folder / "agent.yaml").read_text() == file.read_text()
        assert (folder / "agent.yaml").stat().st_mtime == 1000  # so that an edit is noticed


@pytest.mark.linux
@pytest.mark.parametrize("origin", ["by hand", "edited", "edited and current"])
def test_upgrade_keeps_what_the_user_wrote_in_the_unit(tmp_path, monkeypatch, origin):
    file, unit = tmp_path / "agent.yaml", tmp_path / "priomon.service"
    file.write_text("notify: ntfy:topic")
    file.chmod(0o644)
    wanted = render_unit(tmp_path / "key", [f"--config={file}"]).replace("384M", "1G\nNice=5")
    written = without_settings_copy(wanted) if origin == "edited" else wanted
    if origin == "by hand":
        monkeypatch.setattr(systemd, "TEMPLATE_SETTINGS_FILE", str(file))
        written = wanted = "# caf\xe9\n[Service]\nExecStart=/usr/bin/priomon up --name mine\n"
    encoding = "latin-1" if origin == "by hand" else "utf-8"
    unit.write_text(written, encoding)
    monkeypatch.setattr(systemd, "UNIT_FILE", unit)
    monkeypatch.setattr(systemd, "systemctl", lambda *_: None)
    systemd.protect_settings()
    assert (file.stat().st_mode & 0o777, unit.read_text(encoding)) == (0o600, wanted)


def test_systemd_unit_quotes_an_argument_with_an_apostrophe() -> None:
    option = "--config=/home/o'brien/agent.yaml"
    (command,) = directives(render_unit(Path("/etc/priomon/cluster.key"), [option]), "ExecStart")
    assert shlex.split(command)[-1] == option


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd-analyze")
def test_systemd_analyze_accepts_the_unit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "a 100% stranger's folder"
    (folder / "program").mkdir(parents=True)
    folder.chmod(0o700)
    monkeypatch.setattr(systemd, "IMPORT_ROOT", folder / "program")
    monkeypatch.setattr(sys, "executable", str(folder / "program/python"))
    (folder / "program/python").symlink_to("/usr/bin/true")
    file = tmp_path / "priomon.service"
    file.write_text(render_unit(folder / "cluster.key", ['--name=a $b "c" \\d']))
    checked = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", file], capture_output=True, text=True, check=False
    )
    assert "priomon.service" not in checked.stderr
    assert (
        f'Environment="PYTHONPATH={tmp_path}/a 100%% stranger\'s folder/program"'
        in file.read_text()
    )


def test_systemd_unit_bind_mounts_a_program_installed_under_a_private_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = tmp_path / "home/tools/priomon"
    program.mkdir(parents=True)
    monkeypatch.setattr(sys, "prefix", str(program))
    (tmp_path / "home").chmod(0o700)
    text = render_unit(Path("/etc/priomon/cluster.key"), [])
    assert str(program) in directives(text, "BindReadOnlyPaths")
    program.chmod(0o700)
    with pytest.raises(
        click.ClickException, match="install this program elsewhere, such as in /opt"
    ):
        render_unit(Path("/etc/priomon/cluster.key"), [])


def test_cluster_key_of_the_sudo_user_is_copied_only_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    theirs, ours = tmp_path / "alice", tmp_path / "etc"
    (theirs / ".config/priomon").mkdir(parents=True)
    (theirs / ".local/state/priomon").mkdir(parents=True)
    (theirs / ".config/priomon/cluster.key").write_text("first")
    monkeypatch.setattr(pwd, "getpwnam", lambda name: SimpleNamespace(pw_dir=str(tmp_path / name)))
    for variable, value in {
        "SUDO_USER": "alice",
        "CONFIGURATION_DIRECTORY": str(ours),
        "STATE_DIRECTORY": str(tmp_path / "var"),
    }.items():
        monkeypatch.setenv(variable, value)
    adopt_sudo_user_cluster()
    (theirs / ".config/priomon/cluster.key").write_text("second")
    adopt_sudo_user_cluster()
    assert (ours / "cluster.key").read_text() == "first"


@pytest.mark.verify
def test_install_writes_bytecode_for_the_service(tmp_path: Path) -> None:
    program = """if True:
        import sys
        from pathlib import Path
        from priomon_node.cli import systemd
        systemd.UNIT_FILE = Path(sys.argv[1], "priomon.service")
        systemd.render_unit = lambda *_: ""
        systemd.systemctl = lambda *_: True
        systemd.install_service(Path("cluster.key"), [])"""
    folders = dict.fromkeys(
        ("CONFIGURATION_DIRECTORY", "STATE_DIRECTORY", "PYTHONPYCACHEPREFIX"), str(tmp_path)
    )
    environment = os.environ | folders | {"PYTHONDONTWRITEBYTECODE": ""}
    subprocess.run(
        [sys.executable, "-c", program, tmp_path], env=environment, check=True, capture_output=True
    )
    stored = {
        f"{file.parent.name}.{file.name.partition('.')[0]}" for file in tmp_path.rglob("*.pyc")
    }
    assert {"priomon_node.run", "starlette.routing", "ciphers.aead"} <= stored
    assert ("history.service" in stored) == bool(installed_features())


@pytest.mark.parametrize(
    ("is_root", "program", "expected"),
    [
        (True, "/opt/priomon", "priomon up"),
        (False, "/usr/local/bin/priomon", "sudo priomon up"),
        (False, "/home/a b/priomon", "sudo '/home/a b/priomon' up"),
        (False, "/src/priomon/__main__.py", f"sudo {shlex.quote(sys.executable)} -m priomon up"),
    ],
)
@pytest.mark.linux
def test_command_for_root_works_with_the_path_of_sudo(monkeypatch, is_root, program, expected):
    monkeypatch.setattr(systemd, "is_root", lambda: is_root)
    monkeypatch.setattr(sys, "argv", [program])
    assert systemd.command_line("up", root=True) == expected
    assert systemd.command_line("up") == "priomon up"


@pytest.mark.parametrize(
    ("has_systemd", "is_root", "error"),
    [
        (False, True, "a service needs systemd"),
        (True, False, "only root can change services"),
    ],
)
def test_service_needs_systemd_and_root(monkeypatch, has_systemd, is_root, error):
    monkeypatch.setattr(systemd, "has_systemd", lambda: has_systemd)
    monkeypatch.setattr(systemd, "is_root", lambda: is_root)
    with pytest.raises(click.ClickException, match=error):
        systemd.require_service_support()
