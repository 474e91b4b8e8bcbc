"""Sweeps, comparisons and reports show the traffic by purpose, or say that a run lacks it."""

import json
import re
import sqlite3
from contextlib import closing

import pytest

from priomon_results.comparison.purposes import PurposeChange
from priomon_results.plots.spec import PlotSpec
from priomon_results.store import Store
from priomon_results.sweep.figures import plot_sweep
from priomon_results.sweep.table import read_runs, read_table
from tests.support.sim_cli import invoke

SCENARIO = """
nodes: 5
duration: 20 s
network: {latency: 30 ms}
sweep: {grid: {network.loss: [0%, 30%, 0.001%]}, seeds: 2}
defaults: simulator
"""


@pytest.fixture
def scenario(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "loss.yaml").write_text(SCENARIO)
    return "loss.yaml"


@pytest.mark.essential
def test_every_run_of_a_sweep_has_every_purpose_and_one_plot_stacks_them(scenario, tmp_path):
    assert invoke("sweep", scenario, "--on", "serial").exit_code == 0
    with Store("results/loss/loss-sweep.db", readonly=True) as store:
        runs, spec = read_runs(store), PlotSpec(x="network.loss", y="traffic by purpose")
        [panel] = plot_sweep(store, read_table(store), spec).panels
    parts = [values for name, values in runs.items() if name.startswith("traffic for ")]
    traffic = runs["bytes per node"]
    assert [*map(sum, zip(*parts, strict=True))] == pytest.approx(traffic)
    assert [size > 0 for size in runs["traffic for resends"]] == [0, 0, 1, 1, 0, 0]
    means = [(a + b) / 2 for a, b in zip(traffic[::2], traffic[1::2], strict=True)]
    assert [end for end, _, _ in panel.notes] == pytest.approx(means)
    assert "traffic by purpose" in (tmp_path / "results/loss/sweep.html").read_text("utf-8")


def test_compare_names_the_parts_or_says_that_a_run_lacks_them(scenario, tmp_path):
    database = "results/loss/loss.db"
    for loss in ("0%", "30%"):
        assert (
            invoke(scenario, "--set", f"network.loss={loss}", "--set", "sweep.seeds=1").exit_code
            == 0
        )
    assert re.search(
        r"Traffic changed by \+[\d.]+ B/s: .*resends \+", invoke("compare", database).output
    )
    report = tmp_path / "results/loss/report.html"
    assert 'id="purpose_over_time"' in report.read_text("utf-8")

    with closing(sqlite3.connect(database)) as connection, connection:
        connection.execute("UPDATE run SET summary = json_remove(summary, '$.traffic_by_purpose')")
    lacking = "Traffic by purpose was not stored"
    assert lacking in invoke("compare", database).output
    assert json.loads(invoke("compare", database, "--json").stdout)["traffic_by_purpose"] is None
    assert invoke("report", database).exit_code == 0
    assert lacking in report.read_text("utf-8")


def summary(**sizes):
    return {"traffic_by_purpose": {k: {"bytes_per_second": v} for k, v in sizes.items()}}


def test_sentence_names_the_largest_changes_and_sums_up_the_rest():
    before = [summary(repair=50, resends=10, queries=3), summary(repair=30, queries=1)]
    after = [summary(repair=10, resends=105, queries=4, relaying=5)]
    assert PurposeChange(before, after).explain() == (
        "Mean traffic changed by +77 B/s: resends +100, repair -30, all else +7."
    )
