"""Computes when a job's next ping is due. All times are Unix seconds."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple

from priomon_core.helpers.formatting import format_exact_duration
from priomon_monitor.schedules.cron import next_run

# A ping this shortly before a scheduled time counts for that run, because the job's clock may be
# ahead of this machine's.
MAX_CLOCK_SKEW_SECONDS = 30


class Interval(NamedTuple):
    """The schedule of a job that runs at most `seconds` after its previous run."""

    seconds: float

    def __str__(self) -> str:
        return f"every {format_exact_duration(self.seconds)}"

    def next_due(self, last_ping: float) -> float:
        """Return when the ping after `last_ping` is due."""
        return last_ping + self.seconds


class Cron(NamedTuple):
    """The schedule of a job that runs at the times of a cron expression, in an IANA time zone."""

    expression: str
    timezone: str

    def __str__(self) -> str:
        return f"{self.expression} ({self.timezone})"

    def next_due(self, last_ping: float) -> float:
        """Return when the ping after `last_ping` is due. Raises `SettingError`."""
        return next_run(self.expression, self.timezone, last_ping + MAX_CLOCK_SKEW_SECONDS)

    def format_time(self, due: float) -> str:
        """Format a result of `next_due` in the job's time zone: 03:00 on 1 June (Europe/Berlin)."""
        from zoneinfo import ZoneInfo

        local = datetime.fromtimestamp(round(due / 60) * 60, ZoneInfo(self.timezone))
        return f"{local:%H:%M} on {local.day} {local:%B} ({self.timezone})"


Schedule = Interval | Cron


def typical_interval(schedule: Schedule, now: float) -> float:
    """Return the seconds between the next two runs. Raises `SettingError`."""
    first = schedule.next_due(now)
    return round(schedule.next_due(first) - first)
