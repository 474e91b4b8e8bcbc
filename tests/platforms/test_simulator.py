"""The simulator on emulated Windows, as plain Python."""

import csv
import math
import sqlite3
from contextlib import closing

import pytest

from tests.support.emulated import ROOT, Machine, emulated_python

pytestmark = pytest.mark.windows

SCENARIO = "nodes: 6\nduration: 5 s\nworkload: {kind: synthetic}\n"
# These describe the machine, or the drawing of the topology, which magnifies rounding errors.
MACHINE_TABLES = ("run", "recording")
LAYOUT_COLUMNS = ("x", "y")


@pytest.fixture
def windows(tmp_path):
    machine = Machine("windows", tmp_path, emulated_python("windows"))
    if machine.run("-c", "import sys; print(sys.version_info < (3, 15))").split() == ["True"]:
        pytest.skip("the simulator needs Python 3.15, which conda-forge did not have for Windows")
    return machine


def read_tables(database):
    """Return the rows of each table, without the values that depend on the machine."""
    with closing(sqlite3.connect(database)) as connection:
        connection.row_factory = sqlite3.Row
        names = connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
        return {
            name: [
                {key: value for key, value in dict(row).items() if key not in LAYOUT_COLUMNS}
                for row in connection.execute(f'SELECT * FROM "{name}"')
            ]
            for (name,) in names
            if name not in MACHINE_TABLES
        }


def test_loss20_exports_the_same_rows_as_on_linux(windows, tmp_path):
    linux = Machine("linux", tmp_path)
    exports, tables = [], []
    for machine in (linux, windows):
        scenario = str(ROOT / "scenarios/loss20.yaml")
        machine.priomon("sim", scenario, "--set", "nodes=100", "-o", "out", "--quiet")
        assert "<svg" in (machine.folder / "out/report.html").read_text("utf-8")
        machine.priomon("sim", "export", "out/loss20.db", "sample", "-o", "sample.csv")
        with (machine.folder / "sample.csv").open(newline="") as file:
            exports.append(list(csv.reader(file)))
        tables.append(read_tables(machine.folder / "out/loss20.db"))

    assert len(exports[0]) > 60
    assert exports[1] == exports[0]
    # Bin edges and values on a log scale are powers, whose last digit depends on the C library.
    inexact = ("distribution", "true_error", "value_point")
    powers = [[row for table in inexact for row in each.pop(table)] for each in tables]
    for row, expected in zip(*powers, strict=True):
        for column, value in expected.items():
            assert row[column] == value or math.isclose(row[column], value, rel_tol=1e-14), column
    assert tables[1] == tables[0]


def test_sweep_runs_in_worker_processes(windows):
    sweep = "sweep: {grid: {gossip.fanout: [1, 2]}, seeds: 1}\n"
    (windows.folder / "many.yaml").write_text(SCENARIO + sweep)
    windows.run("-m", "priomon_sim", "sweep", "many.yaml", "--jobs", "2", "-o", "out")
    assert (windows.folder / "out/sweep.html").exists()
    assert len(read_tables(windows.folder / "out/many-sweep.db")["point"]) == 2


def test_tuning_finds_settings(windows):
    (windows.folder / "one.yaml").write_text(SCENARIO)
    options = (
        "--goal",
        "lag_p99 <= 5 s",
        "--minimise",
        "bytes",
        "--trials",
        "2",
        "--seeds",
        "1..1",
    )
    windows.run("-m", "priomon_sim", "tune", "one.yaml", *options, "-o", "out")
    assert list((windows.folder / "out").glob("*.yaml"))


def test_python_api_runs_a_scenario(windows):
    run = "sim.run(nodes=6, duration='5 s', quiet=True)"
    program = f"import priomon_sim as sim; print({run}.db['node'].count)"
    assert windows.run("-c", program).split() == ["6"]


def test_output_is_saved_before_a_worker_is_killed(windows):
    program = (
        "import os; from priomon_sim.workers.open_files import flush_open_files; "
        "log = open('rows', 'w'); log.write('row'); flush_open_files(); os._exit(0)"
    )
    windows.run("-c", program)
    assert (windows.folder / "rows").read_text() == "row"
