"""Tests for reading and describing the facts about a machine."""

import platform
import time

import psutil
import pytest

from priomon_core.shared.facts import Facts
from priomon_monitor.health.facts import parse_processor, read_system_facts
from priomon_node import measure
from priomon_node.cluster.machine_status import describe_facts

DAY = 86_400
LXCFS = "40 30 0:35 /proc/meminfo /proc/meminfo rw - fuse.lxcfs lxcfs rw\n"
# Process 1 started 9 days after the host booted.
INIT = f"1 (tini (v2) x) S {'0 ' * 18}{9 * DAY * 100} 0 0"


@pytest.fixture
def read(tmp_path):
    """Return a function that reads the facts of a Debian host that has been up for 10 days."""

    def read_facts(files=None, scope="auto", environment=None):
        defaults = {
            "etc/os-release": 'NAME=Debian\nPRETTY_NAME="Debian GNU/Linux 12 (bookworm)"\n',
            "proc/uptime": f"{10 * DAY}.37 1234.5\n",
            "proc/1/stat": INIT,
        }
        for path, text in (defaults | (files or {})).items():
            (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / path).write_text(text)
        return read_system_facts(tmp_path, environment or {}, scope)

    return read_facts


def days_up(facts):
    return round((time.time() - facts.boot_unix_seconds) / DAY)


@pytest.mark.parametrize(
    ("files", "scope", "container", "has_os", "days"),
    [
        ({}, "auto", None, True, 10),
        ({".dockerenv": ""}, "auto", "docker", True, 1),
        ({"run/.containerenv": ""}, "auto", "podman", True, 1),
        ({".dockerenv": ""}, "machine", None, False, 10),
        ({"run/systemd/container": "lxc\n"}, "machine", "lxc", True, 1),
        ({"proc/self/mountinfo": LXCFS}, "machine", "lxc", True, 10),
    ],
    ids=["host", "docker", "podman", "host from docker", "lxc", "lxc with lxcfs"],
)
@pytest.mark.linux
def test_containers_report_their_own_system_and_uptime(read, files, scope, container, has_os, days):
    facts = read(files, scope)
    assert facts.container == container
    assert facts.os == ("Debian GNU/Linux 12 (bookworm)" if has_os else None)
    assert days_up(facts) == days


@pytest.mark.linux
def test_container_that_cannot_see_its_first_process_has_no_uptime(read):
    facts = read({"proc/1/stat": ""}, environment={"KUBERNETES_SERVICE_HOST": "10.0.0.1"})
    assert (facts.container, facts.boot_unix_seconds) == ("kubernetes", None)


@pytest.mark.linux
def test_missing_files_give_unknown_facts(tmp_path):
    assert read_system_facts(tmp_path, {}, "auto") == Facts(
        kernel=f"Linux {platform.release()}", architecture=platform.machine()
    )


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, None),
        ({"run/reboot-required": ""}, True),
        ({"boot/vmlinuz-6.1.0": ""}, True),
        ({"boot/vmlinuz-6.1.0": "", "proc/self/mountinfo": "1 2 0:3 / /boot rw - autofs x"}, None),
    ],
    ids=["no evidence", "marker", "kernel installed since boot", "automount"],
)
@pytest.mark.linux
def test_pending_reboot_is_detected(read, files, expected):
    assert read(files).reboot_pending is expected


@pytest.mark.linux
def test_kernel_installed_before_boot_needs_no_reboot(read, monkeypatch):
    later = time.time() + 11 * DAY
    monkeypatch.setattr(time, "time", lambda: later)
    assert read({"boot/vmlinuz-6.1.0": ""}).reboot_pending is False


@pytest.mark.parametrize(
    ("cpuinfo", "expected"),
    [
        ("cpu family\t: 6\nmodel name\t: Intel(R)  N100\ncpu MHz\t: 800", "Intel(R) N100"),
        ("CPU implementer\t: 0x41\nCPU part\t: 0xd08\n" * 4, "ARM Cortex-A72"),
        (
            "CPU implementer: 0x41\nCPU part: 0xd05\nCPU part: 0xd0b",
            "ARM Cortex-A55 + Cortex-A76",
        ),
        ("model name: ARMv7 rev 4 (v7l)\nCPU implementer: 0x41\nCPU part: 0xd03", "ARM Cortex-A53"),
        ("CPU implementer: 0x61\nCPU part: 0x000", "Apple"),
        ("CPU implementer: 0x41\nCPU part: 0xfff", "ARM"),
        ("CPU implementer: none\nCPU part: 1", None),
        ("isa: rv64imafdc\nuarch: sifive,u74-mc", "sifive,u74-mc"),
        ("", None),
    ],
)
def test_processor_name_is_read_from_cpuinfo(cpuinfo, expected):
    assert parse_processor(cpuinfo) == expected


def test_other_systems_get_the_boot_time_from_psutil(tmp_path, monkeypatch):
    monkeypatch.setattr(measure, "IS_LINUX", False)
    monkeypatch.setattr(psutil, "boot_time", lambda: 1_700_000_000.4)
    facts = read_system_facts(tmp_path, {}, "auto")
    assert (facts.boot_unix_seconds, facts.reboot_pending) == (1_700_000_000, None)


def test_rows_describe_the_known_facts():
    facts = Facts("Alpine", "Linux 6.1", "aarch64", "lxc", None, 0.5, 2e9, 1000, True)
    rows = describe_facts(facts, is_live=True, unix_now=1000 + 3 * DAY)["rows"]
    assert {row["label"]: row["text"] for row in rows} == {
        "System": "Alpine, in a container (LXC)",
        "Kernel": "Linux 6.1, aarch64",
        "Processor": "0.5 cores",
        "Memory": "2 GB",
        "Uptime": "3 days",
        "Reboot": "pending",
    }
    assert describe_facts(Facts(), is_live=True, unix_now=0)["rows"] == []


@pytest.mark.parametrize(("is_live", "unix_now"), [(False, 2000), (True, 500)])
def test_dead_machine_or_wrong_clock_gives_no_uptime(is_live, unix_now):
    facts = Facts(boot_unix_seconds=1000)
    assert describe_facts(facts, is_live, unix_now)["uptime_seconds"] is None
