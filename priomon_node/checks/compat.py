"""Migrates the uptime.json of release 0.3.0."""

from __future__ import annotations

from datetime import date
from typing import Any

_HOUR_SECONDS = 3600
_EPOCH_ORDINAL = date(1970, 1, 1).toordinal()


def convert_hourly_counters(content: dict[str, Any]) -> dict[str, Any]:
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
