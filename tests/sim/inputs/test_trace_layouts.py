"""A trace is never read in a way that its own data contradicts."""

import pytest

import priomon_sim as sim
from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.inputs.trace_columns import Columns
from priomon_sim.runner.building.replicas import plan_cluster

ONLY_CPU = {name: {"enabled": False} for name in ("memory", "network", "storage")}
SADF = "# hostname;interval;timestamp;CPU;%user;%idle\n"
LOCAL_TIMES = [
    f"2024-10-27 0{time}:00" for time in ("1:30", "2:00", "2:30", "2:00", "2:30", "3:00")
]


@pytest.fixture
def read(tmp_path):
    """Return a function that reads the files f0, f1, ..., and returns values and warnings."""

    def read(*texts, column=None, metric="cpu", gaps="hold", **options):
        for number, text in enumerate(texts):
            (tmp_path / f"f{number}").write_text(text)
        metrics = {metric: column and Columns(columns=(column,))}
        trace = read_trace(
            tmp_path, metrics, time="time_s", gaps=gaps, needs_times=False, **options
        )
        return [rows[:, 0].tolist() for rows in trace.series], " ".join(trace.warnings)

    return read


def plan(path, **workload):
    trace = {"kind": "trace", "path": path, "every": "1 s"} | workload
    made = plan_cluster(sim.load(nodes=3, duration=2, metrics=ONLY_CPU, workload=trace))
    return [made.series[made.names.index(f"node{n}")][0, 0] for n in range(3)], " ".join(made.notes)


@pytest.mark.parametrize(
    ("texts", "options", "values"),
    [
        (["80 512\n40 512"], {"column": "column1"}, [[80, 40]]),
        (["46.377 117.76\n8.0 55.5"], {"column": "column1"}, [[46.377, 8]]),
        (["8.0 55.5\n9.0 100.0"], {"column": "column1"}, [[8, 9]]),
        (["1 512\n2 512", "3 51\n4 512"], {"column": "column1"}, [[1, 2], [3, 4]]),
        (["1 512\n2 513"], {"column": "column2", "metric": "network"}, [[512, 513]]),
        (["1 512\n" * 300 + "1 5\n1 512"], {"column": "column1"}, [[1] * 302]),
        (["1 024\n2 512"], {"metric": "network"}, [[1024, 2512]]),
        (["1 512\n2 512", "7\n1 512\n8"], {"metric": "network"}, [[1512, 2512], [7, 1512, 8]]),
        (["7,5\n8,5", "7\n8,5\n9"], {}, [[7.5, 8.5], [7, 8.5, 9]]),
        (["sep=;\n1;2\n3;4"], {"column": "column1"}, [[1, 3]]),
        (["cpu,\n1.5,\n2,"], {}, [[1.5, 2]]),
        (["a b\n80 100\n70 100"], {}, [[80, 70], [100, 100]]),
        (["cpu\n1,250\n2,250", "cpu\n1,5\n2"], {}, [[1.25, 2.25], [1.5, 2]]),
        (["cpu\n7,5\n8", "cpu\n12.500\n9.250"], {}, [[7.5, 8], [12.5, 9.25]]),
        (["network\n7,5\n8", "network\n1.250\n9"], {"metric": "network"}, [[7.5, 8], [1250, 9]]),
        (["network\n" + "1.250\n" * 300 + "7,5"], {"metric": "network"}, [[1250] * 300 + [7.5]]),
    ],
)
def test_evidence_settles_the_layout(read, texts, options, values):
    assert read(*texts, **options) == (values, "")


def test_run_refuses_two_readings_until_the_setting_decides(tmp_path):
    (tmp_path / "a").write_text("7,5\n" * 3)
    columns = {"cpu": "column1"}
    with pytest.raises(TraceError, match=r"or 1 number \(`workload.separator: none`\)"):
        plan(tmp_path, columns=columns)
    for separator, value in [("comma", 7), ("none", 7.5)]:
        values, notes = plan(tmp_path, columns=columns, separator=separator)
        assert values == [value] * 3 and "misread" not in notes


@pytest.mark.parametrize(
    ("text", "column", "values"),
    [
        ("seconds,a,b\n0,1,2\n60,3,4", None, [[1, 3], [2, 4]]),
        ("time,epoch,a\n0,1800000000,1\n1,1800000001,2", None, [[1, 2]]),
        ("ts,cpu\n900,3\n20,2\n10,1", None, [[1, 2, 3]]),
        ("t,cpu\n2,2\n1,1\n4,4\n3,3", None, [[1, 2, 3, 4]]),
        ("index,epoch,a\n0,1800000009,2\n1,1800000000,1", None, [[1, 2]]),
        ("seconds,a\n9,1\n8,1", "seconds", [[9, 8]]),
        ("seconds\n9\n8", None, [[9, 8]]),
        ("hour,minute,cpu\n23,58,1\n23,59,2\n0,0,3\n0,1,4", None, [[1, 2, 3, 4]]),
        ("day,cpu\n31,1\n31,2\n1,3", None, [[1, 2, 3]]),
        ("day,cpu\n31,3\n31,2\n30,1", None, [[1, 2, 3]]),
        ("epoch,cpu\n1800000009,3\n1800000009,2\n1800000000,1", None, [[1, 2, 3]]),
        ("sec,ms,cpu\n1,900,1\n2,890,2\n3,880,3", None, [[1, 2, 3]]),
        ("index,t,cpu\n0,0.3,3\n1,0.2,2\n2,0.1,1", None, [[1, 2, 3]]),
        ("when,cpu\n2026-01-31 10:01,2\n2026-01-31 10:00,1", None, [[1, 2]]),
        ("Datum;Zeit;cpu\n31.01.2026;10:01;2\n31.01.2026;10:00;1", None, [[1, 2]]),
        ("booted,cpu\n2026-01-31,1\n2026-01-31,2", None, [[1, 2]]),
        ("due,epoch,cpu\n2040-01-02,1800000000,1\n2040-01-01,1800000001,2", None, [[1, 2]]),
        ("due,elapsed,cpu\n2040-01-02,0,1\n2040-01-01,1,2", None, [[1, 2]]),
        ("index,when,cpu\n0,2026-01-31,2\n1,2026-01-30,1", None, [[1, 2]]),
        ("T,cpu\n61.5,1\n61.4,2\n60.2,3\n59.8,4", None, [[1, 2, 3, 4]]),
        ("T,cpu\n30.1,4\n20,3\n10,2\n0,1", None, [[1, 2, 3, 4]]),
        ("T,cpu\n2,6\n2,5\n1,4\n1,3\n0,2\n0,1", None, [[1, 2, 3, 4, 5, 6]]),
        ("version,cpu\n1.2.30,1\n1.2.29,2", None, [[1, 2]]),
        ("time left,cpu\n9,1\n8,2", None, [[1, 2]]),
    ],
)
def test_clock_orders_the_rows_and_is_no_metric(read, text, column, values):
    assert read(text, column=column) == (values, "")


@pytest.mark.parametrize(
    ("texts", "values", "warning"),
    [
        (["t,u\n5,1\n5,2"], [[5, 5], [1, 2]], "a clock's name but not its values"),
        (
            ["hour,a\n" + "".join(f"{(n + 9) % 24},{n}\n" for n in range(24))],
            [[*range(24)]],
            "jumps",
        ),
        (["t,a\n0,x\n1,2\n2,3"], [[2, 3]], "f0: line 2 is not all numbers"),
        (["1O\n2\n3"], [[2, 3]], "f0: line 1 is not all numbers"),
        (["1\n2", "error\n2\n3"], [[1, 2], [2, 3]], "f1: line 1 is not all numbers"),
        (["7,5\n8,5\n9"], [[7.5, 8.5, 9]], "last row"),
        (
            ["time,host,cpu\n0,a,1\n2,a,2", "time,host,cpu\n1,a,3\n3,a,4"],
            [[1, 2], [3, 4]],
            "overlap",
        ),
        (["left,cpu\n0:09:00,1\n0:08:00,2"], [[1, 2]], "a countdown"),
        (["when,cpu\n2/3/2026,2\n1/3/2026,1"], [[2, 1]], "the day from the month"),
        (
            [f"time,host,cpu\n{day}/3/2026 1:00,a,1\n{day}/3/2026 2:00,a,2" for day in "12"],
            [[1, 2], [1, 2]],
            "the day from the month",
        ),
        (
            [SADF + "".join(f"a;1800;{time};-1;{n};0\n" for n, time in enumerate(LOCAL_TIMES))],
            [[0, 1, 2, 5]],
            "summer time",
        ),
    ],
)
def test_doubtful_reading_is_refused_unless_a_stored_run_used_it(read, texts, values, warning):
    found, warnings = read(*texts, may_guess=True)
    assert found == values and warning in warnings
    if warning in ("jumps", "overlap", "summer time") or texts[0].startswith("when"):
        assert read(*texts) == (found, warnings)  # these values are right, so a note will do
    else:
        with pytest.raises(TraceError, match=warning):
            read(*texts)


def test_daily_files_are_one_machine_per_host(tmp_path):
    for host, cpu in {"db": 80, "mail": 40, "web": 10}.items():
        for day in "234":
            rows = (f"{host};3600;2026-03-0{day} {h:02}:00:00 UTC;-1;{cpu};0\n" for h in range(24))
            (tmp_path / f"{host}-sa0{day}").write_text(SADF + "".join(rows))
    values, notes = plan(tmp_path)
    assert values == [80, 40, 10] and "`workload.join_files: false`" in notes
    assert plan(tmp_path, join_files=False)[0] == [80, 80, 80]


def rows_at(*times):
    return "time,host,cpu\n" + "".join(f"{time},a,{time}\n" for time in times)


def test_joined_files_follow_the_setting_for_gaps(read):
    assert read(rows_at(1, 2), rows_at(0, 1), gaps="refuse") == ([[0, 1, 2]], "")
    assert read(rows_at(0, 1), rows_at(3, 4)) == ([[0, 1, 1, 3, 4]], "")
    assert read(rows_at(0, 1), rows_at(3, 4), gaps="refuse")[0] == [[0, 1], [3, 4]]
    with pytest.raises(TraceError, match="f1:4: found a step of 6 s"):
        read(rows_at(0, 1), rows_at(2, 3, 9), gaps="refuse")


def test_unread_part_of_a_large_file_is_not_filled_in(read):
    values, _ = read(rows_at(*range(400)), rows_at(400, 401), max_lines=600)
    assert values == [[*range(299)]]


def test_second_header_row_of_dstat_names_the_columns(read):
    title = '"Host:","a",,,,"User:","root"\n"Cmdline:","dstat",,,,"Date:","28 Feb 2018 17:39"\n'
    title += '\n"total cpu usage",,,"system",\n'
    assert read(title + "usr,sys,idl,int,csw\n" + "10,5,85,39,32\n" * 2) == ([[15, 15]], "")


@pytest.mark.parametrize(
    ("text", "column", "cause"),
    [
        ("80 512\n80 512", None, "2 columns of numbers and no header"),
        ("7,5\n8,5", None, "separator: none"),
        ("8O 51\n80 51\n80 51", "column1", "f0:1: this row is not all numbers"),
        ("80 51\n8O 51\n80 51", "column1", "f0:2: .*expected a finite number"),
        ("80 51\n80 51\n8", "column1", "f0:3: found 1 cells"),
        ("7,50\n" * 300 + "7", "column1", "f0:301: found 1 cells"),
        ("time,cpu\n" + ",1\n".join([*LOCAL_TIMES, ""]), None, "f0:5: .*summer time.*UTC"),
        ("time,cpu\n" + ",1\n".join([*LOCAL_TIMES[::-1], ""]), None, "summer time"),
    ],
    ids=range(8),
)
def test_refusal_names_the_cause(read, text, column, cause):
    with pytest.raises(TraceError, match=cause):
        read(text, column=column)
