"""Tests of the subcommand `tournament`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import Result

from tests.support.sim_cli import invoke

pytestmark = pytest.mark.usefixtures("empty_pictures")

TOURNAMENT = """
nodes: 6
duration: 4 s
start: known
workload: {kind: synthetic}
sweep:
  seeds: 2
  grid: {gossip.strategy: [scuttlebutt, tree, demon], nodes: [4, 6]}
  goal: lag_p99 <= 1 min, settled_error <= 1 bound
  baseline: {gossip.strategy: demon, filter: none}
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("tournament")
    (folder / "cup.yaml").write_text(TOURNAMENT)
    return folder


@pytest.fixture(scope="module")
def first_result(folder: Path) -> Result:
    return invoke("tournament", folder / "cup.yaml", "--on", "serial", "-o", folder / "out")


@pytest.mark.verify
def test_tournament_names_the_winner(first_result: Result) -> None:
    assert first_result.exit_code == 0, first_result.output
    assert "Goal: lag_p99 <= 60 s, settled_error <= 1 bound." in first_result.stdout
    assert "wins: it meets the goal in all 2 configurations with" in first_result.stdout
    assert "runs: 16 completed\n" in first_result.stdout


def test_tournament_writes_a_report_plots_and_a_sweep_database(
    first_result: Result, folder: Path
) -> None:
    assert first_result.exit_code == 0, first_result.output
    names = {
        str(path.relative_to(folder / "out"))
        for path in (folder / "out").rglob("*")
        if path.is_file()
    }
    pictures = {
        f"plots/{name}.{kind}" for name in ("frontier", "growth") for kind in ("svg", "png")
    }
    assert {"cup-sweep.db", "tournament.html"} | pictures <= names
    again = invoke("sweep", folder / "cup.yaml", "--on", "serial", "-o", folder / "out", "--json")
    assert json.loads(again.stdout)["runs"] == 0


def test_tournament_json_output_has_standings_and_medians(
    first_result: Result, folder: Path
) -> None:
    assert first_result.exit_code == 0, first_result.output
    document = json.loads(
        invoke(
            "tournament", folder / "cup.yaml", "--on", "serial", "-o", folder / "out", "--json"
        ).stdout
    )
    assert document["runs"] == 0
    assert document["default"] == document["standings"][0]["strategy"] != "demon"
    assert {(entry["strategy"], entry["setting"]["nodes"]) for entry in document["entries"]} == {
        (strategy, nodes) for strategy in ("scuttlebutt", "tree", "demon") for nodes in (4, 6)
    }
    first_entry = document["entries"][0]
    assert first_entry["missed"] == []
    assert first_entry["figures"]["saving"] > 10
    assert (
        0 < first_entry["figures"]["every update once"] < first_entry["figures"]["bytes per node"]
    )


@pytest.mark.parametrize(
    ("goal", "message"),
    [
        (
            "lag_p98 <= 3 s",
            "sweep.goal: goal 'lag_p98 <= 3 s': unknown measure 'lag_p98'; did you mean lag_p99?",
        ),
        (
            "lag_p99 <= soon",
            "sweep.goal: goal 'lag_p99 <= soon': expected a measure, <= or >=, and a limit",
        ),
    ],
)
def test_invalid_goal_is_rejected_before_running(folder: Path, goal: str, message: str) -> None:
    result = invoke(
        "tournament",
        folder / "cup.yaml",
        "--set",
        f"sweep.goal={goal}",
        "--on",
        "serial",
        "-o",
        folder / "bad",
    )
    assert result.exit_code == 2
    assert message in result.stderr
    assert not (folder / "bad").exists()


def test_tournament_needs_several_strategies(folder: Path) -> None:
    result = invoke(
        "tournament",
        folder / "cup.yaml",
        "--set",
        "gossip.strategy=tree",
        "--on",
        "serial",
        "-o",
        folder / "one",
    )
    assert result.exit_code == 2
    assert "a tournament needs" in result.stderr and "gossip.strategy" in result.stderr
