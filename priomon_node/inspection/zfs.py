"""Checks ZFS pools.

The kernel's state files never block, so they are read first. `zpool status` also reports the errors
that an ONLINE pool can have, but with a suspended pool that command can hang and become unkillable.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from priomon_core.formatting import format_names
from priomon_node.inspection.host import Host, ReadError, list_directory, read_text
from priomon_node.inspection.items import Reading, Report, State, Verdict, make_item

KIND = "zfs"
RECHECK_SECONDS = 1.0
LIST_ARGUMENTS = ("list", "-H", "-p", "-d", "0", "-o", "name,used,available")

_FAILED_STATES = ("FAULTED", "UNAVAIL", "SUSPENDED", "REMOVED", "OFFLINE")
_HEALTHY_DEVICE_STATES = ("ONLINE", "AVAIL", "INUSE")  # the last two are for spares
_USAGE_ERROR = 2
_UNUSABLE_DAMAGE = 1_000_000  # worse than any number of damaged devices

# A row of the device table: the name, the state and, except for spares, three error counters.
_DEVICE_ROW = re.compile(r"^\s+(\S+) +([A-Z]+)((?: +\d\S*){3})?(?: .*)?$", re.MULTILINE)


class Device(NamedTuple):
    """A disk, or a group of disks such as a mirror."""

    name: str
    state: str
    has_errors: bool


class Pool(NamedTuple):
    """A pool. `has_data_errors` is None if that is not known."""

    name: str
    state: str
    devices: tuple[Device, ...] = ()
    has_data_errors: bool | None = None
    is_resilvering: bool = False


def parse_status_text(text: str) -> list[Pool]:
    """Parse the output of `zpool status`."""
    pools = []
    for section in re.split(r"^ *pool: ", text, flags=re.MULTILINE)[1:]:
        header, _, body = section.partition("\nconfig:")
        table, _, errors = body.partition("\nerrors: ")
        state = re.search(r"^ *state: (\S+)", header, re.MULTILINE)
        devices = tuple(
            Device(name, device_state, any(count != "0" for count in counters.split()))
            for name, device_state, counters in _DEVICE_ROW.findall(table)
            if device_state != "STATE"
        )
        has_data_errors = None
        if errors.startswith("No known data errors"):
            has_data_errors = False
        elif re.match(r"Permanent errors|\d+ data errors", errors):
            has_data_errors = True
        pool = Pool(
            name=header.partition("\n")[0].strip(),
            state=state[1] if state else "UNKNOWN",
            devices=devices,
            has_data_errors=has_data_errors,
            is_resilvering=bool(re.search(r"resilver (\(\S+\) )?in progress", header)),
        )
        pools.append(pool)
    return pools


def parse_status_json(text: str) -> list[Pool]:
    """Parse the output of `zpool status -j --json-int`."""
    pools = []
    for name, status in json.loads(text)["pools"].items():
        scan = status.get("scan_stats", {})
        error_count = status.get("error_count")
        pool = Pool(
            name=name,
            state=status["state"],
            devices=tuple(_walk_devices(status)),
            has_data_errors=None if error_count is None else int(error_count) > 0,
            is_resilvering=(scan.get("function"), scan.get("state")) == ("RESILVER", "SCANNING"),
        )
        pools.append(pool)
    return pools


def _walk_devices(parent: Mapping[str, Any]) -> Iterator[Device]:
    for group in ("vdevs", "dedup", "special", "logs", "l2cache", "spares"):
        for name, device in parent.get(group, {}).items():
            counters = (device.get(f"{kind}_errors", 0) for kind in ("read", "write", "checksum"))
            yield Device(name, device.get("state", "ONLINE"), any(map(int, counters)))
            yield from _walk_devices(device)


def judge_pool(pool: Pool, unread_cause: str = "zpool status does not report them") -> Verdict:
    """Return the health of a pool. `unread_cause` says why its errors are unknown, if they are."""
    is_limited = pool.has_data_errors is None
    damage = sum(
        device.has_errors or device.state not in _HEALTHY_DEVICE_STATES for device in pool.devices
    )
    if pool.state in _FAILED_STATES:
        predicate = f"is not usable: its state is {pool.state}"
        return Verdict(State.FAILING, predicate, _UNUSABLE_DAMAGE, is_limited)
    if pool.has_data_errors:
        predicate = "has permanent data errors; `zpool status -v` lists the files"
        return Verdict(State.FAILING, predicate, damage)

    problems = [
        f"{device.name} is {device.state}"
        for device in pool.devices
        if device.state not in (*_HEALTHY_DEVICE_STATES, "DEGRADED")
    ]
    if pool.is_resilvering:
        problems.append("a resilver is in progress")
    with_errors = [device.name for device in pool.devices if device.has_errors]
    if with_errors:
        problems.append(f"there were I/O or checksum errors on {format_names(with_errors)}")

    if pool.state == "DEGRADED":
        details = f": {format_names(problems)}" if problems else ""
        return Verdict(State.WARNING, f"is degraded{details}", damage, is_limited)
    if pool.state != "ONLINE":
        return Verdict(State.UNKNOWN, f"is in the state {pool.state}")
    if problems:
        return Verdict(State.WARNING, f"is online, but {format_names(problems)}", damage)
    if is_limited:
        predicate = f"is online, but its errors cannot be read: {unread_cause}"
        return Verdict(State.UNKNOWN, predicate, is_limited=True)
    return Verdict(State.OK, "is online, without errors")


def parse_pool_space(text: str) -> dict[str, tuple[int, int]]:
    """Return the used and free bytes of each pool, from the output of `zfs list`."""
    rows = re.findall(r"^([^\t\n]+)\t(\d+)\t(\d+)$", text, re.MULTILINE)
    return {name: (int(used), int(free)) for name, used, free in rows}


def collect(host: Host, previous: Reading) -> Report:
    """Check all imported pools. The report also has each pool's used and free bytes, by name."""
    states = _read_confirmed_states(host)
    if not states:
        return Report([], {})
    space = {}
    try:
        pools = {pool.name: pool for pool in _read_status(host, states)}
        verdicts = {name: judge_pool(pools.get(name, Pool(name, states[name]))) for name in states}
    except ReadError as error:
        verdicts = {name: judge_pool(Pool(name, states[name]), str(error)) for name in states}
    else:
        with suppress(ReadError):  # the agent then estimates the space from the mounted datasets
            space = parse_pool_space(host.run("zfs", *LIST_ARGUMENTS).checked())
    return Report([make_item(KIND, name, verdict) for name, verdict in verdicts.items()], space)


def _read_states(host: Host) -> dict[str, str]:
    files = (entry / "state" for entry in list_directory(host.root / "proc/spl/kstat/zfs"))
    return {file.parent.name: read_text(file) for file in files if file.exists()}


def _read_confirmed_states(host: Host) -> dict[str, str]:
    """Return the pools' states. Unhealthy states are read twice, as they can be transient."""
    first = _read_states(host)
    if all(state == "ONLINE" for state in first.values()):
        return first
    host.sleep(RECHECK_SECONDS)
    return {
        name: state if state in ("ONLINE", first.get(name)) else "TRANSITIONING"
        for name, state in _read_states(host).items()
    }


def _read_status(host: Host, states: Mapping[str, str]) -> list[Pool]:
    host.require_access(host.root / "dev/zfs")
    if "SUSPENDED" in states.values():
        raise ReadError(
            "`zpool status` was skipped, because it can hang while any pool is suspended"
        )
    if host.is_running("zpool", "status"):
        raise ReadError("an earlier zpool status is still running")
    output = host.run("zpool", "status", "-j", "--json-int")
    if output.status == _USAGE_ERROR:  # older versions have no JSON output
        return parse_status_text(host.run("zpool", "status").checked())
    return parse_status_json(output.checked())
