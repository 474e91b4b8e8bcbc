"""Finds the systemd units that should be active, but are not.

If a dependency or an assertion fails, systemd fails the start job and leaves the unit `inactive`,
like one that was skipped by a condition, has finished or was stopped. Its properties tell them
apart.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from priomon_core.helpers.formatting import format_names
from priomon_monitor.health.inspection.items import Verdict, failing, warning

PROPERTIES = (
    "Id,UnitFileState,Type,Job,WantedBy,RequiredBy,Requires,Requisite,BindsTo,Conflicts,"
    "ConflictedBy,StopWhenUnneeded,ConditionResult,ConditionTimestampMonotonic,AssertResult,"
    "AssertTimestampMonotonic,InactiveExitTimestampMonotonic"
)
_ENABLED = ("enabled", "enabled-runtime", "generated")  # the last is for the lines of /etc/fstab

Unit = Mapping[str, str]  # values by property name


def judge_inactive_units(
    units: Mapping[str, Unit], states: Mapping[str, str]
) -> Iterator[tuple[str, Verdict]]:
    """Yield the inactive `units` that are a problem. `states` has each unit's active state."""
    wanted = _find_wanted(units, states)
    for name, unit in units.items():
        is_expected = name in wanted and unit.get("UnitFileState") in _ENABLED
        if is_expected and not _is_excused(unit, states) and (verdict := _judge(unit, states)):
            yield name, verdict


def _find_wanted(units: Mapping[str, Unit], states: Mapping[str, str]) -> set[str]:
    """Return the units that an active unit pulls in, also through targets that were not reached."""
    wanted: set[str] = set()
    parents = {name for name, state in states.items() if state == "active"}
    while parents:
        found = {
            name
            for name in units.keys() - wanted
            if not parents.isdisjoint(_list(units[name], "WantedBy", "RequiredBy"))
        }
        wanted |= found
        parents = {name for name in found if name.endswith(".target") and not _has_run(units[name])}
    return wanted


def _is_excused(unit: Unit, states: Mapping[str, str]) -> bool:
    """Return whether a unit is about to start, or is inactive by design."""
    return (
        bool(unit.get("Job"))
        or _has_failed_test(unit, "Condition")
        or unit.get("StopWhenUnneeded") == "yes"
        or any(states.get(other) == "active" for other in _list(unit, "Conflicts", "ConflictedBy"))
    )


def _judge(unit: Unit, states: Mapping[str, str]) -> Verdict | None:
    if _has_failed_test(unit, "Assert"):
        return failing("could not start: one of its assertions failed", "assert")
    needed = sorted(_list(unit, "Requires", "Requisite", "BindsTo"))
    absent = [name for name in needed if states.get(name, "inactive") == "inactive"]
    devices = [name for name in absent if name.endswith(".device")]
    is_job = unit.get("Type") == "oneshot"
    if _has_run(unit):  # it has finished or was stopped, unless it has lost its device
        missing = [] if is_job else devices
    else:
        failed = [name for name in needed if states.get(name) == "failed"]
        missing = devices or failed or [name for name in absent if name.endswith(".mount")]
    if missing:
        return failing(f"is not active, because it needs {format_names(missing)}", "dependency")
    if _has_run(unit) or is_job:  # a job that was enabled after the boot waits for the next one
        return None
    return warning("is enabled, but has not been started", "inactive")


def _has_run(unit: Unit) -> bool:
    return unit.get("InactiveExitTimestampMonotonic") != "0"


def _has_failed_test(unit: Unit, kind: str) -> bool:
    """Return whether a condition or assertion failed. An untested one also has "no"."""
    return unit.get(f"{kind}Result") == "no" and unit.get(f"{kind}TimestampMonotonic") != "0"


def _list(unit: Unit, *properties: str) -> set[str]:
    """Return the units that these properties name. systemctl quotes names that have escapes."""
    words = (word for name in properties for word in unit.get(name, "").split())
    return {word.strip('"').replace("\\\\", "\\") for word in words}
