"""Maintenance: a silence that starts later, or that recurs.

Each plan is an entry in the replicated configuration store. An agent works out from its own clock
whether a window is open, so maintenance begins on time even during a partition.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import lru_cache
from hashlib import blake2b
from math import ceil
from typing import Any, NamedTuple

from priomon_core.alerting.incidents import HasStores
from priomon_core.errors import FieldError, SettingError
from priomon_core.helpers.formatting import format_exact_duration
from priomon_core.shared.entry import FOREVER, MAX_LIFE_SECONDS
from priomon_core.shared.status import DECODE_ERRORS
from priomon_core.shared.store import Change, Store
from priomon_monitor.alerts.silence_fields import MAX_DAYS, SILENCE_FIELDS, parse_length
from priomon_monitor.alerts.silences import Silence, active_silences, validate_silence
from priomon_monitor.schedules.cron import next_run
from priomon_monitor.schedules.times import read_time
from priomon_node.settings.timezones import parse_timezone

KEY_PREFIX = "maintenance "  # of the keys in the configuration store
MAX_PLANS = 200
MIN_USEFUL_GAP_SECONDS = 60  # an alert may need this long for a new measurement


class Window(NamedTuple):
    """One period of maintenance, in Unix seconds."""

    start: float
    end: float
    timezone: str = "UTC"  # the one in which it was planned


@dataclass(frozen=True)
class Plan:
    """A silence that starts `at` a Unix time, or at each time of a `cron` expression."""

    silence: Silence
    at: int | None = None
    cron: str = ""
    timezone: str = "UTC"
    skip_until: int = field(default=0, compare=False)
    """The windows that began until this Unix time have been ended early."""

    @property
    def id(self) -> str:
        """A short name. Plans with the same target and start have the same one."""
        start = f"{self.cron} {self.timezone}" if self.cron else self.at
        return blake2b(f"{self.silence.key} {start}".encode(), digest_size=4).hexdigest()

    @property
    def is_planned(self) -> bool:
        """Whether it has a start. One without is never stored, and stands for a plain silence."""
        return self.at is not None or bool(self.cron)

    def window(self, unix_now: float) -> Window | None:
        """Return the window that is open, or else the next one, or None if all are over."""
        after = max(unix_now - self.silence.seconds, self.skip_until)
        start = next_run(self.cron, self.timezone, after) if self.at is None else self.at
        return Window(start, start + self.silence.seconds, self.timezone) if start > after else None

    def is_open(self, unix_now: float) -> bool:
        """Return whether the plan mutes alerts at this time."""
        window = self.window(unix_now)
        return window is not None and window.start <= unix_now

    def to_fields(self) -> dict[str, str]:
        """Return the fields that `parse_plan` reads, without those that are empty."""
        from zoneinfo import ZoneInfo

        nodes, seconds, reason, subject, rule = self.silence
        zone = ZoneInfo(self.timezone)
        at = "" if self.at is None else datetime.fromtimestamp(self.at, zone).isoformat(" ")
        fields = {"nodes": nodes, "subject": subject, "rule": rule}
        fields |= {"for": format_exact_duration(seconds), "reason": reason}
        fields |= {"at": at, "cron": self.cron, "timezone": self.timezone}
        return {key: value for key, value in fields.items() if value}


def parse_plan(fields: Mapping[str, Any], unix_now: float) -> Plan:
    """Parse `nodes` and `SILENCE_FIELDS`, ignoring blank values. See `create_plan`."""
    given = {key: value for key, value in fields.items() if str(value).strip()}
    nodes = given.pop("nodes", None)
    if nodes is None:
        raise FieldError("nodes", "expected the name of a machine, check or heartbeat")
    values = SILENCE_FIELDS.parse(given)
    if isinstance(given.get("at"), int | float):
        values["at"] = given["at"]
    return create_plan(str(nodes), values, unix_now)


def create_plan(nodes: str, given: Mapping[str, Any], unix_now: float) -> Plan:
    """Return the plan for parsed `SILENCE_FIELDS`. It may be over already. Raises `SettingError`.

    `at` is a Unix time, or a text such as "sat 02:00".
    """
    if ("at" in given) == ("cron" in given):
        raise FieldError("at", "expected either a time, or a cron expression in cron")
    if "for" not in given:
        raise FieldError("for", "expected a duration, such as 30m or 2h")
    reason, subject, rule = (given.get(key, "") for key in ("reason", "subject", "rule"))
    silence = Silence(nodes, given["for"], reason, subject, rule)
    validate_silence(silence)
    timezone = given.get("timezone", SILENCE_FIELDS["timezone"].default)
    if "cron" in given:
        plan = Plan(silence, None, given["cron"], timezone)
        if not _has_gap(plan, 0, unix_now):
            problem = "each window would last until the next one starts; use a shorter time"
            raise FieldError("for", problem)
        return plan
    at = given["at"]
    try:
        start = at if isinstance(at, int | float) else read_time(str(at), timezone, unix_now)
    except SettingError as error:
        raise FieldError("at", str(error)) from None
    if not 0 < start <= unix_now + MAX_LIFE_SECONDS - silence.seconds:
        raise FieldError("at", f"expected a silence that ends within {MAX_DAYS} days")
    return Plan(silence, int(start), "", timezone)


def find_warnings(plan: Plan, unix_now: float) -> Iterator[str]:
    """Yield a warning if a plan leaves its target too little time to raise an alert."""
    if plan.cron and not _has_gap(plan, MIN_USEFUL_GAP_SECONDS, unix_now):
        yield (
            f"the windows for {plan.silence} are at most {MIN_USEFUL_GAP_SECONDS} s apart, so its "
            "alerts may never be sent; make them shorter or rarer"
        )


def _has_gap(plan: Plan, seconds: float, unix_now: float) -> bool:
    """Return whether a recurring plan ever pauses for over `seconds`. Raises `SettingError`."""
    # In UTC, because the hour that daylight saving time adds once a year is no real gap.
    start = next_run(plan.cron, "UTC", unix_now)
    for _ in range(MAX_DAYS):
        end, start = start + plan.silence.seconds, next_run(plan.cron, "UTC", start)
        # An expression such as "* 2 * * *" has its first gap only after many windows.
        if start > end + seconds:
            return True
    return False


def list_plans(config: Store, now: int) -> list[Plan]:
    """Return the plans in the configuration store. `now` is the agent's clock (ns)."""
    return [plan for entry in config.find(KEY_PREFIX, now) if (plan := _decode(entry.text))]


def count_unreadable_plans(config: Store, now: int) -> int:
    """Return the number of plans that this agent cannot use, for example for lack of time zones."""
    return sum(_decode(entry.text) is None for entry in config.find(KEY_PREFIX, now))


def silences_in_effect(node: HasStores, now: int, unix_now: float) -> list[Silence]:
    """Return the plain silences, and a silence for the rest of each window that is open."""
    silences = active_silences(node, now)
    for plan in list_plans(node.stores.config, now):
        if (window := plan.window(unix_now)) and window.start <= unix_now:
            silences.append(plan.silence._replace(seconds=ceil(window.end - unix_now)))
    return silences


def put_plans(config: Store, plans: Sequence[Plan], now: int, unix_now: float) -> None:
    """Add or replace plans, all or none. Raises `SettingError`."""
    changes = []
    for plan in plans:
        window = plan.window(unix_now)
        if window is None:
            raise FieldError("at", "this silence would be over already")
        life = FOREVER if plan.cron else min(ceil(window.end - unix_now), MAX_LIFE_SECONDS)
        changes.append(Change(KEY_PREFIX + plan.id, _encode(plan), life))
    config.write(changes, now)


def _encode(plan: Plan) -> str:
    fields = [*plan.silence, plan.at, plan.cron, plan.timezone, plan.skip_until]
    return json.dumps(fields, ensure_ascii=False, separators=(",", ":"))


@lru_cache(maxsize=2 * MAX_PLANS)
def _decode(text: str) -> Plan | None:
    """Parse the result of `_encode`, or return None. Later releases may append fields."""
    with suppress(*DECODE_ERRORS):
        nodes, seconds, reason, subject, rule, at, cron, timezone, skip_until, *_ = json.loads(text)
        silence = Silence(
            str(nodes), parse_length(str(seconds)), *map(str, (reason, subject, rule))
        )
        start = None if at is None else int(at)
        plan = Plan(silence, start, str(cron), parse_timezone(str(timezone)), int(skip_until))
        plan.window(0)  # these two raise an error for an invalid schedule
        plan.to_fields()
        return plan
    return None
