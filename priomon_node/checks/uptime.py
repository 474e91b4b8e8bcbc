"""Measures the uptime of checks and heartbeats, and saves it in uptime.json.

Uptime is the time that a check was up, divided by the time that it was up or down. A warning counts
as up. Time in which the check was unknown or paused is left out, and so is time in which this agent
was not running. Each agent measures for itself, so their figures can differ slightly.

A check has two counters for each of the last 24 hours and 90 days, whatever its state does.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date
from typing import Any

from priomon_node.checks.views import CheckView
from priomon_node.state import SavedFile, Stored, unchanged

HOURS = 24
DAYS = 90
SHOWN_DAYS = 30
# This includes the machines' own checks, and removed checks until their room is needed.
MAX_CHECKS = 1000
MAX_STEP_SECONDS = 30.0  # after a longer time between two calls, the agent was suspended
SAVE_SECONDS = 900  # the file is also saved within a minute after a check went up or down
SUMMARY_SECONDS = 60  # how long the summary of a check that is up is reused
DIGITS = 6
IS_UP: Mapping[str, bool] = {"up": True, "warning": True, "down": False}

CheckKey = tuple[str, str]  # the machine of an own check or "", and the check's name
Counters = dict[int, list[float]]  # [seconds up, seconds down], by the number of the hour or day
Summary = tuple[dict[str, float | None], list[float | None]]  # `uptime` and `days` of a row


@dataclass(slots=True)
class Record:
    """One check's seconds of uptime and downtime, per hour and per local calendar day."""

    hours: Counters = field(default_factory=dict)
    days: Counters = field(default_factory=dict)

    def add(self, seconds: float, is_up: bool, unix_now: float) -> None:
        """Add `seconds` of uptime or downtime to the hour and the day of `unix_now`."""
        hour, day = _hour_and_day(unix_now)
        for counters, number, limit in ((self.hours, hour, HOURS), (self.days, day, DAYS)):
            counters.setdefault(number, [0.0, 0.0])[0 if is_up else 1] += seconds
            # Drop by count and not by age, so that a wrong clock cannot erase the record.
            while len(counters) > limit:
                del counters[max(counters, key=lambda other: abs(other - number))]

    def summarize(self, unix_now: float) -> Summary:
        """Return the uptime of the last 1, 30 and 90 days, and that of each recent day."""
        hour, day = _hour_and_day(unix_now)
        uptime = {
            "1d": _uptime(self.hours, hour, HOURS),
            "30d": _uptime(self.days, day, SHOWN_DAYS),
            "90d": _uptime(self.days, day, DAYS),
        }
        return uptime, [_uptime(self.days, day - ago, 1) for ago in reversed(range(SHOWN_DAYS))]


def _hour_and_day(unix_now: float) -> tuple[int, int]:
    return int(unix_now // 3600), date.fromtimestamp(unix_now).toordinal()


def _uptime(counters: Counters, last: int, count: int) -> float | None:
    """Return the uptime of `count` hours or days up to `last`, or None if nothing was counted."""
    pairs = [counters[number] for number in range(last - count + 1, last + 1) if number in counters]
    up = sum(pair[0] for pair in pairs)
    total = sum(map(sum, pairs))
    return round(up / total, DIGITS) if total else None


def _dump_counters(counters: Counters) -> list[tuple[int, int, int]]:
    return [(number, round(up), round(down)) for number, (up, down) in counters.items()]


def _parse_counters(rows: Iterable[Any]) -> Counters:
    counters = {}
    for number, up, down in rows:
        if int(up) < 0 or int(down) < 0:
            raise ValueError(f"expected seconds, found {up!r} and {down!r}")
        counters[int(number)] = [float(up), float(down)]
    return counters


def _parse_file(content: Mapping[str, Any]) -> dict[CheckKey, Record]:
    return {
        (str(node), str(name)): Record(_parse_counters(hours), _parse_counters(days))
        for node, name, hours, days in content["checks"]
    }


UPTIME_FILE = Stored("uptime.json", _parse_file, (unchanged,), durable=True)


class UptimeLog:
    """The uptime of all checks."""

    def __init__(self) -> None:
        self.saved_file = SavedFile(UPTIME_FILE, self._content, self._change_mark)
        self._records: dict[CheckKey, Record] = {}
        self._is_up: dict[CheckKey, bool] = {}  # at the last call of `record`
        self._recorded_at = 0.0  # on the agent's clock (s)
        self._unix_now = 0.0
        self._state_changes = 0
        self._changes_to_save = 0  # follows `_state_changes` once a minute, to spare the disk
        self._unrecorded = 0  # the number of checks for which there is no room
        self._summaries: dict[CheckKey, Summary] = {}

    def restore(self, saved: Mapping[CheckKey, Record] | None) -> None:
        """Continue from the content of `UPTIME_FILE`."""
        self._records = dict(saved or {})
        self._summaries = {}

    def record(self, rows: Iterable[CheckView], now: float, unix_now: float) -> None:
        """Add the time since the last call to each check's uptime or downtime.

        `now` is the agent's monotonic clock in seconds.
        """
        elapsed = now - self._recorded_at
        previous = self._is_up
        self._is_up = {_key(row): IS_UP[row["state"]] for row in rows if row["state"] in IS_UP}
        if unix_now // SUMMARY_SECONDS != self._unix_now // SUMMARY_SECONDS:
            self._summaries = {}
            self._changes_to_save = self._state_changes
        self._recorded_at, self._unix_now = now, unix_now
        self._unrecorded = 0
        for key, is_up in self._is_up.items():
            if key not in previous or elapsed > MAX_STEP_SECONDS:
                continue
            if key not in self._records and not self._start_record(key):
                self._unrecorded += 1
                continue
            self._records[key].add(elapsed, previous[key], unix_now)
            if not previous[key]:  # a check that is down must not keep showing 100%
                self._summaries.pop(key, None)
            if is_up != previous[key]:
                self._state_changes += 1

    def fill(self, row: CheckView, unix_now: float) -> CheckView:
        """Fill in the fields `uptime` and `days` of a check's API row, and return the row."""
        key = _key(row)
        if key not in self._summaries:
            self._summaries[key] = self._records.get(key, Record()).summarize(unix_now)
        row["uptime"], row["days"] = self._summaries[key]
        return row

    def warnings(self) -> Iterator[str]:
        """Yield a warning if there are too many checks to record the uptime of all of them."""
        if self._unrecorded:
            yield (
                f"Uptime is recorded for at most {MAX_CHECKS:,} checks, "
                f"which leaves out {self._unrecorded} of the cluster's checks."
            )

    def _start_record(self, key: CheckKey) -> bool:
        """Create the uptime record of a check. Return False if there is no room.

        At the limit of `MAX_CHECKS`, the record that has been unused for longest is dropped.
        """
        if len(self._records) >= MAX_CHECKS:
            unused = self._records.keys() - self._is_up.keys()
            if not unused:
                return False
            del self._records[min(unused, key=self._last_day)]
        self._records[key] = Record()
        self._summaries.pop(key, None)
        return True

    def _last_day(self, key: CheckKey) -> int:
        return max(self._records[key].days, default=0)

    def _content(self) -> dict[str, Any] | None:
        checks = [
            [*key, _dump_counters(record.hours), _dump_counters(record.days)]
            for key, record in self._records.items()
        ]
        return {"checks": checks} if checks else None

    def _change_mark(self) -> object:
        return self._unix_now // SAVE_SECONDS if self._is_up else None, self._changes_to_save


def _key(row: CheckView) -> CheckKey:
    return row["node"] or "", row["name"]
