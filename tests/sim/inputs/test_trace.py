"""Tests of reading recordings: formats, gaps and error messages."""

import gzip
from pathlib import Path

import numpy as np
import pytest

from priomon_sim.inputs.trace import TraceError, read_delays, read_trace
from priomon_sim.inputs.trace_columns import Columns

CPU = {"cpu": Columns(columns=("cpu",))}


def write(folder: Path, *lines: str) -> Path:
    path = folder / "trace.csv"
    path.write_text("\n".join(lines) + "\n")
    return path


def test_columns_are_summed_and_scaled_in_the_order_of_the_metrics(tmp_path: Path) -> None:
    path = write(tmp_path, "t,in,out,cpu", "0,1,2,0.5", "2,3,4,0.25")
    trace = read_trace(
        path,
        {
            "network": Columns(columns=("in", "out"), scale=10.0),
            "cpu": Columns(columns=("cpu",), scale=100.0),
        },
        time="t",
    )
    assert trace.nodes == ["trace.csv"] and trace.interval == 2.0 and trace.filled == 0
    assert trace.series[0].tolist() == [[30.0, 50.0], [70.0, 25.0]]
    assert trace.series[0].dtype == np.float64


def test_rows_of_several_machines_can_be_interleaved(tmp_path: Path) -> None:
    path = write(tmp_path, "node,t,cpu", "b,0,1", "a,5,2", "b,1,3", "a,6,4", "", "b,2,5")
    trace = read_trace(path, CPU, time="t", node="node")
    assert trace.nodes == ["b", "a"]
    assert [series[:, 0].tolist() for series in trace.series] == [[1.0, 3.0, 5.0], [2.0, 4.0]]


def test_machine_may_lack_a_metric_that_another_has(tmp_path: Path) -> None:
    path = write(tmp_path, "node,t,cpu,gpu", "a,0,1,5", "a,1,2,", "b,0,,", "b,1,3,", "b,2,4,")
    trace = read_trace(path, {"cpu": None, "gpu": None}, time="t", gaps="hold")
    np.testing.assert_equal(np.array(trace.series), [[[1, 5], [2, 5]], [[3, np.nan], [4, np.nan]]])
    assert trace.filled == 1
    assert "only some of the machines measure gpu" in trace.notes


@pytest.mark.parametrize(
    ("time", "start", "is_history"),
    [("time", 1.8e9, True), ("time", 0, False), ("time_s", 1.8e9, False)],
)
def test_history_gets_a_note(tmp_path: Path, time, start, is_history) -> None:
    path = write(tmp_path, f"{time},node,cpu", f"{start},a,1", f"{start + 2},a,2")
    notes = read_trace(path, CPU, time="time_s").notes
    assert any("filtered and averaged" in note for note in notes) == is_history


def test_gzip_and_byte_order_mark_are_supported(tmp_path: Path) -> None:
    path = tmp_path / "trace.csv.gz"
    path.write_bytes(gzip.compress(b'\xef\xbb\xbft,cpu\r\n0,1\r\n1,"2"\r\n'))
    assert read_trace(path, CPU, time="t").series[0].tolist() == [[1.0], [2.0]]


def test_timestamp_jitter_does_not_accumulate_into_a_gap(tmp_path: Path) -> None:
    times = np.cumsum(np.tile([1.0, 1.0, 1.0, 1.3], 100))
    trace = read_trace(
        write(tmp_path, "t,cpu", *(f"{t},{k}" for k, t in enumerate(times))), CPU, time="t"
    )
    assert trace.interval == 1.0 and trace.series[0][:, 0].tolist() == list(range(400))


@pytest.mark.parametrize(
    ("rows", "filled", "series"),
    [
        (["0,1", "1,2", "2,3", "5,6"], 2, [1, 2, 3, 3, 3, 6]),
        (["0,1", "1,", "2,nan", "3,4"], 2, [1, 1, 1, 4]),
        (["0,1", "1,2", "1.3,9", "2,3", "3,4"], 0, [1, 9, 3, 4]),
        (["0,1", "1,2", "1,9", "2,3"], 0, [1, 9, 3]),
    ],
)
def test_gaps_are_rejected_or_filled_and_counted(
    tmp_path: Path, rows: list[str], filled: int, series: list[int]
) -> None:
    path = write(tmp_path, "t,cpu", *rows)
    trace = read_trace(path, CPU, time="t", gaps="hold")
    assert (trace.filled, trace.series[0][:, 0].tolist()) == (filled, series)
    with pytest.raises(TraceError, match=r"trace\.csv:[3-5]: .*set gaps to hold"):
        read_trace(path, CPU, time="t", gaps="refuse")


GERMAN = (
    "Zeit der Messung: 1/2/2026\n\nTime S;Cpu Percent\ns;%\n0,5;10,25\n1,5;1.020,5\n2,5;NA\n;;\n"
    "3,5;3\n;;\n"
)


@pytest.mark.parametrize(
    ("text", "cpu"),
    [
        ("time_s,cpu_percent\n0,10\n1,20\n", [10, 20]),
        ("time_s;cpu_percent\r\n0;10,5\r\n1;20\r\n", [10.5, 20]),
        ("sep=;\ntime_s;cpu_percent\n0;10\n1;20\n", [10, 20]),
        ("time_s\tcpu_percent\n0\t10\n1\t20\n", [10, 20]),
        ("# from collectd\nTIME_S, CPU_PERCENT\n0, 10 %\n1, 20%\n", [10, 20]),
        ('time_s,cpu_percent\n0,"10,5"\n1,"20,5"\n', [10.5, 20.5]),
        ("time_s,cpu_percent,\n0,10,\n1,20\n,,\n", [10, 20]),
        ("Time,CPU\n2026-01-01T00:00:00+01:00,10\n2026-01-01T00:00:01+01:00,20\n", [10, 20]),
        ("time,cpu\n1767225600000,10\n1767225601000,20\n", [10, 20]),
        ("date;cpu\n31.12.2026 23:59:59;10\n1.1.2027 0:00:00;20\n", [10, 20]),
        ("date,cpu\n1/2/2026 11:59:59 AM,10\n1/2/2026 12:00:00 PM,20\n", [10, 20]),
        ("time,cpu\n2026/1/31 09:00:01,20\n2026/1/31 09:00:00,10\n", [10, 20]),
        ("time_s,cpu_percent\n\uff10,1\uff10\n1,20\n", [10, 20]),
        (GERMAN, [10.25, 1020.5, 1020.5, 3]),
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_common_csv_dialects_are_read(
    tmp_path: Path, text: str, cpu: list[float], encoding: str
) -> None:
    path = tmp_path / "trace.csv"
    path.write_bytes(text.encode(encoding))
    trace = read_trace(path, {"cpu": None}, time="time_s", gaps="hold")
    assert (trace.series[0][:, 0].tolist(), trace.interval) == (cpu, 1.0)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "time_s;cpu\n1;1.234\n2;5.678\n",
            r"trace\.csv:2: column 'cpu': cannot tell a decimal mark from a thousands separator",
        ),
        (
            'time_s,cpu\n1,"1,234"\n2,"5,678"\n',
            r"trace\.csv:2: column 'cpu': cannot tell a decimal mark from a thousands separator",
        ),
        (
            "date,cpu\n1/2/2026 23:59,1\n2/2/2026 0:00,2\n",
            r"trace\.csv:3: .* cannot tell the day from the month",
        ),
        (
            "date,cpu\n2026-13-01,1\n",
            r"trace\.csv:2: column 'date': expected seconds, or a time such as 2026-01-31 14:05:00",
        ),
        ("time_s,cpu\n0,1 apple\n", r"trace\.csv:2: column 'cpu': expected a finite number"),
        (
            "time_s,memory\n0,1\n",
            r"trace\.csv:1: there is no column for cpu and storage; name them in workload",
        ),
    ],
)
def test_ambiguous_or_missing_values_are_rejected(tmp_path: Path, text: str, message: str) -> None:
    path = tmp_path / "trace.csv"
    path.write_text(text)
    with pytest.raises(TraceError, match=message):
        read_trace(
            path, dict.fromkeys(["cpu", "storage"] if "memory" in text else ["cpu"]), time="time_s"
        )


SADF = """\
# hostname;interval;timestamp;CPU;%user;%nice;%system;%iowait;%steal;%idle
web;2;2026-12-24 09:53:34 UTC;-1;10.00;1.00;5.00;20.00;0.50;63.50
web;2;2026-12-24 09:53:36 UTC;-1;20.00;0.00;5.00;20.00;0.00;55.00
web;-1;2026-12-24 09:53:36 UTC;LINUX-RESTART\t(2 CPU)
# hostname;interval;timestamp;kbmemfree;kbavail;kbmemused;%memused
web;2;2026-12-24 09:53:34 UTC;21724068;23171592;1150088;4.66
web;2;2026-12-24 09:53:36 UTC;21724188;23177948;1143748;4.63
# hostname;interval;timestamp;IFACE;rxpck/s;txpck/s;rxkB/s;txkB/s;rxcmp/s
web;2;2026-12-24 09:53:34 UTC;lo;1.00;1.00;99.00;99.00;0.00
web;2;2026-12-24 09:53:34 UTC;eth0;1.00;1.00;1.50;0.50;0.00
web;2;2026-12-24 09:53:34 UTC;eth1;1.00;1.00;1.00;0.00;0.00
web;2;2026-12-24 09:53:36 UTC;eth0;1.00;1.00;0.00;0.00;0.00
# hostname;interval;timestamp;FILESYSTEM;MBfsfree;MBfsused;%fsused;%ufsused
web;2;2026-12-24 09:53:34 UTC;/dev/sda1;1;1;50.00;55.00
web;2;2026-12-24 09:53:34 UTC;/dev/sda2;1;1;20.00;25.00
web;2;2026-12-24 09:53:36 UTC;/dev/sda1;1;1;51.00;55.00
"""
NETDATA = (
    "time,guest,softirq,user,system,iowait\r\n2026-12-24 09:00:02,0,1,20,5,30\r\n"
    "2026-12-24 09:00:01,0,0.5,10,5,30\r\n"
)


@pytest.mark.parametrize(
    ("text", "metrics", "machines"),
    [
        (
            SADF,
            ["cpu", "memory", "network", "storage"],
            {"web": [[16.5, 4.66, 3072, 50], [25, 4.63, 0, 51]]},
        ),
        (NETDATA, ["cpu"], {"trace.csv": [[15.5], [26]]}),
        ("time,received,sent\n2,8,-16\n1,8,0\n", ["network"], {"trace.csv": [[1000], [3000]]}),
        (
            "time,free,used,cached,buffers\n2,500,250,200,50\n1,800,100,100,0\n",
            ["memory"],
            {"trace.csv": [[10], [25]]},
        ),
        (
            "time,avail,used,reserved for root\n1,60,20,5\n2,20,60,5\n",
            ["storage"],
            {"trace.csv": [[25], [75]]},
        ),
        (
            '"Time","web-1","web-2"\n1767225600000,10%,20%\n1767225615000,11%,21%\n',
            ["cpu"],
            {"web-1": [[10], [11]], "web-2": [[20], [21]]},
        ),
        (
            "time,node,cpu,memory\n1,a,1,2\n2,a,3,4\n1,b,5,6\n2,b,7,8\n",
            ["memory", "cpu"],
            {"a": [[2, 1], [4, 3]], "b": [[6, 5], [8, 7]]},
        ),
    ],
    ids=[
        "sadf",
        "netdata cpu",
        "netdata network",
        "netdata memory",
        "netdata disk",
        "grafana",
        "priomon history",
    ],
)
def test_exports_of_other_tools_are_recognised(
    tmp_path: Path, text: str, metrics: list[str], machines: dict[str, list[list[float]]]
) -> None:
    path = tmp_path / "trace.csv"
    path.write_text(text)
    trace = read_trace(path, dict.fromkeys(metrics), time="time_s")
    assert (
        dict(zip(trace.nodes, [series.tolist() for series in trace.series], strict=True))
        == machines
    )


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (["t,cpu", "0,1", "1,high"], r"trace\.csv:3: column 'cpu': expected a finite number"),
        (["t,cpu", "0,1", "1,inf"], r"trace\.csv:3: column 'cpu': expected a finite number"),
        (["t,cpu", "0,1", "1,1_0"], r"trace\.csv:3: column 'cpu': expected a finite number"),
        (["t,cpu", "0,1", "noon,1"], r"trace\.csv:3: column 't': .* number; .*remove this"),
        (["t,cpu", "0,1", ",1"], r"trace\.csv:3: column 't': found no time"),
        (
            ["t,cpu", "0,1", "2,1", "1,1", "3,1"],
            r"trace\.csv:4: the time is earlier than in line 3",
        ),
        (
            ["t,load", "0,1"],
            r"trace\.csv:1: there is no column 'cpu' among the 2 in the header",
        ),
        (
            ["x,cpu", "0,1"],
            r"trace\.csv:1: found no header with the column 't'; name your time column",
        ),
        (["0,1", "1,2"], r"trace\.csv:1: found no header"),
        (["t,cpu,cpu", "0,1,2"], r"trace\.csv:1: found 2 columns named 'cpu'"),
        (["t,cpu", "0,1", "1"], r"trace\.csv:3: found 1 cells, expected 2"),
        (["t,cpu"], r"trace\.csv: the file has a header but no rows"),
        ([""], r"trace\.csv:1: the file is empty"),
        (["t,cpu", "0,1"], r"trace\.csv: cannot determine the interval"),
        (["t,cpu", "0,1", '1,"2'], r"trace\.csv:3: not CSV"),
        (
            ["t,cpu", "0,", "1,", "2,"],
            r"trace\.csv:2: cpu is empty or NaN, and no row of this machine",
        ),
        (
            ["t,cpu", "0,1", "1,2", "2,3", "99999,4"],
            r"trace\.csv:5: .* gap of 99997 s; expected at most 10000 samples",
        ),
    ],
)
def test_invalid_recording_is_reported_with_its_line(
    tmp_path: Path, lines: list[str], message: str
) -> None:
    with pytest.raises(TraceError, match=message):
        read_trace(write(tmp_path, *lines), CPU, time="t", gaps="hold")


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        (
            "t.csv",
            b"PK\x03\x04\0\0",
            r"t\.csv: not a text file; if it is a spreadsheet, save it as CSV",
        ),
        ("t.csv.gz", b"t,cpu\n0,1\n", "not a gzip file"),
        ("t.csv.gz", gzip.compress(b"t,cpu\n" + b"0,1\n" * 99, mtime=0)[:-12], "is truncated"),
        ("t.csv.gz", gzip.compress(b"t,cpu\n0,1\n1,1\n", mtime=0)[:-8] + bytes(8), "is damaged"),
    ],
)
def test_damaged_files_are_rejected(
    tmp_path: Path, name: str, content: bytes, message: str
) -> None:
    (tmp_path / name).write_bytes(content)
    with pytest.raises(TraceError, match=message):
        read_trace(tmp_path / name, CPU, time="t")


def test_missing_file_or_node_column_is_reported(tmp_path: Path) -> None:
    with pytest.raises(TraceError, match=r"none\.csv: cannot be read \(No such file"):
        read_trace(tmp_path / "none.csv", CPU, time="t")

    with pytest.raises(TraceError, match="no column 'host'"):
        read_trace(write(tmp_path, "t,cpu", "0,1"), CPU, time="t", node="host")


SECRET = "8c0a63ba"


@pytest.mark.parametrize(
    "lines",
    [
        [SECRET],
        [f"t,{SECRET}", "0,1"],
        [f"t,cpu,{SECRET},{SECRET}", "0,1,2,3"],
        ["t,cpu", f"0,{SECRET}"],
        ["t,cpu", f"{SECRET},0"],
        ["t,cpu", f'0,"{SECRET}"x'],
        ["t,node,cpu", f"1,{SECRET},0", f"0,{SECRET},0", f"2,{SECRET},0"],
        ["t,node,cpu", f"0,{SECRET},0", f"1,{SECRET},0", f"2,{SECRET},0", f"9,{SECRET},0"],
        ["t,node,cpu", f"0,{SECRET},", f"1,{SECRET},0"],
    ],
)
def test_errors_do_not_quote_the_file_content(tmp_path: Path, lines: list[str]) -> None:
    path = write(tmp_path, *lines)
    with pytest.raises(TraceError) as error:
        read_trace(path, CPU, time="t", node="node" if "node" in lines[0] else None)
    assert SECRET not in str(error.value)


def test_measured_delays_are_read_from_csv(tmp_path: Path) -> None:
    path = tmp_path / "ping.csv"
    path.write_text("target,latency_ms\na,1.5\nb,0.25\n")
    assert read_delays(path) == [250_000, 1_500_000]
    for content, message in [
        (
            "rtt\n1\n2\n",
            r"ping\.csv:1: found no header with the column 'latency_ms'",
        ),
        ("latency_ms\n1\nfast\n", r"ping\.csv:3: column 'latency_ms': expected a finite number"),
        (
            "latency_ms\n1\n-2\n",
            r"ping\.csv:3: column 'latency_ms': expected a delay of at least 0 ms",
        ),
        ("latency_ms\n1\n", "expected at least two"),
    ]:
        path.write_text(content)
        with pytest.raises(TraceError, match=message):
            read_delays(path)
