"""Evaluates cron expressions in IANA time zones. All times are Unix seconds.

Daylight saving time follows Debian's cron: a job at a fixed time runs once if that time occurs
twice, and right after the change if it is skipped.
"""

from __future__ import annotations

import re
from datetime import datetime
from functools import lru_cache

from priomon_core.errors import FieldError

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


def split_crontab_line(line: str) -> tuple[str, str]:
    """Return the schedule of a crontab line, and the command that follows it, or ""."""
    words = line.split()
    if words and words[0].lower() in CRON_MACROS:
        return words[0].lower(), line.strip()[len(words[0]) :].lstrip()
    if len(words) > CRON_FIELDS and not SIXTH_FIELD.fullmatch(words[CRON_FIELDS]):
        return " ".join(words[:CRON_FIELDS]), line.strip().split(maxsplit=CRON_FIELDS)[-1]
    return " ".join(words), ""


def strip_command(line: str) -> str:
    """Return the schedule of a crontab line, without the command that may follow it."""
    return split_crontab_line(line)[0]


def next_run(expression: str, timezone: str, after: float) -> float:
    """Return the first time of an expression that is later than `after`. Raises `SettingError`."""
    # Cron has a resolution of one minute, so rounding changes nothing, and the cache works.
    return _next_run(expression, timezone, int(after) // 60 * 60)


@lru_cache(maxsize=1024)
def _next_run(expression: str, timezone: str, after: int) -> float:
    # Imported late, because most agents never see a cron expression.
    from zoneinfo import ZoneInfo

    from cronsim import CronSim, CronSimError

    try:
        zone = ZoneInfo(timezone)
    except (LookupError, ValueError, OSError):
        raise FieldError(
            "timezone", f"expected a name such as Europe/Berlin or UTC, found {timezone!r}"
        ) from None
    fields = CRON_MACROS.get(expression, expression)
    if len(fields.split()) != CRON_FIELDS:
        raise FieldError(
            "cron",
            "expected minute, hour, day of month, month and day of week, such as "
            f"'0 3 * * *', found {expression!r}",
        )
    try:
        for run in CronSim(fields, datetime.fromtimestamp(after, zone)):
            # In the hour that occurs twice, cronsim may return a time in its first occurrence.
            if run.timestamp() > after:
                return run.timestamp()
    except (CronSimError, ValueError) as error:
        raise FieldError("cron", f"{str(error).lower()} in {expression!r}") from None
    raise FieldError("cron", f"{expression!r} matches no date")
