"""Speeds up a large run on Linux by moving the process's memory into huge pages.

Each event belongs to another node than the last, so with small pages the processor spends much of
its time translating addresses. The requests affect the whole process, so only the command line
makes them. They change no result, and kernels before 6.1 refuse them.
"""

import ctypes
import platform
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

MIN_NODES = 500  # smaller runs gain nothing
MIB = 1 << 20
HUGE_PAGE_BYTES = 2 * MIB
MEMORY_MAP = Path("/proc/self/maps")

# See madvise(2) and mallopt(3).
MADV_COLLAPSE = 25
M_TRIM_THRESHOLD = -1
M_MMAP_THRESHOLD = -3

Progress = Callable[[int], None]


@contextmanager
def in_huge_pages(nodes: int, display: AbstractContextManager[Progress]) -> Iterator[Progress]:
    """Wrap a run's progress display, so that each step also merges the new pages."""
    with display as show:
        if nodes < MIN_NODES or platform.libc_ver()[0] != "glibc" or not MEMORY_MAP.exists():
            yield show
            return
        libc = ctypes.CDLL(None)
        # Each probe allocates large arrays. Keep their memory, instead of returning it each time.
        libc.mallopt(M_MMAP_THRESHOLD, 32 * MIB)
        libc.mallopt(M_TRIM_THRESHOLD, 256 * MIB)

        def step(now: int) -> None:
            for area in large_heaps(MEMORY_MAP.read_bytes()):
                libc.madvise(ctypes.c_void_p(area.start), ctypes.c_size_t(len(area)), MADV_COLLAPSE)
            show(now)

        yield step


def large_heaps(memory_map: bytes) -> Iterator[range]:
    """Yield the addresses of the writable areas without a file that could hold a huge page."""
    for line in memory_map.splitlines():
        fields = line.split()
        if fields[1] == b"rw-p" and fields[5:] in ([], [b"[heap]"]):
            first, _, end = fields[0].partition(b"-")
            area = range(int(first, 16), int(end, 16))
            if len(area) >= HUGE_PAGE_BYTES:
                yield area
