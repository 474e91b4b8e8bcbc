"""Tests that what is read back from a database agrees with what its run or sweep showed."""

import csv
import io
import json

import pytest

import priomon_sim as sim
from priomon_results.schema import TABLES, VIEWS
from priomon_results.store import Store
from tests.support.sim_cli import invoke

SPIKE = {
    "kind": "spike",
    "exact": False,
    "at": 5,
    "lasts": 3,
    "nodes": "node3",
    "metric": "cpu",
    "value": 99,
}
SETTINGS = {
    "name": "it",
    "nodes": 5,
    "duration": 10,
    "network": {"loss": "20%"},
    "metrics": {"cpu": {"alarm": 97}},
    "faults": [SPIKE],
    "quiet": True,
}


def read_csv(*words):
    result = invoke(*words)
    assert result.exit_code == 0, result.output
    return [*csv.DictReader(io.StringIO(result.stdout))]


@pytest.fixture(scope="module")
def sweep(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sweep")
    sim.sweep(**SETTINGS, grid={"gossip.fanout": [2]}, seeds=4, jobs=1, folder=folder)
    return next(folder.glob("*-sweep.db"))


def test_show_lists_a_sweep_but_its_json_has_only_runs(sweep):
    shown = invoke("show", sweep).stdout
    assert all(text in shown for text in ("gossip.fanout", "4 complete", f"points {sweep}"))
    as_json = invoke("show", sweep, "--json")
    assert json.loads(as_json.stdout) == [] and "has a sweep" in as_json.stderr


def test_show_says_that_a_store_is_empty(tmp_path):
    Store(tmp_path / "empty.db").close()
    assert "no runs and no sweeps" in invoke("show", tmp_path / "empty.db").stdout


@pytest.mark.parametrize("words", ["plot", "report", "report --run 1", "export alarm", "play"])
def test_command_for_runs_points_to_those_for_sweeps(sweep, words):
    command, *rest = words.split()
    result = invoke(command, sweep, *rest)
    assert result.exit_code == 1
    assert f"points {sweep}" in result.output and f"sweep-plot {sweep}" in result.output


def test_export_of_a_sweep_has_the_range_of_each_measure(sweep):
    with Store(sweep, readonly=True) as store:
        ranges = store.query(
            "SELECT measure, min(value), max(value) FROM point_measure"
            " GROUP BY 1 HAVING count(value) = 4"
        )
    rows = {row["measure"]: row for row in read_csv("points", sweep, "--format", "csv")}
    assert len(ranges) > 30
    for name, low, high in ranges:
        assert (float(rows[name]["min"]), float(rows[name]["max"])) == (low, high)
    assert float(rows["bytes per node"]["min"]) < float(rows["bytes per node"]["low"])


def test_exports_name_the_nodes_that_they_number(tmp_path):
    result = sim.run(**SETTINGS, queries={"rate": 2}, measure={"follow": "node3"}, folder=tmp_path)
    (path,) = tmp_path.glob("*.db")
    names = {str(node): name for node, name in result.db.execute("SELECT node, name FROM node")}
    assert names["3"] != "node3"
    assert {row["node_name"] for row in read_csv("export", path, "alarm")} == {"node3"}
    added = {}
    for table in TABLES | VIEWS:
        for row in read_csv("export", path, table)[:20]:
            stored = [each for _, each, *_ in result.db.execute(f"PRAGMA table_info({table})")]
            assert [*row][: len(stored) - 1] == stored[1:]
            added[table] = [*row][len(stored) - 1 :]
            assert all(row[each] == names.get(row[each[:-5]], "") for each in added[table])
    assert added["query"] == ["node_name", "target_name"]
    assert added["edge"] == ["a_name", "b_name"]
    assert added["update_spread"] == ["origin_name"]
    assert added["tree_node"] == ["node_name", "parent_name", "root_name"]
    assert added["node_parents"] == []
    assert added["updates"] == added["node_totals"] == added["node_values"] == []
