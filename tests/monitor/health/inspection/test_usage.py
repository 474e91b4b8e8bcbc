"""The busiest processes, containers and services."""

import mmap
import os
import shutil

import psutil
import pytest

from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.inspector import Inspector
from priomon_monitor.health.inspection.snapshot import Snapshot, read_snapshot, write_snapshot
from priomon_monitor.health.inspection.usage import (
    Usage,
    UsageMeter,
    read_counters,
    read_portable_processes,
)
from tests.monitor.health.inspection.test_containers import describe, serve_all

CONTAINER_ID = "ab" * 32
PAGE = mmap.PAGESIZE


@pytest.fixture
def meter(host):
    return UsageMeter(host, processors=4)


def write_process(host, pid, name, cpu_seconds=0, pages=(1, 0), started=0, flags=0):
    times = f"{int(cpu_seconds * 50)} {int(cpu_seconds * 50)} 900 900"
    fields = f"S 1 1 1 0 -1 {flags} 0 0 0 0 {times} 20 0 1 0 {int(started * 100)} 5 6 7"
    host.write(f"proc/{pid}/stat", f"{pid} ({name}) {fields}\n")
    host.write(f"proc/{pid}/statm", f"9999 {pages[0]} {pages[1]} 0 0 0 0\n")
    host.write(f"proc/{pid}/cmdline", f"{name}\0--password=secret\0")


def write_cgroup(host, group, cpu_seconds, memory_bytes, version=2):
    if version == 2:
        host.write(f"sys/fs/cgroup/{group}/cpu.stat", f"usage_usec {cpu_seconds * 10**6}\n")
        statistics = f"anon {memory_bytes}\nfile 999999\nanon_thp 77\nshmem 0\n"
        host.write(f"sys/fs/cgroup/{group}/memory.stat", statistics)
    else:
        host.write(f"sys/fs/cgroup/cpuacct/{group}/cpuacct.usage", str(cpu_seconds * 10**9))
        statistics = f"rss 1\ntotal_cache 999999\ntotal_rss {memory_bytes}\n"
        host.write(f"sys/fs/cgroup/memory/{group}/memory.stat", statistics)


def test_processes_with_one_name_are_added_up_and_shared_memory_counts_once(host, meter):
    for cpu_seconds, expected in [(100, None), (110, 50.0)]:
        write_process(host, 1, "post) gres", cpu_seconds, pages=(110, 100))
        write_process(host, 2, "post) gres", cpu_seconds, pages=(95, 90))
        assert meter.measure({}) == [Usage("process", "post) gres", expected, 115 * PAGE)]
        host.now += 10


def test_process_that_reuses_a_pid_counts_from_its_own_start(host, meter):
    write_process(host, 1, "make", cpu_seconds=2)
    meter.measure({})
    write_process(host, 1, "make", cpu_seconds=4, started=host.monotonic_time() + 1)
    host.now += 10
    assert meter.measure({})[0].cpu_percent == 10


def test_kernel_threads_are_grouped_and_exited_processes_are_skipped(host, meter):
    for cpu_seconds in (0, 1):
        host.now += 10
        write_process(host, 1, "kworker/0:1", cpu_seconds, flags=0x00200040)
        write_process(host, 2, "kworker/u8:2", cpu_seconds, flags=0x00200040)
        host.write("proc/3/stat", "")
        busiest = meter.measure({})
    assert busiest == [Usage("process", "kworker", 5.0, 0)]


def test_only_the_top_five_by_cpu_and_by_memory_are_listed(host, meter):
    for scale in (0, 1):
        host.now += 100
        for number in range(1, 13):
            write_process(host, number, f"p{number}", scale * number, pages=(100 - number, 0))
        names = [usage.name for usage in meter.measure({})]
    assert names == [f"p{number}" for number in (12, 11, 10, 9, 8, 1, 2, 3, 4, 5)]


@pytest.mark.parametrize(
    ("version", "group", "line"),
    [
        (2, f"machine.slice/libpod-{CONTAINER_ID}.scope", "0::/{}/container/init.scope"),
        (1, f"docker/{CONTAINER_ID}", "5:pids:/other\n4:memory:/{}\n0::/"),
    ],
)
def test_container_is_measured_through_its_cgroup(host, meter, version, group, line):
    write_process(host, 1, "init")
    host.write("proc/50/cgroup", line.format(group))
    for cpu_seconds in (5, 25):
        host.now += 10
        write_cgroup(host, group, cpu_seconds, 4000, version)
        busiest = meter.measure({"web": (CONTAINER_ID, 50), "gone": ("cd" * 32, 51)})
    assert busiest[1:] == [Usage("container", "web", 50.0, 4000)]


@pytest.mark.parametrize("version", [1, 2])
def test_services_are_listed_when_processes_are_hidden(host, meter, version):
    for cpu_seconds in (500, 4):  # the counters start again after a restart
        host.now += 10
        write_cgroup(host, "system.slice/db.service", cpu_seconds, 3000, version)
        write_cgroup(host, "system.slice/boot.mount", cpu_seconds, 9000, version)
        write_cgroup(host, f"system.slice/docker-{CONTAINER_ID}.scope", 0, 2000, version)
        busiest = meter.measure({})
    assert busiest == [
        Usage("container", CONTAINER_ID[:12], 0.0, 2000),
        Usage("service", "db.service", 10.0, 3000),
    ]
    shutil.rmtree(host.root / "sys")
    assert meter.measure({}) == []


@pytest.mark.parametrize("read", [lambda host: read_counters(host, {}), read_portable_processes])
def test_counters_of_this_process_agree_with_psutil(read):
    process = psutil.Process()
    before = sum(process.cpu_times()[:2])
    (own,) = (entry for entry in read(Host({})) if entry.key.startswith(f"{os.getpid()} "))
    assert before - 0.01 <= own.cpu_seconds <= sum(process.cpu_times()[:2]) + 0.01
    assert own.memory_bytes == pytest.approx(process.memory_info().rss, rel=0.2)
    assert process.name().startswith(own.name)


def test_cpu_of_a_service_without_cpu_accounting_is_unknown_instead_of_zero(host, meter):
    host.write("sys/fs/cgroup/memory/system.slice/db.service/memory.stat", "total_rss 3000")
    meter.measure({})
    host.now += 10
    assert meter.measure({}) == [Usage("service", "db.service", None, 3000)]


def test_agent_without_root_service_measures_all_its_containers(host):
    names = [f"c{number}" for number in range(8)]
    serve_all(host, *(describe(host, name, Pid=50 + pid) for pid, name in enumerate(names)))
    write_process(host, 1, "init")
    for pid, name in enumerate(names, start=50):
        host.write(f"proc/{pid}/cgroup", f"0::/docker/{name}")
        write_cgroup(host, f"docker/{name}", 1, pid)
    inspector = Inspector(host)
    inspector.inspect()
    host.now += 60
    snapshot = inspector.inspect()
    assert {each.cpu_percent for each in snapshot.container_usage} == {0}
    assert {each.name: each.memory_bytes for each in snapshot.container_usage} == dict(
        zip(names, range(50, 58), strict=True)
    )


def test_memory_without_a_cgroup_controller_is_absent_rather_than_zero(host, meter):
    host.write("sys/fs/cgroup/system.slice/web.service/cpu.stat", "usage_usec 5\n")
    usages = meter.measure_counters(read_counters(host, {}))
    write_snapshot(host.root, Snapshot(0, [], frozenset(), usages, {}))
    assert read_snapshot(host.root).busiest == [Usage("service", "web.service", None, None)]
