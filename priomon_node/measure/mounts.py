"""Reads Linux's mount table, and finds file systems that have errors or have turned read-only."""

from __future__ import annotations

import os
import re
from collections.abc import Container, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_node.measure import parse_lines, read_or_empty

# Prefixes of the types of file systems that the kernel remounts read-only after an error.
REMOUNTED_FILESYSTEMS = (
    *("ext", "btrfs", "bcachefs", "f2fs", "vfat", "exfat"),
    *("jfs", "nilfs2", "ocfs2", "reiserfs", "ubifs"),
)
ERROR_POLL_NS = 30 * SECOND

_ADVICE = "check the kernel log, and back up its data"


class Mount(NamedTuple):
    """One line of /proc/self/mountinfo; see proc(5).

    `options` are those of the file system, whereas `is_writable` describes only this mount.
    """

    path: str
    device: str
    kind: str
    options: Sequence[str]
    is_writable: bool
    zfs_pool: str = ""
    source: str = ""

    @classmethod
    def parse(cls, line: str) -> Mount:
        """Parse a line that was decoded as Latin-1."""
        mount_fields, _, filesystem_fields = line.partition(" - ")
        device, _, escaped_path, mount_options = mount_fields.split(" ")[2:6]
        # The kernel escapes spaces as octal in every field but the last.
        kind, source, options = filesystem_fields.split(" ", 2)
        path = _decode_path(escaped_path)
        pool = source.partition("/")[0] if kind == "zfs" else ""
        is_writable = mount_options.startswith("rw")
        return cls(path, device, kind, options.split(","), is_writable, pool, source)

    @property
    def is_broken(self) -> bool:
        """Whether the kernel made the file system read-only after an error."""
        if {"emergency_ro", "shutdown"}.intersection(self.options):  # ext4 since Linux 6.15
            return True
        # A file system that is read-only on purpose also has a read-only mount.
        is_mismatched = self.is_writable and "ro" in self.options
        return is_mismatched and self.kind.startswith(REMOUNTED_FILESYSTEMS)


def parse_mounts(mountinfo: str) -> list[Mount]:
    """Parse the content of /proc/self/mountinfo, skipping malformed lines."""
    # `splitlines` would also split at bytes such as 0x85 inside multi-byte characters.
    return list(parse_lines(mountinfo.split("\n"), Mount.parse))


def parse_fstab(fstab: str) -> dict[str, str]:
    """Return the type of each file system that is mounted writable at boot, by mount point."""
    rows = (line.split() for line in fstab.split("\n") if not line.lstrip().startswith("#"))
    return {
        _decode_path(row[1]).rstrip("/") or "/": row[2]
        for row in rows
        if row[2:] and {"ro", "noauto"}.isdisjoint("".join(row[3:4]).split(","))
    }


def _decode_path(escaped: str) -> str:
    path = re.sub(r"\\([0-3][0-7]{2})", lambda code: chr(int(code[1], 8)), escaped)
    return os.fsdecode(path.encode("latin-1"))


class FaultDetector:
    """Finds broken file systems. No single sign works everywhere, so it looks for three:

    - The mount is writable, but its file system is not (`Mount.is_broken`).
    - The file system has turned read-only, or is so although /etc/fstab says otherwise. In a
      sandbox, where all mounts are read-only, that is the only sign.
    - ext4 has counted errors. In Linux 6.12 to 6.14, it then refuses writes without any change in
      the mount table. The count lasts until the file system is repaired.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._mounts: Sequence[Mount] = ()
        self._turned_read_only: set[tuple[str, str]] = set()  # device and mount point
        self._faults: dict[str, str] = {}
        self._next_poll: int | None = None

    def set_mounts(self, mounts: Sequence[Mount], writable: Container[str] = ()) -> None:
        """Take note of a changed mount table. `writable` has the mount points that should be."""
        # Outside a sandbox, `mount -o remount,ro` also changes the mount, and so is not suspected.
        suspects = self._turned_read_only | {
            (mount.device, mount.path)
            for mount in self._mounts
            if "ro" not in mount.options and not mount.is_writable
        }
        if any(mount.path == "/" and not mount.is_writable for mount in mounts):
            suspects |= {(mount.device, mount.path) for mount in mounts if mount.path in writable}
        self._turned_read_only = suspects & {
            (mount.device, mount.path)
            for mount in mounts
            if "ro" in mount.options and mount.kind.startswith(REMOUNTED_FILESYSTEMS)
        }
        self._mounts = mounts
        self._next_poll = None

    def find_faults(self, now: int) -> Mapping[str, str]:
        """Return what is wrong with each broken file system, by its first mount point."""
        if self._next_poll is None or now >= self._next_poll:
            self._next_poll = now + ERROR_POLL_NS
            by_device: dict[str, tuple[str, str]] = {}
            for mount in self._mounts:
                if mount.device not in by_device and (fault := self._describe_fault(mount)):
                    by_device[mount.device] = mount.path, fault
            self._faults = dict(by_device.values())
        return self._faults

    def _describe_fault(self, mount: Mount) -> str | None:
        if mount.is_broken:
            return f"has been read-only since an error; {_ADVICE}"
        if (mount.device, mount.path) in self._turned_read_only:
            return f"has turned read-only; unless that is intended, {_ADVICE}"
        if mount.kind.startswith("ext") and "ro" not in mount.options and self._has_errors(mount):
            return f"has file system errors and may refuse writes; {_ADVICE}, then run fsck"
        return None

    def _has_errors(self, mount: Mount) -> bool:
        # sysfs uses the kernel's name for the device, such as dm-0 for /dev/mapper/data.
        link = self._root / "sys/dev/block" / mount.device
        name = (link.readlink() if link.is_symlink() else Path(mount.source)).name
        count = read_or_empty(self._root / "sys/fs/ext4" / name / "errors_count")
        return count.strip() not in ("", "0")
