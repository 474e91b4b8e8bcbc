"""Tests the report of a run on real agents, and the commands that read its database later."""

import pytest
from click.testing import CliRunner

from priomon_lab.cli.main import main as lab
from priomon_lab.orchestrator import validation
from priomon_results.comparison.live_runs import default_runs
from priomon_results.store import Store
from priomon_sim.cli.main import main as sim

pytestmark = [pytest.mark.verify, pytest.mark.usefixtures("empty_pictures")]

SCENARIO = """
nodes: 3
duration: 4 s
gossip: {period: 200 ms}
workload: {kind: synthetic}
faults: [{kind: crash, at: 3 s, nodes: 1}]
"""


def invoke(command):
    result = CliRunner().invoke(sim, command)
    assert result.exit_code == 0, result.output
    return result.stdout


def test_live_run_stays_in_front_of_its_extra_seeds(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(validation, "RANGE_SEEDS", 5)
    monkeypatch.setattr(validation, "MAX_EXTRA_SEEDS", 0)
    monkeypatch.setattr(validation, "is_overloaded", lambda timers: False)
    (tmp_path / "three.yaml").write_text(SCENARIO)
    output = CliRunner().invoke(lab, "cluster three.yaml -o .").output  # any verdict will do
    assert "accepted" in output
    with Store("three.db", readonly=True) as store:
        crashed = [store.rows(run.id, "fault")["who"][0] for run in store.runs()[1:]]
    assert crashed == crashed[:1] * 5

    report, plot = tmp_path / "report.html", tmp_path / "plots/traffic.svg"
    written = report.read_text("utf-8")
    report.unlink()
    invoke("report three.db")
    for html in (written, report.read_text("utf-8")):
        assert html.index("Verdict:") < html.index("3 real agents")
        assert "Checkers: ok" in html and "all nodes agreed" not in html
        assert (tmp_path / "compare/coverage.svg").read_text("utf-8") in html
    plot.unlink()
    invoke("plot three.db")
    assert all(
        name in plot.read_text("utf-8") for name in ("(tree, simulated)", "(tree, live)", "seed 1 ")
    )
    assert invoke("show three.db").count(" live ") == 1
    assert "play.html" in invoke("play three.db")

    invoke("scenario.yaml --seed 9 -o .")
    with Store("three.db", readonly=True) as store:
        assert [store.run(number).seed for number in default_runs(store)] == [9]
