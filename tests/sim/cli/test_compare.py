"""Tests of the subcommand `compare`: run selection, output, exit codes and errors."""

from __future__ import annotations

import json
import sqlite3
from pathlib import Path
from shutil import copy

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.comparison.trade import weigh_change
from priomon_results.plots.run import OVERLAYS
from priomon_sim.cli.main import main
from priomon_sim.experiments import run_all as experiment
from tests.support.sim_cli import invoke

pytestmark = pytest.mark.usefixtures("empty_pictures")

# These runs have no alarms, custom measures or faults.
PLOT_FILES = {
    f"{name}.{kind}"
    for name in OVERLAYS
    if name not in ("alarms", "custom", "timeline")
    for kind in ("svg", "png")
}


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a database with runs 1 and 2 at fan-out 1, and runs 3 and 4 at fan-out 2."""
    return two_groups(tmp_path_factory.mktemp("results"), "1..2")


def two_groups(folder: Path, seeds: str) -> Path:
    """Run one scenario with fan-out 1 and with fan-out 2, and return the database."""
    folder.mkdir(exist_ok=True)
    scenario = folder / "small.yaml"
    scenario.write_text(
        "nodes: 8\nduration: 6 s\ngossip: {strategy: scuttlebutt}\n"
        # The plots by priority need enough updates of two priorities.
        "workload: {kind: synthetic, cpu: &busy {model: random-walk, deviation: 9}, memory: *busy}"
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(experiment, "write_outputs", lambda *arguments: None)
        for fanout in (1, 2):
            result = invoke(
                scenario,
                "--seeds",
                seeds,
                "--set",
                f"gossip.fanout={fanout}",
                "-o",
                folder,
                "--quiet",
            )
            assert result.exit_code == 0, result.output
    return folder / "small.db"


@pytest.fixture
def scratch(store: Path, tmp_path: Path) -> Path:
    """Return a copy of the database that a test can modify."""
    return Path(copy(store, tmp_path / "own.db"))


def execute_sql(database: Path, sql: str) -> None:
    with sqlite3.connect(database) as connection:
        connection.execute(sql)
    connection.close()


@pytest.mark.verify
def test_measure_outside_its_tolerance_exits_with_1(tmp_path: Path) -> None:
    # With two seeds each, chance could not be excluded.
    store = two_groups(tmp_path / "results", "1..5")
    result = invoke("compare", store, "-o", tmp_path / "compare")
    assert (result.exit_code, result.stderr) == (1, "")
    assert "Changed gossip.fanout from 1 to 2" in result.stdout
    (traffic,) = [
        line for line in result.stdout.splitlines() if "│ traffic" in line and "│" in line
    ]
    assert "worse" in traffic
    assert "traffic" in result.stdout.partition("outside the tolerance: ")[2]
    assert {path.name for path in (tmp_path / "compare").iterdir()} == PLOT_FILES


def test_matching_live_and_simulated_runs_exit_with_0(scratch: Path, tmp_path: Path) -> None:
    same = (
        "SET mode = 'live', scenario_hash = (SELECT scenario_hash FROM run WHERE id = 1), "
        "summary = "
    )
    execute_sql(
        scratch,
        (
            f"UPDATE run {same} (SELECT summary FROM run AS twin WHERE twin.id = run.id - 2) "
            "WHERE id > 2"
        ),
    )
    result = invoke("compare", scratch)
    assert result.exit_code == 0, result.output
    assert "simulated" in result.stdout and "live" in result.stdout
    assert "measures are within their tolerance" in result.stdout
    assert {path.name for path in (tmp_path / "compare").iterdir()} == PLOT_FILES


def test_compare_json_output_has_groups_rows_and_plots(
    store: Path, scratch: Path, tmp_path: Path
) -> None:
    execute_sql(
        scratch,
        "UPDATE run SET summary = json_set(summary, '$.convergence_rounds', NULL) WHERE id > 2",
    )
    result = invoke("compare", scratch, "--json", "-o", tmp_path / "pictures")
    document = json.loads(result.stdout)
    assert result.exit_code == 1
    assert document["inside"] is False
    assert [document[side]["runs"] for side in "ab"] == [[1, 2], [3, 4]]
    assert document["b"]["label"] == "gossip.fanout=2"
    rows = {row["measure"]: row for row in document["rows"]}
    assert rows["convergence"]["b"] == {
        "low": None,
        "median": None,
        "high": None,
        "interval": [None, None],
    }
    assert rows["convergence"]["tolerance"] == {"limit": 1, "unit": "round"}
    assert rows["bytes per node"]["difference"] > 0.05
    assert rows["redundancy"]["inside"] is None
    assert {Path(path).name for path in document["pictures"]} == PLOT_FILES


def test_difference_that_needs_more_seeds_to_be_significant_exits_with_3(
    scratch: Path, tmp_path: Path
) -> None:
    execute_sql(
        scratch,
        (
            "UPDATE run SET summary = (SELECT summary FROM run AS twin WHERE twin.id = run.id - "
            "2) WHERE id > 2"
        ),
    )
    execute_sql(
        scratch,
        (
            "UPDATE run SET summary = json_set(summary, '$.bytes_per_node_per_second', "
            "100 * (id * id - 4 * id + 5)) WHERE id IN (1, 2, 4)"
        ),
    )
    result = invoke("compare", scratch, "-o", tmp_path / "pictures")
    assert result.exit_code == 3, result.output
    assert "not statistically significant: traffic; " in result.stdout
    assert "seeds per group to decide" in result.stdout


def test_comparing_two_databases_uses_the_latest_scenario_of_each(
    store: Path, scratch: Path, tmp_path: Path
) -> None:
    execute_sql(scratch, "DELETE FROM run WHERE id = 1 OR id > 2")
    document = json.loads(
        invoke("compare", store, scratch, "--json", "-o", tmp_path / "pictures").stdout
    )
    assert (document["a"]["database"], document["a"]["runs"]) == (str(store), [3, 4])
    assert (document["b"]["database"], document["b"]["runs"]) == (str(scratch), [2])


def test_identical_run_groups_are_labelled_by_their_database_path(
    store: Path, scratch: Path, tmp_path: Path
) -> None:
    result = invoke("compare", store, scratch, "--json", "-o", tmp_path / "pictures")
    document = json.loads(result.stdout)
    assert result.exit_code == 0
    assert [document[side]["label"] for side in "ab"] == [str(store), str(scratch)]
    assert all(row["difference"] == 0 for row in document["rows"])


def test_run_option_selects_the_runs(store: Path, tmp_path: Path) -> None:
    document = json.loads(
        invoke("compare", store, "--run", 2, "--run", 3, "--json", "-o", tmp_path).stdout
    )
    assert [document[side]["runs"] for side in "ab"] == [[2], [3]]


def test_incomparable_runs_are_rejected(store: Path, scratch: Path, tmp_path: Path) -> None:
    def compare(*arguments: object) -> tuple[int, str]:
        result = invoke("compare", *arguments, "-o", tmp_path / "pictures")
        assert result.stdout == "" or "no verdict" in result.stderr  # after the trade
        return result.exit_code, result.stderr

    def expect(code: int, text: str, *arguments: object) -> None:
        exit_code, stderr = compare(*arguments)
        assert (exit_code, text in stderr) == (code, True), stderr

    expect(2, "only one group", store, "--run", 1, "--run", 2)
    expect(2, "--run works only with a single database", store, scratch, "--run", 1)
    expect(2, "both databases are the same file", store, store.parent / "." / store.name)
    expect(1, "has no run 9", store, "--run", 9)
    expect(1, "there is no such file", tmp_path / "missing.db")
    execute_sql(scratch, "UPDATE run SET nodes = 9 WHERE id > 2")
    expect(2, "number of nodes: 8 and 9", scratch)
    execute_sql(scratch, "UPDATE run SET nodes = 8, virtual_seconds = 12 WHERE id > 2")
    expect(2, "duration: 6 s and 12 s", scratch)
    execute_sql(scratch, "UPDATE run SET status = 'interrupted'")
    expect(2, "no complete run", scratch)
    expect(2, "run 1 is interrupted", scratch, "--run", 1, "--run", 3)
    assert not (tmp_path / "pictures").exists()


def test_unwritable_output_folder_is_reported_in_one_line(store: Path, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    result = invoke("compare", store, "-o", tmp_path / "file" / "pictures")
    assert (result.exit_code, result.stdout) == (1, "")
    assert len(result.stderr.splitlines()) == 1 and "file" in result.stderr


@pytest.mark.parametrize("position", [0, 1])
def test_missing_database_is_reported_and_not_created(
    store: Path, tmp_path: Path, position: int
) -> None:
    paths = [store]
    paths.insert(position, tmp_path / "typo.db")
    assert "typo.db: there is no such file" in invoke("compare", *paths).output
    assert not list(tmp_path.iterdir())


def test_run_stores_the_hash_of_its_trace(tmp_path):
    runs = []
    for cpu in (90, 1):
        rows = "".join(f"{second},{cpu},40,1000,50\n" for second in range(9))
        (tmp_path / "week.csv").write_text("time,cpu,memory,network,storage\n" + rows)
        workload = {"kind": "trace", "path": str(tmp_path / "week.csv")}
        runs.append([sim.run(nodes=3, duration=2, workload=workload, quiet=True)._rows.run])
    assert [*map(str, weigh_change(*runs).changes)] == [f"the content of {workload['path']}"]


@pytest.mark.verify
def test_seeds_and_sweeps_of_the_same_runs_get_the_same_verdict(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("priomon_results.plots.render._save_with_matplotlib", lambda *_, **__: None)
    Path("site.yaml").write_text(
        "nodes: 5\nduration: 12 s\nstart: known\nmeasure: {after: 0 s}\n"
        "sweep: {grid: {gossip.fanout: [1]}, seeds: 4}"
    )

    def call(words):
        return CliRunner().invoke(main, words, catch_exceptions=False).stdout

    for bound in (1, 20):
        options = f"site.yaml --set metrics.cpu.bound={bound} --set gossip.fanout=1"
        call(f"run {options} --seeds 1..4 --jobs 1 -o runs")
        call(f"sweep {options} --on serial -o {bound}")
    sweeps = "compare 1/site-sweep.db 20/site-sweep.db"
    as_runs = json.loads(call("compare runs/site.db --json"))["trade"]
    as_sweeps = json.loads(call(f"{sweeps} --json"))
    for key in ("rows", "settings"):
        assert as_sweeps["trade"][key] == as_runs[key]
    effects = {row["measure"]: row["effect"] for row in as_runs["rows"]}
    assert (effects["bytes per node"], effects["cpu: accuracy"]) == ("better", "not comparable")
    assert "bytes per node" in {row["measure"] for row in as_sweeps["differences"]}
    assert "share 1 point and 4 runs" in call(sweeps)
