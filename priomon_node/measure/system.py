"""Measures CPU, load, memory and swap, of the machine or of a container that has limits.

In a container, 100% is what the container may use, not what its host has. Control groups (cgroups)
limit CPU by a time quota, a set of cores, or both. A limit can be set at any level between the
process and the root. The smallest limit applies, and usage is read from the group that sets it.
cgroup v2 has one tree; v1 has one tree per controller and different file names.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.metrics import CPU, LOAD, MEMORY, SWAP
from priomon_node.measure import (
    ROOT,
    SLOW_INTERVAL_NS,
    Collector,
    KernelFile,
    Value,
    count_cores,
    parse_key_values,
    parse_lines,
    read_or_empty,
)

# Columns of /proc/stat. The guest times after the first eight are already included in those.
TIME_COLUMNS = 8
IDLE_COLUMNS = slice(3, 5)  # idle and iowait
KB = 1024


class CgroupUsage(NamedTuple):
    """The usage and limit of a cgroup: CPU seconds and cores, or bytes of memory."""

    used: float
    limit: float


class MemoryUsage(NamedTuple):
    """The used and total memory in bytes."""

    used: int
    size: int


class Container:
    """The cgroup limits of this process. The object is false if nothing is limited.

    Limits can change at run time, so each call reads them again.
    """

    def __init__(self, root: Path = ROOT) -> None:
        self._host_cores = count_cores(root)
        meminfo = parse_key_values(read_or_empty(root / "proc/meminfo"))
        self._host_bytes = KB * meminfo.get("MemTotal", 0) or math.inf
        groups = _read_own_cgroups(root)
        tree = root / "sys/fs/cgroup"
        self._read_cpu: Callable[[Path], CgroupUsage]
        if (tree / "cgroup.controllers").exists():
            self._cpu_folders = self._memory_folders = _cgroup_folders(tree, groups.get("", "/"))
            self._read_cpu = _read_cpu_v2
            self._read_memory = _read_memory_v2
        else:
            self._cpu_folders = _cgroup_folders(tree / "cpu", groups.get("cpu", "/"))
            self._memory_folders = _cgroup_folders(tree / "memory", groups.get("memory", "/"))
            self._read_cpu = partial(_read_cpu_v1, tree)
            self._read_memory = _read_memory_v1
        self.limits_cpu = False
        self.limits_memory = False
        with suppress(OSError):
            self.limits_cpu = self.cpu().limit < self._host_cores
        with suppress(OSError):
            self.limits_memory = self.memory().limit < self._host_bytes

    def __bool__(self) -> bool:
        return self.limits_cpu or self.limits_memory

    def cpu(self) -> CgroupUsage:
        """Return the CPU seconds used and the cores allowed. Raises `OSError` if unavailable."""
        return _tightest_limit(self._read_cpu, self._cpu_folders, self._host_cores)

    def memory(self) -> CgroupUsage:
        """Return the bytes used (without page cache) and the bytes allowed. Raises `OSError`."""
        return _tightest_limit(self._read_memory, self._memory_folders, self._host_bytes)


def _read_own_cgroups(root: Path) -> dict[str, str]:
    """Return this process's cgroup path for each controller. In v2 the controller is ""."""
    groups = {}
    for line in read_or_empty(root / "proc/self/cgroup").splitlines():
        if line.count(":") > 1:
            _, controllers, group = line.split(":", 2)
            groups.update(dict.fromkeys(controllers.split(","), group))
    return groups


def _cgroup_folders(tree: Path, group: str) -> Sequence[Path]:
    """Return the directories of a cgroup and its parents.

    Some may not exist, because inside a container the path may be that of the host.
    """
    own = tree / group.lstrip("/")
    folders = (own, *own.parents)
    return [folder for folder in folders if folder.is_relative_to(tree) and folder.is_dir()]


def _tightest_limit(
    read: Callable[[Path], CgroupUsage], folders: Sequence[Path], host_limit: float
) -> CgroupUsage:
    """Return the usage of the cgroup that has the smallest limit. Raises `OSError`."""
    usages = []
    for folder in folders:
        # The root cgroup has no such files, and a cgroup may disappear.
        with suppress(OSError, ValueError, LookupError, ArithmeticError):
            usages.append(read(folder))
    if not usages:
        raise OSError("the control group of this container no longer reports it")
    tightest = min(usages, key=lambda usage: usage.limit)
    return CgroupUsage(tightest.used, min(tightest.limit, host_limit))


def _read_cpu_v2(folder: Path) -> CgroupUsage:
    quota, period = (folder / "cpu.max").read_text().split()
    cores = math.inf if quota == "max" else int(quota) / int(period)
    used_seconds = parse_key_values((folder / "cpu.stat").read_text())["usage_usec"] / 1e6
    return CgroupUsage(used_seconds, min(cores, _count_pinned_cores(folder)))


def _read_cpu_v1(tree: Path, folder: Path) -> CgroupUsage:
    quota = int((folder / "cpu.cfs_quota_us").read_text())
    cores = quota / int((folder / "cpu.cfs_period_us").read_text()) if quota > 0 else math.inf
    group = folder.relative_to(tree / "cpu")  # the other controllers use the same path
    used_seconds = int((tree / "cpuacct" / group / "cpuacct.usage").read_text()) / SECOND
    return CgroupUsage(used_seconds, min(cores, _count_pinned_cores(tree / "cpuset" / group)))


def _count_pinned_cores(folder: Path) -> float:
    """Return the number of cores in a cgroup's cpuset, such as "0-3,8", or infinity without one."""
    cpus = read_or_empty(folder / "cpuset.cpus.effective") or read_or_empty(folder / "cpuset.cpus")
    count = 0
    for core_range in filter(None, cpus.split(",")):
        first, _, last = core_range.partition("-")
        count += int(last or first) - int(first) + 1
    return count or math.inf


def _read_memory_v2(folder: Path) -> CgroupUsage:
    text = (folder / "memory.max").read_text().strip()
    limit = math.inf if text == "max" else int(text)
    return _read_memory(folder, "memory.current", "", limit)


def _read_memory_v1(folder: Path) -> CgroupUsage:
    # v1 writes "no limit" as a number that is larger than any machine's memory.
    limit = int((folder / "memory.limit_in_bytes").read_text())
    return _read_memory(folder, "memory.usage_in_bytes", "total_", limit)


def _read_memory(folder: Path, usage_file: str, stat_prefix: str, limit: float) -> CgroupUsage:
    """Return memory usage without the page cache. Shared memory cannot be dropped, so it counts."""
    stat = parse_key_values((folder / "memory.stat").read_text())
    cache = sum(stat.get(f"{stat_prefix}{name}_file", 0) for name in ("active", "inactive"))
    used = int((folder / usage_file).read_text()) - cache
    return CgroupUsage(min(max(used, 0), limit), limit)


class Cpu(Collector):
    """CPU usage since the last reading, in percent of all cores or of the container's limit."""

    measures = (CPU,)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/stat")
        self._container = self._limits if self._limits and self._limits.limits_cpu else None
        self._previous_time: int | None = None
        self._previous_counters = 0.0, 0.0  # busy and total CPU time
        self._percent = math.nan

    def read(self, now: int) -> Mapping[str, Value]:
        previous_time = self._previous_time
        previous_busy, previous_total = self._previous_counters
        if self._container is not None:
            busy, cores = self._container.cpu()
            elapsed = 0.0 if previous_time is None else (now - previous_time) / SECOND
            total = previous_total + elapsed * cores
        else:
            first_line = self._file.read().partition("\n")[0]
            times = [int(column) for column in first_line.split()[1 : TIME_COLUMNS + 1]]
            total = sum(times)
            busy = total - sum(times[IDLE_COLUMNS])
        self._previous_time = now
        self._previous_counters = busy, total
        if previous_time is not None:
            if total > previous_total:
                percent = 100 * (busy - previous_busy) / (total - previous_total)
                self._percent = min(max(percent, 0.0), 100.0)  # the idle counter may step back
            elif not total:
                return {CPU.name: "the kernel does not count CPU time"}
        return {CPU.name: self._percent}  # unchanged if the counters have not advanced


class Load(Collector):
    """The one-minute load average per core."""

    measures = (LOAD,)
    is_quick = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/loadavg")
        self._cores = count_cores(self._root)

    def read(self, now: int) -> Mapping[str, Value]:
        return {LOAD.name: float(self._file.read().split()[0]) / self._cores}


class Memory(Collector):
    """Memory and swap usage in percent, not counting caches that can be dropped."""

    measures = (MEMORY, SWAP)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/meminfo")
        self._container = self._limits if self._limits and self._limits.limits_memory else None
        self._arcstats = self._root / "proc/spl/kstat/zfs/arcstats"
        self._has_zfs = False
        # With lxcfs, /proc/meminfo describes the container, but the ZFS cache is still the host's.
        uses_lxcfs = " /proc/meminfo " in read_or_empty(self._root / "proc/self/mountinfo")
        self._next_zfs_check = math.inf if uses_lxcfs else 0  # the module may be loaded later
        self.usage: MemoryUsage | None = None
        """The last reading in bytes, or None if it failed."""

    def read(self, now: int) -> Mapping[str, Value]:
        self.usage = None
        if self._container is not None:
            used, limit = self._container.memory()
            self.usage = MemoryUsage(round(used), round(limit))
            return {MEMORY.name: 100 * used / limit}
        # The lines from "Dirty:" on are not needed, and parsing them is slow.
        meminfo = parse_key_values(self._file.read().partition("\nDirty:")[0])
        readings: dict[str, Value] = {SWAP.name: _swap_percent(meminfo)}
        total = KB * meminfo.get("MemTotal", 0)
        if not total:
            readings[MEMORY.name] = "the kernel reports a size of 0"
            return readings
        available = _available_bytes(meminfo) + self._reclaimable_zfs_bytes(now)
        self.usage = MemoryUsage(total - min(available, total), total)
        readings[MEMORY.name] = 100 * self.usage.used / total
        return readings

    def _reclaimable_zfs_bytes(self, now: int) -> int:
        """Return the part of the ZFS cache that the kernel counts as used but ZFS can release."""
        if now >= self._next_zfs_check:
            self._next_zfs_check = now + SLOW_INTERVAL_NS
            self._has_zfs = self._arcstats.exists()
        if not self._has_zfs:
            return 0
        stats = dict(parse_lines(read_or_empty(self._arcstats).splitlines(), _parse_arcstat))
        return max(stats.get("size", 0) - stats.get("c_min", 0), 0)


def _swap_percent(meminfo: Mapping[str, int]) -> float:
    total = meminfo.get("SwapTotal", 0)
    if not total:
        return math.nan
    return 100 * max(total - meminfo.get("SwapFree", 0), 0) / total


def _available_bytes(meminfo: Mapping[str, int]) -> int:
    if "MemAvailable" in meminfo:
        return KB * meminfo["MemAvailable"]
    # Kernels before 3.14 have no MemAvailable.
    return KB * sum(meminfo.get(name, 0) for name in ("MemFree", "Buffers", "Cached"))


def _parse_arcstat(line: str) -> tuple[str, int]:
    name, _, number = line.split()
    return name, int(number)
