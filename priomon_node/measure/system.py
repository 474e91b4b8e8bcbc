"""Processors and memory: of the machine, or of a container that has limits.

In a container, 100 % is what the container may use, not what its host has. Control groups limit CPU
by a quota of time, a set of cores, or both. Limits can be set at any level between the process and
the root; the smallest counts; usage is that of its group. Version 2 is one tree, version 1 has a
tree for each controller and other file names.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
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

IDLE_COLUMNS = slice(3, 5)  # columns of /proc/stat in which nothing was done: idle and iowait
TIME_COLUMNS = 8  # the first columns; the time of guests, which follows, is also within them
KB = 1024


class CgroupUsage(NamedTuple):
    """Usage and limit of a group: seconds and cores of CPU, or bytes of memory."""

    used: float
    limit: float


class MemoryUsage(NamedTuple):
    """Bytes in use and in all."""

    used: int
    size: int


class Container:
    """What this process may use of the machine below `root`; false if that is all.

    Limits are read each time, because they can change.
    """

    def __init__(self, root: Path = ROOT) -> None:
        self._cores = count_cores(root)
        self._bytes = (
            KB * parse_key_values(read_or_empty(root / "proc/meminfo")).get("MemTotal", 0)
            or math.inf
        )
        lines = [
            line.split(":", 2)
            for line in read_or_empty(root / "proc/self/cgroup").splitlines()
            if line.count(":") > 1
        ]
        groups = {
            controller: group
            for _, controllers, group in lines
            for controller in controllers.split(",")
        }
        tree = root / "sys/fs/cgroup"
        self._read_cpu: Callable[[Path], CgroupUsage]
        if (tree / "cgroup.controllers").exists():
            self._cpu = self._memory = _folders(tree, groups.get("", "/"))
            self._read_cpu, self._read_memory = _cpu_v2, _memory_v2
        else:
            self._cpu, self._memory = (
                _folders(tree / name, groups.get(name, "/")) for name in ("cpu", "memory")
            )
            self._read_cpu, self._read_memory = partial(_cpu_v1, tree), _memory_v1
        self.limits_cpu = self.limits_memory = False
        with suppress(OSError):
            self.limits_cpu = self.cpu().limit < self._cores
        with suppress(OSError):
            self.limits_memory = self.memory().limit < self._bytes

    def __bool__(self) -> bool:
        return self.limits_cpu or self.limits_memory

    def cpu(self) -> CgroupUsage:
        """Seconds of CPU used, and cores allowed now.

        Raises `OSError` if the group does not tell.
        """
        return _smallest(self._read_cpu, self._cpu, self._cores)

    def memory(self) -> CgroupUsage:
        """Bytes used, without cache that can be dropped, and allowed now.

        Raises `OSError` if the group does not tell.
        """
        return _smallest(self._read_memory, self._memory, self._bytes)


def _folders(tree: Path, group: str) -> Sequence[Path]:
    """The folders of a group and its parents, if they exist: inside a container the path may be the
    host's.
    """
    own = tree / group.lstrip("/")
    return [
        folder for folder in (own, *own.parents) if folder.is_relative_to(tree) and folder.is_dir()
    ]


def _smallest(
    read: Callable[[Path], CgroupUsage], folders: Sequence[Path], most: float
) -> CgroupUsage:
    def told() -> Iterator[CgroupUsage]:
        for folder in folders:
            # The root has no such files, and a group may vanish.
            with suppress(OSError, ValueError, LookupError, ArithmeticError):
                yield read(folder)

    use = min(told(), key=lambda use: use.limit, default=None)
    if use is None:
        raise OSError("the control group of this container no longer reports it")
    return CgroupUsage(use.used, min(use.limit, most))


def _cpu_v2(folder: Path) -> CgroupUsage:
    quota, period = (folder / "cpu.max").read_text().split()
    share = math.inf if quota == "max" else int(quota) / int(period)
    return CgroupUsage(
        parse_key_values((folder / "cpu.stat").read_text())["usage_usec"] / 1e6,
        min(share, _pinned(folder)),
    )


def _cpu_v1(tree: Path, folder: Path) -> CgroupUsage:
    quota = int((folder / "cpu.cfs_quota_us").read_text())
    share = quota / int((folder / "cpu.cfs_period_us").read_text()) if quota > 0 else math.inf
    group = folder.relative_to(tree / "cpu")  # called alike in the trees of the other controllers
    return CgroupUsage(
        int((tree / "cpuacct" / group / "cpuacct.usage").read_text()) / SECOND,
        min(share, _pinned(tree / "cpuset" / group)),
    )


def _pinned(folder: Path) -> float:
    """How many cores a group is pinned to, as in "0-3,8"; infinity where it is not."""
    ranges = (
        read_or_empty(folder / "cpuset.cpus.effective") or read_or_empty(folder / "cpuset.cpus")
    ).split(",")
    ends = [
        (int(first), int(last or first))
        for first, _, last in (each.partition("-") for each in ranges if each)
    ]
    return sum(last - first + 1 for first, last in ends) or math.inf


def _memory_v2(folder: Path) -> CgroupUsage:
    limit = (folder / "memory.max").read_text().strip()
    return _memory(folder, "memory.current", "", math.inf if limit == "max" else int(limit))


def _memory_v1(folder: Path) -> CgroupUsage:
    # version 1 writes the largest multiple of a page for "no limit", which is more than any machine
    # has
    return _memory(
        folder,
        "memory.usage_in_bytes",
        "total_",
        int((folder / "memory.limit_in_bytes").read_text()),
    )


def _memory(folder: Path, current: str, prefix: str, limit: float) -> CgroupUsage:
    """Without the contents of files, which can be read again.

    Those in shared memory cannot, and are not among them.
    """
    stat = parse_key_values((folder / "memory.stat").read_text())
    cache = sum(stat.get(f"{prefix}{name}_file", 0) for name in ("active", "inactive"))
    return CgroupUsage(min(max(int((folder / current).read_text()) - cache, 0), limit), limit)


class Cpu(Collector):
    """How busy all processors were since the last reading, or in a container with a limit how much
    of that was used.
    """

    measures = (CPU,)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/stat")
        self._own = self._limits if self._limits and self._limits.limits_cpu else None
        self._then: int | None = None
        self._counted = 0.0, 0.0  # seconds that were busy, and all
        self._share = math.nan

    def read(self, now: int) -> Mapping[str, Value]:
        then, (busy_before, total_before) = self._then, self._counted
        if self._own is not None:
            busy, allowed = self._own.cpu()
            total = total_before + (0.0 if then is None else (now - then) / SECOND * allowed)
        else:
            times = [
                int(word)
                for word in self._file.read().partition("\n")[0].split()[1 : TIME_COLUMNS + 1]
            ]
            total = sum(times)
            busy = total - sum(times[IDLE_COLUMNS])
        self._then, self._counted = now, (busy, total)
        if then is not None and total > total_before:
            # the kernel's idle counter may step back a little
            self._share = min(max(100 * (busy - busy_before) / (total - total_before), 0.0), 100.0)
        elif then is not None and not total:
            return {CPU.name: "the kernel does not count CPU time"}
        return {CPU.name: self._share}  # the last one if the kernel has not counted since


class Load(Collector):
    """How many processes want to run, as an average of a minute and for each core."""

    measures = (LOAD,)
    is_quick = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/loadavg")
        self._cores = count_cores(self._root)

    def read(self, now: int) -> Mapping[str, Value]:
        return {LOAD.name: float(self._file.read().split()[0]) / self._cores}


class Memory(Collector):
    """How much memory and swap is in use, without caches that can be dropped."""

    measures = (MEMORY, SWAP)
    is_quick = True
    in_containers = True

    def prepare(self) -> None:
        self._file = KernelFile(self._root / "proc/meminfo")
        self._own = self._limits if self._limits and self._limits.limits_memory else None
        # What a container without a visible limit sees is made by lxcfs. The cache of ZFS is not:
        # that is its host's.
        is_made = " /proc/meminfo " in read_or_empty(self._root / "proc/self/mountinfo")
        self._arcstats, self._has_zfs = self._root / "proc/spl/kstat/zfs/arcstats", False
        self._due = math.inf if is_made else 0  # when to look for ZFS, which may come later (ns)
        self.usage: MemoryUsage | None = None
        """Of memory, None if that is not known."""

    def read(self, now: int) -> Mapping[str, Value]:
        self.usage = None
        if self._own is not None:
            use = self._own.memory()
            self.usage = MemoryUsage(round(use.used), round(use.limit))
            return {MEMORY.name: 100 * use.used / use.limit}
        # The rest says nothing of this, and takes long.
        told = parse_key_values(self._file.read().partition("\nDirty:")[0])
        size, swap = told.get("MemTotal", 0), told.get("SwapTotal", 0)
        found: dict[str, Value] = {
            SWAP.name: 100 * max(swap - told.get("SwapFree", 0), 0) / swap if swap else math.nan
        }
        if not size:
            return found | {MEMORY.name: "the kernel reports a size of 0"}
        if (available := told.get("MemAvailable")) is None:  # a kernel before 3.14
            available = sum(told.get(name, 0) for name in ("MemFree", "Buffers", "Cached"))
        available *= KB
        if now >= self._due:
            self._due, self._has_zfs = now + SLOW_INTERVAL_NS, self._arcstats.exists()
        # The kernel counts its cache as used, though ZFS gives that back on demand.
        if self._has_zfs:
            cached = dict(parse_lines(read_or_empty(self._arcstats).splitlines(), _arcstat))
            available += max(cached.get("size", 0) - cached.get("c_min", 0), 0)
        self.usage = MemoryUsage(KB * size - min(available, KB * size), KB * size)
        return found | {MEMORY.name: 100 * self.usage.used / self.usage.size}


def _arcstat(line: str) -> tuple[str, int]:
    name, _, number = line.split()
    return name, int(number)
