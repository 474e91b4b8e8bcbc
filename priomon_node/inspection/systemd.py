"""Checks for systemd units that have failed or keep restarting.

A service that restarts slowly enough never reaches its start limit and never becomes "failed", so
the restart counter is checked as well.

`systemctl show` costs both systemctl and systemd a few milliseconds for each unit. To avoid most of
that, the collector watches /run/systemd/units, where systemd keeps a link with a new invocation ID
for each start of a service.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path

from priomon_node.inspection.host import Host, ReadError
from priomon_node.inspection.items import Reading, Report, State, Verdict, make_item
from priomon_node.inspection.restarts import Restarts, judge_restarts, track_restarts

KIND = "unit"
# Some changes, such as a failed mount, do not show in /run/systemd/units.
MAX_LISTING_AGE_SECONDS = 300.0
PROPERTIES = (
    "Id,ActiveState,SubState,Result,ExecMainStatus,NRestarts,InactiveExitTimestampMonotonic"
)

# systemd restarts these after every logout.
LOGIN_PROMPTS = ("getty@", "serial-getty@", "container-getty@", "console-getty.")

# The name and two states in a row of `systemctl list-units`. Some versions mark failed units with a
# bullet even in plain output. The rest of a row is a description, which can contain line breaks.
_ROW = re.compile(r"^[*● ]? ?([\w:.@\\-]+\.[a-z]+) +\S+ +(\S+) +(\S+)", re.MULTILINE | re.ASCII)

_CAUSES = {
    "core-dump": "it dumped core",
    "oom-kill": "it was killed for lack of memory",
    "signal": "it was killed by a signal",
    "start-limit-hit": "it was restarted too often",
    "timeout": "it timed out",
    "watchdog": "its watchdog timed out",
}

Unit = Mapping[str, str]  # values by property name


def parse_listing(text: str) -> dict[str, str]:
    """Return the states of the services and of all failed units, from `systemctl list-units`."""
    return {
        name: f"{active_state} {sub_state}"
        for name, active_state, sub_state in _ROW.findall(text)
        if name.endswith(".service") or active_state == "failed"
    }


def parse_units(text: str) -> list[Unit]:
    """Parse the output of `systemctl show`, which has one paragraph per unit."""
    units: list[Unit] = []
    for paragraph in text.strip().split("\n\n"):
        pairs = (line.partition("=") for line in paragraph.splitlines())
        units.append({name: value for name, _, value in pairs})
    return units


def judge_unit(unit: Unit, restarts: Restarts, now: float) -> Verdict:
    """Return the health of a unit."""
    if unit["ActiveState"] == "failed":
        return Verdict(State.FAILING, f"has failed: {_describe_result(unit)}")
    if unit["ActiveState"] != "inactive" and not unit["Id"].startswith(LOGIN_PROMPTS):
        loop = judge_restarts(restarts, now)
        if loop:
            return loop
    awaits_restart = unit["SubState"].startswith("auto-restart")
    if awaits_restart and unit["Result"] != "success":
        return Verdict(State.WARNING, f"is waiting to be restarted: {_describe_result(unit)}")
    is_starting = unit["ActiveState"] == "activating" and not awaits_restart
    return Verdict(State.OK, f"is {unit['ActiveState']}", is_starting=is_starting)


def _describe_result(unit: Unit) -> str:
    result = unit.get("Result", "unknown")
    status = unit.get("ExecMainStatus", "0")
    if result == "exit-code" and status != "0":
        return f"it exited with status {status}"
    return _CAUSES.get(result, f"its result is {result}")


def collect(host: Host, previous: Reading) -> Report:
    """Check the system's units, if the machine was booted with systemd."""
    if not (host.root / "run/systemd/system").is_dir():
        return Report([], {})
    reading = previous if _is_current(host, previous) else _read_units(host, previous)
    now = host.unix_time()
    items = [
        make_item(KIND, name, judge_unit(unit["properties"], Restarts(*unit["restarts"]), now))
        for name, unit in reading["units"].items()
    ]
    return Report(items, reading)


def _is_current(host: Host, reading: Reading) -> bool:
    """Return whether all units were active, and no service has started or stopped since."""
    return bool(
        host.reuse_results
        and reading.get("changed_at")
        and reading["changed_at"] == _last_change(host)
        and 0 <= host.unix_time() - reading["listed_at"] < MAX_LISTING_AGE_SECONDS
        and all(unit["properties"]["ActiveState"] == "active" for unit in reading["units"].values())
    )


def _last_change(host: Host) -> int | None:
    try:
        return (host.root / "run/systemd/units").stat().st_mtime_ns
    except OSError:
        return None


def _read_invocation(link: Path) -> str:
    try:
        return os.readlink(link)  # noqa: PTH115
    except OSError:
        return ""


def _read_units(host: Host, previous: Reading) -> Reading:
    """List the units, and read the properties of those that may have changed."""
    changed_at = _last_change(host)  # before the listing, so that no change is missed
    listing = host.run("systemctl", "list-units", "--plain", "--no-legend", "--full").checked()
    states = parse_listing(listing)
    if not states:
        raise ReadError("systemctl lists no services")

    saved_units = previous.get("units", {})
    units = {}
    versions = {}  # of the units whose properties have to be read
    directory = host.root / "run/systemd/units"
    for name, state in states.items():
        invocation = _read_invocation(directory / f"invocation:{name}")
        version = f"{state} {invocation}"
        if invocation and saved_units.get(name, {}).get("version") == version:
            units[name] = saved_units[name]
        else:
            versions[name] = version

    now = host.unix_time()
    booted = now - host.monotonic_time()
    if versions:
        output = host.run("systemctl", "show", f"--property={PROPERTIES}", "--", *versions)
        for unit in parse_units(output.checked()):
            name = unit["Id"]
            saved = Restarts(*saved_units[name]["restarts"]) if name in saved_units else None
            started = booted + int(unit.get("InactiveExitTimestampMonotonic", 0)) / 1e6
            units[name] = {
                "version": versions.get(name),
                "properties": unit,
                "restarts": track_restarts(saved, int(unit.get("NRestarts", 0)), started, booted),
            }
    return {"changed_at": changed_at, "listed_at": now, "units": units}
