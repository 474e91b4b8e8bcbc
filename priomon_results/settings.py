"""Reads the settings that are stored with a run or a sweep."""

from collections.abc import Iterator, Mapping
from functools import reduce
from operator import getitem
from typing import Any


def flatten_settings(settings: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the dotted path and the value of every setting."""
    for key, value in settings.items():
        if isinstance(value, Mapping):
            yield from flatten_settings(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value


def read_setting(settings: Any, *path: str | int) -> Any:
    """Return the value at a path in settings that may be invalid, or None if there is none."""
    try:
        return reduce(getitem, path, settings)
    except LookupError, TypeError:
        return None
