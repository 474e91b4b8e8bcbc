"""The verb `play`, and the button in reports."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from priomon_sim.cli.main import main


def run(*arguments: str | Path) -> Result:
    return CliRunner().invoke(main, [str(argument) for argument in arguments])


def test_a_run_leaves_a_page_that_its_report_leads_to(small: Path, tmp_path: Path) -> None:
    folder = tmp_path / "results"
    assert run("run", small, "--quiet", "-o", folder).exit_code == 0
    page = (folder / "play.html").read_text("utf-8")
    assert '<a class="button" href="play.html">' in (folder / "report.html").read_text("utf-8")
    assert "<title>small</title>" in page
    assert "src=" not in page
    again = run("play", folder, "-o", tmp_path / "again.html")
    assert again.output.strip() == str(tmp_path / "again.html")
    assert (tmp_path / "again.html").read_text("utf-8") == page


def test_a_scenario_can_be_played_at_once(small: Path, tmp_path: Path) -> None:
    page = tmp_path / "new" / "page.html"
    assert run("play", small, "--seed", "2", "--set", "nodes=3", "-o", page).exit_code == 0
    assert page.is_file()
    assert [*page.parent.iterdir()] == [page]


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["absent.db"], "there is no such file; give a store"),
        (["."], "found 0 stores in this folder, expected one"),
        (["small.yaml", "--run", "3"], "--run chooses a run of a store"),
        (["small.yaml", "--set", "nodes=1"], "nodes"),
    ],
)
def test_mistakes_are_explained(
    small: Path, monkeypatch: pytest.MonkeyPatch, arguments: list[str], said: str
) -> None:
    monkeypatch.chdir(small.parent)
    result = run("play", *arguments)
    assert result.exit_code == 2
    assert said in result.output


def test_nothing_is_written_after_ctrl_c(
    small: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("priomon_sim.runner.probes.dispatch_events", interrupt)
    assert run("play", small, "-o", tmp_path / "page.html").exit_code == 130
    assert not (tmp_path / "page.html").exists()
