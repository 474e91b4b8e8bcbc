"""The simulator runs on systems that lack Linux's calls."""

import os
import sys
from contextlib import closing
from types import SimpleNamespace

import psutil
import pytest

from priomon_sim.runner import host, pools


def test_usable_cores_falls_back_to_the_cpu_count(monkeypatch):
    monkeypatch.delattr(os, "sched_getaffinity", raising=False)
    monkeypatch.setattr(os, "cpu_count", lambda: 7)
    assert host.usable_cores() == 7


@pytest.mark.skipif(sys.platform != "linux", reason="compares Linux's unit with that of macOS")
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
