"""Checks ZFS pools.

The kernel's state files never block, so they are read first. `zpool status` also reports the errors
that an ONLINE pool can have, but with a suspended pool that command can hang and become unkillable.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from priomon_core.helpers.formatting import format_names
from priomon_monitor.health.inspection.host import Host, ReadError, list_directory, read_optional
from priomon_monitor.health.inspection.items import (
    Reading,
    Report,
    State,
    Verdict,
    lookup,
    make_item,
)
from priomon_node.platform.zfs import LIST_ARGUMENTS, parse_pool_space

KIND = "zfs"
RECHECK_SECONDS = 1.0


_FAILED_STATES = ("FAULTED", "UNAVAIL", "SUSPENDED", "REMOVED", "OFFLINE")
_HEALTHY_DEVICE_STATES = ("ONLINE", "AVAIL", "INUSE")  # the last two are for spares
_UNREPORTED = "UNKNOWN"
_USAGE_ERROR = 2
_UNUSABLE_DAMAGE = 1_000_000  # worse than any number of damaged devices

# A row of the device table: the name, the state and, except for spares, three error counters.
_DEVICE_ROW = re.compile(r"(\S*[^\s:]) ([A-Z]{5,})((?: \d\S*){0,3})(?: .*)?")
_COUNTERS = ("read_errors", "write_errors", "checksum_errors")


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
    """Parse the output of `zpool status`, whatever its indentation."""
    sections: list[list[str]] = [[]]
    for line in (" ".join(line.split()) for line in text.splitlines()):
        # If the line "pool:" is missing, the line "state:" starts the next pool.
        starts_pool = line.startswith("pool:") or (
            line.startswith("state:") and any(map(_parse_device_row, sections[-1]))
        )
        if starts_pool and sections[-1][-1:] != [line]:
            sections.append([])
        sections[-1].append(line)
    return [pool for pool in map(_parse_section, sections) if pool.name]


def _parse_section(lines: list[str]) -> Pool:
    def field(key: str) -> str:
        values = (line.removeprefix(key).strip() for line in lines if line.startswith(key))
        return next(values, "")

    devices = tuple(dict.fromkeys(filter(None, map(_parse_device_row, lines))))
    errors = field("errors:")
    has_data_errors = None
    if re.match(r"Permanent errors|\d+ data errors", errors):
        has_data_errors = True
    elif errors.startswith("No known data errors") and devices:
        has_data_errors = False
    return Pool(
        name=field("pool:") or (devices[0].name if devices else ""),
        state=field("state:") or _UNREPORTED,
        devices=devices,
        has_data_errors=has_data_errors,
        is_resilvering=any(re.search(r"resilver (\(\S+\) )?in progress", line) for line in lines),
    )


def _parse_device_row(line: str) -> Device | None:
    row = _DEVICE_ROW.fullmatch(line)
    if row is None or row[2] == "STATE":
        return None
    return Device(row[1], row[2], any(count != "0" for count in row[3].split()))


def parse_status_json(text: str) -> list[Pool]:
    """Parse the output of `zpool status -j --json-int`. Raises `ValueError` if it is not JSON."""
    pools = []
    for name, status in _children(json.loads(text), "pools").items():
        scan = [lookup(status, "scan_stats", key) for key in ("function", "state")]
        error_count = lookup(status, "error_count")
        pool = Pool(
            name=name,
            state=str(lookup(status, "state") or _UNREPORTED),
            devices=tuple(_walk_devices(status)),
            has_data_errors=None if error_count is None else _is_nonzero(error_count),
            is_resilvering=scan == ["RESILVER", "SCANNING"],
        )
        pools.append(pool)
    return pools


def _walk_devices(parent: object) -> Iterator[Device]:
    for group in ("vdevs", "dedup", "special", "logs", "l2cache", "spares"):
        for name, device in _children(parent, group).items():
            has_errors = any(_is_nonzero(lookup(device, counter)) for counter in _COUNTERS)
            yield Device(name, str(lookup(device, "state") or "ONLINE"), has_errors)
            yield from _walk_devices(device)


def _children(parent: object, key: str) -> dict[str, Any]:
    children = lookup(parent, key)
    return children if isinstance(children, dict) else {}


def _is_nonzero(counter: object) -> bool:
    return counter not in (None, 0, "0")


def judge_pool(pool: Pool, unread_cause: str = "zpool status does not report them") -> Verdict:
    """Return the health of a pool. `unread_cause` says why its errors are unknown, if they are."""
    is_limited = pool.has_data_errors is None
    unhealthy = [device for device in pool.devices if device.state not in _HEALTHY_DEVICE_STATES]
    with_errors = [device for device in pool.devices if device.has_errors]
    spares = [device.name for device in pool.devices if device.state == "INUSE"]
    damage = len({*unhealthy, *with_errors})
    signs = {
        "unusable": pool.state in _FAILED_STATES,
        "data": pool.has_data_errors,
        "degraded": unhealthy or spares or pool.state == "DEGRADED",
        "errors": with_errors,
    }
    causes = tuple(cause for cause, is_present in signs.items() if is_present)
    if pool.state in _FAILED_STATES:
        predicate = f"is not usable: its state is {pool.state}"
        return Verdict(State.FAILING, predicate, _UNUSABLE_DAMAGE, is_limited, causes=causes)
    if pool.has_data_errors:
        predicate = "has permanent data errors; `zpool status -v` lists the files"
        return Verdict(State.FAILING, predicate, damage, causes=causes)

    # A group of disks is DEGRADED because of a member, which says more.
    lost = [device for device in unhealthy if device.state != "DEGRADED"]
    problems = [f"{device.name} is {device.state}" for device in lost or unhealthy[-1:]]
    problems += [f"the spare {name} is in use" for name in spares]
    if pool.is_resilvering:
        problems.append("a resilver is in progress")
    if with_errors:
        names = format_names([device.name for device in with_errors])
        problems.append(f"there were I/O or checksum errors on {names}")

    if pool.state == "DEGRADED":
        details = f": {format_names(problems)}" if problems else ""
        return Verdict(State.WARNING, f"is degraded{details}", damage, is_limited, causes=causes)
    state = "is online" if pool.state == "ONLINE" else f"is in the state {pool.state}"
    if problems:
        predicate = f"{state}, but {format_names(problems)}"
        return Verdict(State.WARNING, predicate, damage, causes=causes or ("sync",))
    if pool.state != "ONLINE":
        return Verdict(State.UNKNOWN, state)
    if is_limited:
        predicate = f"is online, but its errors cannot be read: {unread_cause}"
        return Verdict(State.UNKNOWN, predicate, is_limited=True)
    return Verdict(State.OK, "is online, without errors")


def collect(host: Host, previous: Reading) -> Report:
    """Check all imported pools. The report also has each pool's used and free bytes, by name."""
    states = _read_confirmed_states(host)
    if not states:
        return Report([], {})
    space = {}
    try:
        pools = _read_status(host, states)
        verdicts = {name: _judge_worst(name, state, pools) for name, state in states.items()}
    except ReadError as error:
        verdicts = {name: judge_pool(Pool(name, states[name]), str(error)) for name in states}
    else:
        with suppress(ReadError):  # the agent then estimates the space from the mounted datasets
            space = parse_pool_space(host.run("zfs", *LIST_ARGUMENTS).checked())
    return Report([make_item(KIND, name, verdict) for name, verdict in verdicts.items()], space)


def _judge_worst(name: str, kernel_state: str, pools: Iterable[Pool]) -> Verdict:
    """Return the worst that the kernel's state file or `zpool status` says about a pool."""
    is_damaged = kernel_state in (*_FAILED_STATES, "DEGRADED")
    verdicts = []
    for pool in [pool for pool in pools if pool.name == name] or [Pool(name, kernel_state)]:
        if pool.state == _UNREPORTED or (is_damaged and pool.state not in _FAILED_STATES):
            pool = pool._replace(state=kernel_state)
        verdicts.append(judge_pool(pool))
    return max(verdicts, key=lambda verdict: verdict.state.rank)


def _read_states(host: Host) -> dict[str, str]:
    files = (entry / "state" for entry in list_directory(host.root / "proc/spl/kstat/zfs"))
    return {file.parent.name: read_optional(file) or _UNREPORTED for file in files if file.exists()}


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
    if output.status != _USAGE_ERROR:  # older versions have no JSON output
        with suppress(ValueError):  # unlike JSON, the text below is of use even if it is damaged
            return parse_status_json(output.stdout or output.checked())
    output = host.run("zpool", "status")
    return parse_status_text(output.stdout or output.checked())
