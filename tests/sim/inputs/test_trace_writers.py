"""Recordings replay what their machines did, and the advice of a refusal leads to that."""

import re
from random import Random

import pytest
import yaml

import priomon_sim as sim
from priomon_sim.engine.recordings import load_trace
from priomon_sim.inputs.trace import TraceError
from tests.sim.inputs.test_copies import store

METRICS = ("cpu", "memory", "network", "storage")


def write(tmp_path, header, rows, name="it.csv"):
    lines = (",".join(map(str, row)) for row in rows)
    (tmp_path / name).write_text("\n".join([header, *lines, ""]))
    return tmp_path / name


def read(path, metrics="network", **workload):
    off = {name: {"enabled": False} for name in METRICS if name not in metrics}
    workload = {"kind": "trace", "path": path, **workload}
    scenario = sim.load(nodes=2, duration=2, metrics=off, workload=workload)
    return load_trace(scenario, scenario.workload)


def values(trace, metric=0):
    return trace.series[0][:][:, metric].tolist()


def list_advice(*arguments, **workload):
    """Return the settings that a refusal suggests."""
    with pytest.raises(TraceError) as refusal:
        read(*arguments, **workload)
    return [yaml.safe_load(text) for text in re.findall("`(.*?)`", str(refusal.value))]


def count_up(steps, wrap=2**64):
    return [(4_000_000_000 + sum(steps[:row])) % wrap for row in range(len(steps) + 1)]


@pytest.mark.parametrize("size", [10**5, 10**8, 10**9])
@pytest.mark.parametrize("wrap", [2**32, 2**64])
@pytest.mark.parametrize("names", [["rx_bytes"], ["ifInOctets"], ["in: [a] b", "out #2"]])
def test_running_total_is_never_replayed_as_a_rate(tmp_path, names, wrap, size):
    random = Random(size)
    steps = [[random.randrange(size // 2, size) for _ in range(40)] for _ in names]
    rows = zip(range(41), *(count_up(own, wrap) for own in steps), strict=True)
    path, workload = (
        write(tmp_path, ",".join(["time", *names]), rows),
        {"columns": {"network": names}},
    )
    if names != ["rx_bytes"]:
        workload, as_rate = list_advice(path, **workload)
        assert values(read(path, **as_rate))[0] == 4_000_000_000 * len(names)
    assert values(read(path, **workload))[1:] == [*map(sum, zip(*steps, strict=True))]


@pytest.mark.parametrize("name", ["rx_bytes", "ifInOctets"])
@pytest.mark.parametrize("sizes", [(10**9, 4 * 10**9), (3 * 10**9, 3 * 10**9 + 9)])
def test_counter_that_wraps_in_most_rows_is_refused_until_it_is_declared(tmp_path, name, sizes):
    steps = [Random(row).randrange(*sizes) for row in range(40)]
    path = write(tmp_path, f"time,{name}", enumerate(count_up(steps, 2**32)))
    trace = read(path, **list_advice(path, columns={"network": [name]})[0])
    assert values(trace)[1:] == steps and "over 2 GB per row" in trace.warnings[0]


@pytest.mark.parametrize("size", [10**5, 1_250_000_000, 10**10])
@pytest.mark.parametrize("name", ["bytes_sent", "traffic"])
def test_rate_that_fluctuates_is_no_counter_that_wraps(tmp_path, name, size):
    rates = Random(size).sample(range(size), 200)
    assert values(read(write(tmp_path, f"time,{name}", enumerate(rates)))) == rates


def test_rate_that_looks_like_a_counter_of_32_bits_is_read_once_it_is_declared(tmp_path):
    rates = Random(1).sample(range(2**32), 200)
    path = write(tmp_path, "time,traffic", enumerate(rates))
    assert values(read(path, **list_advice(path)[1])) == rates


def test_restart_of_a_counter_is_no_wrap(tmp_path):
    totals = [*count_up([1000] * 8), 500, 1500]
    assert values(read(write(tmp_path, "time,bytes_sent", enumerate(totals)))) == [1000] * 11


@pytest.mark.parametrize("step", [1000, 10**9, 3 * 10**9])
def test_total_under_the_name_of_another_programs_rate_is_in_bytes(tmp_path, step):
    path = write(tmp_path, "time,InOctets", enumerate(count_up([step] * 18, 2**32)))
    assert values(read(path, **list_advice(path)[0])) == [step] * 19


def test_later_advice_keeps_the_earlier(tmp_path):
    path = write(tmp_path, "time,network (MB)", enumerate(range(9)))
    (both,) = list_advice(path, **list_advice(path)[0])
    assert both == {"columns": {"network": {"scale": 1, "counter": True}}}


def test_stored_total_replays_as_it_did_with_a_warning(tmp_path):
    trace = read(store(write(tmp_path, "time,network", enumerate(range(9)))))
    assert values(trace) == [*range(9)] and "nearly always rises" in trace.warnings[0]


@pytest.mark.parametrize(
    ("cards", "disks", "expected"),
    [
        (["lo", "eth0", "docker0", "veth3f2a", "cali12ab"], ["/dev/sda1", "/dev/loop0"], [2, 10]),
        (["bond0", "eno1", "eno2", "bond0.7"], ["/dev/sr0", "/dev/sda1", "/dev/sdb"], [2 + 3, 30]),
        (["lo", "wg0"], ["/dev/loop0"], [2, 10]),
    ],
)
def test_sadf_counts_the_devices_that_an_agent_would(tmp_path, cards, disks, expected):
    lines = []
    for columns, names, unit in (("IFACE;rxkB/s", cards, 1), ("FILESYSTEM;%fsused", disks, 10)):
        lines.append(f"# hostname;interval;timestamp;{columns}")
        for time in range(3):
            lines += [f"a;1;{time};{name};{unit * n}" for n, name in enumerate(names, 1)]
    (tmp_path / "it.csv").write_text("\n".join(lines))
    trace = read(tmp_path / "it.csv", "network storage")
    assert trace.series[0][:].tolist() == [[1024 * expected[0], expected[1]]] * 3


def test_excels_minutes_and_seconds_continue_after_the_hour(tmp_path):
    times = ["59:58.1", "59:59.1", "00:00.1", "00:01.1"]
    trace = read(write(tmp_path, "time,cpu", zip(times, [5, 6, 7, 8], strict=True)), "cpu")
    assert (trace.interval, values(trace)) == (pytest.approx(1), [5, 6, 7, 8])


@pytest.mark.parametrize("start", ['"(PDH-CSV 4.0)"', '\n"(PDH-CSV 4.0) (UTC)(0)"'])
def test_typeperf_gives_the_processor_and_the_cards(tmp_path, start):
    counters = [rf"Processor({core})\% Processor Time" for core in ("0", "_Total")]
    counters += [rf"Network Interface({card})\Bytes Total/sec" for card in ("Intel[R] 1", "Wi-Fi")]
    times = ["03/04/2026 23:59:58.123", "03/04/2026 23:59:59.123", "03/05/2026 00:00:00.123"]
    cells = [[" "] * 4, [90, "12.500000", 100, 20], [80, "32.500000", 300, 40]]
    rows = ([f'"{cell}"' for cell in (time, *own)] for time, own in zip(times, cells, strict=True))
    path = write(tmp_path, ",".join([start, *(rf'"\\SRV\{each}"' for each in counters)]), rows)
    assert list_advice(path, METRICS) == [
        {"metrics": {"memory": {"enabled": False}, "storage": {"enabled": False}}}
    ]
    trace = read(path, "cpu network")
    assert (trace.interval, trace.series[0][:].tolist()) == (1, [[12.5, 120], [32.5, 340]])


def test_undefined_is_a_missing_value(tmp_path):
    path = write(tmp_path, "Time,cpu", enumerate([5, "undefined", 7]))
    assert values(read(path, "cpu")) == [5, 5, 7]


@pytest.mark.parametrize("header", ["when,load", "when,cpu"])
@pytest.mark.parametrize("workload", [{}, {"columns": {"time": "zeit"}}])
def test_interval_is_advised_only_where_it_helps(tmp_path, header, workload):
    path = write(tmp_path, header, [("a", 5), ("b", 6)])
    with pytest.raises(TraceError, match="found no header") as refusal:
        read(path, "cpu", **workload)
    is_advised = "workload.every" in str(refusal.value)
    assert is_advised == (header == "when,cpu" and not workload)
    if is_advised:
        assert values(read(path, "cpu", every="1 s")) == [5, 6]


def test_file_that_is_split_at_a_long_gap_is_read(tmp_path):
    rows = [(time, "db", 5) for time in (0, 1, 2, 20_000, 20_001, 20_002)]
    with pytest.raises(TraceError, match=r"it.csv:5: .*split the file there"):
        read(write(tmp_path, "time,host,cpu", rows), "cpu")
    write(tmp_path, "time,host,cpu", rows[:3])
    write(tmp_path, "time,host,cpu", rows[3:], "rest.csv")
    assert values(read(tmp_path, "cpu")) == [5] * 6


def test_summary_has_the_columns_and_the_warnings(tmp_path):
    path = write(tmp_path, "time_s,cpu_percent", [(0, 5), (60, 70), (120, 9)])
    off = {name: {"enabled": False} for name in METRICS[1:]}
    run = sim.run(nodes=2, duration=5, metrics=off, workload={"kind": "trace", "path": path})
    assert "cpu = cpu_percent (5 to 70%)" in repr(run) and "overstates" in repr(run)
