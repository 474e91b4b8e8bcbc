"""The simulator fits its allocation, and runs on systems that lack Linux's calls."""

import os
import sys
from contextlib import closing
from types import SimpleNamespace

import psutil
import pytest

from priomon_sim.host import resources as host
from priomon_sim.workers import pools

GB = 10**9


@pytest.fixture
def allocate(tmp_path, monkeypatch):
    """Return a function that writes the cgroups of a job with 16 of 64 cores, on a large host."""
    monkeypatch.setattr(host, "OWN_CGROUPS", tmp_path / "own")
    monkeypatch.setattr(host, "CGROUP_ROOT", tmp_path)
    monkeypatch.setattr(os, "cpu_count", lambda: 64)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(16), raising=False)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: SimpleNamespace(available=100 * GB))
    monkeypatch.setattr(psutil, "swap_memory", lambda: SimpleNamespace(free=10 * GB))

    def write(files):
        for name, content in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{content}\n")

    return write


V2 = {
    "own": "0::/job/step",
    "job/step/cpu.max": "max 100000",
    "job/memory.max": 4 * GB,
    "job/memory.current": 3 * GB,
    "job/memory.stat": f"anon {2 * GB}\ninactive_file {GB}",
    "job/memory.swap.max": 0,
    "job/memory.swap.current": 0,
}
# The container's own cgroup is mounted as the root, but keeps the name that the host gave it.
V1 = {
    "own": "5:pids:/\n4:memory:/docker/1f\n1:cpu,cpuacct:/docker/1f\n0::/",
    "cpu/cpu.cfs_quota_us": -1,
    "cpu/cpu.cfs_period_us": 100000,
    "memory/memory.limit_in_bytes": 4 * GB,
    "memory/memory.usage_in_bytes": 3 * GB,
    "memory/memory.stat": f"active_file 7\ntotal_active_file {GB}",
    "memory/memory.memsw.usage_in_bytes": 3 * GB,
}


@pytest.mark.parametrize(
    ("files", "cores", "gigabytes", "compile_jobs"),
    [
        ({}, 16, 110, 8),
        (V2, 16, 2, 5),
        (V2 | {"job/cpu.max": "250000 100000"}, 3, 2, 3),
        (V2 | {"job/cpu.max": "3200000 100000", "job/memory.max": "max"}, 16, 110, 8),
        (V2 | {"job/memory.swap.max": "max"}, 16, 12, 8),
        (V2 | {"job/memory.max": GB}, 16, 0, 1),
        (V1, 16, 12, 8),
        (V1 | {"cpu/cpu.cfs_quota_us": 20000}, 1, 12, 1),
        (V1 | {"memory/memory.memsw.limit_in_bytes": 5 * GB}, 16, 3, 7),
    ],
)
def test_tightest_limit_decides(allocate, files, cores, gigabytes, compile_jobs):
    allocate(files)
    assert host.usable_cores() == cores
    assert host.available_memory() == gigabytes * GB
    assert host.count_compile_jobs() == compile_jobs


def test_usable_cores_falls_back_to_the_cpu_count(allocate, monkeypatch):
    monkeypatch.delattr(os, "sched_getaffinity", raising=False)
    monkeypatch.setattr(os, "cpu_count", lambda: 7)
    assert host.usable_cores() == 7


@pytest.mark.linux(reason="compares Linux's unit with that of macOS")
def test_peak_memory_is_in_bytes_on_linux_and_macos(monkeypatch):
    resident = psutil.Process().memory_info().rss
    assert host.peak_memory_bytes() > resident / 2
    monkeypatch.setattr("resource.getrusage", lambda _: SimpleNamespace(ru_maxrss=1024))
    assert host.peak_memory_bytes() == 2**20
    monkeypatch.setattr(sys, "platform", "darwin")
    assert host.peak_memory_bytes() == 1024


def test_free_swap_is_zero_if_it_cannot_be_read(monkeypatch):
    def fail():
        raise RuntimeError("PdhAddEnglishCounterW failed")

    monkeypatch.setattr(psutil, "swap_memory", fail)
    assert host.free_swap_bytes() == 0


def test_workers_are_spawned_where_there_is_no_fork_server(monkeypatch):
    monkeypatch.setattr(pools, "get_all_start_methods", lambda: ["spawn"])
    with closing(pools.ProcessPool(abs, jobs=1)) as pool:
        assert pool.compute(-3) == 3
        assert type(pool.processes[0]).__name__ == "SpawnProcess"
