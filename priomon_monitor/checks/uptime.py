"""Measures the uptime of checks and heartbeats, and saves it in uptime.json.

Uptime is the time that a check was up, divided by the time that it was up or down. A warning counts
as up, except for the share of probes that fail intermittently. Time in which the check was unknown
or paused, or failed during maintenance, is left out. So is time in which this agent was not
running or doubted its clock, until uptime_backfill.py has fetched it from a peer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from priomon_monitor.checks.uptime_file import UPTIME_FILE
from priomon_monitor.checks.uptime_record import Interval, Record, Summary
from priomon_monitor.checks.uptime_renames import CheckKey as CheckKey
from priomon_monitor.checks.uptime_renames import Records, Renames
from priomon_monitor.checks.views import CheckView
from priomon_node.state.directory import SavedFile

# This includes the machines' own checks, and removed checks until their room is needed.
MAX_CHECKS = 1000
MAX_STEP_SECONDS = 30.0  # a longer time between two calls is a suspend or a change of the clock
SAVE_SECONDS = 900  # the file is also saved within a minute after a check went up or down
SUMMARY_SECONDS = 60  # how long the summary of a check that is up is reused


def availability_of(row: CheckView) -> float | None:
    """Return the share of requests that a check's target serves now, or None if that is unknown."""
    if row["in_maintenance"] and (row["state"] == "down" or row["failure_rate"]):
        return None
    if row["state"] in ("up", "warning"):
        # A machine's own check is down after each failed run, which has been counted already.
        return 1.0 if row["node"] is not None else 1 - row["failure_rate"]
    return 0.0 if row["state"] == "down" else None


class UptimeLog:
    """The uptime of all checks."""

    def __init__(self) -> None:
        self.saved_file = SavedFile(UPTIME_FILE, self._content, self._change_mark)
        self.recording_since: float | None = None
        """When the current unbroken recording began (the agent's clock, s), or None."""
        self._records = Records()
        self._renames = Renames()
        self._availability: dict[CheckKey, float] = {}  # at the last call of `record`
        self._recorded_at = 0.0  # on the agent's clock (s)
        self._unix_now = 0
        self._changes = 0
        self._changes_to_save = 0  # follows `_changes` once a minute, to spare the disk
        self._unrecorded = 0  # the number of checks for which there is no room
        self._summaries: dict[CheckKey, Summary] = {}

    def restore(self, saved: Mapping[CheckKey, Record] | None) -> None:
        """Continue from the content of `UPTIME_FILE`."""
        self._records = saved if isinstance(saved, Records) else Records(saved or {})
        self._summaries = {}

    def record(self, rows: Sequence[CheckView], now: float, unix_now: float) -> None:
        """Add the time since the last call to each check's uptime or downtime.

        `now` is the agent's monotonic clock in seconds. `rows` is empty while the agent's view of
        the checks is not current.
        """
        start, end = self._unix_now, int(unix_now)
        is_unbroken = max(now - self._recorded_at, abs(end - start)) <= MAX_STEP_SECONDS
        if self.recording_since is None or not is_unbroken or not rows:
            self.recording_since = now if rows else None
        previous = self._availability if is_unbroken else {}
        self._availability = dict(_known_availabilities(rows))
        if end // SUMMARY_SECONDS != start // SUMMARY_SECONDS:
            self._summaries = {}
            self._changes_to_save = self._changes
        self._recorded_at, self._unix_now = now, end
        self._unrecorded = 0
        for key, availability in self._availability.items():
            if key not in previous:
                continue
            if key not in self._records and not self._start_record(key):
                self._unrecorded += 1
                continue
            self._records[key].add(Interval(start, end, previous[key]), end)
            if previous[key] < 1:  # a check that fails must not keep showing 100%
                self._summaries.pop(key, None)
            if bool(availability) != bool(previous[key]):
                self._changes += 1

    def export(self, unix_now: float) -> dict[str, Any]:
        """Return all records as JSON, for a peer to `merge`."""
        checks = [
            [*key, *replace(record, intervals=record.recent_intervals(int(unix_now))).to_json()]
            for key, record in self._records.items()
        ]
        return {"unix_seconds": unix_now, "checks": checks} | self._describe_followed()

    def rename_machine(self, old: str, new: str, unix_now: float) -> None:
        """Move the uptime of a machine's own checks to its new name."""
        keys = [key for key in self._records if key[0] == old]
        if moved := {(new, name): self._records.pop((old, name)) for _, name in keys}:
            self.merge(moved, unix_now)

    def follow_renames(self, renames: Renames, unix_now: float) -> None:
        """Move the uptime of shared checks and heartbeats to their new names."""
        self._renames = renames
        if renames.apply(self._records, int(unix_now)):
            for moved in self._availability.keys() - self._records.keys():
                del self._availability[moved]
            self._summaries = {}
            self._changes += 1

    def has_record(self, name: str) -> bool:
        """Return whether a shared check or heartbeat of this name has been observed."""
        return ("", name) in self._records

    def merge(self, records: Mapping[CheckKey, Record], unix_now: float) -> None:
        """Add the time that a peer has observed and this agent has not."""
        if isinstance(records, Records):
            self._renames.apply(records, int(unix_now))
        for key, record in records.items():
            if key in self._records or len(self._records) < MAX_CHECKS:
                self._records.setdefault(key, Record()).merge(record, int(unix_now))
        self._summaries = {}
        self._changes += 1

    def fill(self, row: CheckView, unix_now: float) -> CheckView:
        """Fill in the fields of a `Summary` in a check's API row, and return the row."""
        key = _key(row)
        if key not in self._summaries:
            self._summaries[key] = self._records.get(key, Record()).summarize(int(unix_now))
        row["uptime"], row["observed_seconds"], row["days"] = self._summaries[key]
        return row

    def by_step(self, starts: range) -> Iterator[tuple[CheckKey, list[float | None]]]:
        """Yield the result of `Record.by_step` for each check that was observed in that time."""
        for key, record in self._records.items():
            if record.intervals and record.intervals[-1].end > starts.start:
                yield key, record.by_step(starts)

    def copy_record(self, name: str) -> Record:
        """Return a copy of a shared check's record, which another thread may read."""
        record = self._records.get(("", name), Record())
        return Record(list(record.intervals), dict(record.days), list(record.outages))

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
            unused = self._records.keys() - self._availability.keys()
            if not unused:
                return False
            del self._records[min(unused, key=self._last_day)]
        self._records[key] = Record()
        self._summaries.pop(key, None)
        return True

    def _last_day(self, key: CheckKey) -> int:
        return max(self._records[key].days, default=0)

    def _content(self) -> dict[str, Any] | None:
        checks = [[*key, *record.to_json()] for key, record in self._records.items()]
        return {"checks": checks} | self._describe_followed() if checks else None

    def _describe_followed(self) -> dict[str, Any]:
        followed = self._records.followed
        return {} if followed is None else {"followed_renames": followed}

    def _change_mark(self) -> object:
        return self._unix_now // SAVE_SECONDS if self._availability else None, self._changes_to_save


def _known_availabilities(rows: Iterable[CheckView]) -> Iterator[tuple[CheckKey, float]]:
    for row in rows:
        if (availability := availability_of(row)) is not None:
            yield _key(row), availability


def _key(row: CheckView) -> CheckKey:
    return row["node"] or "", row["name"]
