"""Checks for systemd units that have failed or keep restarting.

A service that restarts slowly enough never reaches its start limit and never becomes "failed", so
the restart counter is checked as well.
"""

from __future__ import annotations

from collections.abc import Mapping

from priomon_node.inspection.host import Host, ReadError
from priomon_node.inspection.items import Reading, Report, State, Verdict, make_item
from priomon_node.inspection.restarts import Restarts, judge_restarts, track_restarts

KIND = "unit"
PROPERTIES = (
    "Id,ActiveState,SubState,Result,ExecMainStatus,NRestarts,InactiveExitTimestampMonotonic"
)

# systemd restarts these after every logout.
LOGIN_PROMPTS = ("getty@", "serial-getty@", "container-getty@", "console-getty.")

_CAUSES = {
    "core-dump": "it dumped core",
    "oom-kill": "it was killed for lack of memory",
    "signal": "it was killed by a signal",
    "start-limit-hit": "it was restarted too often",
    "timeout": "it timed out",
    "watchdog": "its watchdog timed out",
}

Unit = Mapping[str, str]  # values by property name


def parse_unit_names(text: str) -> list[str]:
    """Return the services, and the failed units of any type, from `systemctl list-units`."""
    names = []
    for line in text.splitlines():
        if line.strip():
            # Some versions mark failed units with a bullet even in plain output.
            name, _, active_state, *_ = line.lstrip("*● ").split()
            if name.endswith(".service") or active_state == "failed":
                names.append(name)
    return names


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
        return State.FAILING, f"has failed: {_describe_result(unit)}"
    if unit["ActiveState"] != "inactive" and not unit["Id"].startswith(LOGIN_PROMPTS):
        loop = judge_restarts(restarts, now)
        if loop:
            return loop
    if unit["SubState"].startswith("auto-restart") and unit["Result"] != "success":
        return State.WARNING, f"is waiting to be restarted: {_describe_result(unit)}"
    return State.OK, f"is {unit['ActiveState']}"


def _describe_result(unit: Unit) -> str:
    result = unit.get("Result", "unknown")
    status = unit.get("ExecMainStatus", "0")
    if result == "exit-code" and status != "0":
        return f"it exited with status {status}"
    return _CAUSES.get(result, f"its result is {result}")


def collect(host: Host, previous: Reading) -> Report:
    """Check the system's units, if the machine was booted with systemd."""
    report = Report([], {})
    if not (host.root / "run/systemd/system").is_dir():
        return report
    listing = host.run("systemctl", "list-units", "--plain", "--no-legend", "--full").checked()
    names = parse_unit_names(listing)
    if not names:
        raise ReadError("systemctl lists no services")
    properties = host.run("systemctl", "show", f"--property={PROPERTIES}", "--", *names).checked()

    now = host.unix_time()
    booted = now - host.monotonic_time()
    for unit in parse_units(properties):
        name = unit["Id"]
        saved = Restarts(*previous[name]) if name in previous else None
        started = booted + int(unit.get("InactiveExitTimestampMonotonic", 0)) / 1e6
        restarts = track_restarts(saved, int(unit.get("NRestarts", 0)), started, booted)
        report.items.append(make_item(KIND, name, judge_unit(unit, restarts, now)))
        if restarts.total:
            report.reading[name] = restarts
    return report
