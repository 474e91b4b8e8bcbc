"""The note about plain Python gives its cost, and a command that compiles the running copy."""

import subprocess
import sys

import pytest

from priomon_core import ROOT
from priomon_sim.host import plain_python
from priomon_sim.host.progress import run_progress


@pytest.fixture
def note(monkeypatch, capsys, scenario):
    """Return a function that starts a run as plain Python, and returns what was printed."""
    monkeypatch.setattr(plain_python, "IS_COMPILED", False)
    monkeypatch.delenv("PRIOMON_PURE", raising=False)
    plain_python._print_once.cache_clear()

    def start(*settings, quiet=False):
        with run_progress(scenario(*settings), quiet):
            return capsys.readouterr().err

    return start


@pytest.mark.skipif(sys.platform == "win32", reason="Windows cannot compile the simulator")
@pytest.mark.parametrize("folder", ["the running copy", "another clone", "elsewhere"])
def test_advice_reaches_the_running_copy_from_any_folder(note, monkeypatch, tmp_path, folder):
    copy = tmp_path / "my clone"
    (copy / "priomon_sim").mkdir(parents=True)
    (copy / "priomon_sim/__init__.py").touch()
    (copy / "priomon_sim/__main__.py").write_text("import sys; print('reached', sys.argv[1])")
    monkeypatch.setattr(plain_python, "ROOT", copy)
    monkeypatch.chdir({"the running copy": copy, "another clone": ROOT}.get(folder, tmp_path))
    command = note().partition("run: ")[2].replace(" compile", " --version")
    assert subprocess.check_output(command, shell=True, text=True) == "reached --version\n"


def test_long_run_is_told_its_slowdown_once(note):
    assert "times as long" not in note()
    assert note("nodes=1000", quiet=True) == ""
    assert f"{plain_python.estimate_slowdown(1000)} times as long" in note("nodes=1000")
    assert note("nodes=1000", "seed=2") == ""
