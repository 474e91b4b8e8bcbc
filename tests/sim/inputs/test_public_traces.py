"""Recordings in the forms in which data sets are published."""

import gzip
import shutil

import pytest

import priomon_sim as sim
from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.inputs.trace_columns import Columns
from priomon_sim.runner.building.replicas import plan_cluster
from tests.support import bare

ONLY_CPU = {name: {"enabled": False} for name in ("memory", "network", "storage")}


def read(path, metrics=("cpu",), time="time_s", **columns):
    sources = dict.fromkeys(metrics) | {
        key: Columns(columns=(name,)) for key, name in columns.items()
    }
    trace = read_trace(path, sources, time=time, gaps="hold", needs_times=False)
    return dict(zip(trace.nodes, (rows.T.tolist() for rows in trace.series), strict=True))


def write(folder, files):
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        content = text.encode()
        (folder / name).write_bytes(gzip.compress(content) if name.endswith(".gz") else content)
    return folder


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("7\n9\n8\n", [7, 9, 8]),
        ("\ufeff7\r\n9.5\r\n\r\n", [7, 9.5]),
        ("# a comment\n7%\nNaN\n8 %\n", [7, 7, 8]),
        ("7,5\n9\n8,5\n", [7.5, 9, 8.5]),
        ("7,\n9,\n", [7, 9]),
        ("cpu\n7\n9\n", [7, 9]),
        ("My server\nvalue\n7\n9\n", [7, 9]),
        ("My server\n,cpu,disk\n0,7,1\n1,9,1\n", [7, 9]),
        ("user;system\n%;%\n5,5;1,5\n8;1\n", [7, 9]),
    ],
)
def test_table_needs_no_times_and_no_header(tmp_path, text, values):
    assert [*read(write(tmp_path, {"t": text}) / "t").values()] == [[values]]


@pytest.mark.parametrize("text", ["a,b\n1,2\n3,4\n", "host,cpu\na,1\nb,2\na,3\nb,4\n"])
def test_table_without_times_can_have_several_machines(tmp_path, text):
    assert read(write(tmp_path, {"t": text}) / "t") == {"a": [[1, 3]], "b": [[2, 4]]}


def test_bare_columns_are_never_guessed(tmp_path):
    path = write(tmp_path, {"t": "0 7 50\n10 9 60\n20 9 60\n40 8 70\n"}) / "t"
    with pytest.raises(TraceError, match=r"3 columns of numbers and no header.*cpu: column1"):
        read(path)
    assert read(path, cpu="column2") == {"t": [[7, 9, 9, 8]]}
    assert read(path, time="column1", cpu="column2") == {"t": [[7, 9, 9, 9, 8]]}


def test_folder_has_one_machine_per_file(tmp_path):
    table = "timestamp,value\n0,{}\n1,0\n"
    files = {"vm10.csv": table.format(10), "vm2.csv.gz": table.format(2), "x.org": table.format(3)}
    write(tmp_path, files | {"README": "About", "LICENSE.txt": "", ".DS_Store": "\0"})
    machines = read(tmp_path)
    assert [*machines.items()] == [("vm2", [[2, 0]]), ("vm10", [[10, 0]]), ("x.org", [[3, 0]])]
    assert read_trace(tmp_path, {"cpu": None}, time="time_s").notes == [
        "not read from the folder: LICENSE.txt and README",
        "columns: cpu = value (0 to 10%)",
    ]


@pytest.mark.parametrize(
    ("files", "settings", "message"),
    [
        ({}, {}, "found no data files"),
        ({"a": "1\n2", "b": "1\nx"}, {}, "b:2: .*expected a finite number"),
        ({"a": "1\n2", "b": "time,cpu\n0,1\n1,1"}, {}, "b: either this file or a has no time"),
        ({"a": "1\n2"}, {"every": "period"}, "set workload.every"),
        ({"a": "1\n2"}, {"every": "recorded"}, "set workload.every"),
        ({"a": "cpu\n1\n2"}, {"columns": {"time": "t", "cpu": "cpu"}}, "the column 't'"),
    ],
)
def test_refusal_names_the_cause(tmp_path, files, settings, message):
    trace = {"kind": "trace", "path": write(tmp_path, files), "every": "1 s"} | settings
    with pytest.raises(TraceError, match=message):
        plan_cluster(sim.load(nodes=2, duration=2, metrics=ONLY_CPU, workload=trace))


def test_rows_without_times_stay_together_after_a_missing_first_value(tmp_path):
    write(tmp_path, {"a": "1\n2\n3\n4", "b": "NaN\n2\n3\n4"})
    trace = {"kind": "trace", "path": tmp_path, "every": "5 min"}
    plan = plan_cluster(sim.load(nodes=2, duration=2, metrics=ONLY_CPU, workload=trace))
    assert [rows[:, 0].tolist() for rows in plan.series] == [[2, 3]] * 2


def test_sweep_hashes_and_saves_folders(tmp_path, monkeypatch, capsys):
    def sweep():
        trace = {"kind": "trace", "path": "calm", "every": "1 s"}
        settings = {"nodes": 2, "duration": 2, "metrics": ONLY_CPU, "workload": trace}
        grid = {"workload.path": ["calm", "busy"]}
        return bare.sweep(grid=grid, seeds=1, folder="out", **settings).runs["bytes per node"]

    monkeypatch.chdir(tmp_path)
    for name in ("calm", "busy"):
        write(tmp_path / name, {"a": "1\n1", "b": "1\n1"})
    sweep()
    write(tmp_path / "busy", {"b": "1\n99"})
    calm, busy = sweep()
    assert calm < busy and "repeating the runs that use busy" in capsys.readouterr().err
    shutil.rmtree("busy")
    assert list(sim.sweep("out/notebook-sweep.yaml").runs["bytes per node"]) == [calm, busy]
