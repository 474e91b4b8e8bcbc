"""Tests that an agent in an LXC container does not report the values of its host."""

from pathlib import Path

import pytest

import priomon_node
from priomon_core.config import SECOND
from priomon_node.measure.samples import Machine, detect_metrics
from priomon_node.measure.system import Cpu, Memory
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


@pytest.mark.parametrize("scope", ["auto", "machine"])
@pytest.mark.parametrize(
    ("kind", "top", "percent"),
    [("fuse.lxcfs", ".", 20), ("fuse.lxcfs", "elsewhere", 97), ("proc", ".", 97)],
    ids=["guest", "guest without a cgroup", "host"],
)
def test_cpu_of_a_guest_is_neither_its_neighbours_nor_its_agents(
    machine, scope, kind, top, percent
):
    def write_counters(second):
        files = {
            "proc/stat": f"cpu {194 * second} 0 0 {6 * second}\ncpu0 0\ncpu1 0",
            "proc/self/cgroup": "0::/priomon.service",
            "sys/fs/cgroup/cgroup.controllers": "cpu",
        }
        for group, microseconds in ((top, 400_000), ("priomon.service", 3000)):
            files[f"sys/fs/cgroup/{group}/cpu.max"] = "max 100000"
            files[f"sys/fs/cgroup/{group}/cpu.stat"] = f"usage_usec {microseconds * second}"
        return machine(mounted(kind, "stat") | files)

    collectors = Machine(scope, root=write_counters(1)).scan()
    (cpu,) = (each for each in collectors if isinstance(each, Cpu))
    cpu.read(SECOND)
    write_counters(2)
    assert cpu.read(2 * SECOND)["cpu"] == pytest.approx(percent)
