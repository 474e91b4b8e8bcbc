"""Declares the fields of a silence."""

from __future__ import annotations

from priomon_core.errors import FieldError
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_monitor.schedules.cron import strip_command
from priomon_node.settings.durations import read_duration
from priomon_node.settings.fields import DURATION, TEXT, Field, FieldTable
from priomon_node.settings.rule_fields import normalize_mount_point
from priomon_node.settings.timezones import parse_timezone
from priomon_node.settings.values import parse_text

MAX_DAYS = MAX_LIFE_SECONDS // 86_400


def parse_length(text: str) -> float:
    """Return the length of a silence in seconds. Raises `SettingError`."""
    seconds = read_duration(text)
    if not 1 <= seconds <= MAX_LIFE_SECONDS:
        raise FieldError("for", f"expected a time from 1 s to {MAX_DAYS} days, found {text!r}")
    return seconds


SILENCE_FIELDS = FieldTable(
    Field(
        "subject",
        TEXT,
        "Silence only this part of the machine, such as a container.",
        lambda raw: normalize_mount_point(parse_text(raw)),
        flags=(),
    ),
    Field("rule", TEXT, "Silence only the alerts of this rule, such as memory_full."),
    Field(
        "cron",
        TEXT,
        "When a recurring silence starts, such as `0 2 * * sat`. A single one has `at` instead.",
        lambda raw: strip_command(parse_text(raw)),
        metavar="SCHEDULE",
    ),
    Field(
        "at",
        TEXT,
        "When a single silence starts, as YYYY-MM-DD HH:MM, within a year.",
        metavar="TIME",
        option_help="22:00 and 'sat 02:00' mean the next such time.",
    ),
    Field(
        "timezone",
        TEXT,
        "The time zone of the start, such as Europe/Berlin.",
        lambda raw: parse_timezone(parse_text(raw)),
        default="UTC",
        metavar="ZONE",
    ),
    Field(
        "for",
        DURATION,
        "The length of the silence, such as 30m or 2h.",
        lambda raw: parse_length(parse_text(raw)),
    ),
    Field("reason", TEXT, "Text that is shown with the silence."),
)
