"""The view of this machine without an agent."""

import socket
from types import SimpleNamespace

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, GPU, LOAD
from priomon_monitor.top import this_machine
from priomon_monitor.top.this_machine import MIN_SAMPLE_INTERVAL_NS, ThisMachine
from priomon_node.measure import SLOW_INTERVAL_NS
from priomon_node.measure.samples import KEEPS_GPU_AWAKE, DetectedMetric, Machine


@pytest.fixture(autouse=True)
def no_first_pause(monkeypatch):
    monkeypatch.setattr(this_machine, "FIRST_SAMPLE_SECONDS", 0)


@pytest.fixture
def machine(monkeypatch):
    """Return a fake machine with the clock `now`. `reads` lists whether each read was quick."""
    values = {"cpu": 1.0, "memory": 2.0, "network": 3.0, "storage": 4.0, "load": 1.5}
    fake = SimpleNamespace(values=values, missing={}, memory=None, disks=[], now=SECOND, reads=[])
    fake.read = lambda now, names, quick=None: fake.reads.append(quick)
    detected = [DetectedMetric(LOAD), DetectedMetric(GPU, KEEPS_GPU_AWAKE)]
    monkeypatch.setattr(this_machine, "now_ns", lambda: fake.now)
    monkeypatch.setattr(this_machine, "detect_metrics", lambda machine: detected)
    monkeypatch.setattr(this_machine, "this_machine", lambda: fake)
    return fake


def test_detected_metrics_are_added_after_the_first_sample(machine):
    source = ThisMachine()
    first = source.overview()
    machine.now += SECOND
    second = source.overview()
    usual = [metric.name for metric in BUILT_IN]
    assert [metric["name"] for metric in first["metrics"]] == usual
    assert [metric["name"] for metric in second["metrics"]] == [*usual, "load"]
    assert [metric["listed"] for metric in second["metrics"]] == [True] * len(usual) + [False]
    assert second["nodes"][0]["values"][-1] == [1.5, 1.5, 1.5]
    assert source.details("", 40).history.values["load"] == [None, 1.5]


def test_sensors_are_read_only_as_often_as_they_should_be(machine):
    source = ThisMachine()
    assert len(machine.reads) == 1  # the baseline for rates
    for elapsed, reads in [
        (0, [True]),
        (MIN_SAMPLE_INTERVAL_NS - 1, []),
        (1, [False, True]),
        (MIN_SAMPLE_INTERVAL_NS, [True]),
        (SLOW_INTERVAL_NS - MIN_SAMPLE_INTERVAL_NS, [False, True]),
    ]:
        machine.now += elapsed
        machine.reads.clear()
        source.overview()
        assert machine.reads == reads


def test_history_has_the_last_samples_and_their_time_span(machine):
    source = ThisMachine()
    for cpu in (10.0, 20.0, 30.0):
        machine.values["cpu"] = cpu
        source.overview()
        machine.now += 2 * SECOND
    history = source.details("", 2).history
    assert (history.seconds, history.values["cpu"]) == (4, [20.0, 30.0])


@pytest.mark.parametrize(
    ("memory", "missing", "severity", "notices"),
    [
        (94.9, {}, "fine", []),
        (95.0, {}, "bad", [("bad", "memory is at 95%")]),
        (2.0, {"cpu": "hidden"}, "warn", [("warn", "cpu is not measured: hidden")]),
        (
            99.0,
            {"cpu": "hidden"},
            "bad",
            [("bad", "memory is at 99%"), ("warn", "cpu is not measured: hidden")],
        ),
    ],
)
def test_overview_applies_the_built_in_rules(machine, memory, missing, severity, notices):
    machine.values["memory"], machine.missing = memory, missing
    overview = ThisMachine().overview()
    (node,) = overview["nodes"]
    assert (node["name"], node["self"], node["severity"]) == (socket.gethostname(), True, severity)
    assert [(notice["severity"], notice["text"]) for notice in overview["notices"]] == notices
    assert ("is fine" in overview["headline"]) == (not notices)


@pytest.mark.linux
def test_machine_without_procfs_is_not_shown_as_healthy(monkeypatch, tmp_path):
    monkeypatch.setattr(this_machine, "this_machine", lambda: Machine(root=tmp_path))
    overview = ThisMachine().overview()
    assert "fine" not in overview["headline"]
    assert overview["nodes"][0]["severity"] != "fine"
    reason = f"memory is not measured: {tmp_path}/proc/meminfo: No such file or directory"
    assert reason in [notice["text"] for notice in overview["notices"]]
