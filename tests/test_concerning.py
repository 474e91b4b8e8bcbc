"""Tests of how `make check` selects tests."""

import subprocess
from pathlib import Path

from tests.concerning import PINNED_RUNS, changed, concerning


def test_changed_files_are_found_whether_or_not_they_are_staged(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    script = """
    git init && touch same edited staged deleted && git add .
    git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -m first
    echo more | tee edited staged new && git add staged && rm deleted
    """
    subprocess.run(["sh", "-ec", script], check=True)
    assert sorted(changed()) == ["edited", "new", "staged"]


def test_module_selects_its_importers_and_the_tests_of_its_folder():
    selected = {
        Path("tests/monitor/alerts/test_muting.py"): "",
        Path("tests/monitor/test_api.py"): "from priomon_monitor.alerts.delivery import muting",
    }
    sources = selected | {Path("tests/monitor/checks/test_voter.py"): ""}
    assert concerning(Path("priomon_monitor/alerts/delivery/muting.py"), sources) == set(selected)


def test_test_file_selects_only_itself():
    sources = dict.fromkeys(map(Path, ["tests/core/test_a.py", "tests/core/test_b.py"]), "")
    assert concerning(Path("tests/core/test_a.py"), sources) == {Path("tests/core/test_a.py")}


def test_change_to_the_core_selects_the_pinned_runs():
    assert PINNED_RUNS.is_file()
    sources = {PINNED_RUNS: ""}
    assert PINNED_RUNS in concerning(Path("priomon_core/tree/shape.pxd"), sources)
    assert PINNED_RUNS not in concerning(Path("priomon_node/agent.py"), sources)
