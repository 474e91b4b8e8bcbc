"""Reads uptime.json in all of its formats."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import date
from typing import Any

from priomon_core.cluster.renames import Rename
from priomon_monitor.checks.uptime_record import Record
from priomon_monitor.checks.uptime_renames import REMOVED_SUFFIX, Records
from priomon_node.state.file import Stored, unchanged

_HOUR_SECONDS = 3600
_EPOCH_ORDINAL = date(1970, 1, 1).toordinal()


class _EarlierRecords(Records):
    """The records of a release before 0.13.0, which did not list the renamings that it followed."""

    def list_followed(self, renames: Sequence[Rename]) -> Iterable[str]:
        # Repeating one does harm only if its old name has since received another check's past.
        for index, rename in enumerate(renames):
            is_refilled = any(later.new == rename.old for later in renames[index + 1 :])
            if is_refilled and not rename.new.endswith(REMOVED_SUFFIX):
                yield rename.key


def parse_records(content: Mapping[str, Any]) -> Records:
    """Parse the content of uptime.json, or the result of `UptimeLog.export`."""
    followed = content.get("followed_renames")
    records = _EarlierRecords() if followed is None else Records()
    for node, name, *lists in content["checks"]:
        records[str(node), str(name)] = Record.from_json(*lists)
    if followed is not None:
        records.followed = [*map(str, followed)]
    return records


def _convert_hourly_counters(content: dict[str, Any]) -> dict[str, Any]:
    """Convert version 1, which has a counter for each hour and for each local calendar day.

    An hour becomes an interval that begins with the hour, and a day keeps its date.
    """
    checks = []
    for node, name, hours, days in content["checks"]:
        intervals = []
        for hour, up, down in sorted(hours):
            if seconds := min(up + down, _HOUR_SECONDS):
                start = hour * _HOUR_SECONDS
                intervals.append([start, start + seconds, up / (up + down)])
        counters = [[day - _EPOCH_ORDINAL, up, down] for day, up, down in days]
        checks.append([node, name, intervals, counters])
    return {"checks": checks}


UPTIME_FILE = Stored(
    "uptime.json", parse_records, (unchanged, _convert_hourly_counters), durable=True
)
