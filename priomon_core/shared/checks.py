"""The checks in each machine's settings file, as two topics of the status store.

Whether a check fails is a metric. One topic has the reasons of the failing checks. The other one
describes every check, and is the first to go when a machine's status is over its quota.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple

from priomon_core.shared.status import (
    DECODE_ERRORS,
    StatusItem,
    StatusStore,
    clean_text,
    decode_amount,
    decode_text,
    encode_json,
)

TOPIC = "check_failures"
MAX_REASON_BYTES = 300
IMPORTANCE = 50  # that of a file system that is half full
DETAILS_TOPIC = "local_checks"
DETAILS_IMPORTANCE = 10
MAX_DETAIL_BYTES = 200  # of each text, so that a whole description fits in one entry


class LocalCheck(NamedTuple):
    """The description of a check in a machine's settings file. Points in time are Unix times."""

    kind: str
    target: str
    warning: str = ""
    """Why the check needs attention although it passes."""
    obstacle: str = ""
    """Why the check cannot run."""
    every_seconds: float | None = None
    response_seconds: float | None = None
    changed_at: float | None = None
    """When the check started to pass or to fail."""
    certificate_expires: float | None = None
    failure_rate: float = 0.0
    """The share of recent runs that failed, if the check fails intermittently, or else 0."""


def read_check_failures(status: StatusStore, machine: str) -> tuple[tuple[str, str], ...]:
    """Return the name and reason of each failing check."""
    return tuple(status.get(machine, TOPIC).items())


def publish_check_failures(status: StatusStore, reasons: Mapping[str, str], now: int) -> None:
    """Publish why the checks of the local machine fail, by name, if that has changed."""
    texts = {name: clean_text(reason, MAX_REASON_BYTES) for name, reason in reasons.items()}
    _publish(status, TOPIC, texts, IMPORTANCE, now)


def read_local_checks(status: StatusStore, machine: str) -> Mapping[str, LocalCheck]:
    """Return a machine's checks by name."""
    return status.get_parsed(machine, DETAILS_TOPIC, _parse_details) or {}


def publish_local_checks(status: StatusStore, checks: Mapping[str, LocalCheck], now: int) -> None:
    """Publish the descriptions of the local machine's checks, by name, if they have changed."""
    texts = {}
    for name, check in checks.items():
        values = [
            clean_text(value, MAX_DETAIL_BYTES) if isinstance(value, str) else value
            for value in check
        ]
        texts[name] = encode_json(values)
    _publish(status, DETAILS_TOPIC, texts, DETAILS_IMPORTANCE, now)


def _parse_details(texts: Mapping[str, str]) -> dict[str, LocalCheck]:
    """Parse the descriptions, skipping invalid ones and fields that later releases append."""
    checks = {}
    for name, text in texts.items():
        with suppress(*DECODE_ERRORS):
            fields = json.loads(text)
            kind, target, warning, obstacle, every, response, changed, expiry, *rest = fields
            checks[name] = LocalCheck(
                kind=decode_text(kind),
                target=decode_text(target),
                warning=decode_text(warning),
                obstacle=decode_text(obstacle),
                every_seconds=decode_amount(every),
                response_seconds=decode_amount(response),
                changed_at=decode_amount(changed),
                certificate_expires=decode_amount(expiry),
                failure_rate=min(decode_amount(rest[0]) or 0.0, 1.0) if rest else 0.0,
            )
    return checks


def _publish(
    status: StatusStore, topic: str, texts: Mapping[str, str], importance: float, now: int
) -> None:
    items = {name: StatusItem(text, importance) for name, text in texts.items()}
    status.publish(topic, items, now)
