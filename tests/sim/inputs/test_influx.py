"""Tests the annotated CSV of InfluxDB 2, and CloudWatch's statistics."""

from itertools import product

import pytest

from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.inputs.trace_columns import Columns

HEADER = """\
#group,false,false,true,true,false,false,true,true,true,true
#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,dateTime:RFC3339,double,string,string,string,string
#default,_result,,,,,,,,,
,result,table,_start,_stop,_time,_value,_field,_measurement,cpu,host
"""


def series(table, host, field="usage_user", cpu="cpu-total"):
    window = "2026-01-01T00:00:00Z,2026-01-01T01:00:00Z"
    return "".join(
        f",,{table},{window},2026-01-01T00:00:{t}0Z,{10 * table + t}.5,{field},cpu,{cpu},{host}\n"
        for t in range(3)
    )


def read(tmp_path, text, metrics=("cpu",), **named):
    (tmp_path / "a.csv").write_text(text, newline="\r\n")
    sources = dict.fromkeys(metrics) | {metric: Columns([name]) for metric, name in named.items()}
    return read_trace(tmp_path / "a.csv", sources, time="time_s", gaps="hold")


@pytest.mark.parametrize("between", ["", f"\n{HEADER}"], ids=["one header", "two headers"])
def test_export_loads_as_it_is(tmp_path, between):
    trace = read(tmp_path, HEADER + series(0, "db") + between + series(1, "web") + "\n")
    assert (trace.nodes, trace.interval, trace.warnings) == (["db", "web"], 10, [])
    assert [rows[:, 0].tolist() for rows in trace.series] == [[0.5, 1.5, 2.5], [10.5, 11.5, 12.5]]
    assert "InfluxDB's cpu usage_user was read as cpu" in trace.notes


@pytest.mark.parametrize(
    ("rows", "metrics", "words"),
    [
        (series(0, "db"), ["cpu", "memory"], r"memory: {enabled: false}.*pivot"),
        (series(0, "db", cpu="cpu1") + series(1, "db", cpu="cpu0"), ["cpu"], "differ in 'cpu'"),
        (
            series(0, "db") + series(1, "web", "usage_system"),
            ["cpu"],
            "usage_system and usage_user",
        ),
        (series(0, "db", "usage_iowait"), ["cpu"], "from usage_iowait"),
    ],
    ids=["metrics", "tags", "fields", "component"],
)
def test_ambiguous_export_is_refused_with_the_cause(tmp_path, rows, metrics, words):
    with pytest.raises(TraceError, match=words):
        read(tmp_path, HEADER + rows, metrics)


def test_statistics_stay_machines_and_the_note_says_how_to_choose_one(tmp_path):
    trace = read(tmp_path, "Timestamp,Average,Maximum,Unit\n0,2,3,Percent\n60,4,5,Percent\n")
    assert trace.nodes == ["Average", "Maximum"] and "`workload.columns`" in trace.notes[0]


def export(host, field, values, **tags):
    """Return one table of an export, with a row per minute."""
    header = ",".join([",result,table,_time,_value,_field", *tags, "host"])
    rows = [
        ",".join([f",,0,2026-03-01T10:{minute:02}:00Z,{value},{field}", *tags.values(), host])
        for minute, value in enumerate(values)
    ]
    return "\n".join(["#default,_result", header, *rows, "", ""])


def pivot(**fields):
    rows = [
        ",".join([f",,0,2026-03-01T10:{minute:02}:00Z,db,cpu-total", *map(str, values)])
        for minute, values in enumerate(zip(*fields.values(), strict=True))
    ]
    return "\n".join([",".join([",result,table,_time,host,cpu", *fields]), *rows, ""])


def replay(trace):
    return [rows[:, 0].tolist() for rows in trace.series]


TOTALS = [5_000_000_000 + 120_000 * minute for minute in range(8)]


@pytest.mark.parametrize(
    ("values", "rates", "is_counter"),
    [
        (TOTALS, [2000] * 8, True),
        ([*TOTALS, 60_000, 120_000], [2000] * 8 + [1000] * 2, True),
        ([5, 9, 2, 7, 7, 8, 1, 3], [5, 9, 2, 7, 7, 8, 1, 3], False),
    ],
    ids=["counter", "reboot", "derivative"],
)
def test_counter_becomes_a_rate(tmp_path, values, rates, is_counter):
    trace = read(tmp_path, export("db", "bytes_sent", values), ["network"])
    assert replay(trace) == [rates]
    assert any("is a counter" in note for note in trace.notes) is is_counter


def test_rising_rate_without_a_counters_name_is_asked_about(tmp_path):
    with pytest.raises(TraceError, match="nearly always rises"):
        read(tmp_path, export("db", "rate", TOTALS), ["network"])


def test_named_counters_of_a_pivoted_export_become_a_rate(tmp_path):
    (tmp_path / "a.csv").write_text(pivot(bytes_sent=TOTALS, bytes_recv=TOTALS))
    both = Columns(["bytes_sent", "bytes_recv"])
    assert replay(read_trace(tmp_path / "a.csv", {"network": both}, time="time_s")) == [[4000] * 8]


@pytest.mark.parametrize(
    ("text", "metric"),
    [
        (export("db", "usage_idle", [90, 70]), "cpu"),
        (pivot(usage_idle=[90, 70]), "cpu"),
        (export("db", "available_percent", [90, 70]), "memory"),
    ],
    ids=["idle", "pivoted", "available"],
)
def test_unused_share_is_subtracted_from_100(tmp_path, text, metric):
    trace = read(tmp_path, text, [metric])
    assert replay(trace) == [[10, 30]]
    assert any(f"{metric} = 100 - " in note for note in trace.notes)


@pytest.mark.parametrize(
    "fields", [{"memory": [20, 25]}, {"used": [200, 250], "total": [1000, 1000]}], ids=str
)
def test_column_with_the_load_is_preferred_to_the_unused_share(tmp_path, fields):
    text = pivot(available_percent=[90, 70], **fields)
    assert replay(read(tmp_path, text, ["memory"])) == [[20, 25]]


@pytest.mark.parametrize(
    ("text", "column"),
    [
        (export("db", "usage_idle", [90, 70]), "_value"),
        (pivot(usage_idle=[90, 70]), "usage_idle"),
        (pivot(cpu_usage_idle=[90, 70]), "cpu_usage_idle"),
        ("time,%idle\n0,90\n1,70", "%idle"),
        ("time,non-idle\n0,10\n1,30", "non-idle"),
    ],
)
def test_named_idle_share_is_subtracted_too(tmp_path, text, column):
    assert replay(read(tmp_path, text, cpu=column)) == [[10, 30]]


def tables(*series):
    """Return a pivoted export with a table for each host and each (tags, fields)."""
    lines = []
    for (tags, fields), host in product(series, ("db", "web")):
        lines += ["", ",".join([",result,table,_time,host", *tags, *fields])]
        lines += [
            f",,0,2026-03-01T10:0{minute}:00Z,{host},"
            + ",".join([*tags.values(), *(str(first + minute) for first in fields.values())])
            for minute in range(2)
        ]
    return "\n".join(lines)


def test_pivoted_tables_are_joined_by_machine_and_time(tmp_path):
    cores = {"cpu0": 50, "cpu-total": 90, "cpu1": 70}
    text = tables(
        *(({"_measurement": "cpu", "cpu": core}, {"usage_idle": cores[core]}) for core in cores),
        ({"_measurement": "disk", "path": "/"}, {"used_percent": 60}),
        ({"_measurement": "mem"}, {"used_percent": 30}),
    )
    trace = read(tmp_path, text, memory="used_percent", storage="used_percent")
    assert (trace.nodes, trace.filled) == (["db", "web"], 0)
    assert [rows.tolist() for rows in trace.series] == [[[10, 30, 60], [9, 31, 61]]] * 2


def test_total_is_preferred_to_the_cores(tmp_path):
    text = HEADER + series(1, "db", cpu="cpu0") + series(0, "db")
    assert replay(read(tmp_path, text)) == [[0.5, 1.5, 2.5]]


def test_pivoted_series_of_one_metric_are_refused_by_their_tag(tmp_path):
    text = tables(({"path": "/"}, {"used_percent": 5}), ({"path": "/a"}, {"used_percent": 9}))
    with pytest.raises(TraceError, match="several series of storage, which differ in 'path'"):
        read(tmp_path, text, [], storage="used_percent")


@pytest.mark.parametrize(
    "tags", [({}, {"rack": "r"}), ({"rack": "r"}, {}), ({"a": "1"}, {"z": "2"})]
)
def test_each_table_has_its_own_tags(tmp_path, tags):
    text = export("db", "used_percent", [1, 2], **tags[0])
    trace = read(tmp_path, text + export("web", "used_percent", [3, 4], **tags[1]), ["memory"])
    assert (trace.nodes, replay(trace)) == (["db", "web"], [[1, 2], [3, 4]])


def test_tag_of_a_later_table_can_split_a_machine(tmp_path):
    text = export("db", "used_percent", [1, 2]) + export("db", "used_percent", [3, 4], path="/a")
    with pytest.raises(TraceError, match="differ in 'path'"):
        read(tmp_path, text, ["storage"])
