"""Tests that an agent in an LXC container does not report the values of its host."""

from pathlib import Path

import priomon_node
from priomon_node.measure.samples import Machine, detect_metrics
from priomon_node.measure.system import Memory
from tests.support.fake_sysfs import WriteFiles

FILES = {
    "proc/loadavg": "12.00 12.00 12.00 14/2900 999",
    "proc/meminfo": "MemTotal: 100 kB\nMemAvailable: 3 kB\nSwapTotal: 8 kB\nHugetlb: 50 kB",
    "proc/diskstats": "8 0 sda 1 0 1 0 1 0 1 0 0 0 0",
    "sys/block/sda/device/model": "disk",
    "sys/class/thermal/thermal_zone0/temp": 50_000,
}


def mounted(kind: str, *names: str) -> dict[str, object]:
    lines = [f"900 20 0:90 /{name} /proc/{name} rw shared:1 - {kind} none rw" for name in names]
    return FILES | {"proc/self/mountinfo": "\n".join(lines)}


def detected_names(root: Path) -> set[str]:
    detected = detect_metrics(machine=Machine("machine", root=root))
    return {metric.name for metric, _ in detected}


def test_lxc_guest_detects_only_metrics_that_lxcfs_virtualizes(machine: WriteFiles) -> None:
    root = machine(mounted("fuse.lxcfs", "meminfo", "stat", "loadavg"))
    assert detected_names(root) == {"swap"}
    machine(mounted("fuse.lxcfs", "meminfo", "stat", "loadavg", "diskstats"))
    assert detected_names(root) == {"swap", "disk"}


def test_bind_mounts_of_the_systemd_service_are_not_mistaken_for_an_lxc_guest(
    machine: WriteFiles,
) -> None:
    root = machine(mounted("proc", "meminfo", "stat", "loadavg", "diskstats"))
    assert detected_names(root) == {"load", "swap", "disk", "temperature"}


def test_huge_pages_of_the_host_are_ignored(machine: WriteFiles) -> None:
    assert Memory(machine(mounted("fuse.lxcfs", "meminfo"))).read(0)["memory"] == 97


def test_systemd_unit_bind_mounts_the_proc_files_that_lxcfs_provides() -> None:
    unit = Path(priomon_node.__file__).with_name("priomon.service").read_text("utf-8")
    bound = set()
    for line in unit.splitlines():
        if line.startswith("BindReadOnlyPaths="):
            bound.update(line.partition("=")[2].split())
    assert bound >= {"-/proc/meminfo", "-/proc/stat", "-/proc/diskstats"}
