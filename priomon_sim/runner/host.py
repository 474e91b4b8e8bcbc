"""The host's cores and memory, on Linux, macOS and Windows."""

from __future__ import annotations

import os
import sys

import psutil


def usable_cores() -> int:
    """Return the number of cores that this process may run on."""
    if hasattr(os, "sched_getaffinity"):  # only Linux has it
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def peak_memory_bytes() -> int:
    """Return the largest resident memory that this process has had."""
    if sys.platform == "win32":
        return int(psutil.Process().memory_info().peak_wset)

    import resource

    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak * 1024


def free_swap_bytes() -> int:
    """Return the free swap space, or 0 if the system does not report it."""
    try:
        return int(psutil.swap_memory().free)
    except (OSError, RuntimeError):  # Windows without performance counters
        return 0
