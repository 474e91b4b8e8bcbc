"""Computes when a job's next ping is due. All times are Unix seconds."""

from __future__ import annotations

import re
from datetime import datetime
from functools import lru_cache
from typing import NamedTuple

from priomon_core.errors import SettingError
from priomon_core.formatting import format_exact_duration

# A ping this shortly before a scheduled time counts for that run, because the job's clock may be
# ahead of this machine's.
MAX_CLOCK_SKEW_SECONDS = 30
CRON_FIELDS = 5
# Schedulers that count seconds or years have a day of the week or a year in their sixth field.
SIXTH_FIELD = re.compile(r"(?:[\d*?/,#L-]|mon|tue|wed|thu|fri|sat|sun)+", re.IGNORECASE)
CRON_MACROS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


class Interval(NamedTuple):
    """The schedule of a job that runs at most `seconds` after its previous run."""

    seconds: float

    def __str__(self) -> str:
        return f"every {format_exact_duration(self.seconds)}"

    def next_due(self, last_ping: float) -> float:
        """Return when the ping after `last_ping` is due."""
        return last_ping + self.seconds


class Cron(NamedTuple):
    """The schedule of a job that runs at the times of a cron expression, in an IANA time zone.

    Daylight saving time follows Debian's cron: a job at a fixed time runs once if that time occurs
    twice, and right after the change if it is skipped.
    """

    expression: str
    timezone: str

    def __str__(self) -> str:
        return f"{self.expression} ({self.timezone})"

    def next_due(self, last_ping: float) -> float:
        """Return when the ping after `last_ping` is due. Raises `SettingError`."""
        # Cron has a resolution of one minute, so rounding changes nothing, and the cache works.
        minute = int(last_ping + MAX_CLOCK_SKEW_SECONDS) // 60 * 60
        return _next_run(self.expression, self.timezone, minute)

    def format_time(self, due: float) -> str:
        """Format a result of `next_due` in the job's time zone: 03:00 on 1 June (Europe/Berlin)."""
        from zoneinfo import ZoneInfo

        local = datetime.fromtimestamp(round(due / 60) * 60, ZoneInfo(self.timezone))
        return f"{local:%H:%M} on {local.day} {local:%B} ({self.timezone})"


Schedule = Interval | Cron


def strip_command(line: str) -> str:
    """Return the schedule of a crontab line, without the command that may follow it."""
    words = line.split()
    if words and words[0].lower() in CRON_MACROS:
        return words[0].lower()
    has_command = len(words) > CRON_FIELDS and not SIXTH_FIELD.fullmatch(words[CRON_FIELDS])
    return " ".join(words[:CRON_FIELDS] if has_command else words)


def typical_interval(schedule: Schedule, now: float) -> float:
    """Return the seconds between the next two runs. Raises `SettingError`."""
    first = schedule.next_due(now)
    return round(schedule.next_due(first) - first)


@lru_cache(maxsize=1024)
def _next_run(expression: str, timezone: str, after: int) -> float:
    # Imported late, because most agents never see a cron expression.
    from zoneinfo import ZoneInfo

    from cronsim import CronSim, CronSimError

    try:
        zone = ZoneInfo(timezone)
    except (LookupError, ValueError, OSError):
        raise SettingError(
            f"timezone: expected a name such as Europe/Berlin or UTC, found {timezone!r}"
        ) from None
    fields = CRON_MACROS.get(expression, expression)
    if len(fields.split()) != CRON_FIELDS:
        raise SettingError(
            "cron: expected minute, hour, day of month, month and day of week, such as "
            f"'0 3 * * *', found {expression!r}"
        )
    try:
        for run in CronSim(fields, datetime.fromtimestamp(after, zone)):
            # In the hour that occurs twice, cronsim may return a time in its first occurrence.
            if run.timestamp() > after:
                return run.timestamp()
    except (CronSimError, ValueError) as error:
        raise SettingError(f"cron: {str(error).lower()} in {expression!r}") from None
    raise SettingError(f"cron: {expression!r} matches no date")
