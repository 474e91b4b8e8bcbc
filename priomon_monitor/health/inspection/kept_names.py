"""Keeps the name of a disk, array or file system for as long as it has a problem.

Kernel names can change at boot, but alerts, silences and acceptances refer to an item by its name.
An item with a problem therefore keeps the name under which that was first reported, and its reason
gives the current one. Other storage that has taken the name is shown with its hardware ID.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from priomon_monitor.health.inspection.items import Item, Report, State
from priomon_monitor.health.inspection.presence import MISSING_CAUSE, PROBLEM_STATES

KEPT_SECONDS = 3600.0  # after a recovery, which is longer than an acceptance outlasts it


class KeptName(NamedTuple):
    """The name under which an item's problem is known."""

    name: str
    ok_since: float | None = None  # Unix seconds


def keep_names(report: Report, names: Mapping[str, Any], now: float) -> Report:
    """Return `report` with the names that its items keep.

    `names` is the field of that name in the previous result.
    """
    before = {identity: KeptName(*fields) for identity, fields in names.items()}
    kept = {} if report.is_complete else dict(before)
    for item in report.items:
        if item.identity in before:
            name, ok_since = before[item.identity]
            if item.state is not State.UNKNOWN:
                ok_since = None if item.state in PROBLEM_STATES else ok_since or now
            if ok_since is None or now - ok_since < KEPT_SECONDS:
                kept[item.identity] = KeptName(name, ok_since)

    taken = {each.name for each in kept.values()}
    items = []
    for item in report.items:  # missing storage comes last, so present storage gets a name first
        if item.identity in kept:
            name = kept[item.identity].name
        else:
            name = f"{item.name} ({item.identity or 'new'})" if item.name in taken else item.name
            if item.identity and item.state in PROBLEM_STATES:
                kept[item.identity] = KeptName(name)
        taken.add(name)
        items.append(_rename(item, name))
    return report._replace(items=items, names=kept)


def _rename(item: Item, name: str) -> Item:
    predicate = item.reason.removeprefix(f"{item.name} ")
    has_moved = name != item.name and not name.startswith(f"{item.name} (")
    if has_moved and MISSING_CAUSE not in item.causes:
        predicate = f"is now called {item.name}, and {predicate}"
    return item._replace(name=name, reason=f"{name} {predicate}")
