"""How full the file systems are that can fill up, each once, and that of the fullest one; and what
the disks read and write.

These are the writable ones on devices, and the root whatever it is. Left out are file systems in
memory, images such as squashfs, and network mounts, because a question about a server that is gone
would hang. A failing disk may hang too, so a thread asks, and the others are measured all the same.

One that the kernel made read-only after an error gets a metric of its own, which is not measured.
So people are told of it, and `storage` goes on with the others.
"""

from __future__ import annotations

import math
import os
import re
import stat
from collections.abc import Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from errno import ENOTDIR
from functools import partial
from pathlib import Path
from typing import NamedTuple

from priomon_core.identity import STORAGE_PREFIX
from priomon_core.metrics import DISK, STORAGE, Metric
from priomon_node.concurrency import TimedWorker
from priomon_node.measure import (
    AccessDenied,
    Collector,
    RateCounter,
    Value,
    parse_lines,
    read_or_empty,
)

# Prefixes of network file systems.
NETWORK_FILESYSTEMS = ("nfs", "cifs", "smb", "ceph", "lustre", "fuse.sshfs", "fuse.glusterfs")
# Prefixes of those that become read-only after an error.
REMOUNTED_FILESYSTEMS = ("ext", "btrfs", "f2fs", "vfat", "exfat")
# Folders in the path of one that has a metric: what is mounted deeper belongs to containers.
MAX_MOUNT_DEPTH = 3
# Never full, or not there tomorrow.
IGNORED_MOUNT_PREFIXES = ("/boot", "/efi", "/media", "/run", "/snap")
MIN_METRIC_DISK_BYTES = 10e9  # bytes
MAX_DISK_METRICS = 4


@dataclass(frozen=True, slots=True)
class FileSystem:
    """Bytes used and in total, without those reserved for root, and % in use of them, or of the
    inodes if those are scarcer.
    """

    path: str
    used: int
    size: int
    percent: float
    inodes_percent: float | None = field(default=None, compare=False)


def storage_metric_name(path: str) -> str:
    """The name of the metric of a file system, such as storage_home."""
    return STORAGE_PREFIX + "".join(
        each if f"_{each}".isidentifier() else "_" for each in path.strip("/")[:40] or "rootfs"
    )


def extra_storage_metrics(systems: Iterable[FileSystem]) -> list[str]:
    """The metrics of those beside the root that somebody may want to tell apart: the largest ones
    that stay.
    """
    staying = [
        each
        for each in systems
        if each.path != "/"
        and each.path.count("/") <= MAX_MOUNT_DEPTH
        and not each.path.startswith(IGNORED_MOUNT_PREFIXES)
    ]
    large = sorted(
        (each for each in staying if each.size >= MIN_METRIC_DISK_BYTES),
        key=lambda each: -each.size,
    )
    return sorted({storage_metric_name(each.path) for each in large[:MAX_DISK_METRICS]})


def stat_filesystem(path: str) -> FileSystem:
    """Ask the system about the file system at `path`. Raises `OSError`."""
    if not stat.S_ISDIR(Path(path).stat().st_mode):  # containers mount single files as well
        raise NotADirectoryError(ENOTDIR, os.strerror(ENOTDIR), path)
    told = os.statvfs(path)
    # As df: blocks reserved for root are nobody's.
    used, free = told.f_blocks - told.f_bfree, told.f_bavail
    inodes, free_inodes = told.f_files - told.f_ffree, told.f_favail
    percent = max(_percent(used, free), _percent(inodes, free_inodes))
    inodes_percent = _percent(inodes, free_inodes) if told.f_files else None
    return FileSystem(
        _shown(path), used * told.f_frsize, (used + free) * told.f_frsize, percent, inodes_percent
    )


class Storage(Collector):
    """The file systems, also after mounts changed."""

    measures = (STORAGE,)
    in_containers = True

    def prepare(self) -> None:
        self._worker = TimedWorker()
        self._mountinfo, self._found = "", [["/"]]
        self.broken: Mapping[str, str] = {}
        """Where those are mounted that have been read-only since an error, by the names of their
        metrics.
        """
        self._undeclared = set[str]()  # those of them that got no metric
        # The metrics of all folders at which something is mounted, whatever it is.
        self._there = set[str]()
        self.filesystems: Sequence[FileSystem] = ()
        """What was read last, in the order of the mounts."""
        self.excluded: Container[str] = ()
        """The metric names of the file systems to leave out, such as one that is full by design."""
        self.expected: Mapping[str, str] = {}
        """Where something should be mounted, by the names of the metrics: what is not there is
        missed.
        """

    def expect(self, names: Container[str]) -> None:
        """Expect what is mounted now, or was expected before, as far as it has one of these
        metrics.
        """
        known = {
            **self.expected,
            **{
                storage_metric_name(each.path): each.path
                for each in self.filesystems
                if each.path not in self.broken.values()
            },
        }
        self.expected = {name: path for name, path in known.items() if name in names}
        self._undeclared = {name for name in self.broken if name not in names}

    def read(self, now: int) -> Mapping[str, Value]:
        """See `Collector.read`.

        Beside the fullest file system it has each one, by the name of its metric.
        """
        systems: list[FileSystem] = []
        refused: dict[str, Value] = {}
        for place in self._places():
            if any(storage_metric_name(path) in self.excluded for path in place):
                continue
            reasons: dict[str, Value] = {}
            for path in place:  # one file system may be mounted at several folders
                try:
                    found = self._worker.call(path, partial(stat_filesystem, path))
                    systems += [found] if found.size else []
                    reasons = {}
                    break
                except (FileNotFoundError, NotADirectoryError):
                    # Unmounted just now, or a single file.
                    continue
                except PermissionError:
                    if path.count("/") <= MAX_MOUNT_DEPTH:
                        reasons[path] = AccessDenied("this user may not enter the folder above it")
                except OSError as error:  # its other mount points would answer the same
                    reasons[path] = error.strerror or str(error)
                    break
            refused |= reasons
        self.filesystems = systems
        fullest: Value = max((each.percent for each in systems), default=0.0)
        for name, path in self.broken.items():
            if name in self.excluded:
                continue
            refused[name] = (
                f"{_shown(path)} has been read-only since an error; see the kernel's log, "
                "and back up its data"
            )
            if name in self._undeclared or not systems:
                fullest = refused[name]
        # Some share a name.
        by_name = {
            storage_metric_name(each.path): each.percent
            for each in sorted(systems, key=lambda each: each.percent)
        }
        for name in self.expected.keys() - self._there:
            refused[name] = (
                f"nothing is mounted at {self.expected[name]}; if that is intended, add `disable: "
                f"{name}` to the settings"
            )
        return (
            by_name | {_shown(path): why for path, why in refused.items()} | {STORAGE.name: fullest}
        )

    def _places(self) -> Sequence[Sequence[str]]:
        # Bytes, because names of folders may be in any encoding.
        mountinfo = read_or_empty(self._root / "proc/self/mountinfo", "latin-1")
        if mountinfo != self._mountinfo:
            mounts = parse_mounts(mountinfo)
            self._mountinfo, self._found = (
                mountinfo,
                group_mount_points(mounts, read_or_empty(self._root / "proc/filesystems")),
            )
            first_places = {
                mount.device: mount.path for mount in reversed(mounts) if mount.is_broken
            }
            self.broken = {storage_metric_name(path): path for path in first_places.values()}
            self._there = {storage_metric_name(mount.path) for mount in mounts}
        return self._found


class Mount(NamedTuple):
    """A line of mountinfo, see proc(5).

    `options` are those of the file system; `is_writable` is about this mount of it.
    """

    path: str
    device: str
    kind: str
    options: Sequence[str]
    is_writable: bool

    @classmethod
    def parse(cls, line: str) -> Mount:
        """Parse a line whose characters are bytes.

        The kernel escapes blanks everywhere but in the last field.
        """
        mount, _, system = line.partition(" - ")
        device, _, escaped, own_options = mount.split(" ")[2:6]
        kind, _, options = system.split(" ", 2)
        path = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), escaped)
        return cls(
            os.fsdecode(path.encode("latin-1")),
            device,
            kind,
            options.split(","),
            own_options.startswith("rw"),
        )

    @property
    def is_broken(self) -> bool:
        """Whether the kernel made the file system read-only after an error. Since Linux 6.15 it
        says so with `emergency_ro`.

        A file system that is read-only on purpose has a read-only mount too.
        """
        return "emergency_ro" in self.options or (
            self.is_writable
            and "ro" in self.options
            and self.kind.startswith(REMOUNTED_FILESYSTEMS)
        )


def parse_mounts(mountinfo: str) -> list[Mount]:
    # `splitlines` would also split at bytes within some letters.
    return [*parse_lines(mountinfo.split("\n"), Mount.parse)]


def group_mount_points(mounts: Iterable[Mount], kinds: str) -> list[list[str]]:
    """The mount points of each file system that can fill up.

    `kinds` is the content of /proc/filesystems.
    """
    on_devices = {
        line.split()[-1]
        for line in kinds.splitlines()
        if line.strip() and not line.startswith("nodev")
    } | {"zfs"}
    # A later mount at the same place hides the earlier one.
    visible = {mount.path: mount for mount in mounts}.values()
    behind_servers = tuple(
        f"{mount.path}/" for mount in visible if mount.kind.startswith(NETWORK_FILESYSTEMS)
    )
    found: dict[str, list[str]] = {}
    # A service may see all mounts as read-only, so only the file system's options count.
    for path, device, kind, options, _ in visible:
        local = kind in on_devices or (path == "/" and not kind.startswith(NETWORK_FILESYSTEMS))
        if local and "ro" not in options and not path.startswith(behind_servers):
            found.setdefault(device, []).append(path)
    return [*found.values()]


def _shown(path: str) -> str:
    """A path as text for others: the system also finds a folder whose name is no UTF-8."""
    return os.fsencode(path).decode(errors="replace")


def _percent(used: int, free: int) -> float:
    return 100 * used / (used + free) if used + free > 0 else 0.0


SECTOR_BYTES = 512  # bytes, whatever the sectors of the disk are
MAX_BYTES_PER_SECOND = 100e9  # bytes a second, more than any disk has


class Disks(Collector):
    """Bytes per second of all disks, between two readings."""

    measures = (DISK,)

    def prepare(self) -> None:
        self._counters = RateCounter(MAX_BYTES_PER_SECOND)
        self._names: Set[str] = set()
        self._counting: Set[str] = set()

    def metrics(self) -> Sequence[Metric]:
        return self.measures if self._moved() else ()

    def read(self, now: int) -> Mapping[str, Value]:
        moved = self._moved()
        return {DISK.name: self._counters.rate(moved, now) if moved else math.nan}

    def _moved(self) -> dict[str, int]:
        """Bytes since boot, by disk. Partitions and what is made of disks would count twice.

        An NVMe disk such as nvme0n1 may have paths such as nvme0c1n1. These count then, because
        some kernels leave the disk at 0.
        """
        disks = dict(
            parse_lines(read_or_empty(self._root / "proc/diskstats").splitlines(), _octets)
        )
        if disks.keys() != self._names:
            block, self._names = self._root / "sys/block", disks.keys()
            real = {name for name in disks if (block / name / "device").exists()}
            self._counting = real - {
                path[1] + path[2]
                for name in real
                if (path := re.fullmatch(r"(nvme\d+)c\d+(n\d+)", name))
            }
        return {name: moved for name, moved in disks.items() if name in self._counting}


def _octets(line: str) -> tuple[str, int]:
    """A disk, as sysfs calls it, and the bytes that it read and wrote since boot."""
    words = line.split()
    return words[2].replace("/", "!"), SECTOR_BYTES * (int(words[5]) + int(words[9]))
