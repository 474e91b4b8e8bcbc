"""Finds the custom classes that the settings of a scenario name, before they are validated."""

import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from typing import Any

from priomon_core.config import DETECTORS, FILTERS, PluginKind
from priomon_core.errors import SettingError
from priomon_sim.scenario.bare_words import expand_bare_words
from priomon_sim.scenario.gossip import ALL_STRATEGIES

PLUGIN_KINDS = {"strategy": ALL_STRATEGIES, "detector": DETECTORS, "filter": FILTERS}
OWN_CLASS = re.compile(r"priomon_(core|sim)\.")


def find_strings(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each string in nested mappings and lists, with the keys that lead to it."""
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            yield from find_strings(inner, (*path, *str(key).split(".")))
    elif isinstance(value, list):
        for inner in value:
            yield from find_strings(inner, path)


def replace_strings(value: Any, convert: Callable[[str], str]) -> Any:
    """Return a copy of nested mappings and lists, with each string but the keys converted."""
    if isinstance(value, Mapping):
        return {key: replace_strings(inner, convert) for key, inner in value.items()}
    if isinstance(value, list):
        return [replace_strings(inner, convert) for inner in value]
    return convert(value) if isinstance(value, str) else value


def names_input(path: tuple[str, ...], file: Path) -> bool:
    """Return whether the string at `path` in the settings, resolved to `file`, names an input.

    Any text can name a file, because a protocol may open its parameter. Only a trace can be a
    folder. Unlike the methods of `Path`, this accepts a text of any length.
    """
    is_trace = "workload" in path and "path" in path
    return os.path.isfile(file) or (is_trace and os.path.isdir(file))  # noqa: PTH112, PTH113


def find_plugins(settings: Mapping[str, Any]) -> Iterator[tuple[PluginKind, str]]:
    """Yield the kind and the name of each strategy, detector and filter in the settings."""
    for path, name in find_strings(settings):
        key = path[-2] if path[1:] and path[-1] == "values" else path[-1]  # of a sweep's axis
        is_free_text = path[0] == "plots" or any(step.endswith("parameters") for step in path)
        if key in PLUGIN_KINDS and not is_free_text:
            yield PLUGIN_KINDS[key], name


def names_user_code(settings: Mapping[str, Any]) -> bool:
    """Return whether a scenario or its sweep names a user's class, without importing it."""
    expanded = deepcopy(dict(settings))
    expand_bare_words(expanded)
    for kind, name in find_plugins(expanded):
        with suppress(SettingError):  # the validation reports an unknown name
            if name not in kind.built_in and not OWN_CLASS.match(kind.resolve(name)):
                return True
    return False


def find_classes(settings: Mapping[str, Any]) -> dict[str, type]:
    """Import the custom classes that a scenario or its sweep names, and return them by name."""
    classes = {}
    for kind, name in find_plugins(settings):
        if name not in kind.built_in:
            with suppress(SettingError):  # the validation or the run reports it
                classes[name] = kind.load(name)
    return classes
