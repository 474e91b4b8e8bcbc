"""The definition of a heartbeat, and its conversion from and to JSON fields."""

from __future__ import annotations

import re
import secrets
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from hashlib import blake2b
from typing import Any

from priomon_core.errors import FieldError, SettingError
from priomon_core.helpers.formatting import format_exact_duration
from priomon_monitor.configuration.names import declare_dependencies, validate_name
from priomon_monitor.heartbeats.schedule import Cron, Interval, Schedule, typical_interval
from priomon_monitor.schedules.cron import strip_command
from priomon_node.runtime.redaction import HIDDEN
from priomon_node.settings.fields import DURATION, FLAG, TEXT, Field, FieldTable, declare, include
from priomon_node.settings.timezones import parse_timezone
from priomon_node.settings.values import RawValue, parse_duration, parse_text

KIND = "heartbeat"
MAX_HEARTBEATS = 100
TOKEN_BYTES = 16
MIN_INTERVAL_SECONDS = 10
MAX_SECONDS = 366 * 86_400  # for the interval and the grace period
# The default grace period is a share of the interval, within these limits.
DEFAULT_GRACE_SHARE = 0.1
MIN_DEFAULT_GRACE_SECONDS = 60
MAX_DEFAULT_GRACE_SECONDS = 3600
UUID_PATTERN = r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}"
TOKEN_PATTERN = rf"[0-9a-zA-Z]{{32}}|{UUID_PATTERN}"  # as in Uptime Kuma and in Healthchecks


def _parse_token(raw: RawValue) -> str:
    text = parse_text(raw)
    if not re.fullmatch(TOKEN_PATTERN, text):  # the message must not repeat a secret
        raise SettingError("expected a UUID, or 32 letters and digits, as at the end of a ping URL")
    return text.lower()


def create_token() -> str:
    """Return a random token for a ping URL."""
    return secrets.token_hex(TOKEN_BYTES)


def hash_token(token: str) -> str:
    """Return the key under which the pings for a token are stored."""
    return blake2b(token.lower().encode(errors="replace"), digest_size=8).hexdigest()


def _time_from(minimum: float) -> Callable[[RawValue], float]:
    def parse(raw: RawValue) -> float:
        seconds = parse_duration(raw)
        if not minimum <= seconds <= MAX_SECONDS:
            limits = f"{format_exact_duration(minimum)} to {format_exact_duration(MAX_SECONDS)}"
            raise SettingError(f"expected {limits}, found {raw.value}")
        return seconds

    return parse


_SCHEDULE_FIELDS = FieldTable(
    Field(
        "every",
        DURATION,
        "The time between two runs, such as 15m or 1d. Give either this or a cron schedule.",
        _time_from(MIN_INTERVAL_SECONDS),
        attribute="seconds",
    ),
    Field(
        "cron",
        TEXT,
        "The job's cron schedule, such as `0 3 * * *`.",
        lambda raw: strip_command(parse_text(raw)),
        attribute="expression",
        metavar="EXPRESSION",
    ),
    Field(
        "timezone",
        TEXT,
        "The time zone of the cron schedule, such as Europe/Berlin.",
        lambda raw: parse_timezone(parse_text(raw)),
        default_text="this machine's in a command, UTC in a file",
        metavar="NAME",
    ),
)


@dataclass(frozen=True)
class Heartbeat:
    """A job that is expected to ping on a schedule. It is late `grace_seconds` after a due time."""

    name: str
    schedule: Schedule = include(_SCHEDULE_FIELDS)
    grace_seconds: float = declare(
        DURATION,
        "How late the job may be, and how long it may run.",
        key="grace",
        parser=_time_from(1),
        default_text="a tenth of the interval, from 1m to 1h",
    )
    depends: tuple[str, ...] = declare_dependencies("job")
    notify_output: bool = declare(
        FLAG,
        "Put the last lines of a failed run's output in its alert, where all users can read them.",
        default=False,
        flags=("--notify-output",),
    )
    paused: bool = declare(FLAG, "Expect no pings.", default=False, flags=())
    token: str = declare(
        TEXT,
        "The end of the ping URL: a UUID, or 32 letters and digits.",
        parser=_parse_token,
        default_text="the current token, or a random one",
        redact=lambda token: HIDDEN,
        flags=("--ping-token",),
        metavar="TOKEN",
        option_help="Use - to read it from standard input.",
    )
    """It does not depend on the cluster's key."""

    @cached_property
    def id(self) -> str:
        """The key under which the job's pings are stored. They move when the token changes."""
        return hash_token(self.token)

    def to_stored(self) -> dict[str, Any]:
        """Return the fields for the configuration store, including the token."""
        # All releases expect `paused`, and times in seconds.
        fields = HEARTBEAT_FIELDS.dump(self) | {"grace": self.grace_seconds, "paused": self.paused}
        if isinstance(self.schedule, Interval):
            fields["every"] = self.schedule.seconds
        return fields

    @classmethod
    def from_stored(cls, name: str, fields: Mapping[str, Any]) -> Heartbeat:
        """Parse the result of `to_stored`. Raises `ValueError`, `TypeError` or `LookupError`."""
        schedule: Schedule  # not validated, because this machine may lack its time zone
        if "every" in fields:
            schedule = Interval(float(fields["every"]))
        else:
            schedule = Cron(str(fields["cron"]), str(fields["timezone"]))
        others = HEARTBEAT_FIELDS.keys() - {*_SCHEDULE_FIELDS, "grace", "token"}
        values = HEARTBEAT_FIELDS.parse({key: fields.get(key) for key in others})
        values |= {"grace": float(fields["grace"]), "token": str(fields["token"])}
        return cls(name, schedule, **HEARTBEAT_FIELDS.to_arguments(values))


HEARTBEAT_FIELDS = FieldTable.of(Heartbeat)


def parse_heartbeat(fields: Mapping[str, Any], unix_now: float) -> Heartbeat:
    """Return the heartbeat for a user's fields, which include `name`. Raises `FieldError`.

    A field that is None counts as missing. Without `token`, the heartbeat gets a random one.
    """
    given = {key: value for key, value in fields.items() if value is not None}
    name = validate_name(str(given.pop("name", "")))
    values = HEARTBEAT_FIELDS.parse(given)
    schedule = _build_schedule(values)
    values.setdefault("grace", _default_grace(schedule, unix_now))  # validates a cron expression
    values.setdefault("token", create_token())
    return Heartbeat(name, schedule, **HEARTBEAT_FIELDS.to_arguments(values))


def merge_changes(
    heartbeat: Heartbeat, changes: Mapping[str, Any], unix_now: float
) -> dict[str, Any]:
    """Return a heartbeat's fields with some changed. A default grace period follows a schedule."""
    fields = HEARTBEAT_FIELDS.dump(heartbeat)
    if changes.get("every"):
        fields |= {"cron": None, "timezone": None}
    elif changes.get("cron"):
        fields["every"] = None
    is_rescheduled = not changes.keys().isdisjoint(("every", "cron"))
    if is_rescheduled and heartbeat.grace_seconds == _default_grace(heartbeat.schedule, unix_now):
        del fields["grace"]
    return fields | dict(changes)


def _default_grace(schedule: Schedule, unix_now: float) -> float:
    grace = round(DEFAULT_GRACE_SHARE * typical_interval(schedule, unix_now))
    return min(max(grace, MIN_DEFAULT_GRACE_SECONDS), MAX_DEFAULT_GRACE_SECONDS)


def _build_schedule(values: Mapping[str, Any]) -> Schedule:
    if ("every" in values) == ("cron" in values):
        raise FieldError("every", "expected either every, such as 1d, or cron, such as '0 3 * * *'")
    if "cron" in values:
        return Cron(values["cron"], values.get("timezone", "UTC"))
    if "timezone" in values:
        raise FieldError("timezone", "only a cron schedule has a time zone")
    return Interval(values["every"])
