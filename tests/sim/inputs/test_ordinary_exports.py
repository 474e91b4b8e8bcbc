"""Other tools' exports load, and a run says when its input flatters it."""

import pytest

import priomon_sim as sim
from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.runner.building.replicas import plan_cluster
from tests.support import bare

ONLY_CPU = {name: {"enabled": False} for name in ("memory", "network", "storage")}
LOADS = {"cache": 10, "db": 90, "web": 50}
GRAPH = {"kind": "graph", "edges": [["web", "cache"], ["cache", "db"]]}


def write(path, header, row, step=1):
    rows = (row.format(t=1_790_000_000 + step * number, v=20 + number) for number in range(3))
    path.write_text("\n".join([header, *rows]))
    return path


def plan(path, **settings):
    workload = {"kind": "trace", "path": path, "every": "recorded"}
    return plan_cluster(
        bare.load(duration=5, nodes=3, metrics=ONLY_CPU, workload=workload, **settings)
    )


@pytest.mark.parametrize(
    ("header", "row", "metric", "first"),
    [
        ("Series;Time;Value", "web;{t};{v}\ndb;{t};7,5", "cpu", {"web": 20, "db": 7.5}),
        ("Timestamp,Average,Unit", "{t},{v},Percent", "cpu", {"Average": 20}),
        ("Timestamp,Average,Unit", "{t},{v},Bits/Second", "network", {"Average": 2.5}),
        ("key;timestamp;value", "system.cpu.util;{t};{v}", "cpu", {"value": 20}),
        ("time,job,a,b", "{t},10.0.0.1:9100,{v},5", "cpu", {"a": 20, "b": 5}),
        ("time,address,a", "{t},10.0.0.1,{v}", "cpu", {"a": 20}),
    ],
)
def test_column_of_text_is_no_machine(tmp_path, header, row, metric, first):
    trace = read_trace(write(tmp_path / "t.csv", header, row), {metric: None}, time="time_s")
    assert dict(zip(trace.nodes, (rows[0, 0] for rows in trace.series), strict=True)) == first
    assert not trace.warnings and "cannot be converted" not in str(trace.notes)


@pytest.mark.parametrize(
    ("header", "row", "column"),
    [
        ("key;time;value", "cpu;{t};{v}\nswap;{t};1", "key"),
        ("Series;time;value", "user;{t};{v}\nidle;{t};1", "Series"),
        ("time,value,Unit", "{t},{v},Percent\n{t},1,Bytes", "Unit"),
        ("time,web,db", "{t},{v},1\n{t}.5,{v},broken", "db"),
        ("time,state", "{t},up", "state"),
    ],
)
def test_error_names_the_column_and_the_setting(tmp_path, header, row, column):
    with pytest.raises(TraceError, match=f"column '{column}'.*workload.columns"):
        read_trace(write(tmp_path / "t.csv", header, row), {"cpu": None}, time="time_s")


@pytest.mark.parametrize(
    ("file", "host", "matches"),
    [("{}-sa01", "{}", True), ("{}", "{}:9100", True), ("{}-sa01", "{}:9100", False)],
)
def test_node_replays_its_file_or_host_or_a_note_says_otherwise(tmp_path, file, host, matches):
    for name, load in LOADS.items():
        path = tmp_path / f"{file.format(name)}.csv"
        write(path, "time,host,cpu", f"{{t}},{host.format(name)},{load}")
    planned = plan(tmp_path, topology=GRAPH)
    seen = {name: rows[0, 0] for name, rows in zip(planned.names, planned.series, strict=True)}
    assert (seen == LOADS) == matches
    assert ("web replays cache-sa01" in str(planned.notes)) != matches


@pytest.mark.parametrize(("step", "every", "notes"), [(60, 1, True), (2, 1, False), (9, 9, False)])
def test_rows_that_outlast_many_samples_get_a_note(tmp_path, step, every, notes):
    planned = plan(write(tmp_path / "t.csv", "time,cpu", "{t},{v}", step), sample_every=every)
    assert ("samples in a row are equal" in str(planned.notes)) == notes


@pytest.mark.parametrize(("every", "is_early"), [("1 s", True), ("50 ms", False)])
def test_exact_spike_is_known_as_late_as_a_real_load_or_gets_a_note(every, is_early):
    spike = {
        "kind": "spike",
        "exact": False,
        "at": 25,
        "lasts": 3,
        "nodes": "node1",
        "metric": "cpu",
        "value": 98,
    }
    run = sim.run(
        nodes=2,
        duration=30,
        defaults="agent",
        gossip={"period": 10},
        metrics=ONLY_CPU | {"cpu": {"alarm": 90}},
        workload={"kind": "synthetic", "every": every, "cpu": {"model": "constant", "value": 30}},
        faults=[spike | {"exact": True}],
        quiet=True,
    )
    [(at,)] = run.db.execute("SELECT min(t) FROM node_values WHERE stage='believed' AND value>=90")
    assert (at < 25.8) == is_early  # the mean of a second needs 60 / 68 s
    assert ("set `workload.every: 50 ms`" in run.db["run"].get(1)["notes"]) == is_early


@pytest.mark.parametrize(("unit", "number"), [("s", "0.08"), ("us", "80000"), ("s", "80 ms")])
def test_matrix_can_state_its_unit(tmp_path, unit, number):
    (tmp_path / "m.csv").write_text(f"0;{number}\n-1;0\n")
    regions = {"file": tmp_path / "m.csv", "unit": unit}
    planned = plan_cluster(sim.load(duration=5, nodes=2, network={"regions": regions}))
    assert "largest latency was read as 80 ms" in str(planned.notes)
