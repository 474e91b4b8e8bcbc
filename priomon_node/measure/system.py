"""Measures the CPU, load, memory and swap of the machine, or of a container with resource limits.

In a container, 100% is what the container may use, not what its host has. Control groups (cgroups)
limit CPU by a time quota, a set of cores, or both. A limit can be set at any level between the
process and the root. The smallest limit applies, and usage is read from the group that sets it.
cgroup v2 has one tree; v1 has one tree per controller and different file names.

psutil knows nothing of cgroups. On Linux, memory comes from /proc/meminfo, because psutil counts
unused huge pages and the ZFS cache as used, which raises alerts on healthy machines. CPU times come
from /proc/stat, which stays open: psutil opens it for every sample, which makes an idle agent use
about 9% more CPU time.
"""

from __future__ import annotations

import math
import re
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
    find_virtualised_files,
    parse_key_values,
    parse_lines,
    portable,
    read_or_empty,
)

# Columns of /proc/stat. The guest times that follow are already included in these.
CPU_STATES = ("user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal")
TIME_COLUMNS = len(CPU_STATES)
IDLE_COLUMNS = slice(3, 5)
IDLE_STATES = CPU_STATES[IDLE_COLUMNS]
MAX_STALLED_NS = 5 * SECOND  # how long the last CPU value is reused if the counters do not advance
LOAD_INTERVAL_NS = 5 * SECOND  # kernels update the load average this often
KB = 1024
# The lines of /proc/meminfo that every sample needs. Parsing all of them would be slow.
MEMINFO_LINE = re.compile(
    r"\n(MemTotal|MemAvailable|SwapTotal|SwapFree|HugePages_Total|Hugepagesize|Hugetlb):[ \t]+(\d+)"
)


class CgroupUsage(NamedTuple):
    """The usage and limit of a cgroup: CPU seconds and cores, or bytes of memory."""

    used: float
    limit: float


class MemoryUsage(NamedTuple):
    """The used and total memory in bytes."""

    used: int
    size: int


class _CpuCounters(NamedTuple):
    """The CPU time spent in each state, and the time at which these counters last advanced."""

    advanced_at: int
    times: Mapping[str, float]


class Container:
    """The cgroup limits of this process. The object is false if nothing is limited.

    Limits can change at run time, so `cpu` and `memory` read them on every call. Call `refresh` to
    detect a limit that was added or removed. With `is_whole_lxc`, the object describes the
    topmost visible cgroup instead, which holds all processes of a system container.
    """

    def __init__(self, root: Path = ROOT, is_whole_lxc: bool = False) -> None:
        self._root = root
        groups = {} if is_whole_lxc else _read_own_cgroups(root)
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
        self.refresh()

    def refresh(self) -> None:
        """Recheck whether CPU and memory are limited. The limits and the host's size can change."""
        self._host_cores = count_cores(self._root)
        meminfo = parse_key_values(read_or_empty(self._root / "proc/meminfo"))
        self._host_bytes = KB * meminfo.get("MemTotal", 0) or math.inf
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
        raise OSError("cannot read this container's usage and limit from its cgroup")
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
    number = int((folder / "memory.limit_in_bytes").read_text())
    limit = number if number < 1 << 62 else math.inf  # v1 writes "no limit" as nearly 2 ** 63
    return _read_memory(folder, "memory.usage_in_bytes", "total_", limit)


def _read_memory(folder: Path, usage_file: str, stat_prefix: str, limit: float) -> CgroupUsage:
    """Return memory usage without caches. Shared memory counts, because it cannot be reclaimed."""
    stat = parse_key_values((folder / "memory.stat").read_text())
    cache = sum(stat.get(f"{stat_prefix}{name}_file", 0) for name in ("active", "inactive"))
    cache += stat.get("slab_reclaimable", 0)  # cached directory entries and inodes
    used = int((folder / usage_file).read_text()) - cache
    return CgroupUsage(min(max(used, 0), limit), limit)


class Cpu(Collector):
    """CPU usage since the last reading, in percent of all cores or of the container's limit."""

    measures = (CPU,)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/stat")
        self._previous: _CpuCounters | None = None
        self._percent = math.nan
        # lxcfs lists only a guest's cores, but may count the time that other guests spend on them.
        is_lxc = "/proc/stat" in find_virtualised_files(self._root)
        self._lxc = Container(self._root, is_whole_lxc=True) if is_lxc else None
        self._next_lxc_refresh = 0

    def read(self, now: int) -> Mapping[str, Value]:
        cores = 0.0
        if usage := self._read_cgroup(now):
            used, cores = usage
            times = {"cgroup": used}
        else:
            times = self._read_times()
        previous = self._previous
        if previous is None or previous.times.keys() != times.keys():
            self._previous = _CpuCounters(now, times)
            return {CPU.name: self._percent}

        # Ignore counters that decrease. Steal time can keep decreasing after a live migration.
        busy = total = 0.0
        for state, counter in times.items():
            spent = counter - previous.times[state]
            if spent > 0:
                total += spent
                if state not in IDLE_STATES:
                    busy += spent
        if cores:
            total = cores * (now - previous.advanced_at) / SECOND
        if total <= 0:
            self._previous = _CpuCounters(previous.advanced_at, times)
            if now - previous.advanced_at > MAX_STALLED_NS or not any(times.values()):
                return {CPU.name: "the kernel does not count CPU time"}
            return {CPU.name: self._percent}  # the counters advance only every few milliseconds
        self._previous = _CpuCounters(now, times)
        is_cgroup_replaced = cores and times["cgroup"] < previous.times["cgroup"]
        self._percent = math.nan if is_cgroup_replaced else min(100 * busy / total, 100.0)
        return {CPU.name: self._percent}

    def _read_cgroup(self, now: int) -> tuple[float, float] | None:
        """Return the CPU seconds and the cores of a container, or None if /proc/stat applies."""
        if self._limits is not None and self._limits.limits_cpu:
            return self._limits.cpu()
        if self._lxc is None:
            return None
        if now >= self._next_lxc_refresh:  # a running guest can gain or lose cores
            self._next_lxc_refresh = now + SLOW_INTERVAL_NS
            self._lxc.refresh()
        try:
            return self._lxc.cpu()
        except OSError:  # the guest sees no cgroup of its own
            return None

    def _read_times(self) -> dict[str, float]:
        """Return the time that all cores have spent in each state, in the system's own unit."""
        if not self._is_linux:
            return portable.cpu_times()
        columns = self._file.read().partition("\n")[0].split()[1 : TIME_COLUMNS + 1]
        return dict(zip(CPU_STATES, map(int, columns), strict=False))  # old kernels have fewer


class Load(Collector):
    """The one-minute load average per core. Skipped in containers, which see the host's load."""

    measures = (LOAD,)
    is_quick = True

    @classmethod
    def exists(cls, root: Path) -> bool:
        return portable.has_load_average()

    def prepare(self) -> None:
        self._load = math.nan
        self._next_read = 0

    def read(self, now: int) -> Mapping[str, Value]:
        if now >= self._next_read:
            # The cores are counted each time, because a virtual machine can gain or lose some.
            self._load = portable.load_average() / portable.count_cores()
            self._next_read = now + LOAD_INTERVAL_NS
        return {LOAD.name: self._load}


class Memory(Collector):
    """Memory and swap usage in percent, not counting caches that can be dropped."""

    measures = (MEMORY, SWAP)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/meminfo")
        self._arcstats = self._root / "proc/spl/kstat/zfs/arcstats"
        self._has_zfs = False
        self._next_zfs_check = 0  # the module may be loaded later
        # With lxcfs, the ZFS cache and the huge pages are still those of the host.
        self._is_lxc = "/proc/meminfo" in find_virtualised_files(self._root)
        self._portable_swap = math.nan
        self._next_swap_read = 0
        self.usage: MemoryUsage | None = None
        """The last reading in bytes, or None if it failed."""

    def read(self, now: int) -> Mapping[str, Value]:
        self.usage = None
        if self._limits is not None and self._limits.limits_memory:
            used, limit = self._limits.memory()
            self.usage = MemoryUsage(round(used), round(limit))
            return {MEMORY.name: 100 * used / limit}
        read = self._read_linux if self._is_linux else self._read_portable
        available, total, swap_percent = read(now)
        readings: dict[str, Value] = {SWAP.name: swap_percent}
        if total <= 0:
            readings[MEMORY.name] = "the kernel reports a size of 0"
        elif available is None:
            readings[MEMORY.name] = "the kernel does not report how much is free"
        else:
            self.usage = MemoryUsage(total - min(available, total), total)
            readings[MEMORY.name] = 100 * self.usage.used / total
        return readings

    def _read_portable(self, now: int) -> tuple[int | None, int, float]:
        """Return the available bytes, the total bytes, and the percentage of swap in use."""
        if now >= self._next_swap_read:  # this takes milliseconds on Windows
            self._next_swap_read = now + SLOW_INTERVAL_NS
            self._portable_swap = portable.swap_percent()
        return *portable.memory_bytes(), self._portable_swap

    def _read_linux(self, now: int) -> tuple[int | None, int, float]:
        """Return (available bytes, total bytes, swap percent), adjusted for huge pages and ZFS."""
        text = self._file.read()
        meminfo = {name: int(number) for name, number in MEMINFO_LINE.findall("\n" + text)}
        total = KB * meminfo.get("MemTotal", 0)
        available: int | None = KB * meminfo.get("MemAvailable", 0)
        if not available or available > total:
            available = _estimate_available_bytes(parse_key_values(text))
        if available is not None and not self._is_lxc:
            available += self._reclaimable_zfs_bytes(now)
            # Only programs that ask for huge pages can use them, so they are left out altogether.
            # Whether that pool is full or empty says nothing about running out of memory.
            total -= _huge_page_bytes(meminfo)
        return available, total, _swap_percent(meminfo)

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


def _estimate_available_bytes(meminfo: Mapping[str, int]) -> int | None:
    """Estimate the available memory where MemAvailable is missing, 0, or larger than the total."""
    if "MemFree" not in meminfo:
        return KB * meminfo["MemAvailable"] if "MemAvailable" in meminfo else None
    caches = sum(meminfo.get(name, 0) for name in ("Buffers", "Cached", "SReclaimable"))
    droppable = max(caches - meminfo.get("Shmem", 0), 0)  # shared memory is part of Cached
    return KB * (meminfo["MemFree"] + droppable)


def _huge_page_bytes(meminfo: Mapping[str, int]) -> int:
    """Return the memory that is set aside for huge pages."""
    default_size_pool = meminfo.get("HugePages_Total", 0) * meminfo.get("Hugepagesize", 0)
    pools = meminfo.get("Hugetlb", default_size_pool)  # of all page sizes, since Linux 4.16
    return KB * pools if pools < meminfo.get("MemTotal", 0) else 0


def _parse_arcstat(line: str) -> tuple[str, int]:
    name, _, number = line.split()
    return name, int(number)
