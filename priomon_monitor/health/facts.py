"""Reads facts about this machine: operating system, kernel, processor, boot time, pending reboot.

A container shares its host's kernel, so most of /proc describes the host. The boot time of a
container is therefore the start of its first process. An agent that monitors the host from inside a
container sees only the operating system of its image, and reports none.
"""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path

from priomon_core.shared.facts import Facts
from priomon_monitor.clock import system_time
from priomon_node.measure import find_virtualised_files, is_linux, read_or_empty

CLOCK_TICKS_PER_SECOND = 100  # the unit of times in /proc
SYSCTL_TIMEOUT_SECONDS = 5.0
FIRST_WINDOWS_11_BUILD = 22_000

# The processors of 64-bit ARM machines have no name in /proc/cpuinfo, only these two numbers.
ARM_IMPLEMENTERS = {
    0x41: "ARM",
    0x42: "Broadcom",
    0x43: "Cavium",
    0x48: "HiSilicon",
    0x4E: "NVIDIA",
    0x51: "Qualcomm",
    0x61: "Apple",
    0xC0: "Ampere",
}
ARM_PARTS = {  # of the implementer ARM
    0xB76: "ARM1176",
    0xC07: "Cortex-A7",
    0xC09: "Cortex-A9",
    0xD03: "Cortex-A53",
    0xD04: "Cortex-A35",
    0xD05: "Cortex-A55",
    0xD07: "Cortex-A57",
    0xD08: "Cortex-A72",
    0xD09: "Cortex-A73",
    0xD0B: "Cortex-A76",
    0xD0C: "Neoverse-N1",
    0xD40: "Neoverse-V1",
    0xD41: "Cortex-A78",
    0xD49: "Neoverse-N2",
    0xD4F: "Neoverse-V2",
}
# The keys that name the processor on x86, MIPS, POWER and RISC-V.
PROCESSOR_KEYS = ("model name", "cpu model", "cpu", "uarch")

WINDOWS_REBOOT_KEYS = (
    r"SOFTWARE\Microsoft\Windows\CurrentVersion\Component Based Servicing\RebootPending",
    r"SOFTWARE\Microsoft\Windows\CurrentVersion\WindowsUpdate\Auto Update\RebootRequired",
)


def find_container(root: Path, environment: Mapping[str, str], scope: str) -> str | None:
    """Return the runtime of the container that the agent describes, or None for a whole machine.

    With the `scope` "machine", an agent in an application container describes the host. A system
    container such as LXC always counts as a machine of its own.
    """
    if not is_linux():
        return None
    if runtime := _find_application_container(root, environment):
        return None if scope == "machine" else runtime
    if runtime := read_or_empty(root / "run/systemd/container"):
        return runtime
    if find_virtualised_files(root) or os.access(root / "dev/.lxc", os.F_OK):
        return "lxc"
    return None


def _find_application_container(root: Path, environment: Mapping[str, str]) -> str | None:
    if "KUBERNETES_SERVICE_HOST" in environment:
        return "kubernetes"
    for marker, runtime in (("run/.containerenv", "podman"), (".dockerenv", "docker")):
        if os.access(root / marker, os.F_OK):
            return runtime
    return None


def read_system_facts(root: Path, environment: Mapping[str, str], scope: str) -> Facts:
    """Return all facts except cores and memory, which come from the metrics. This may block."""
    if not is_linux():
        return _read_portable_facts()
    container = find_container(root, environment, scope)
    booted = _read_boot_time(root, container)
    sees_own_files = container or not _find_application_container(root, environment)
    return Facts(
        os=_read_os_name(root) if sees_own_files else None,
        kernel=f"Linux {platform.release()}",
        architecture=platform.machine() or None,
        container=container,
        processor=_read_processor(root),
        boot_unix_seconds=booted,
        reboot_pending=_is_reboot_pending(root, booted) if sees_own_files else None,
    )


def _read_os_name(root: Path) -> str | None:
    for path in ("etc/os-release", "usr/lib/os-release"):
        lines = read_or_empty(root / path, "utf-8").splitlines()
        pairs = (line.strip().partition("=") for line in lines)
        values = {key: value.strip("\"'") for key, _, value in pairs}
        name = values.get("PRETTY_NAME") or f"{values.get('NAME', '')} {values.get('VERSION', '')}"
        if name.strip():
            return name.strip()
    return None


@cache  # on a machine with many cores, reading /proc/cpuinfo takes long
def _read_processor(root: Path) -> str | None:
    return parse_processor(read_or_empty(root / "proc/cpuinfo"))


def parse_processor(cpuinfo: str) -> str | None:
    """Return the name of the processor in the text of /proc/cpuinfo, or None."""
    values: dict[str, list[str]] = {}
    for line in cpuinfo.splitlines():
        key, _, value = line.partition(":")
        if value.strip():
            values.setdefault(key.strip(), []).append(" ".join(value.split()))

    with suppress(LookupError, ValueError):
        vendor = ARM_IMPLEMENTERS[int(values["CPU implementer"][0], 16)]
        parts = [ARM_PARTS.get(int(part, 16)) for part in values["CPU part"] if vendor == "ARM"]
        names = " + ".join(dict.fromkeys(filter(None, parts)))  # a chip can mix kinds of cores
        return f"{vendor} {names}".rstrip()
    for key in PROCESSOR_KEYS:
        if key in values:
            return values[key][0]
    return None


def _read_boot_time(root: Path, container: str | None) -> int | None:
    try:
        uptime = float(read_or_empty(root / "proc/uptime").split()[0])
        if container and not find_virtualised_files(root):  # lxcfs corrects /proc/uptime itself
            # See proc_pid_stat(5). The name is in parentheses, and may contain spaces.
            fields = read_or_empty(root / "proc/1/stat").rpartition(")")[2].split()
            uptime -= int(fields[19]) / CLOCK_TICKS_PER_SECOND
        return round(system_time() - uptime) if 0 <= uptime <= system_time() else None
    except (LookupError, ValueError):
        return None


def _is_reboot_pending(root: Path, booted: int | None) -> bool | None:
    """Return whether an update waits for a reboot, or None if there is no way to tell."""
    for marker in ("run/reboot-required", "run/reboot-needed"):  # Debian and Ubuntu; SUSE
        if os.access(root / marker, os.F_OK):
            return True
    with suppress(OSError):  # NixOS
        kernels = (root / f"run/{system}-system/kernel" for system in ("booted", "current"))
        return len({kernel.resolve(strict=True) for kernel in kernels}) > 1
    mounts = read_or_empty(root / "proc/self/mountinfo", "latin-1")
    if booted is None or re.search(r" /boot .* - autofs ", mounts):  # reading would mount it
        return None
    with suppress(OSError, ValueError):  # `max` raises ValueError if there is no kernel
        # Package managers preserve a file's modification time, but cannot preserve its ctime.
        return max(image.lstat().st_ctime for image in (root / "boot").glob("vmlinuz*")) > booted
    return None


def _read_portable_facts() -> Facts:
    import psutil

    facts = Facts(
        kernel=f"{platform.system()} {platform.release()}".strip() or None,
        architecture=platform.machine() or None,
    )
    with suppress(OSError, RuntimeError):
        facts = facts._replace(boot_unix_seconds=round(psutil.boot_time()))
    if sys.platform == "win32":
        return _add_windows_facts(facts)
    if sys.platform == "darwin":
        name = f"macOS {platform.mac_ver()[0]}".rstrip()
        return facts._replace(os=name, processor=_read_sysctl("machdep.cpu.brand_string"))
    return facts._replace(os=facts.kernel, processor=_read_sysctl("hw.model"))


@cache
def _read_sysctl(name: str) -> str | None:
    for program in ("/usr/sbin/sysctl", "/sbin/sysctl"):
        with suppress(OSError, subprocess.SubprocessError):
            output = subprocess.run(
                [program, "-n", name],
                capture_output=True,
                check=True,
                timeout=SYSCTL_TIMEOUT_SECONDS,
            ).stdout
            return output.decode(errors="replace").strip() or None
    return None


if sys.platform == "win32":
    import winreg

    def _add_windows_facts(facts: Facts) -> Facts:
        version = r"SOFTWARE\Microsoft\Windows NT\CurrentVersion"
        processor = r"HARDWARE\DESCRIPTION\System\CentralProcessor\0"
        name = _read_registry(version, "ProductName") or "Windows"
        if sys.getwindowsversion().build >= FIRST_WINDOWS_11_BUILD:
            name = name.replace("Windows 10", "Windows 11")  # the registry still has the old name
        return facts._replace(
            os=f"{name} {_read_registry(version, 'DisplayVersion') or ''}".rstrip(),
            kernel=f"Windows NT {platform.version()}",
            processor=_read_registry(processor, "ProcessorNameString"),
            reboot_pending=any(map(_has_registry_key, WINDOWS_REBOOT_KEYS)),
        )

    def _read_registry(key: str, name: str) -> str | None:
        with suppress(OSError), winreg.OpenKey(winreg.HKEY_LOCAL_MACHINE, key) as opened:
            return " ".join(str(winreg.QueryValueEx(opened, name)[0]).split()) or None
        return None

    def _has_registry_key(key: str) -> bool:
        with suppress(OSError), winreg.OpenKey(winreg.HKEY_LOCAL_MACHINE, key):
            return True
        return False
