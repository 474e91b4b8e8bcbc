"""The cores and memory that this process may use, on Linux, macOS and Windows.

A batch job or a container gets only a part of its machine. Linux enforces that with a CPU affinity
and with cgroups, of which psutil knows nothing.

setup.py loads this file by its path, so it must not import anything from PrioMon.
"""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from math import ceil, inf
from pathlib import Path, PurePosixPath
lazy import resource

import psutil

HAS_FORK = hasattr(os, "fork")
OWN_CGROUPS = Path("/proc/self/cgroup")
CGROUP_ROOT = Path("/sys/fs/cgroup")
MAX_COMPILE_JOBS = 8  # the largest module limits a parallel build
COMPILE_JOB_BYTES = 400_000_000  # Cython and the C compiler


def usable_cores() -> int:
    """Return the number of cores that this process's affinity and CPU quota allow."""
    cores = os.cpu_count() or 1
    if hasattr(os, "sched_getaffinity"):  # only Linux has it
        cores = len(os.sched_getaffinity(0))
    return ceil(min([cores, *_read_cgroups("cpu", _read_quota)]))


def available_memory() -> int:
    """Return the bytes that this process can still allocate, including swap space."""
    swap = free_swap_bytes()
    limits = [
        psutil.virtual_memory().available + swap,
        *_read_cgroups("memory", lambda folder: _read_free_memory(folder, swap)),
    ]
    if sys.platform == "linux" and hasattr(psutil, "RLIMIT_AS"):  # ulimit -v
        process = psutil.Process()
        address_space, _ = process.rlimit(psutil.RLIMIT_AS)
        if address_space != psutil.RLIM_INFINITY:
            limits.append(address_space - process.memory_info().vms)
    return max(0, int(min(limits)))


def count_compile_jobs() -> int:
    """Return the number of modules to compile at the same time."""
    return max(1, min(usable_cores(), available_memory() // COMPILE_JOB_BYTES, MAX_COMPILE_JOBS))


def peak_memory_bytes() -> int:
    """Return the largest resident memory that this process has had."""
    if sys.platform == "win32":
        return int(psutil.Process().memory_info().peak_wset)

    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak * 1024


def free_swap_bytes() -> int:
    """Return the free swap space, or 0 if the system does not report it."""
    try:
        return int(psutil.swap_memory().free)
    except OSError, RuntimeError:  # Windows without performance counters
        return 0


def _read_cgroups(controller: str, read: Callable[[Path], float]) -> Iterator[float]:
    """Yield a limit for this process's cgroup and for each of its parents, since all apply."""
    try:
        lines = os.fsdecode(OWN_CGROUPS.read_bytes()).splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, name = line.split(":", 2)
        if not controllers:  # version 2 has one tree for all controllers
            tree = CGROUP_ROOT
        elif controller in controllers.split(","):
            tree = CGROUP_ROOT / controller
        else:
            continue
        own = PurePosixPath(name.lstrip("/"))
        for group in (own, *own.parents):
            # A cgroup may lack the controller, and a container sees only a part of the tree.
            with suppress(OSError, ValueError):
                yield read(tree / group)


def _read_quota(folder: Path) -> float:
    """Return a cgroup's CPU quota in cores."""
    if (folder / "cpu.max").exists():
        quota, period = (folder / "cpu.max").read_text().split()
    else:
        quota = (folder / "cpu.cfs_quota_us").read_text()
        period = (folder / "cpu.cfs_period_us").read_text()
    return _parse_limit(quota) / int(period)


def _read_free_memory(folder: Path, free_swap: int) -> float:
    """Return the bytes that a cgroup can still use, if it drops its page cache and swaps."""

    def read_unused(limit: str, usage: str) -> float:
        if not (folder / limit).exists():
            return inf
        return _parse_limit((folder / limit).read_text()) - int((folder / usage).read_text())

    if (folder / "memory.max").exists():
        swap = min(free_swap, read_unused("memory.swap.max", "memory.swap.current"))
        unused = read_unused("memory.max", "memory.current") + swap
        caches = ["active_file", "inactive_file", "slab_reclaimable"]
    else:
        unused = min(
            read_unused("memory.limit_in_bytes", "memory.usage_in_bytes") + free_swap,
            read_unused("memory.memsw.limit_in_bytes", "memory.memsw.usage_in_bytes"),
        )
        caches = ["total_active_file", "total_inactive_file"]
    rows = map(str.split, (folder / "memory.stat").read_text().splitlines())
    return unused + sum(int(size) for name, size in rows if name in caches)


def _parse_limit(text: str) -> float:
    return inf if text.strip() in ("max", "-1") else int(text)
