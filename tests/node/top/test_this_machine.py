"""The view of this machine without an agent."""

from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, GPU, LOAD
from priomon_node.measure.samples import KEEPS_GPU_AWAKE, DetectedMetric, Machine
from priomon_node.top import this_machine


def test_detected_metrics_are_added_after_the_first_sample(monkeypatch: pytest.MonkeyPatch) -> None:
    moments = count(SECOND, SECOND)
    monkeypatch.setattr(this_machine, "now_ns", lambda: next(moments))
    monkeypatch.setattr(this_machine, "FIRST_SAMPLE_SECONDS", 0)
    monkeypatch.setattr(
        this_machine,
        "detect_metrics",
        lambda machine: [DetectedMetric(LOAD), DetectedMetric(GPU, KEEPS_GPU_AWAKE)],
    )
    values = {"cpu": 1.0, "memory": 2.0, "network": 3.0, "storage": 4.0, "load": 1.5}
    measured = SimpleNamespace(
        values=values, missing={}, read=lambda *_, **__: None, memory=None, disks=[]
    )
    monkeypatch.setattr(this_machine, "this_machine", lambda: measured)
    machine = this_machine.ThisMachine()
    usual = [metric.name for metric in BUILT_IN]
    first, second = machine.overview(), machine.overview()
    assert [metric["name"] for metric in first["metrics"]] == usual
    assert [metric["name"] for metric in second["metrics"]] == [*usual, "load"]
    assert [metric["listed"] for metric in second["metrics"]] == [True] * len(usual) + [False]
    assert second["nodes"][0]["values"][-1] == [1.5, 1.5, 1.5]
    assert machine.details("", 40).history.values["load"] == [None, 1.5]


def test_machine_without_procfs_is_not_shown_as_healthy(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(this_machine, "FIRST_SAMPLE_SECONDS", 0)
    monkeypatch.setattr(this_machine, "this_machine", lambda: Machine(root=tmp_path))
    overview = this_machine.ThisMachine().overview()
    assert "fine" not in overview["headline"]
    assert overview["nodes"][0]["severity"] != "fine"
    reason = f"memory is not measured: {tmp_path}/proc/meminfo: No such file or directory"
    assert reason in [notice["text"] for notice in overview["notices"]]
