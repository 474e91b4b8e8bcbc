"""Tests of the install advice."""

from __future__ import annotations

import json
import shlex
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from priomon_sim.cli import install
from priomon_sim.cli.compile import compile_
from priomon_sim.cli.main import main

PIP = f"{shlex.quote(sys.executable)} -m pip install"


@pytest.mark.parametrize(
    ("source", "command"),
    [
        (
            {"url": "https://git.example/priomon", "vcs_info": {"vcs": "git"}},
            f"{PIP} 'priomon[sim] @ git+https://git.example/priomon'",
        ),
        (
            {"url": "file://HERE/a%20b.whl", "archive_info": {}},
            f"{PIP} 'priomon[sim] @ file://HERE/a%20b.whl'",
        ),
        ({"url": "file://HERE", "dir_info": {"editable": True}}, f"{PIP} --editable 'HERE[sim]'"),
        (
            {"url": "file://HERE/gone.whl", "archive_info": {}},
            "in a clone of PrioMon: pip install '.[sim]'",
        ),
        (None, "in a clone of PrioMon: pip install '.[sim]'"),
    ],
)
def test_missing_library_error_includes_the_install_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: Any, command: str
) -> None:
    (tmp_path / "a b.whl").touch()
    text = json.dumps(source).replace("HERE", str(tmp_path)) if source else None
    monkeypatch.setattr(
        install, "distribution", lambda name: SimpleNamespace(read_text=lambda file: text)
    )
    group = install.SimulatorGroup(
        commands={
            "run": install.click.Command("run", callback=lambda: __import__("no_such_library"))
        }
    )
    result = CliRunner().invoke(group, ["run"])
    assert result.exit_code == 1
    assert (
        result.output
        == f"Error: no_such_library is not installed; simulations need it: {command}\n".replace(
            "HERE", str(tmp_path)
        )
    )


def test_install_hint_for_uv_tool_keeps_the_extras_and_the_git_revision(tmp_path, monkeypatch):
    source = {
        "url": "https://git.example/priomon",
        "vcs_info": {"vcs": "git", "commit_id": "abc123"},
    }
    monkeypatch.setattr(
        install,
        "distribution",
        lambda name: SimpleNamespace(read_text=lambda file: json.dumps(source)),
    )
    monkeypatch.setattr(install, "PathFinder", SimpleNamespace(find_spec=lambda name: None))
    monkeypatch.setattr("priomon_sim.cli.compile.PathFinder", install.PathFinder)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert (
        f"uv pip install --python {shlex.quote(sys.executable)} 'priomon[sim] @"
        in CliRunner().invoke(compile_).output
    )
    (tmp_path / "uv-receipt.toml").write_text(
        '[tool]\nrequirements = [{ name = "priomon", extras = ["apprise"] }]\n'
    )
    advice = "uv tool install 'priomon[apprise,sim] @ git+https://git.example/priomon@abc123'"
    assert (
        CliRunner().invoke(compile_).output
        == f"Error: Cython is not installed; compiling needs it: {advice}\n"
    )


def test_commands_find_a_class_in_the_current_folder(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [folder for folder in sys.path if folder])
    monkeypatch.chdir(tmp_path)
    Path("local_protocol.py").write_text("from priomon_sim import Protocol as Mine", "utf-8")
    Path("run.yaml").write_text("nodes: 3\nduration: 1 s", "utf-8")
    arguments = ["validate", "run.yaml", "--set", "gossip.strategy=local_protocol:Mine"]
    result = CliRunner().invoke(main, arguments)
    assert result.exit_code == 0, result.output
    assert sys.modules.pop("local_protocol")
    assert sys.path[-1] == str(Path.cwd())  # installed modules take precedence
