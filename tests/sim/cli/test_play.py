"""Tests of the subcommand `play` and of the report's link to the replay."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.sim_cli import invoke


def test_run_writes_a_replay_that_the_report_links_to(small: Path, tmp_path: Path) -> None:
    folder = tmp_path / "results"
    assert invoke("run", small, "--quiet", "-o", folder).exit_code == 0
    page = (folder / "play.html").read_text("utf-8")
    assert '<a class="button" href="play.html">' in (folder / "report.html").read_text("utf-8")
    assert "<title>small</title>" in page
    assert "src=" not in page
    again = invoke("play", folder, "-o", tmp_path / "again.html")
    assert again.output.strip() == str(tmp_path / "again.html")
    assert (tmp_path / "again.html").read_text("utf-8") == page


def test_play_simulates_a_scenario_and_writes_only_the_replay(small: Path, tmp_path: Path) -> None:
    page = tmp_path / "new" / "page.html"
    assert invoke("play", small, "--seed", "2", "--set", "nodes=3", "-o", page).exit_code == 0
    assert page.is_file()
    assert [*page.parent.iterdir()] == [page]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["absent.db"], "no such file; give a scenario or a database"),
        (["."], "found 0 databases in this folder, expected one"),
        (["small.yaml", "--run", "3"], "--run needs a database"),
        (["small.yaml", "--set", "nodes=1"], "nodes"),
    ],
)
def test_play_explains_invalid_arguments(
    small: Path, monkeypatch: pytest.MonkeyPatch, arguments: list[str], message: str
) -> None:
    monkeypatch.chdir(small.parent)
    result = invoke("play", *arguments)
    assert result.exit_code == 2
    assert message in result.output


def test_play_writes_nothing_after_ctrl_c(
    small: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("priomon_sim.runner.probing.replicas.dispatch_events", interrupt)
    assert invoke("play", small, "-o", tmp_path / "page.html").exit_code == 130
    assert not (tmp_path / "page.html").exists()
