"""Defines a channel's quiet hours, during which alerts below critical wait."""

from __future__ import annotations

import re
from datetime import datetime, time
from typing import NamedTuple

from priomon_core.errors import FieldError
from priomon_node.settings.fields import TEXT, Field
from priomon_node.settings.timezones import parse_timezone

FIELD = "quiet_hours"
OFF = ("", "off", "none")
EXAMPLE = "22:00-07:00 Europe/Berlin"
_TIME = r"(\d\d?(?::\d\d)?)"
PERIOD = re.compile(rf"{_TIME}\s*(?:-|\N{{EN DASH}}|to)\s*{_TIME}")


class QuietHours(NamedTuple):
    """A daily period of local time, which includes midnight if `end` is before `start`."""

    start: time
    end: time
    timezone: str

    def __str__(self) -> str:
        return f"{self.start:%H:%M}-{self.end:%H:%M} {self.timezone}"

    @classmethod
    def from_text(cls, text: str) -> QuietHours:
        """Parse a period and a time zone, without looking that up. Raises `FieldError`."""
        error = FieldError(
            FIELD, f"expected hours and a time zone, as in {EXAMPLE}, found {text!r}"
        )
        match = re.fullmatch(rf"{PERIOD.pattern},?\s+(.+)", text.strip())
        if match is None:
            raise error
        try:
            start, end = _parse_time(match[1]), _parse_time(match[2])
        except ValueError:
            raise error from None
        if start == end:
            raise FieldError(FIELD, "the hours must end at another time than they start")
        return cls(start, end, match[3])

    def contains(self, unix_seconds: float) -> bool:
        """Return whether a time is quiet. No time is, on a machine that lacks the time zone."""
        from zoneinfo import ZoneInfo  # most agents need no time zones

        try:
            local = datetime.fromtimestamp(unix_seconds, ZoneInfo(self.timezone)).time()
        except (LookupError, ValueError, OSError):
            return False
        if self.start < self.end:
            return self.start <= local < self.end
        return local >= self.start or local < self.end


def parse_quiet_hours(value: object) -> QuietHours | None:
    """Parse what a user has typed. None, "" and "off" mean no quiet hours. Raises `FieldError`."""
    if value is None or str(value).strip().lower() in OFF:
        return None
    hours = QuietHours.from_text(str(value))
    try:
        return hours._replace(timezone=parse_timezone(hours.timezone))
    except FieldError as error:
        raise FieldError(FIELD, str(error)) from None


def _parse_time(text: str) -> time:
    hour, _, minute = text.partition(":")
    return time(0) if text in ("24", "24:00") else time(int(hour), int(minute or 0))


QUIET_HOURS = Field(
    FIELD,
    TEXT,
    f"Hold back warnings in these hours, such as {EXAMPLE}, and send them afterwards.",
    lambda raw: parse_quiet_hours(raw.value),
    metavar="HOURS",
    option_help="The time zone is this machine's by default. The value off removes the hours.",
)
