"""The rule by which later settings change earlier ones: defaults, a file, overrides, a sweep.

A mapping changes only the keys that it names, and any other value replaces the earlier one. A
mapping of another `kind` or `model` has other keys, so it starts afresh. Another `strategy` or
`detector` drops the `parameters` of the earlier one.
"""

from collections.abc import Iterator
from typing import Any

TAG_KEYS = ("kind", "model")  # the keys that select one model of a tagged union
# The user names the keys of these mappings, so none is a tag, and `{}` empties them like a list.
COLLECTIONS = ("groups", "plots", "parameters", "filter_parameters", "grid", "zip")


def merge(earlier: Any, later: Any, key: object = None) -> Any:
    """Return the value of the setting `key`, after `later` has changed it."""
    if not isinstance(earlier, dict) or not isinstance(later, dict):
        return later

    def names_another(tag: str) -> bool:
        return len({str(each[tag]).lower() for each in (earlier, later) if tag in each}) > 1

    starts_afresh = not later if key in COLLECTIONS else any(map(names_another, TAG_KEYS))
    if starts_afresh:
        return later
    if names_another("strategy") or names_another("detector"):
        earlier = {name: value for name, value in earlier.items() if name != "parameters"}
    return earlier | {name: merge(earlier.get(name), value, name) for name, value in later.items()}


def split_settings(path: tuple[str, ...], value: Any) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield the path and the value of each setting in `value`. A mapping with a kind is one."""
    is_collection = path[-1] in COLLECTIONS
    if isinstance(value, dict) and (value if is_collection else value.keys().isdisjoint(TAG_KEYS)):
        for key, inner in value.items():
            yield from split_settings((*path, key), inner)
    else:
        yield path, value


def nest(path: tuple[str | int, ...], value: Any) -> Any:
    """Return settings that have only `value`, at `path`."""
    for step in reversed(path):
        value = [value] if isinstance(step, int) else {step: value}
    return value
