"""Tests for the collectors of memory, swap and load."""

import math

import pytest

from priomon_core.metrics import LOAD, MEMORY, SWAP
from priomon_node.measure.system import Load, Memory, MemoryUsage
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
    assert load.metrics() == [LOAD]
    assert load.read(0) == {"load": 1.5}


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
