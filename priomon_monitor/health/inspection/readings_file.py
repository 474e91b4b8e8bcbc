"""Reads the collectors' counters in all formats of readings.json and health.json."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from priomon_monitor.health.inspection.items import Reading
from priomon_monitor.health.inspection.presence import PROBLEM_STATES, Sighting
from priomon_node.state.file import Stored, unchanged

SEEN = "seen"  # the key of the readings that hold `Report.seen` by kind
NAMES_SUFFIX = " names"  # after a kind in those readings, for `Report.names`


def parse_readings(content: Any) -> dict[str, Reading]:
    """Return the counters in a state file, by kind."""
    readings = {kind: dict(reading) for kind, reading in content["readings"].items()}
    _add_kept_names(readings.get(SEEN, {}))
    return readings


def _add_kept_names(seen: dict[str, Any]) -> None:
    """Take the names of storage with a problem from its sightings, as before 0.13.0."""
    for kind in [each for each in seen if not each.endswith(NAMES_SUFFIX)]:
        with suppress(TypeError, AttributeError):  # the collector reports a corrupt record
            for identity, fields in seen[kind].items():
                last = Sighting(*fields)
                if last.state in PROBLEM_STATES and last.missing_since is None:
                    seen.setdefault(kind + NAMES_SUFFIX, {}).setdefault(identity, [last.name])


def upgrade_readings(content: Any) -> Any:
    """Convert a state file with the key "readings" from version 1 to version 2."""
    readings = content["readings"]
    # Version 1 remembered only disks, among their counters.
    disks = {
        identity: [disk["name"], disk["verdict"][0], disk["is_usb"]]
        for identity, disk in readings.get("disk", {}).items()
        if "verdict" in disk
    }
    if disks:
        readings["seen"] = {"disk": disks}
    # Its units have too few properties, so they must be read again.
    if units := readings.get("unit"):
        units["changed_at"] = None
        for unit in units["units"].values():
            unit["version"] = None
    return content


READINGS = Stored("readings.json", parse_readings, (unchanged, upgrade_readings))
