"""Tests for selecting file systems from mount tables, and for measuring their usage."""

from __future__ import annotations

import asyncio
import errno
import math
import os
from collections.abc import Mapping
from pathlib import Path
from threading import Event
from types import SimpleNamespace

import pytest

from priomon_node.measure import samples, storage
from priomon_node.measure.storage import FileSystem, Storage, group_mount_points, parse_mounts
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import AgentSettings
from tests.support.fake_sysfs import WriteFiles
from tests.support.waiting import until
from tests.support.workers import OneTimeoutWorker

KINDS = (
    "nodev\tsysfs\nnodev\ttmpfs\nnodev\toverlay\nnodev\tnfs4\nnodev\tfuse\n\text4\n\txfs\n"
    "\tbtrfs\n\tsquashfs\n\tvfat\n\tfuseblk\n"
)

SERVER = """\
22 28 0:21 / /proc rw,relatime - proc proc rw
28 1 254:0 / / rw,relatime shared:1 master:2 - ext4 /dev/vda rw,discard
30 28 254:1 / /var rw,relatime - xfs /dev/vdb rw,attr2
31 28 254:1 /lib /srv/bound rw,relatime - xfs /dev/vdb rw,attr2
32 28 7:1 / /snap/core/1 ro,nodev - squashfs /dev/loop1 ro
33 28 0:50 / /mnt/nas rw,relatime - nfs4 nas:/export rw,vers=4.2
34 33 254:2 / /mnt/nas/local rw,relatime - ext4 /dev/vdc rw
35 28 0:51 / /run rw,nosuid - tmpfs tmpfs rw,size=9k
36 28 254:3 / /media/my\\040disk rw - vfat /dev/sda1 rw
37 28 254:4 / /home rw - ext4 /dev/vdd rw
38 28 0:51 /systemd/inaccessible/dir /home ro - tmpfs tmpfs rw,size=9k
39 28 0:52 / /var/lib/docker/overlay2/x/merged rw - overlay overlay rw,lowerdir=a:b
"""
HARDENED = """\
28 1 254:0 / / ro,relatime - ext4 /dev/vda rw,discard
30 28 254:1 / /var ro,relatime - xfs /dev/vdb rw
"""  # a service with ProtectSystem=strict sees all mounts read-only
SUBVOLUMES = """\
28 1 0:27 /root / rw,relatime - btrfs /dev/vda3 rw,subvol=/root
29 28 0:27 /home /home rw,relatime - btrfs /dev/vda3 rw,subvol=/home
"""
DISKLESS = """\
28 1 0:60 / / rw,relatime - nfs boot:/root rw,vers=3
"""


@pytest.mark.parametrize(
    ("mounts", "places"),
    [
        # Network mounts are skipped.
        (SERVER, [["/"], ["/var", "/srv/bound"], ["/media/my disk"]]),
        (HARDENED, [["/"], ["/var"]]),
        (SUBVOLUMES, [["/", "/home"]]),
        (DISKLESS, []),
    ],
)
def test_each_writable_device_counts_once(mounts: str, places: list[list[str]]) -> None:
    assert group_mount_points(parse_mounts(mounts), KINDS) == places


@pytest.mark.parametrize(
    ("of_mount", "kind", "of_system", "is_broken"),
    [
        ("rw,relatime", "ext4", "rw,errors=remount-ro", False),
        ("rw,relatime", "ext4", "rw,errors=remount-ro,emergency_ro", True),
        ("rw,relatime", "ext4", "ro,errors=remount-ro", True),  # before Linux 6.15
        ("ro,relatime", "ext4", "ro", False),  # read-only on purpose
        ("ro,relatime", "ext4", "rw", False),  # as a service sees it
        ("rw,relatime", "squashfs", "ro", False),
    ],
)
def test_disk_remounted_read_only_is_reported_as_not_measured(
    machine: WriteFiles,
    monkeypatch: pytest.MonkeyPatch,
    of_mount: str,
    kind: str,
    of_system: str,
    is_broken: bool,
) -> None:
    mounts = (
        f"22 1 8:1 / / rw - ext4 /dev/sda1 rw\n23 22 8:2 / /srv/my\\040data {of_mount} - {kind} "
        f"/dev/sdb1 {of_system}\n"
    )
    found = (
        Disks(monkeypatch, machine, mounts, {"/": 30, "/srv/my data": 40})
        .storage.read(0)
        .get("storage_srv_my_data")
    )
    assert isinstance(found, str) == is_broken
    assert not is_broken or str(found).startswith("/srv/my data has been read-only since an error")


@pytest.mark.parametrize(
    ("path", "name"), [("/", "storage_rootfs"), ("/media/usb", "storage_media_usb")]
)
@pytest.mark.parametrize("options", ["ro", "rw,emergency_ro"])
def test_read_only_disk_gets_a_metric_and_does_not_hide_a_full_one(
    machine: WriteFiles, monkeypatch: pytest.MonkeyPatch, path: str, name: str, options: str
) -> None:
    mounts = f"22 1 8:1 / /boot rw - ext4 /dev/sda1 rw\n23 22 8:2 / {path} rw - ext4 /dev/sdb1 "
    Disks(monkeypatch, machine, mounts + "rw", {"/": 1, "/boot": 99, path: 40})
    measured = samples.Machine(root=machine({}))
    monkeypatch.setattr(samples, "this_machine", lambda *_: measured)
    taking = samples.Sampler(samples.add_detected_metrics(AgentSettings()), Log("text", "error"))

    async def after(options: str) -> dict[str, float]:
        machine({"proc/self/mountinfo": mounts + options})
        measured.read(0, ["storage"])
        assert measured.readings["storage"] == 99
        settings = await taking.rescan()
        assert settings is not None
        taking.configure(settings)
        found = dict(zip(settings.declared, taking(0), strict=True))
        await asyncio.gather(*(each.task for each in taking._readers.values() if each.task))
        return {
            metric.name: value
            for metric, value in found.items()
            if metric.name.startswith("storage")
        }

    assert asyncio.run(after(options)) == {"storage": 99, "storage_rootfs": 1, name: math.inf}
    assert asyncio.run(after("rw")) == {"storage": 99}


def test_read_only_disk_without_its_own_metric_is_reported_through_the_storage_metric(
    machine: WriteFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    mounts = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n23 22 8:2 / /srv rw - ext4 /dev/sdb1 ro\n"
    disks = Disks(monkeypatch, machine, mounts, {"/": 30}).storage
    disks.read(0)
    disks.expect(["storage"])
    assert str(disks.read(0)["storage"]).startswith("/srv has been read-only")


def volume(
    blocks: int, free: int, available: int, files: int = 0, free_files: int = 0
) -> SimpleNamespace:
    return SimpleNamespace(
        f_frsize=4096,
        f_blocks=blocks,
        f_bfree=free,
        f_bavail=available,
        f_files=files,
        f_ffree=free_files,
        f_favail=free_files,
    )


def test_usage_is_the_higher_of_bytes_and_inodes(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(os, "statvfs", lambda path: volume(100, 70, 60))
    # As in df, blocks reserved for root are neither used nor free.
    assert storage.stat_filesystem("/") == FileSystem(
        "/", 30 * 4096, 90 * 4096, pytest.approx(100 / 3)
    )
    monkeypatch.setattr(os, "statvfs", lambda path: volume(10, 9, 9, files=50, free_files=1))
    assert storage.stat_filesystem("/").percent == 98  # almost out of inodes
    (tmp_path / "hosts").touch()
    with pytest.raises(NotADirectoryError):
        storage.stat_filesystem(str(tmp_path / "hosts"))


class Disks:
    """Fake file systems that return a usage percentage or raise an error."""

    def __init__(
        self,
        monkeypatch: pytest.MonkeyPatch,
        put: WriteFiles,
        mounts: str,
        answers: Mapping[str, float | int | OSError],
    ) -> None:
        monkeypatch.setattr(storage, "stat_filesystem", self.ask)
        self.answers = answers
        self.storage = Storage(put({"proc/self/mountinfo": mounts, "proc/filesystems": KINDS}))

    def ask(self, path: str) -> FileSystem:
        answer = self.answers[path]
        if isinstance(answer, OSError):
            raise answer
        return FileSystem(path, 1, 2, answer)


def test_dead_disk_is_reported_and_others_are_measured(
    monkeypatch: pytest.MonkeyPatch, machine: WriteFiles
) -> None:
    dead = OSError(errno.EIO, "Input/output error")
    disks = Disks(monkeypatch, machine, SERVER, {"/": 20.0, "/var": dead, "/media/my disk": 98.0})
    assert disks.storage.read(0) == {
        "storage_rootfs": 20,
        "/var": "Input/output error",
        "storage_media_my_disk": 98,
        "storage": 98,
    }
    assert [each.path for each in disks.storage.filesystems] == ["/", "/media/my disk"]


def test_inaccessible_mount_is_measured_at_another_mount_point_or_reported(
    monkeypatch: pytest.MonkeyPatch, machine: WriteFiles
) -> None:
    closed = PermissionError(errno.EACCES, "Permission denied")
    disks = Disks(
        monkeypatch,
        machine,
        SERVER,
        {"/": 20.0, "/var": closed, "/srv/bound": 30.0, "/media/my disk": closed},
    )
    found = disks.storage.read(0)
    assert (found["storage"], found["storage_srv_bound"]) == (30, 30)
    assert "/var" not in found
    assert "/media/my disk is in a folder that the agent may not" in found["storage_media_my_disk"]
    assert disks.storage.broken == {"storage_media_my_disk": "/media/my disk"}


def test_inaccessible_dataset_is_covered_by_its_pool(monkeypatch, machine) -> None:
    mounts = "1 0 0:1 / / rw - zfs tank/a rw\n2 1 0:2 / /var/lib/docker/zfs/x rw - zfs tank/b rw\n"
    disks = Disks(
        monkeypatch, machine, mounts, {"/": 50, "/var/lib/docker/zfs/x": PermissionError()}
    )
    assert disks.storage.read(0) == {"storage_rootfs": 50, "storage": 50}


@pytest.mark.linux
def test_mount_point_with_invalid_utf8_is_measured(tmp_path: Path) -> None:
    folder = os.fsencode(tmp_path) + b"/caf\xe9"
    os.mkdir(folder)  # noqa: PTH102
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "proc/self/mountinfo").write_bytes(
        b"1 1 254:1 / " + folder + b" rw - ext4 /dev/vda rw\n"
    )
    (tmp_path / "proc/filesystems").write_text(KINDS)
    found = Storage(tmp_path)
    assert found.read(0)["storage"]
    assert found.filesystems[-1].path == f"{tmp_path}/caf\N{REPLACEMENT CHARACTER}"


def test_root_is_measured_without_a_mount_table(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(os, "statvfs", lambda path: volume(0, 0, 0))  # in memory, without a size
    root = Storage(tmp_path)
    assert root.read(0) == {"storage": storage.NO_FILESYSTEM}
    monkeypatch.setattr(os, "statvfs", lambda path: volume(10, 9, 9))
    assert root.read(0) == {"storage": 10, "storage_rootfs": 10}


def test_hanging_file_system_is_waited_for_only_once(
    monkeypatch: pytest.MonkeyPatch, machine: WriteFiles
) -> None:
    repaired, asked = Event(), []
    disks = Disks(monkeypatch, machine, HARDENED, {"/": 20.0, "/var": 30.0})

    def ask(path: str) -> FileSystem:
        asked.append(path)
        if path == "/":
            repaired.wait()
        return disks.ask(path)

    monkeypatch.setattr(storage, "stat_filesystem", ask)
    monkeypatch.setattr(disks.storage, "_worker", OneTimeoutWorker("/", 0.2))
    assert disks.storage.read(0) == {
        "/": "it does not answer within 0.2 s",
        "storage_var": 30,
        "storage": 30,
    }
    assert disks.storage.read(0) == {"/": "it does not answer", "storage_var": 30, "storage": 30}
    until(lambda: "/" in asked)  # its thread may start only after the timeout
    assert sorted(asked) == ["/", "/var", "/var"]
    repaired.set()
    until(lambda: "/" not in disks.storage.read(0))
    assert disks.storage.read(0) == {"storage_rootfs": 20, "storage_var": 30, "storage": 30}


def test_chroot_measures_the_file_system_that_contains_it(
    monkeypatch: pytest.MonkeyPatch, machine: WriteFiles
) -> None:
    disks = Disks(monkeypatch, machine, "22 28 0:21 / /proc rw - proc proc rw", {"/": 40.0})
    assert disks.storage.read(0)["storage"] == 40


@pytest.mark.parametrize("mounts", [DISKLESS, HARDENED])
def test_storage_is_missing_when_no_file_system_can_be_read(
    monkeypatch: pytest.MonkeyPatch, machine: WriteFiles, mounts: str
) -> None:
    dead = OSError(errno.EIO, "Input/output error")
    disks = Disks(monkeypatch, machine, mounts, {"/": dead, "/var": dead})
    assert disks.storage.read(0)["storage"] == storage.NO_FILESYSTEM


def test_file_systems_on_raw_flash_are_measured() -> None:
    mounts = parse_mounts("30 1 0:17 / /data rw - ubifs ubi0:data rw")
    assert group_mount_points(mounts, "nodev\tubifs\n") == [["/data"]]


def test_tmpfs_counts_only_if_fstab_names_it(machine, monkeypatch):
    mounts = (
        f"{HARDENED}35 28 0:51 / /run rw - tmpfs t rw\n36 28 0:52 / /my\\040ram rw - tmpfs t rw"
    )
    machine({"etc/fstab": "# tmpfs /run tmpfs rw\n\ntmpfs\t/my\\040ram/ tmpfs\r\n"})
    disks = Disks(monkeypatch, machine, mounts, {"/": 1, "/var": 2, "/run": 100, "/my ram": 99})
    assert disks.storage.read(0)["storage"] == 99


@pytest.mark.parametrize(
    ("root", "options", "is_broken"),
    [("ro", "errors=remount-ro", True), ("ro", "ro,noatime", False), ("rw", "defaults", False)],
)
def test_disk_that_turned_read_only_before_a_sandboxed_start_is_reported(
    machine, monkeypatch, root, options, is_broken
):
    machine({"etc/fstab": f"UUID=1 /srv btrfs {options} 0 0\n"})
    mounts = f"22 1 8:1 / / {root} - ext4 /dev/sda1 rw\n23 22 8:2 / /srv ro - btrfs /dev/sdb1 ro\n"
    readings = Disks(monkeypatch, machine, mounts, {"/": 30}).storage.read(0)
    assert ("read-only" in readings.get("storage_srv", "")) == is_broken
