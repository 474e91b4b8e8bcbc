"""Reading in blocks, and from the disk, gives what reading cell by cell in memory gives."""

import gzip
import tracemalloc
from datetime import UTC, datetime
from random import Random
from unittest.mock import Mock

import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.engine import recordings
from priomon_sim.inputs import csv_file, csv_table, spill, trace_rows, trace_store
from priomon_sim.inputs import trace as traces
from priomon_sim.inputs.progress import show_status
from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.inputs.trace_columns import Columns
from priomon_sim.runner.building.replicas import plan_cluster

METRICS = {"cpu": None, "memory": None, "network": Columns(["bytes_sent"])}
TIMES = ["{t}", "{t}.250", "{t}000", "{d:%Y-%m-%dT%H:%M:%SZ}", "{d:%Y-%m-%d %H:%M:%S}+01:00"]
ODD_CELLS = ["", "NaN", " 7 ", '"8"', "1.250", "#N/A", "9%", "\uff17", "-0", "1e1", "1_0", "1e999"]
ODD_LINES = ["", "# remark", "{empty}", "{header}", '"# two\nlines"']


def write_recording(path, random):
    """Write counters, formulas and gaps, with a few untidy cells and lines."""
    separator, mark = random.choice([",.", ";,", ";.", "\t.", "|."])
    number, time = random.choice(["{:.1f}", "{:.3f}", "{:.0f}"]), random.choice(TIMES)
    odd_share, odd_cells = random.choice([0, 0.003, 0.02]), ODD_CELLS[: random.choice([10, 12])]
    header = separator.join(["time", "host", "user", "system", "used", "total", "bytes_sent"])
    lines, seconds = [header], 1_800_000_000
    for row in range(50):
        seconds += random.choice([10] * 20 + [1, 4, 35])
        when = time.format(t=seconds, d=datetime.fromtimestamp(seconds, UTC))
        for host in ("db", "web_1"):
            values = [*(random.uniform(2, 50) for _ in range(3)), 64, 1000 * row]
            cells = [number.format(value).replace(".", mark) for value in values]
            cells = [random.choice(odd_cells) if random.random() < odd_share else c for c in cells]
            lines.append(separator.join([when, host, *cells]))
            if random.random() < 2 * odd_share:
                lines.append(random.choice(ODD_LINES).format(empty=separator * 6, header=header))
    newline = random.choice(["\n", "\n", "\r\n", "\r"])
    path.write_text("\n".join(lines) + random.choice(["", "\n"]), "utf-8", newline=newline)


def describe(path):
    try:
        trace = read_trace(path, METRICS, time="time", gaps="hold")
    except TraceError as error:
        return str(error)
    arrays = [rows[:].tobytes() for rows in (*trace.series, *trace.times, *trace.filled_shares)]
    return trace.nodes, trace.interval, trace.filled, trace.notes, arrays


@pytest.fixture
def use_disk(monkeypatch):
    def use_disk():
        monkeypatch.setattr(spill, "MEMORY_BYTES", 8)
        monkeypatch.setattr(trace_store, "BUFFER_ROWS", 7)

    return use_disk


@pytest.mark.parametrize("seed", range(60))
def test_fast_and_general_path_agree(tmp_path, monkeypatch, use_disk, seed):
    write_recording(tmp_path / "t.csv", Random(seed))
    monkeypatch.setattr(csv_table, "BLOCK_CHARS", 200)
    monkeypatch.setattr(csv_table, "BLOCK_CHARS_PER_COLUMN", 1)
    with monkeypatch.context() as general:
        for shortcut in ("split_tidy", "convert_plain_numbers", "count_iso_seconds"):
            general.setattr(csv_table, shortcut, lambda *_: None)
        expected = describe(tmp_path / "t.csv")
    use_disk()
    assert describe(tmp_path / "t.csv") == expected


def write_tidy(path, hosts, seconds):
    rows = (f"{t},h{n},{t % 90}.5,40,{n},50\n" for t in range(seconds) for n in range(hosts))
    path.write_text("time,host,cpu,memory,network,storage\n" + "".join(rows))
    return path


def test_tidy_cells_are_not_parsed_one_by_one(tmp_path, monkeypatch):
    monkeypatch.setattr(csv_table, "_parse_each", Mock(side_effect=AssertionError))
    monkeypatch.setattr(csv_table, "join_rows", join := Mock(wraps=csv_table.join_rows))
    read_trace(write_tidy(tmp_path / "t.csv", 3, 100), {"cpu": None}, time="time")
    assert join.call_count == 1  # for the first row


@pytest.mark.parametrize("random_window", [False, True])
def test_replay_from_the_disk_equals_that_from_memory(tmp_path, use_disk, random_window):
    files = {"a1": range(20), "a2": range(60, 90), "b": range(5, 90), "c": range(0, 90, 2)}
    for name, times in files.items():
        rows = "".join(f"{t},{name[0]},{t},{t},{t},{t}\n" for t in times)
        (tmp_path / name).write_text("time,host,cpu,memory,network,storage\n" + rows)

    def replay():
        recordings._parsed.clear()
        trace = {"kind": "trace", "path": tmp_path, "random_window": random_window}
        trace["columns"] = {"network": {"counter": False}}
        plan = plan_cluster(sim.load(nodes=7, duration=70, workload=trace))
        return np.array(plan.series).tolist(), plan.notes

    expected = replay()
    use_disk()
    assert replay() == expected


@pytest.mark.linux
def test_workers_of_a_sweep_get_the_recording_that_it_has_parsed(tmp_path, monkeypatch, use_disk):
    def sweep(jobs):
        recordings._parsed.clear()
        trace = {"kind": "trace", "path": write_tidy(tmp_path / "t.csv", 3, 30)}
        grid = {"gossip.fanout": [1, 2]}
        result = sim.sweep(nodes=3, duration=5, workload=trace, grid=grid, seeds=1, jobs=jobs)
        return list(result.runs["bytes per node"])

    def read_other_values(path, *arguments, **options):  # which a worker could not get by itself
        return read_trace(write_tidy(tmp_path / "other.csv", 1, 2), *arguments, **options)

    true = sweep(1)
    use_disk()
    monkeypatch.setattr(recordings, "read_trace", read_other_values)
    assert sweep(2) == sweep(1) != true


@pytest.mark.verify
def test_memory_stays_below_the_size_of_the_numbers(tmp_path, monkeypatch):
    monkeypatch.setattr(spill, "MEMORY_BYTES", 8)
    monkeypatch.setattr(spill, "MAX_PAGES", 2)
    monkeypatch.setattr(trace_store, "BUFFER_ROWS", 2000)
    monkeypatch.setattr(csv_table, "BLOCK_CHARS", 10_000)
    path = write_tidy(tmp_path / "t.csv", 20, 2000)
    tracemalloc.start()
    try:
        trace = read_trace(path, dict.fromkeys(["cpu", "memory", "network"]), time="time")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 20 * 2000 * 4 * 8 * 0.6  # of its times and values
    assert trace.series[19][1999].tolist() == [19.5, 40, 19]


def test_wide_file_is_opened_as_often_as_a_narrow_one(tmp_path, monkeypatch):
    monkeypatch.setattr(csv_file, "Lines", lines := Mock(wraps=csv_file.Lines))
    counts = []
    for width in (3, 30):
        header = ",".join(["time", *(f"10.100.0.{n},site{n}" for n in range(width))])
        (tmp_path / "t").write_text("\n".join([header, *(t + ",2.125,x" * width for t in "012")]))
        lines.reset_mock()
        assert len(read_trace(tmp_path / "t", {"cpu": None}, time="time").nodes) == width
        counts.append(lines.call_count)
    assert counts[0] == counts[1]


def test_large_file_reports_its_progress(tmp_path, monkeypatch):
    monkeypatch.setattr(csv_file, "SLOW_FILE_BYTES", 10)
    shown = []
    token = show_status.set(shown.append)
    read_trace(write_tidy(tmp_path / "t.csv", 2, 9), {"cpu": None}, time="time")
    show_status.reset(token)
    assert shown[-1] == "reading t.csv: 100%"


def test_unusable_temporary_folder_is_named(tmp_path, monkeypatch, use_disk):
    use_disk()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "none"))
    with pytest.raises(TraceError, match=r"numbers in .*none .*TMPDIR"):
        read_trace(write_tidy(tmp_path / "t.csv", 2, 9), {"cpu": None}, time="time")


@pytest.mark.parametrize("line", [2, 302])
def test_long_line_is_refused(tmp_path, line):
    rows = "".join(f"{second},5\n" for second in range(line - 2))
    text = f"time,cpu\n{rows}" + "1" * (csv_file.MAX_LINE_CHARS + 1)
    (tmp_path / "t.gz").write_bytes(gzip.compress(text.encode(), 1))
    with pytest.raises(TraceError, match=f"t.gz:{line}: found a line of more than 4,000,000"):
        read_trace(tmp_path / "t.gz", {"cpu": None}, time="time")


def test_sum_of_the_gaps_is_limited(tmp_path):
    gaps = trace_rows.MAX_FILLED_SLOTS // 8997 + 1
    rows = "".join(f"{row // 3 * 9000 + row % 3},5\n" for row in range(3 * gaps + 3))
    (tmp_path / "t").write_text("time,cpu\n" + rows)
    with pytest.raises(TraceError, match=f"t:{3 * gaps + 2}: the gaps up to here add up"):
        read_trace(tmp_path / "t", {"cpu": None}, time="time", gaps="hold")


def test_machines_and_delays_are_limited(tmp_path, monkeypatch):
    monkeypatch.setattr(trace_store, "MAX_MACHINES", 2)
    monkeypatch.setattr(traces, "MAX_DELAYS", 5)
    path = write_tidy(tmp_path / "t.csv", 3, 2)
    with pytest.raises(TraceError, match="more than 2 machines"):
        read_trace(path, {"cpu": None}, time="time")
    with pytest.raises(TraceError, match="more than 5 delays"):
        traces.read_delays(path, "memory")
