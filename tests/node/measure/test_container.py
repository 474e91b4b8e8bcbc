"""Tests for cgroup limits, and for CPU and memory usage relative to them."""

import asyncio
import math
from pathlib import Path

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import LOAD
from priomon_node.measure import samples
from priomon_node.measure.samples import Machine
from priomon_node.measure.system import CgroupUsage, Container, Cpu, Memory, MemoryUsage
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import AgentSettings

GIB = 1 << 30


def put(folder: Path, **files: str) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / name.replace("__", ".")).write_text(text + "\n")


def group(
    folder: Path,
    cpu: str = "max 100000",
    usage: int = 0,
    memory: str = "max",
    current: int = 0,
    cache: int = 0,
) -> None:
    """Write the files of a v2 cgroup. `usage` is in microseconds."""
    put(folder, cpu__max=cpu, cpu__stat=f"usage_usec {usage}\nuser_usec 0", memory__max=memory)
    put(
        folder,
        memory__current=str(current),
        memory__stat=f"anon 1\ninactive_file {cache // 2}\nactive_file {cache - cache // 2}",
    )


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """Return the cgroup directory of a machine with four cores and 8 GiB."""
    put(tmp_path / "sys/fs/cgroup", cgroup__controllers="cpu memory")
    put(tmp_path / "proc/self", cgroup="an odd line\n0::/pod/agent")
    put(
        tmp_path / "proc",
        stat="cpu 1 0 0 1\ncpu0\ncpu1\ncpu2\ncpu3",
        meminfo=f"MemTotal: {8 * GIB // 1024} kB\nMemAvailable: 1024 kB",
    )
    return tmp_path / "sys/fs/cgroup"


def machine(root: Path) -> Path:
    return root.parents[2]


def of(root: Path) -> Container:
    return Container(machine(root))


def test_cgroup_v2_limits_and_usage_are_read(root: Path) -> None:
    group(root / "pod" / "agent", "150000 100000", 2_500_000, str(GIB), 700, 200)
    assert of(root).cpu() == CgroupUsage(2.5, 1.5)
    assert of(root).memory() == CgroupUsage(500, GIB)


def test_nested_cgroups_report_the_smallest_limit_and_the_usage_of_that_cgroup(root: Path) -> None:
    group(root / "pod", "100000 100000", 9_000_000, "max", 5000)
    group(root / "pod" / "agent", "200000 100000", 1_000_000, str(GIB), 700)
    assert of(root).cpu() == CgroupUsage(9.0, 1.0)
    assert of(root).memory() == CgroupUsage(700, GIB)


@pytest.mark.parametrize(
    ("quota", "cpus", "cores"),
    [("max 100000", "0-1,5", 3.0), ("150000 100000", "7", 1.0), ("50000 100000", "0-3", 0.5)],
)
def test_cpuset_counts_as_a_cpu_limit(root: Path, quota: str, cpus: str, cores: float) -> None:
    own = root / "pod" / "agent"
    group(root / "pod", usage=9_000_000)
    group(own, quota, usage=1_000_000)
    put(own, cpuset__cpus=cpus)
    put(root / "pod", cpuset__cpus="")  # not pinned
    assert of(root).cpu() == CgroupUsage(1.0, cores)


def test_root_cgroup_is_used_inside_a_container(root: Path) -> None:
    """/proc shows the host's cgroup path, but only the container's own cgroup is mounted."""
    group(root, "50000 100000", 1_000_000, "4096", 1024)
    assert of(root).cpu() == CgroupUsage(1.0, 0.5)
    assert of(root).memory() == CgroupUsage(1024, 4096)


def version_1(root: Path, quota: int, usage: int, limit: int, used: int, cache: int) -> None:
    (root / "cgroup.controllers").unlink()
    put(root / "cpu" / "agent", cpu__cfs_quota_us=str(quota), cpu__cfs_period_us="100000")
    put(root / "cpuacct" / "agent", cpuacct__usage=str(usage))
    put(
        root / "memory" / "agent",
        memory__limit_in_bytes=str(limit),
        memory__usage_in_bytes=str(used),
    )
    put(
        root / "memory" / "agent",
        memory__stat=(
            f"cache 9\ntotal_inactive_file {cache}\ntotal_active_file {cache}\nactive_file 7"
        ),
    )
    put(machine(root) / "proc/self", cgroup="4:memory:/agent\n3:cpu,cpuacct:/agent\n0::/")


def test_cgroup_v1_limits_and_usage_are_read(root: Path) -> None:
    version_1(root, 25_000, 3 * SECOND, GIB, 700, 200)
    assert of(root).cpu() == CgroupUsage(3.0, 0.25)
    assert of(root).memory() == CgroupUsage(300, GIB)


def test_cgroup_v1_cpuset_counts_as_a_cpu_limit(root: Path) -> None:
    version_1(root, -1, 3 * SECOND, GIB, 700, 200)
    put(root / "cpuset" / "agent", cpuset__cpus="2-3")
    assert of(root).cpu() == CgroupUsage(3.0, 2.0)


def test_cgroup_v1_without_limits_is_unlimited(root: Path) -> None:
    version_1(root, -1, 3 * SECOND, 9223372036854771712, 700, 200)
    assert of(root).cpu() == CgroupUsage(3.0, 4)
    assert of(root).memory() == CgroupUsage(300, 8 * GIB)
    assert not of(root)


@pytest.mark.linux(reason="other systems do not read their memory from /proc")
def test_memory_without_a_limit_is_not_measured_where_proc_is_hidden(root: Path) -> None:
    version_1(root, -1, 3 * SECOND, 9223372036854771712, 700, 200)
    (machine(root) / "proc/meminfo").unlink()
    hidden = Machine(root=machine(root))
    hidden.read(0, {"memory"})
    assert "proc/meminfo" in hidden.missing["memory"]


@pytest.mark.parametrize("text", ["", "max", "a b", "1 0"])
def test_unreadable_cgroup_file_means_no_limit(root: Path, text: str) -> None:
    put(root / "pod" / "agent", cpu__max=text, memory__max=text)
    assert not of(root)


def test_changed_limit_applies_to_the_next_reading(root: Path) -> None:
    own = root / "pod" / "agent"
    group(own, "100000 100000", 0)
    cpu = Cpu(machine(root), Container(machine(root)))
    cpu.read(SECOND)
    group(own, "200000 100000", 1_000_000)
    assert cpu.read(2 * SECOND) == {"cpu": pytest.approx(50)}
    group(own, "max 100000", 3_000_000)
    # Without a limit: of the machine's four cores.
    assert cpu.read(3 * SECOND) == {"cpu": pytest.approx(50)}
    (own / "cpu.stat").unlink()
    with pytest.raises(OSError, match="usage and limit from its cgroup"):
        cpu.read(4 * SECOND)


def test_only_limited_resources_are_measured_for_the_container(root: Path) -> None:
    own = root / "pod" / "agent"
    group(own, "400000 100000", 1, str(8 * GIB), 1)
    assert not Container(machine(root))
    group(own, "400000 100000", 1, str(4 * GIB), GIB)
    limits = Container(machine(root))
    assert (limits.limits_cpu, limits.limits_memory) == (False, True)
    memory = Memory(machine(root), limits)
    assert memory.read(0) == {"memory": 25}
    assert memory.usage == MemoryUsage(GIB, 4 * GIB)


@pytest.mark.parametrize(("current", "cache", "used"), [(5000, 0, 4096), (5, 9, 0)])
def test_memory_usage_never_exceeds_the_limit(
    root: Path, current: int, cache: int, used: int
) -> None:
    group(root / "pod" / "agent", memory="4096", current=current, cache=cache)
    assert of(root).memory() == CgroupUsage(used, 4096)


@pytest.mark.linux
def test_scope_setting_selects_container_or_host_metrics(root: Path) -> None:
    group(root / "pod" / "agent", memory="4096", current=2048)
    for scope, percent in (("auto", 50), ("machine", pytest.approx(100, abs=0.1))):
        measured = Machine(scope, root=machine(root))
        measured.read(SECOND, {"memory"})
        assert measured.values == {"memory": percent}


@pytest.mark.linux
def test_limit_that_is_set_or_lifted_at_run_time_is_noticed(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = root / "pod" / "agent"
    group(own, current=GIB)
    measured = Machine(root=machine(root))
    monkeypatch.setattr(samples, "this_machine", lambda *_: measured)
    sampler = samples.Sampler(samples.add_detected_metrics(AgentSettings()), Log("text", "error"))

    def rescan(limit: str) -> tuple[bool, float]:
        group(own, memory=limit, current=GIB)
        settings = asyncio.run(sampler.rescan())
        measured.read(SECOND, {"memory"})
        return LOAD in settings.declared, round(measured.values["memory"])

    assert rescan(str(4 * GIB)) == (False, 25)
    assert rescan("max") == (True, 100)


def test_cgroup_whose_counter_restarts_is_not_reported_as_idle(root: Path) -> None:
    own = root / "pod" / "agent"
    group(own, "100000 100000", 9_000_000)
    cpu = Cpu(machine(root), of(root))
    cpu.read(SECOND)
    group(own, "100000 100000", 100_000)
    assert math.isnan(cpu.read(2 * SECOND)["cpu"])
    group(own, "100000 100000", 600_000)
    assert cpu.read(3 * SECOND) == {"cpu": pytest.approx(50)}


def test_reclaimable_kernel_memory_is_not_counted(root: Path) -> None:
    own = root / "pod" / "agent"
    group(own, memory="4096", current=4000)
    put(own, memory__stat="inactive_file 1000\nslab_reclaimable 2000")
    assert of(root).memory() == CgroupUsage(1000, 4096)
