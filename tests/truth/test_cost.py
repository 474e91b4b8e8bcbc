"""A regression test for the protocol's cost: a small sweep must reproduce the recorded figures.

Runs are deterministic, so byte counts must match exactly. Measures that involve logarithms may
differ by rounding between machines.
"""

from __future__ import annotations

import csv
from pathlib import Path

import pytest
from click.testing import CliRunner

from priomon_sim.cli.main import main

pytestmark = pytest.mark.verify

REFERENCE = Path(__file__).parent.parent.parent / "results" / "reference"
ADVICE = """the protocol's cost has changed; if that is intended, record the new figures:
python -m priomon_sim sweep results/reference/cost.yaml -o results/cost
python -m priomon_sim points results/cost/cost-sweep.db --format csv \\
    -o results/reference/cost.csv"""
COUNTED = ("bytes per node", "messages per node", "convergence", "redundancy")
FIGURES = ("low", "median", "high")

Row = dict[str, str]


def rows(path: Path) -> dict[tuple[str, str], Row]:
    return {
        (row["point"], row["measure"]): row for row in csv.DictReader(path.read_text().splitlines())
    }


def test_protocol_cost_matches_the_recorded_figures(tmp_path: Path) -> None:
    for arguments in (
        ["sweep", REFERENCE / "cost.yaml", "--on", "serial", "-o", tmp_path, "--quiet"],
        ["points", tmp_path / "cost-sweep.db", "--format", "csv", "-o", tmp_path / "cost.csv"],
    ):
        done = CliRunner().invoke(main, [str(argument) for argument in arguments])
        assert done.exit_code == 0, done.output
    recorded, measured = rows(REFERENCE / "cost.csv"), rows(tmp_path / "cost.csv")
    assert recorded.keys() == measured.keys(), ADVICE
    for key, row in recorded.items():
        for name in FIGURES:
            if key[1] in COUNTED or not row[name]:
                assert measured[key][name] == row[name], f"{key}: {ADVICE}"
            else:
                assert float(measured[key][name]) == pytest.approx(
                    float(row[name]), rel=1e-6, abs=1e-9
                ), f"{key}: {ADVICE}"
