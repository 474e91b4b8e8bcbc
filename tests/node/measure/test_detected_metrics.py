"""Tests for detecting a machine's metrics, and for the settings that change the result."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_core.metrics import BATTERY, BUILT_IN, GPU, LOAD, SWAP, TEMPERATURE, Metric
from priomon_core.state.description import MAX_DESCRIPTION_BYTES, format_description
from priomon_node.measure import Collector, Value, storage
from priomon_node.measure import samples as frame
from priomon_node.measure.gpu import NVIDIA_DEVICE, Nvidia
from priomon_node.measure.samples import (
    KEEPS_GPU_AWAKE,
    DetectedMetric,
    Machine,
    Sampler,
    add_detected_metrics,
    detect_metrics,
)
from priomon_node.measure.storage import FileSystem, Storage, extra_storage_metrics
from priomon_node.measure.system import Memory
from priomon_node.settings.agent import load
from priomon_node.settings.metrics import CustomMetric
from tests.support.fake_sysfs import WriteFiles

HERE = [
    DetectedMetric(LOAD),
    DetectedMetric(replace(TEMPERATURE, alarm=98.0)),
    DetectedMetric(GPU, KEEPS_GPU_AWAKE),
]


def measured(**given: str) -> list[str]:
    return [
        metric.name
        for metric in add_detected_metrics(load(given, {})[0], HERE).declared[len(BUILT_IN) :]
    ]


def from_file(folder: Path, text: str) -> tuple[Any, ...]:
    (folder / "agent.yaml").write_text(text)
    return add_detected_metrics(load({}, {}, folder / "agent.yaml")[0], HERE).metrics[
        len(BUILT_IN) :
    ]


def test_detected_metric_is_enabled_unless_disabled() -> None:
    assert measured() == ["load", "temperature"]
    assert measured(disable="load,swap") == ["temperature"]


@pytest.mark.parametrize("named", ["gpu:", "gpu: {}"])
def test_expensive_metric_is_enabled_when_listed_in_the_settings(
    tmp_path: Path, named: str
) -> None:
    assert from_file(tmp_path, f"metrics:\n  {named}\n") == (LOAD, HERE[1].metric, GPU)


def test_metric_override_keeps_the_device_threshold_and_is_ignored_if_the_device_is_absent(
    tmp_path: Path,
) -> None:
    changed = from_file(
        tmp_path, "metrics: {temperature: {bound: 2}, swap: {alarm: 50}, load: {alarm: 3}}"
    )
    assert changed == (replace(LOAD, alarm=3.0), replace(TEMPERATURE, bound=2.0, alarm=98.0))


def test_custom_metric_replaces_a_detected_one_with_its_name(tmp_path: Path) -> None:
    own, other = from_file(
        tmp_path, "metrics: {load: {unit: tasks, bound: 1, file: /proc/loadavg}}"
    )
    assert isinstance(own, CustomMetric) and own.metric == Metric("load", "tasks", 1.0)
    assert other.name == "temperature"


def test_configured_metrics_take_precedence_over_detected_ones_at_the_size_limit() -> None:
    """A node's description is limited to 800 bytes."""
    full = "note=x" + "x" * (
        MAX_DESCRIPTION_BYTES - len(format_description((*BUILT_IN, LOAD), {"note": "x"}))
    )
    assert measured(tags=full) == ["load"]
    assert measured(tags=full + "xxxxxxx") == []


def test_laptop_gpu_is_off_by_default(machine: WriteFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []

    def measured(card: Nvidia) -> list[Metric]:
        asked.append(card)
        return [GPU]

    monkeypatch.setattr(Nvidia, "metrics", measured)
    laptop = machine(
        {
            "sys/class/power_supply/BAT0/type": "Battery",
            "sys/class/power_supply/BAT0/capacity": 70,
            NVIDIA_DEVICE: "",
        }
    )
    assert detect_metrics(machine=Machine(root=laptop)) == [
        DetectedMetric(BATTERY),
        DetectedMetric(GPU, KEEPS_GPU_AWAKE),
    ]
    assert not asked
    assert detect_metrics({"gpu"}, Machine(root=laptop)) == [
        DetectedMetric(BATTERY),
        DetectedMetric(GPU),
    ]
    machine(
        {
            "sys/fs/cgroup/cgroup.controllers": "memory",
            "proc/self/cgroup": "0::/",
            "proc/meminfo": "MemTotal: 9999 kB",
        }
    )
    machine(
        {f"sys/fs/cgroup/memory.{name}": 4096 for name in ("max", "current")}
        | {"sys/fs/cgroup/memory.stat": "file 0"}
    )
    assert detect_metrics(machine=Machine(root=laptop)) == [DetectedMetric(GPU)], (
        "of what a container sees, only the GPU is its own"
    )


def test_driver_loaded_later_is_detected(
    machine: WriteFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Nvidia, "metrics", lambda _: [GPU])
    server = Machine(root=machine({"dev/null": ""}))
    assert detect_metrics(machine=server) == []
    machine({NVIDIA_DEVICE: ""})
    assert detect_metrics(machine=server) == [DetectedMetric(GPU)]


def test_disk_missing_after_a_reboot_is_reported(
    machine: WriteFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(storage, "stat_filesystem", lambda path: FileSystem(path, 1, 10**11, 50.0))
    log: Any = SimpleNamespace()
    root = "28 1 8:1 / / rw - ext4 /dev/sda1 rw\n"

    def begin(mounts: str, before: Mapping[str, str], **given: str) -> tuple[Sampler, list[str]]:
        server = Machine(
            root=machine({"proc/self/mountinfo": mounts, "proc/filesystems": "\text4"})
        )
        monkeypatch.setattr(frame, "this_machine", lambda *_: server)
        samples = Sampler(add_detected_metrics(load(given, {})[0]), log)
        return samples, [
            metric.name
            for metric in samples.expect_disks(before).declared
            if metric.name.startswith("storage_")
        ]

    samples, names = begin(f"{root}29 28 8:2 / /srv/data rw - ext4 /dev/sdb1 rw", {})
    before = samples.machine.storage.expected
    assert (names, before) == (
        ["storage_srv_data", "storage_rootfs"],
        {"storage_srv_data": "/srv/data"},
    )
    samples, names = begin(root, before)
    samples.machine.read(0, ["storage"])
    assert (names, samples.machine.storage.expected) == (
        ["storage_srv_data", "storage_rootfs"],
        before,
    )
    assert samples.machine.missing["storage_srv_data"].startswith("nothing is mounted at /srv/data")
    samples, names = begin(root, before, disable="storage_srv_data")
    assert (names, samples.machine.storage.expected) == ([], {})


class Fans(Collector):
    """An example of a new collector, written as a contributor would write it."""

    measures = (Metric("fans", "rpm", 200.0),)

    def read(self, now: int) -> Mapping[str, Value]:
        return {"fans": 1200.0}


def test_new_collector_needs_no_registration(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(frame, "collector_classes", lambda: [Fans, Memory, Storage])
    (tmp_path / "agent.yaml").write_text("metrics: {fans: {alarm: 90}}")
    server = Machine(root=tmp_path)
    settings = add_detected_metrics(
        load({}, {}, tmp_path / "agent.yaml", find_metric=frame.find_known_metric)[0],
        detect_metrics(machine=server),
    )
    assert replace(Fans.measures[0], alarm=90.0) in settings.metrics
    server.read(0, {"fans"})
    assert server.values == {"fans": 1200}


def test_any_mount_point_gives_a_valid_metric_name() -> None:
    paths = ["/srv/Фото", "/srv/m²", "/srv/a-b", "/srv/7 \n$(x)", "/" + "ü" * 99]
    names = extra_storage_metrics([FileSystem(path, 1, 10**11, 50.0) for path in paths])
    assert len(names) == 4
    assert all(format_description([*BUILT_IN, Metric(name, "%", 1.0)]) for name in names)


def test_large_permanent_file_systems_get_their_own_metrics() -> None:
    sizes = {
        "/": 500,
        "/boot": 20,
        "/home": 900,
        "/var/lib/docker": 300,
        "/var/lib/kubelet/pods/7f/mount": 400,
        "/media/stick": 64,
    }
    systems = [
        FileSystem(path, 1, size * 10**9, 50.0)
        for path, size in (sizes | {"/srv/my disk": 12, "/opt": 9}).items()
    ]
    assert extra_storage_metrics(systems) == [
        "storage_home",
        "storage_srv_my_disk",
        "storage_var_lib_docker",
    ]


def test_disable_setting_accepts_metrics_that_this_machine_lacks() -> None:
    assert load({"disable": "swap,storage_home"}, {})[0].disable == (SWAP.name, "storage_home")


def test_a_disabled_file_system_does_not_count_towards_storage(
    machine: WriteFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        storage,
        "stat_filesystem",
        lambda path: FileSystem(path, 1, 10**8, 97.0 if path == "/boot" else 26.0),
    )
    mounts = "28 1 8:1 / / rw - ext4 /dev/sda1 rw\n29 28 8:2 / /boot rw - ext4 /dev/sdb1 rw"
    server = Machine(root=machine({"proc/self/mountinfo": mounts, "proc/filesystems": "\text4"}))
    monkeypatch.setattr(frame, "this_machine", lambda *_: server)
    log: Any = SimpleNamespace()
    Sampler(add_detected_metrics(load({"disable": "storage_boot"}, {})[0]), log)
    assert (server.values["storage"], [disk.path for disk in server.disks]) == (26.0, ["/"])

    Sampler(add_detected_metrics(load({"disable": "storage"}, {})[0]), log)
    assert not server.disks
