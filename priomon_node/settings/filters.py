"""Defines and parses the filter of a notification channel, which selects the alerts that it gets.

`priomon_monitor.alerts.delivery.routing` applies filters to alerts.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from priomon_core.alerting.episodes import SEVERITY_RANKS
from priomon_core.errors import FieldError, SettingError
from priomon_node.settings.fields import PATTERNS, Field, FieldTable, list_items, one_or_more
from priomon_node.settings.rule_fields import normalize_mount_point
from priomon_node.settings.values import RawValue, suggest_name


class AlertFilter(NamedTuple):
    """A filter. An alert must match one item of each field that is not empty."""

    severity: tuple[str, ...] = ()
    rules: tuple[str, ...] = ()  # patterns of rule names
    subjects: tuple[str, ...] = ()  # patterns of names or tags

    def __str__(self) -> str:
        if self.is_empty:
            return "all alerts"
        words = [" or ".join(self.severity), "alerts"]
        if self.rules:
            words += ["of", " or ".join(self.rules)]
        if self.subjects:
            words += ["about", " or ".join(self.subjects)]
        return " ".join(words).lstrip()

    @property
    def is_empty(self) -> bool:
        """Whether the filter accepts every alert."""
        return not any(self)

    def to_json(self) -> dict[str, list[str]]:
        """Return the fields that are not empty."""
        return {key: list(items) for key, items in self._asdict().items() if items}

    @classmethod
    def from_json(cls, fields: Mapping[str, object]) -> AlertFilter:
        """Parse fields that are lists, comma-separated text or None.

        Raises `FieldError`, even for an unknown field: ignoring it would send alerts that the user
        meant to exclude.
        """
        for key in fields:
            if key not in cls._fields:
                advice = f"expected one of {', '.join(cls._fields)}"
                if suggestion := suggest_name(key, cls._fields):
                    advice = f"did you mean {suggestion}?"
                raise FieldError(key, f"a filter has no such key; {advice}")
        given = {key: value for key, value in fields.items() if value is not None}
        for key, value in given.items():
            items = value if isinstance(value, list | tuple) else [value]
            if not all(isinstance(item, str) for item in items):
                raise FieldError(key, "expected text, or a list of texts")
        return cls(**FILTER_FIELDS.parse(given))


def _parse_items(raw: RawValue, normalize: Callable[[str], str] = str) -> tuple[str, ...]:
    """Parse a list or comma-separated text, without blank and repeated items."""
    if isinstance(raw.value, str):
        items = raw.value.split(",")
    else:
        items = [str(item.value) for item in list_items(raw)]
    stripped = [item.strip() for item in items if item.strip()]
    for item in stripped:
        if not item.isprintable():
            raise SettingError(f"expected printable text, found {item!r}")
    return tuple(dict.fromkeys(map(normalize, stripped)))


def _parse_severities(raw: RawValue) -> tuple[str, ...]:
    severities = _parse_items(raw, str.lower)
    for severity in severities:
        if severity not in SEVERITY_RANKS:
            raise SettingError(f"expected {' or '.join(SEVERITY_RANKS)}, found {severity!r}")
    return severities


_ITEMS = PATTERNS._replace(parse=_parse_items, is_repeatable=True)
FILTER_FIELDS = FieldTable(
    Field(
        "severity",
        PATTERNS._replace(schema=one_or_more({"enum": list(SEVERITY_RANKS)})),
        "Send only alerts of this severity.",
        _parse_severities,
    ),
    Field("rules", _ITEMS, "Send only alerts of these rules, such as `down,check_*`."),
    Field(
        "subjects",
        _ITEMS,
        "Send only alerts about these machines, tags, checks, heartbeats, mount points "
        "or containers.",
        lambda raw: _parse_items(raw, normalize_mount_point),
    ),
)
