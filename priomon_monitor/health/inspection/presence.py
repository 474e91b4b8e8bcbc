"""Reports storage that has disappeared.

A dying disk drops off the bus, and a damaged pool fails to import. Collectors list only what
exists, so without a record of earlier runs either would look like a recovery.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from priomon_monitor.health.inspection.items import Item, Report, State, Verdict, make_item

MISSING_SECONDS = 24 * 3600.0
MISSING_CAUSE = "missing"
PROBLEM_STATES = (State.FAILING, State.WARNING)


class Sighting(NamedTuple):
    """The last that is known of an array, pool, file system or disk."""

    name: str
    state: str
    is_removable: bool
    missing_since: float | None = None
    """The Unix time of the first run without it. The machine may have been off for days before."""


def add_missing(kind: str, report: Report, seen: Mapping[str, Any], now: float) -> Report:
    """Return `report` with an item for each piece of storage in `seen` that it should have listed.

    `seen` is the field of that name in the previous result.
    """
    before = {identity: Sighting(*fields) for identity, fields in seen.items()}
    if not report.is_complete:
        return report._replace(seen=before)
    present = {item.identity or item.name: item for item in report.items}
    sightings = {key: _record(item, before.get(key)) for key, item in present.items()}
    replaced_names = {
        item.name for key, item in present.items() if key not in before and not item.is_removable
    }

    items = list(report.items)
    for identity, last in before.items():
        may_leave = last.is_removable and last.state not in PROBLEM_STATES
        since = now if last.missing_since is None else last.missing_since
        is_over = last.name in replaced_names or now - since >= MISSING_SECONDS
        if identity in present or may_leave or is_over:
            continue
        state = State.FAILING if last.state == State.FAILING else State.WARNING
        verdict = Verdict(state, "is no longer detected", causes=(MISSING_CAUSE,))
        items.append(make_item(kind, last.name, verdict)._replace(identity=identity))
        sightings[identity] = last._replace(missing_since=since)
    return report._replace(items=items, seen=sightings)


def _record(item: Item, last: Sighting | None) -> Sighting:
    """Return the record of an item. One that has become unreadable keeps its last known state."""
    if last is not None and item.state is State.UNKNOWN and not item.is_limited:
        return Sighting(item.name, last.state, item.is_removable)
    return Sighting(item.name, item.state, item.is_removable)
