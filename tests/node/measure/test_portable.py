"""Tests for the collectors of macOS, Windows and BSD, with the Linux sources turned off."""

import math
import os
import socket
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from priomon_core.config import SECOND
from priomon_core.helpers.devices import select_cards
from priomon_core.metrics import BUILT_IN
from priomon_node import measure
from priomon_node.measure import portable, read_or_empty, storage
from priomon_node.measure.battery import Battery
from priomon_node.measure.network import Network
from priomon_node.measure.samples import Machine, detect_metrics
from priomon_node.measure.storage import Disks, FileSystem, Storage
from priomon_node.measure.system import Cpu, Load, Memory
from priomon_node.runtime.concurrency import now_ns
from tests.support.fake_sysfs import WriteFiles
from tests.support.waiting import until

BUILT_IN_NAMES = {metric.name for metric in BUILT_IN}
GB = 10**9
on_linux = pytest.mark.linux(reason="compares psutil with /proc")


@pytest.fixture(autouse=True)
def without_linux_sources(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(measure, "IS_LINUX", False)


def on_both(collector_class, **options):
    """Return a collector that uses psutil, and one that uses the Linux sources."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(measure, "IS_LINUX", True)
        linux = collector_class(**options)
    return collector_class(**options), linux


def fake_partitions(monkeypatch: pytest.MonkeyPatch, *rows: tuple[str, str, str, str]) -> None:
    partitions = [
        SimpleNamespace(device=device, mountpoint=path, fstype=kind, opts=options)
        for device, path, kind, options in rows
    ]
    monkeypatch.setattr(psutil, "disk_partitions", lambda: partitions)


def test_built_in_metrics_are_measured_through_psutil_alone(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    # The root of a container is on no device, so psutil would list no partition there.
    fake_partitions(monkeypatch, ("/dev/disk1", str(tmp_path), "hfs", "rw"))
    monkeypatch.delattr(os, "statvfs")
    monkeypatch.setattr(psutil, "disk_usage", lambda path: SimpleNamespace(used=1, free=3))
    machine = Machine(root=tmp_path, interfaces=list(portable.interface_bytes()))

    def has_all_values() -> bool:
        machine.read(now_ns(), BUILT_IN_NAMES)
        return machine.values.keys() >= BUILT_IN_NAMES

    until(has_all_values)
    assert machine.missing == {}
    assert machine.values["storage"] == 25
    assert 0 < machine.memory.used < machine.memory.size


def test_linux_devices_are_not_detected(machine: WriteFiles) -> None:
    root = machine({"dev/nvidiactl": "", "sys/class/thermal/thermal_zone0/temp": 50_000})
    names = {detected.metric.name for detected in detect_metrics(machine=Machine(root=root))}
    assert names.isdisjoint({"gpu", "temperature"})


def test_files_are_read_without_pread(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delattr(os, "pread")
    (tmp_path / "number").write_text("42\n")
    assert read_or_empty(tmp_path / "number") == "42"
    assert read_or_empty(tmp_path / "missing") == ""


def test_importing_the_collectors_does_not_load_psutil() -> None:
    program = (
        "import sys; from priomon_node.measure import samples; "
        "samples.collector_classes(); sys.exit('psutil' in sys.modules)"
    )
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)


@on_linux
def test_memory_and_swap_agree_with_linux(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The psutil and Linux collectors read the same snapshot of /proc.

    Huge pages are removed from the snapshot, because only the Linux collector accounts for them.
    """
    (tmp_path / "proc").mkdir()
    for name in ("meminfo", "vmstat"):
        lines = Path("/proc", name).read_text().splitlines(keepends=True)
        kept = [line for line in lines if not line.startswith("Huge")]
        (tmp_path / "proc" / name).write_text("".join(kept))
    monkeypatch.setattr(psutil, "PROCFS_PATH", str(tmp_path / "proc"))
    with_psutil, linux = on_both(Memory, root=tmp_path)
    assert with_psutil.read(0) == pytest.approx(linux.read(0), nan_ok=True)
    assert with_psutil.usage == linux.usage


@on_linux
def test_network_counters_agree_with_linux() -> None:
    with_psutil, linux = on_both(Network)
    before = linux._read_totals()["lo"]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
        own.bind(("127.0.0.1", 0))
        own.sendto(bytes(1000), own.getsockname())
    between = with_psutil._read_totals()["lo"]
    after = linux._read_totals()["lo"]
    for direction in (0, 1):
        assert before[direction] + 1000 <= between[direction] <= after[direction]


def test_macos_network_counter_wraps_without_a_spike(monkeypatch: pytest.MonkeyPatch) -> None:
    adapter = SimpleNamespace(bytes_recv=2**32 - 700, bytes_sent=GB)
    monkeypatch.setattr(psutil, "net_io_counters", lambda **_: {"en0": adapter})
    network = Network()
    network.read(0)
    adapter.bytes_recv, adapter.bytes_sent = 300, GB + 50
    assert network.read(SECOND) == {"network": 1050}


@on_linux
def test_disk_counters_agree_with_linux() -> None:
    with_psutil, linux = on_both(Disks)
    before, between, after = linux._read_totals(), with_psutil._read_totals(), linux._read_totals()
    if not before:
        pytest.skip("this machine shows no physical disk")
    for name in before:
        assert before[name] <= between[name.replace("!", "/")] <= after[name]


@on_linux
def test_file_system_usage_agrees_with_linux(monkeypatch: pytest.MonkeyPatch) -> None:
    snapshot = os.statvfs("/")
    monkeypatch.setattr(os, "statvfs", lambda path: snapshot)
    linux = storage.stat_filesystem("/")
    assert portable.filesystem_bytes("/") == (linux.used, linux.size - linux.used)


@on_linux
def test_cpu_usage_agrees_with_linux(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The psutil and Linux collectors read the same copy of /proc/stat.

    In that copy, each CPU state advances by a different amount.
    """
    (tmp_path / "proc").mkdir()
    monkeypatch.setattr(psutil, "PROCFS_PATH", str(tmp_path / "proc"))
    with_psutil, linux = on_both(Cpu, root=tmp_path)
    columns = Path("/proc/stat").read_text().partition("\n")[0].split()[1:]
    for second in (0, 1):
        ticks = [int(column) + 10 * second * (1 + index) for index, column in enumerate(columns)]
        (tmp_path / "proc/stat").write_text(f"cpu  {' '.join(map(str, ticks))}\n")
        readings = [cpu.read(second * SECOND)["cpu"] for cpu in (with_psutil, linux)]
    assert readings == pytest.approx([75, 75])


def test_windows_interrupt_time_counts_once(monkeypatch: pytest.MonkeyPatch) -> None:
    times = dict.fromkeys(("user", "system", "idle", "interrupt", "dpc"), 1.0)
    monkeypatch.setattr(psutil, "cpu_times", lambda: SimpleNamespace(_asdict=times.copy))
    monkeypatch.setattr(portable, "sys", SimpleNamespace(platform="win32"))
    cpu = Cpu()
    cpu.read(0)
    times.update(user=2.0, system=3.0, idle=8.0, interrupt=2.0, dpc=2.0)
    assert cpu.read(SECOND) == {"cpu": 30}


def test_windows_has_no_load_average_metric(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.delattr(os, "getloadavg")
    assert not Load.exists(tmp_path)


def test_failing_swap_counter_does_not_affect_the_memory_metric(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def fail():
        raise RuntimeError("PdhAddEnglishCounterW failed")

    monkeypatch.setattr(psutil, "swap_memory", fail)
    assert [metric.name for metric in Memory().metrics()] == ["memory"]


def test_macos_swap_can_grow_into_free_disk_space(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(portable, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr(psutil, "swap_memory", lambda: SimpleNamespace(used=2 * GB, total=2 * GB))
    monkeypatch.setattr(psutil, "disk_usage", lambda path: SimpleNamespace(free=98 * GB))
    assert Memory().read(0)["swap"] == 2


@pytest.mark.parametrize(
    ("cards", "others"),
    [
        ({"en0", "en5", "awdl0"}, {"lo0", "utun3", "bridge100", "vmenet0", "gif0", "anpi1"}),
        ({"Ethernet 2", "Wi-Fi"}, {"Loopback Pseudo-Interface 1", "vEthernet (WSL)", "Tailscale"}),
        ({"igb0", "igb1"}, {"lo0", "lagg0", "igb0.7", "pflog0", "wg0"}),
        ({"epair0b"}, {"lo0"}),  # a jail
    ],
)
def test_only_physical_network_adapters_are_counted(cards: set[str], others: set[str]) -> None:
    assert select_cards(cards | others) == cards


def test_apfs_container_is_one_file_system(monkeypatch: pytest.MonkeyPatch) -> None:
    fake_partitions(
        monkeypatch,
        ("/dev/disk3s6", "/System/Volumes/VM", "apfs", "rw,local,dontbrowse"),
        ("/dev/disk3s1s1", "/", "apfs", "ro,local,rootfs"),
        ("/dev/disk3s5", "/System/Volumes/Data", "apfs", "rw,local,dontbrowse"),
        ("/dev/disk1s2", "/System/Volumes/xarts", "apfs", "rw,local,dontbrowse"),
        ("/dev/disk30s1", "/Volumes/Backup", "apfs", "rw,local"),
        ("/dev/disk6s1", "/Volumes/Installer", "hfs", "ro,local"),
        ("//nas/photos", "/Volumes/photos", "smbfs", "rw"),
    )
    assert [volume.mount_points for volume in portable.find_volumes()] == [
        ["/"],
        ["/Volumes/Backup"],
    ]


def test_fixed_windows_drives_are_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    drives = {"C": "rw,fixed", "D": "rw,fixed", "E": "ro,cdrom", "F": "rw,removable"}
    drives["N"] = "rw,remote"
    rows = [(f"{letter}:\\", f"{letter}:\\", "NTFS", options) for letter, options in drives.items()]
    fake_partitions(monkeypatch, *rows)
    usage = {"C:\\": SimpleNamespace(used=1, free=3), "D:\\": SimpleNamespace(used=9, free=1)}
    monkeypatch.delattr(os, "statvfs")
    monkeypatch.setattr(psutil, "disk_usage", usage.__getitem__)
    assert Storage().read(0) == {"storage_C": 25, "storage_D": 90, "storage": 90}


def test_zfs_datasets_are_added_up_on_bsd(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    fake_partitions(
        monkeypatch,
        ("zroot/ROOT/default", "/", "zfs", "rw"),
        ("zroot/home", "/home", "zfs", "rw"),
        ("devfs", "/dev", "devfs", "rw"),
    )
    monkeypatch.setattr(storage, "stat_filesystem", lambda path: FileSystem(path, 45, 55, 82))
    collector = Storage(tmp_path)
    assert collector.read(0)["storage"] == 90
    assert collector.filesystems == [FileSystem("/", 90, 100, 90)]


def test_battery_is_measured_if_there_is_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(psutil, "sensors_battery", lambda: SimpleNamespace(percent=37))
    assert Battery().read(0) == {"battery": 37}
    monkeypatch.setattr(psutil, "sensors_battery", lambda: None)
    assert math.isnan(Battery().read(0)["battery"])
