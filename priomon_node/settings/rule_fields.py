"""Declares the fields of an alert rule. Commands use them without loading the rules themselves."""

from __future__ import annotations

from typing import Literal, get_args

from priomon_node.settings.fields import (
    DURATION,
    FLAG,
    NUMBER,
    PATTERNS,
    TEXT,
    Field,
    FieldTable,
    ValueType,
)
from priomon_node.settings.values import one_of

Severity = Literal["critical", "warning", "off"]
read_severity = one_of(*get_args(Severity))


def normalize_mount_point(path: str) -> str:
    """Return a path without the trailing slash that shell completion adds."""
    return path.rstrip("/") or path[:1]


RULE_FIELDS = FieldTable(
    Field("nodes", PATTERNS, "Only for machines such as 'db-*', or with a tag such as role=db."),
    Field(
        "subjects",
        PATTERNS,
        "Only for these mount points, containers, checks and so on, such as '/mnt/*'.",
        lambda raw: tuple(map(normalize_mount_point, PATTERNS.parse(raw))),
    ),
    Field("metric", TEXT, "The metric to watch, for a custom rule."),
    Field("above", NUMBER, "Fire at or above this threshold."),
    Field("below", NUMBER, "Fire at or below this threshold."),
    Field(
        "resolve_at",
        NUMBER,
        "The value at which an alert that has fired is resolved.",
        default_text="one error bound from the threshold",
    ),
    Field("within", DURATION, "Fire if the value will reach `above` this soon, such as 12h."),
    Field("for", DURATION, "How long the condition must hold, such as 10m.", attribute="wait"),
    Field("average", FLAG, "Compare the average over the `for` period, not every value."),
    Field(
        "severity",
        ValueType(read_severity, str, {"enum": list(get_args(Severity))}, "SEVERITY"),
        "The severity, or off.",
        flags=(),
    ),
    Field("advice", TEXT, "A sentence to append to the notification."),
)
