"""Finds physical disks and reads their SMART data without waking them.

`smartctl -n standby` skips a sleeping disk, but USB bridges and runtime power management wake the
disk anyway, and frequent queries can keep it from spinning down. A spinning disk is therefore
queried when it has just done I/O. Otherwise its last known health is reported, with its age.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import NamedTuple

from priomon_core.helpers.formatting import format_duration
from priomon_monitor.health.inspection.host import (
    Host,
    Output,
    ReadError,
    list_directory,
    read_optional,
)
from priomon_monitor.health.inspection.items import (
    Reading,
    Report,
    State,
    Verdict,
    lookup,
    make_item,
    unreadable,
)
from priomon_monitor.health.inspection.presence import MISSING_SECONDS
from priomon_monitor.health.inspection.smart_data import (
    Baseline,
    SmartData,
    judge_disk,
    parse_counters,
    track_counters,
    track_error_log,
)

KIND = "disk"
RECENT_IO_SECONDS = 300.0
QUERY_INTERVAL_SECONDS = 600.0
IDLE_QUERY_INTERVAL_SECONDS = 24 * 3600.0
MIN_SHOWN_AGE_SECONDS = 2 * 3600.0

# smartctl's exit statuses. 3 and 5 are values that we pass to the option -n, not bit masks.
_USAGE_ERROR = 1
_ASLEEP = 3
_POWER_MODE_UNKNOWN = 5

_VIRTUAL_MODEL = re.compile(
    "QEMU|VBOX|VMware|Virtual|PersistentDisk|BlockVolume|Elastic Block Store", re.IGNORECASE
)


class Disk(NamedTuple):
    """A physical disk. `name` may change after a reboot, whereas the field `identity` does not."""

    name: str
    identity: str
    device_type: str  # for smartctl's option -d
    is_spinning: bool = False
    is_suspended: bool = False  # by the kernel's runtime power management
    is_removable: bool = False  # attached by USB or over a network


def find_disks(host: Host) -> list[Disk]:
    """Return the physical disks. This reads only sysfs, so it sends no commands to them."""
    disks = []
    for controller in list_directory(host.root / "sys/class/nvme"):
        model = read_optional(controller / "model")
        if not _VIRTUAL_MODEL.search(model):
            serial = read_optional(controller / "serial") or controller.name
            is_remote = read_optional(controller / "transport") not in ("", "pcie")
            disks.append(Disk(controller.name, f"{model} {serial}", "nvme", is_removable=is_remote))
    scsi = (each for each in list_directory(host.root / "sys/block") if each.name.startswith("sd"))
    disks += filter(None, map(_read_scsi_disk, scsi))

    # Some USB enclosures report the same ID for all their disks.
    identities = [disk.identity for disk in disks]
    return [
        disk._replace(identity=f"{disk.identity} {disk.name}")
        if identities.count(disk.identity) > 1
        else disk
        for disk in disks
    ]


def _read_scsi_disk(directory: Path) -> Disk | None:
    """Describe /sys/block/sdX. Return None for virtual disks, USB sticks and card readers."""
    vendor = read_optional(directory / "device/vendor")
    model = f"{vendor} {read_optional(directory / 'device/model')}"
    buses = {part.rstrip("0123456789") for part in directory.resolve().parts}
    is_usb = "usb" in buses
    if _VIRTUAL_MODEL.search(model) or (is_usb and read_optional(directory / "removable") == "1"):
        return None
    if is_usb:
        device_type = "auto"  # smartctl knows which protocol each bridge needs
    elif vendor == "ATA":
        device_type = "sat"
    else:
        device_type = "scsi"
    return Disk(
        name=directory.name,
        identity=read_optional(directory / "device/wwid") or f"{model} {directory.name}",
        device_type=device_type,
        is_spinning=read_optional(directory / "queue/rotational") != "0",
        is_suspended=read_optional(directory / "device/power/runtime_status") == "suspended",
        is_removable=is_usb or "session" in buses,  # an iSCSI session
    )


def parse_diskstats(text: str) -> dict[str, int]:
    """Return the number of sectors read and written, by device name."""
    rows = (line.split() for line in text.splitlines())
    complete = (row for row in rows if len(row) > 9 and (row[5] + row[9]).isdecimal())
    return {row[2]: int(row[5]) + int(row[9]) for row in complete}


def has_recent_io(saved: Reading, sectors: int, now: float) -> bool:
    """Return whether a disk is known to have done I/O within `RECENT_IO_SECONDS`."""
    if "sectors" not in saved:
        return False
    return bool(sectors > saved["sectors"] and 0 <= now - saved["seen_at"] <= RECENT_IO_SECONDS)


def may_query(disk: Disk, is_awake: bool, verdict_age: float | None) -> bool:
    """Return whether a disk can be queried without waking it or keeping it awake."""
    if disk.is_spinning and disk.is_suspended:
        return False
    if is_awake:
        return True
    # `-n standby` is reliable for directly attached ATA disks, so query an idle one once a day.
    is_due = verdict_age is None or verdict_age >= IDLE_QUERY_INTERVAL_SECONDS
    return disk.device_type == "sat" and is_due


def collect(host: Host, previous: Reading) -> Report:
    """Check all physical disks."""
    report = Report([], {})
    now = host.unix_time()
    disks = find_disks(host)
    sectors_by_name = parse_diskstats(read_optional(host.root / "proc/diskstats")) if disks else {}
    for disk in disks:
        saved = previous.get(disk.identity, {})
        sectors = sectors_by_name.get(disk.name, 0)
        is_awake = not disk.is_spinning or has_recent_io(saved, sectors, now)
        try:
            verdict, saved = _check_disk(host, disk, is_awake, saved, now)
        except Exception as error:  # its saved state may be corrupt
            verdict, saved = unreadable(error), {}
        item = make_item(KIND, disk.name, verdict)
        report.items.append(item._replace(identity=disk.identity, is_removable=disk.is_removable))
        report.reading[disk.identity] = saved | {"sectors": sectors, "seen_at": now}

    # A disk that drops off the bus and returns keeps its baselines.
    for identity, saved in previous.items():
        if now - saved["seen_at"] < MISSING_SECONDS:
            report.reading.setdefault(identity, saved)
    return report


def _check_disk(
    host: Host, disk: Disk, is_awake: bool, saved: Reading, now: float
) -> tuple[Verdict, Reading]:
    """Return a disk's health, and the updated state to save for the next run."""
    try:
        host.require_access(host.root / "dev" / disk.name)
    except ReadError as error:
        return unreadable(error), saved
    if host.find_program("smartctl") is None:
        return unreadable("smartctl is not installed; install smartmontools"), saved

    age = now - saved["judged_at"] if "judged_at" in saved else None
    was_just_queried = 0 <= now - saved.get("queried_at", 0) < QUERY_INTERVAL_SECONDS
    has_woken = is_awake and saved.get("was_asleep", False)
    is_due = has_woken or not was_just_queried or not host.reuse_results
    if is_due and may_query(disk, is_awake, age):
        saved = saved | _update_health(host, disk, is_awake, saved, now)
    return _last_verdict(saved, now), saved


def _update_health(host: Host, disk: Disk, is_awake: bool, saved: Reading, now: float) -> Reading:
    """Query a disk, and return the changes to its saved state."""
    attempt = {"queried_at": now, "was_asleep": False, "error": None}
    try:
        data = _query(host, disk, is_awake)
    except ReadError as error:
        return attempt | {"error": unreadable(error).predicate}
    if data is None:
        return attempt | {"was_asleep": not is_awake}

    baselines = {name: Baseline(*values) for name, values in saved.get("baselines", {}).items()}
    baselines = track_counters(baselines, parse_counters(data), now)
    baselines = track_error_log(baselines, data, now)
    verdict = judge_disk(data, baselines, now)
    if verdict.state is State.UNKNOWN:
        return attempt | {"error": verdict.predicate}
    return attempt | {"verdict": verdict, "judged_at": now, "baselines": baselines}


def _last_verdict(saved: Reading, now: float) -> Verdict:
    if saved.get("error"):
        return Verdict(State.UNKNOWN, saved["error"])
    if "verdict" not in saved:
        return Verdict(State.UNKNOWN, "may be asleep, and will be checked when it is in use")
    state, predicate, damage, *_, causes = Verdict(*saved["verdict"])
    age = now - saved["judged_at"]
    if age >= MIN_SHOWN_AGE_SECONDS:
        predicate += f" (checked {format_duration(age)} ago; now idle)"
    return Verdict(State(state), predicate, damage, causes=tuple(causes))


def _query(host: Host, disk: Disk, is_awake: bool) -> SmartData | None:
    """Return a disk's SMART data, or None if it is or may be asleep."""
    arguments = ["--json", "--all", "-d", disk.device_type, f"/dev/{disk.name}"]
    if not disk.is_spinning:
        output = host.run("smartctl", *arguments)
    else:
        output = host.run("smartctl", "-n", f"standby,{_ASLEEP},{_POWER_MODE_UNKNOWN}", *arguments)
        if output.status == _USAGE_ERROR:  # older versions accept only one status
            output = host.run("smartctl", "-n", f"standby,{_ASLEEP}", *arguments)
        elif output.status == _POWER_MODE_UNKNOWN and is_awake:
            output = host.run("smartctl", *arguments)
        if output.status in (_ASLEEP, _POWER_MODE_UNKNOWN):
            return None
    return _parse_output(output)


def _parse_output(output: Output) -> SmartData:
    """Parse smartctl's JSON. If that is damaged, the exit status may still show a failure."""
    status = {"exit_status": max(output.status, 0)}  # negative if a signal ended the program
    try:
        data = dict(json.loads(output.stdout))
    except (ValueError, TypeError):
        if output.status <= _USAGE_ERROR:
            raise ReadError("smartctl printed no JSON, which requires smartmontools 7.0") from None
        data = {}
    if lookup(data, "smartctl", "exit_status") is None:
        data["smartctl"] = status
    return data
