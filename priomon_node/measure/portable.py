"""Reads the basic counters through psutil, on any operating system.

On Linux, only the load average is read through psutil. The other collectors read /proc and /sys
directly, and their modules say why.

Each function imports psutil itself, so that commands that measure nothing start faster.
"""

from __future__ import annotations

import math
import os
import re
import sys
from collections.abc import Mapping
from typing import NamedTuple

# CPU times that other CPU times already include, by platform.
INCLUDED_CPU_TIMES = {"linux": ("guest", "guest_nice"), "win32": ("interrupt", "dpc")}
WINDOWS_DRIVE = re.compile(r"[A-Za-z]:\\$")
APFS_CONTAINER = re.compile(r"/dev/disk\d+")
SKIPPED_DRIVE_TYPES = frozenset({"cdrom", "ramdisk", "remote", "removable"})  # on Windows


class Volume(NamedTuple):
    """A local, writable file system. `zfs_pool` is empty unless it is a ZFS dataset."""

    mount_points: list[str]
    zfs_pool: str = ""


def cpu_times() -> dict[str, float]:
    """Return the seconds that all cores have spent in each state, counting no time twice."""
    import psutil

    times: dict[str, float] = psutil.cpu_times()._asdict()
    for name in INCLUDED_CPU_TIMES.get(sys.platform, ()):
        times.pop(name, None)
    return times


def count_cores() -> int:
    """Return the number of logical processors."""
    import psutil

    return psutil.cpu_count() or 1


def has_load_average() -> bool:
    """Return whether the system has a load average.

    On Windows, psutil emulates one that starts at 0 and leaves out running tasks.
    """
    return hasattr(os, "getloadavg")


def load_average() -> float:
    """Return the one-minute load average."""
    import psutil

    return psutil.getloadavg()[0]


def memory_bytes() -> tuple[int, int]:
    """Return the available and the total memory."""
    import psutil

    memory = psutil.virtual_memory()
    return memory.available, memory.total


def swap_percent() -> float:
    """Return the percentage of swap in use, or NaN if there is no swap."""
    import psutil

    try:
        swap = psutil.swap_memory()
    except RuntimeError:  # the performance counters of Windows are turned off
        return math.nan
    size = swap.total
    if sys.platform == "darwin":
        # macOS adds swap files on demand, so those that exist are always nearly full.
        size += psutil.disk_usage("/").free
    return 100 * swap.used / size if size else math.nan


def interface_bytes() -> dict[str, tuple[int, int]]:
    """Return the bytes received and the bytes sent, by network interface."""
    import psutil

    # `RateCounter` handles counters that decrease. psutil would treat any decrease as a reset.
    counters = psutil.net_io_counters(pernic=True, nowrap=False)
    return {name: (nic.bytes_recv, nic.bytes_sent) for name, nic in counters.items()}


def disk_bytes() -> Mapping[str, int]:
    """Return the bytes that each disk has read and written."""
    import psutil

    counters = psutil.disk_io_counters(perdisk=True, nowrap=False)
    return {name: disk.read_bytes + disk.write_bytes for name, disk in counters.items()}


def filesystem_bytes(path: str) -> tuple[int, int]:
    """Return the used and the free space of the file system at `path`."""
    import psutil

    usage = psutil.disk_usage(path)
    return usage.used, usage.free


def find_volumes() -> list[Volume]:
    """Return the local, writable file systems, each with its shortest mount point first."""
    import psutil

    volumes: dict[str, Volume] = {}
    writable = set()
    partitions = sorted(psutil.disk_partitions(), key=lambda partition: len(partition.mountpoint))
    for partition in partitions:
        device = partition.device
        options = set(partition.opts.split(","))
        pool = device.partition("/")[0] if partition.fstype == "zfs" else ""
        is_local = pool or device.startswith("/dev/") or WINDOWS_DRIVE.match(device)
        if not is_local or not options.isdisjoint(SKIPPED_DRIVE_TYPES):
            continue
        if "rw" in options:
            writable.add(device)
        if partition.fstype == "apfs" and (container := APFS_CONTAINER.match(device)):
            # The volumes of an APFS container share its space. The system volume at / is read-only,
            # and Finder hides the writable ones beside it, as it hides firmware containers.
            device = container[0]
            if "rw" in options:
                writable.add(device)
            if "dontbrowse" in options:
                continue
        volumes.setdefault(device, Volume([], pool)).mount_points.append(partition.mountpoint)
    return [volume for device, volume in volumes.items() if device in writable]


def battery_percent() -> float:
    """Return the charge of the battery, or NaN if there is none."""
    import psutil

    battery = psutil.sensors_battery() if hasattr(psutil, "sensors_battery") else None
    return math.nan if battery is None else float(battery.percent)
