"""Tests for the collectors of memory, swap and load."""

import math

import pytest

from priomon_core.metrics import LOAD, MEMORY, SWAP
from priomon_node.measure.system import LOAD_INTERVAL_NS, Load, Memory, MemoryUsage
from tests.support.fake_sysfs import WriteFiles


def meminfo(**sizes: int) -> dict[str, object]:
    return {"proc/meminfo": "\n".join(f"{name}:  {size} kB" for name, size in sizes.items())}


def test_load_is_reported_per_core(machine: WriteFiles) -> None:
    load = Load(
        machine(
            {
                "proc/loadavg": "6.00 4.64 3.82 3/245 12699",
                "proc/stat": "cpu 1\n" + "".join(f"cpu{i} 1\n" for i in range(4)),
            }
        )
    )
    assert load.read(0) == {"load": 1.5}
    assert load.metrics() == [LOAD]


def test_swap_is_not_measured_while_turned_off(machine: WriteFiles) -> None:
    memory = Memory(
        machine(meminfo(MemTotal=100, MemAvailable=40, SwapTotal=0, SwapFree=18446744073709346016))
    )
    assert memory.metrics() == [MEMORY]
    assert math.isnan(memory.read(0)["swap"])  # type: ignore[arg-type]
    machine(meminfo(MemTotal=100, MemAvailable=40, SwapTotal=8000, SwapFree=2000))
    assert memory.metrics() == [MEMORY, SWAP]
    assert memory.read(0) == {"memory": 60, "swap": 75}
    assert memory.usage == MemoryUsage(60 * 1024, 100 * 1024)


@pytest.mark.parametrize(
    ("sizes", "percent"),
    [
        ({"MemTotal": 100, "MemFree": 10, "Buffers": 5, "Cached": 25}, 60),  # before Linux 3.14
        ({"MemTotal": 100, "MemAvailable": 130}, 0),
        ({"MemTotal": 0, "MemAvailable": 0}, "the kernel reports a size of 0"),
        ({}, "the kernel reports a size of 0"),
    ],
)
def test_memory_is_read_from_old_and_unusual_kernels(
    machine: WriteFiles, sizes: dict[str, int], percent: float | str
) -> None:
    assert Memory(machine(meminfo(**sizes))).read(0)["memory"] == percent


def test_malformed_zfs_line_is_skipped(machine: WriteFiles) -> None:
    arcstats = (
        "13 1 0x01 147 39984 1 1\nname type data\nnote 7 two words\nsize 4 61440\nratio 4 n/a\n"
        "c_min 4 10240"
    )
    root = machine(
        meminfo(MemTotal=100, MemAvailable=10) | {"proc/spl/kstat/zfs/arcstats": arcstats}
    )
    assert Memory(root).read(0)["memory"] == 40


@pytest.mark.parametrize("free_pages", [720, 0])
@pytest.mark.parametrize("summary", [{"Hugetlb": 720 * 1024}, {}])  # since Linux 4.16
def test_huge_pages_are_left_out(machine: WriteFiles, free_pages: int, summary) -> None:
    sizes = meminfo(
        MemTotal=760 * 1024,
        MemAvailable=30 * 1024,
        Dirty=0,
        HugePages_Total=720,
        HugePages_Free=free_pages,
        Hugepagesize=1024,
        **summary,
    )
    assert Memory(machine(sizes)).read(0)["memory"] == 25


@pytest.mark.parametrize(
    ("available", "shared", "percent"),
    [(0, 0, 55), (999, 0, 55), (0, 30, 85)],  # shared memory is part of Cached, but stays
)
def test_impossible_available_memory_is_estimated(
    machine: WriteFiles, available: int, shared: int, percent: float
) -> None:
    sizes = meminfo(
        MemTotal=100,
        MemFree=10,
        MemAvailable=available,
        Buffers=5,
        Cached=30,
        Dirty=0,
        Shmem=shared,
    )
    assert Memory(machine(sizes)).read(0)["memory"] == percent


def test_memory_is_not_reported_as_full_if_the_kernel_gives_no_free_memory_value(
    machine: WriteFiles,
) -> None:
    reading = Memory(machine(meminfo(MemTotal=100))).read(0)["memory"]
    assert reading == "the kernel does not report how much is free"


def test_load_per_core_accounts_for_cores_added_at_run_time(machine: WriteFiles) -> None:
    load = Load(machine({"proc/loadavg": "2 2 2", "proc/stat": "cpu 1\ncpu0 1"}))
    assert load.read(0) == {"load": 2}
    machine({"proc/stat": "cpu 1\ncpu0 1\ncpu1 1"})
    assert load.read(LOAD_INTERVAL_NS) == {"load": 1}
