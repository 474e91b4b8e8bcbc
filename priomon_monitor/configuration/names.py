"""Parses the names of checks and heartbeats, and the lists of names that they depend on."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from priomon_core.errors import FieldError, SettingError
from priomon_node.settings.fields import PATTERNS, ValueType, declare, list_items
from priomon_node.settings.values import RawValue, list_of, suggest_name

MAX_NAME_BYTES = 63
NAME_PATTERN = re.compile(r"\w[\w.-]*")


def validate_name(name: str) -> str:
    """Return the name of a check or heartbeat, or raise `FieldError` if it is invalid."""
    if not NAME_PATTERN.fullmatch(name) or len(name.encode()) > MAX_NAME_BYTES:
        raise FieldError(
            "name",
            f"expected up to {MAX_NAME_BYTES} bytes of letters, digits, dots, hyphens and "
            f"underscores, such as shop or db-1, found {name!r}",
        )
    return name


def declare_dependencies(dependant: str) -> Any:
    """Declare the field `depends`. Its help calls the item `dependant`."""
    names = ValueType(_parse_dependencies, list, PATTERNS.schema, "NAMES", is_repeatable=True)
    text = f"The machines, checks or heartbeats that the {dependant} needs, separated by commas."
    return declare(names, text, default=(), flags=("--depends-on",))


def _parse_dependencies(raw: RawValue) -> tuple[str, ...]:
    for item in list_items(raw):
        if not (isinstance(item.value, str) and item.value.strip().isprintable()):
            raise SettingError("expected names of machines, checks or heartbeats")
    return list_of(str)(raw)


def suggest_or(name: str, known: Iterable[str], advice: str) -> str:
    """Return "did you mean NAME?" if `name` looks like a typo, and otherwise `advice`."""
    suggestion = suggest_name(name, known)
    return f"did you mean {suggestion}?" if suggestion else advice
