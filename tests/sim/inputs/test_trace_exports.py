"""Tests of reading exports from Grafana and sadf."""

from datetime import datetime, timedelta

import pytest

import priomon_sim as sim
from priomon_sim.inputs import copies
from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.runner.building.replicas import plan_cluster

EARLIER = {"stored_format": 1}
SADF = "# hostname;interval;timestamp;CPU;%user;%system;%idle\n" + "".join(
    f"web;600;2026-03-04 08:{minute}:00 UTC;-1;20.00;5.00;75.00\n" for minute in (10, 20, 30)
)


def grafana(names, row):
    return f"Time,{names}\n" + "".join(
        f"2026-03-04 10:00:{second:02},{row}\n" for second in (0, 15, 30)
    )


def read(tmp_path, metric, text):
    (tmp_path / "export.csv").write_text(text)
    return read_trace(tmp_path / "export.csv", {metric: None}, time="time_s", gaps="hold")


@pytest.mark.parametrize(
    ("metric", "text", "value", "note"),
    [
        (
            "network",
            grafana("Received,Sent", "25.6 kB/s,15.4 kB/s"),
            41_000,
            "network = (received + sent)",
        ),
        (
            "memory",
            grafana("Total,Used,Cache + Buffer,Free", "8 GiB,2 GiB,5.5 GiB,512 MiB"),
            25,
            "memory = 100 x used / total",
        ),
        (
            "cpu",
            grafana("Busy System,Busy User,Busy Iowait,Idle", "3%,23%,1%,73%"),
            26,
            "cpu = (busy_system + busy_user)",
        ),
        (
            "cpu",
            "web;-1;2026-03-04 08:00:00 UTC;LINUX-RESTART\t(2 CPU)\n" + SADF,
            25,
            "cpu = (user + system)",
        ),
        ("cpu", SADF.replace("UTC", "CET"), 25, "cpu = (user + system)"),
        (
            "cpu",
            "Time,cpu\n10/03/2026,\n11/03/2026,7\n12/03/2026,7\n13/03/2026,7\n",
            7,
            "were skipped: 1",
        ),
    ],
    ids=["unit in cells", "total", "cpu modes", "boot", "local zone", "empty start and day first"],
)
def test_third_party_export_is_converted_correctly_and_the_columns_used_are_reported(
    tmp_path, metric, text, value, note
):
    trace = read(tmp_path, metric, text)
    (series,) = trace.series
    assert series.ravel().tolist() == pytest.approx([value] * 3)
    assert note in "; ".join(trace.notes)


@pytest.mark.parametrize(
    ("row", "percent"), [("0.06,0.20,0.01,0.73", 26), ("0.06,0.20,0.01,99.73", 0.26)]
)
def test_cpu_modes_that_add_up_to_one_are_fractions(tmp_path, row, percent):
    trace = read(tmp_path, "cpu", grafana("Busy System,Busy User,Busy Iowait,Idle", row))
    assert trace.series[0].ravel().tolist() == pytest.approx([percent] * 3)


@pytest.mark.parametrize(
    ("metric", "text", "cause"),
    [
        ("memory", grafana("Used", "1.04 GiB"), "not a percentage"),
        ("cpu", grafana("Work,Idle", "26%,74%"), "cannot tell which columns"),
        ("cpu", SADF.replace("%idle", "%idle[...]"), "without -h"),
        ("cpu", SADF.partition("\n")[0], "no samples"),
    ],
    ids=["bytes", "unknown parts", "one line", "empty"],
)
def test_unreadable_export_is_rejected_with_the_cause(tmp_path, metric, text, cause):
    with pytest.raises(TraceError, match=cause):
        read(tmp_path, metric, text)


def test_large_recording_is_cut_only_in_a_copy_that_an_earlier_release_stored(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(copies, "CUT_FILE_BYTES", 10)
    monkeypatch.setattr(copies, "CUT_FILE_LINES", 3)
    path = tmp_path / "large.csv"
    path.write_text(
        "time,cpu,memory,network,storage\n"
        + "".join(f"{second},{second},5,5,5\n" for second in range(9))
    )
    start, *wholes = (
        plan_cluster(
            sim.load(
                nodes=2,
                duration="8 s",
                workload={"kind": "trace", "path": path, "whole_file": choice},
                **stored,
            )
        )
        for choice, stored in [(False, EARLIER), (True, EARLIER), (False, {})]
    )
    assert [plan.series[0][:, 0].max() for plan in (start, *wholes)] == [1, 8, 8]
    assert "first 3 lines" in start.notes[1]


def read_times(tmp_path, times, header="Time"):
    rows = "".join(f"{time};{value}\n" for value, time in enumerate(times))
    return read(tmp_path, "cpu", f"{header};cpu\n{rows}")


@pytest.mark.parametrize("seconds", [1, 5, 3600])
@pytest.mark.parametrize(
    "form",
    [
        "{serial}",
        "{serial:.5f}",
        "{date:%d %b %Y %H:%M:%S}",
        "{date:%d-%b-%y %H:%M:%S}",
        "{date:%B %d, %Y %I:%M:%S %p}",
        "{date:%a, %d %b %Y %H:%M:%S} GMT",
    ],
)
def test_spreadsheet_dates_give_the_same_recording_as_seconds(tmp_path, form, seconds):
    dates = [datetime(2024, 1, 31, 23, 59, 55) + timedelta(seconds=n * seconds) for n in range(9)]
    serials = [(date - datetime(1899, 12, 30)) / timedelta(days=1) for date in dates]
    cells = [form.format(date=date, serial=n) for date, n in zip(dates, serials, strict=True)]
    for mark in ".,":
        trace = read_times(tmp_path, [cell.replace(".", mark) for cell in cells])
        assert trace.interval == read_times(tmp_path, range(0, 9 * seconds, seconds)).interval
        assert ("spreadsheet dates" in str(trace.notes)) == ("serial" in form)


def test_seconds_since_midnight_are_dates_only_in_a_column_of_that_name(tmp_path):
    seconds, days = (read_times(tmp_path, range(45_000, 45_009), name) for name in ("Time", "Date"))
    assert days.interval == 86_400 * seconds.interval


@pytest.mark.parametrize("date", ["31 Okt 2024", "31 Feb 2024", "31 Jan 2024 10:00 IST"])
def test_unreadable_date_is_called_a_time_and_not_a_number(tmp_path, date):
    with pytest.raises(TraceError, match="a time such as"):
        read_times(tmp_path, [date])
