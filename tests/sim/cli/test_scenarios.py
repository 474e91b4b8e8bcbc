"""The subcommand `scenarios`, in a folder without a checkout."""

from pathlib import Path

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_sim.cli.main import main


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def scenarios(options=""):
    return CliRunner().invoke(main, f"scenarios {options}")


def test_list_has_the_shipped_scenarios_even_beside_own_ones():
    description = sim.load("scenarios/quick.yaml").description
    Path("scenarios").mkdir()
    assert f"quick {description}" in " ".join(scenarios().stdout.split())


def test_copy_comes_with_its_trace():
    assert scenarios("--copy trace -o mine").exit_code == 0
    assert sim.load("mine/trace.yaml").hash == sim.load("scenarios/trace.yaml").hash


def test_edited_copy_is_never_overwritten():
    Path("quick.yaml").write_text("mine")
    result = scenarios("--copy demo --copy quick")
    assert result.exit_code == 2 and "quick.yaml: the file exists" in result.stderr
    assert [file.read_text() for file in Path().iterdir()] == ["mine"]


def test_unknown_name_gets_a_suggestion():
    assert "did you mean 'quick'?" in scenarios("--copy quik").stderr
