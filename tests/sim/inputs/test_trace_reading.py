"""A trace gives its true values, or a note or an error names what was not understood."""

import pytest

from priomon_sim.inputs.trace import BUILT_IN_UNITS, TraceError, read_trace
from priomon_sim.inputs.trace_columns import Columns

SADF = "# hostname;interval;timestamp;CPU;%user;%system;%idle"
SADF_ROW = "web;10;2026-03-04 10:00:{}0 UTC;-1;35.00;5.00;60.00"
UNITS = BUILT_IN_UNITS | {"delay": "ms", "heap": "MB"}


@pytest.fixture
def read(tmp_path):
    """Return a function that reads a header and three rows, whose `{}` counts up."""

    def read(header, row="", metric="cpu", columns=None):
        path = tmp_path / "trace.csv"
        path.write_text("\n".join([header, *(row.replace("{}", digit) for digit in "123")]))
        return read_trace(path, {metric: columns}, time="time_s", gaps="hold", units=UNITS)

    return read


@pytest.mark.parametrize(
    ("header", "row", "metric", "values"),
    [
        ("time,network\n,Mbit/s", "{}0,8", "network", [1e6]),
        ("Time,Network (Mbit/s)", "{}0,8", "network", [1e6]),
        ("time,network (MB/sec)", "{}0,8", "network", [8e6]),
        ("time,network [KB/S]", "{}0,8", "network", [8e3]),
        ("time,network bits/sec", "{}0,8", "network", [1]),
        ("time,network\n,MBytes per second", "{}0,8", "network", [8e6]),
        ("time,network", "{}0,8 Mbits/sec", "network", [1e6]),
        ("time,network_mbps,cpu", "{}0,8,1", "network", [1e6]),
        ("time,received [kB/s],sent [MB/s]", "{}0,1,1", "network", [1_001_000]),
        ("time,used (GiB),total", "{}0,256,1 TiB", "storage", [25]),
        ("Time,CPU %,MEM USAGE / LIMIT,MEM %", "{}0,1.5%,1GiB / 8GiB,12.5%", "memory", [12.5]),
        ("Time,CPU,CPU %", "{}0,all,7", "cpu", [7]),
        ("time,usage_idle", "{}0,90", "cpu", [10]),
        ("time,host,cpu\n0,cafe\u0301,1", "{}0,caf\u00e9,1", "cpu", [1]),
        ("time,heap (MB)", "{}0,7", "heap", [7]),
        ("time,a,b", "{}0,1.5 s,20 ms", "delay", [1500, 20]),
        ("Time (ms),cpu", "{}0000,5", "cpu", [5]),
        ("time,cpu (a),cpu (b)", "{}0,1,2", "cpu", [1, 2]),
        (f"Web server\n{SADF}", SADF_ROW, "cpu", [40]),
        (SADF.replace(";", ","), SADF_ROW.replace(";", ","), "cpu", [40]),
        ("time,instance,cpu", "{}0,a,10\n{}4,b,90", "cpu", [10, 90]),
        ("time,host,value", "{}0,a,10\n{}4,b,90", "cpu", [10, 90]),
        ("time,used,free,buff,cach", "{}0,4e9,1e9,1e9,1e10", "memory", [25]),
        ("Date:,04 Mar 2026\ntime,usr,sys", "04-03 10:00:{}0,1,2", "cpu", [3]),
        ("time,cpu", "2026-03-04 10:00:{}0+00,5", "cpu", [5]),
        ("time,cpu", "20260304T1000{}0Z,5", "cpu", [5]),
        ("time,cpu\n31/1/26 23:59:55,5\n1/2/26 0:00:05,5", "", "cpu", [5]),
        ("Date,Time,cpu\n2026-03-04,23:59:55,5\n2026-03-05,00:00:05,5", "", "cpu", [5]),
    ],
)
def test_trace_gives_its_true_values(read, header, row, metric, values):
    trace = read(header, row, metric)
    assert [set(series.ravel()) for series in trace.series] == [{value} for value in values]
    assert (trace.interval, trace.filled) == (10, 0)


def test_scale_replaces_the_unit_in_the_header(read):
    columns = Columns(columns=("in (kB/s)",), scale=1000.0)
    assert read("time,in (kB/s)", "{},2", "network", columns).series[0][0] == 2000


@pytest.mark.parametrize(
    ("header", "row", "note"),
    [
        ("time,cpu,rack,load", "{},{}0,a,1", "(10 to 30%); unused columns: rack and load"),
        ("time,host,cpu", "{},web,1\n{},WEB,1", "differ only in case"),
        ("time,cpu\n0,1\n0.1,2", "{},5", "were skipped: 1"),
    ],
)
def test_note_names_what_was_left_out(read, header, row, note):
    assert note in "; ".join(read(header, row).notes)


@pytest.mark.parametrize(
    ("header", "row", "cause"),
    [
        ("time,cpu", "2026-03-04 10:00,{}", "with seconds"),
        ("time,rack,cpu", "{},a,1\n{},b,2", "workload.columns.node"),
        ("time,cpu\n23:59:59,1", "00:00:0{},1", "midnight"),
        ("time,cpu", "{}/4/26 10:00,1", "the day from the month"),
        ("time,cpu", "2026-03-04 10:0{} IST,1", "time zone"),
        ("time,cpu", "{},5 cores", "known unit"),
        ("time,cpu (millicores)", "{},5", "the unit 'millicores' of the column .*scale"),
        ("time,cpu\ns,MHz", "{},5", "cannot be converted to %"),
        ("time,cpu", "{},1e999", "csv:2: .*finite"),
        ("time,user,system", "{},1e308,1e308", "csv:2: .*finite"),
        ("time,cpu\n0,1", "{}e999,1", "csv:3: .*finite"),
        ("version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 9", "", "git lfs pull"),
        ('{"status":"success","data":[]}', "", "JSON"),
        ("Linux 6.1 (web) 03/04/26 _x86_64_ (2 CPU)", "10:00:0{} all 1.0", "sadf -d"),
    ],
)
def test_refusal_names_the_cause(read, header, row, cause):
    with pytest.raises(TraceError, match=cause):
        read(header, row)
