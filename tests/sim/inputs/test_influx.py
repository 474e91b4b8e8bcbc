"""Tests the annotated CSV of InfluxDB 2, and CloudWatch's statistics."""

import pytest

from priomon_sim.inputs.trace import TraceError, read_trace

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


def read(tmp_path, text, metrics=("cpu",)):
    (tmp_path / "a.csv").write_text(text, newline="\r\n")
    return read_trace(tmp_path / "a.csv", dict.fromkeys(metrics), time="time_s")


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
        (series(0, "db") + series(1, "db", cpu="cpu0"), ["cpu"], "differ in 'cpu'"),
        (
            series(0, "db") + series(1, "web", "usage_system"),
            ["cpu"],
            "usage_system and usage_user",
        ),
        (series(0, "db", "usage_idle"), ["cpu"], "from usage_idle"),
    ],
    ids=["metrics", "tags", "fields", "idle"],
)
def test_ambiguous_export_is_refused_with_the_cause(tmp_path, rows, metrics, words):
    with pytest.raises(TraceError, match=words):
        read(tmp_path, HEADER + rows, metrics)


def test_statistics_stay_machines_and_the_note_says_how_to_choose_one(tmp_path):
    trace = read(tmp_path, "Timestamp,Average,Maximum,Unit\n0,2,3,Percent\n60,4,5,Percent\n")
    assert trace.nodes == ["Average", "Maximum"] and "`workload.columns`" in trace.notes[0]
