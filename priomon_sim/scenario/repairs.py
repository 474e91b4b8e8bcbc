"""Finds a line that works, for a setting that does not.

A guess at what the user meant is shown only if it passes validation. If none does, the line is an
example from examples.py.
"""

import json
import math
import re
import shlex
from collections.abc import Collection, Iterator
from contextlib import suppress
from copy import deepcopy
from difflib import get_close_matches
from functools import cache
from typing import Any

import yaml
from pydantic import ValidationError
from pydantic_core import ErrorDetails

from priomon_sim.scenario.bare_words import expand_bare_words
from priomon_sim.scenario.examples import (
    count_common_steps,
    find_example,
    list_example_paths,
    walk_paths,
)
from priomon_sim.scenario.gossip import BUILT_IN_METRICS, PARAMETER_USERS
from priomon_sim.scenario.group_examples import fit_groups
from priomon_sim.scenario.merging import TAG_KEYS, nest
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.units import DURATION
from priomon_sim.scenario.yaml_source import Source, YamlPath, format_path, parse_scalar

# These stand in for required settings, so that a part of a scenario can be validated.
PLACEHOLDERS = {"nodes": 2, "duration": "1 s"}
MAX_LINE_CHARS = 160
EXAMPLE_MODEL = {"model": "random-walk", "deviation": 1}
# For some keys, the words that other tools and papers use instead.
OTHER_WORDS = {
    "after": "warmup",
    "alarm": "threshold",
    "at": "time start when",
    "back_after": "duration lasts for downtime recover restart",
    "bound": "error tolerance",
    "count": "nodes size machines",
    "data": "budget",
    "deviation": "jitter stddev std",
    "faults": "failures events crash crashes churn partition partitions",
    "grid": "parameters params matrix vary",
    "groups": "fleet",
    "high": "max",
    "kind": "type action distribution",
    "lasts": "duration for",
    "latency": "delay",
    "loss": "drop",
    "low": "min",
    "memory": "ram mem",
    "metrics": "priorities alarms thresholds bounds",
    "nodes": "machines count group",
    "period": "interval",
    "repair": "entropy",
    "sample_every": "sample sampling",
    "sealed": "encrypted encryption",
    "seeds": "repeats repetitions runs trials",
    "storage": "disk",
    "strategy": "protocol algorithm",
    "sweep": "matrix vary experiments grid",
    "topology": "sites regions graph",
}
OTHER_UNITS = {
    "bit$": "bit/s",
    "B$": "B/month",
    "sec[a-z]*$": "s",
    "m(in[a-z]+)?$": "min",
    "%$": "",
}


def find_intended_key(key: str, known: Collection[str]) -> str | None:
    """Return the known key of which `key` is a misspelling or another name, if there is one."""
    alike = [name for name in known if name[0] == key[:1].lower()]  # defaults are not faults
    matches = get_close_matches(key, alike, cutoff=0.7) or [
        name for name in _find_meanings(key) if name in known
    ]
    matches += [name for name in known if name.endswith(f"_{key}")]
    return matches[0] if matches else None


def repair_key(path: YamlPath, source: Source, known: Collection[str]) -> tuple[YamlPath, str]:
    """Return the setting that an unknown key stands for, or (), and a line that works, or "".

    `known` has the keys that are allowed beside it. A setting elsewhere counts only if the value is
    valid there.
    """
    parent, key = path[:-1], str(path[-1])
    value = read_with_key(path, source)
    sibling = find_intended_key(key, known)
    targets = _find_targets(path)
    if sibling:
        targets.insert(0, (*parent, sibling))
        targets.sort(key=lambda target: target[-1] != key)  # rather misplaced than misspelled
    written = {name: each for name, each in source.value_at(parent).items() if name != key}
    for target in targets:
        line = _rename_in_section(path, target, value, source)
        if line := line or _write_value(target, value, written):
            return target, line
    if sibling:
        words = (key, value, written if parent else "")
        return (*parent, sibling), _show_example((*parent, sibling), words, source)
    if targets and targets[0][-1] != key:  # another word for a setting whose values differ
        return targets[0], _show_example(targets[0], value, source)
    if isinstance(value, dict) and not parent:  # a needless section, such as `simulation`
        inner = {name: each for name, each in value.items() if _is_valid({name: each})}
        return (), "\n".join(_format_line({name: each}) for name, each in inner.items())
    return (), _show_example(path, written, source)


def repair_value(path: YamlPath, source: Source) -> str:
    """Return a line that works in place of an invalid or missing value, or ""."""
    if any(str(step).endswith("parameters") for step in path[:-1]) and path[0] != "sweep":
        return ""  # only their class can judge a value
    written = None
    with suppress(LookupError, TypeError):  # the value is missing
        written = source.value_at(path[:-1] or path)
        if line := _write_value(path, source.value_at(path), written, is_refused=True):
            return line
    return _show_example(path, written, source)


def read_with_key(path: YamlPath, source: Source) -> Any:
    """Return a value with the meaning that its unknown key adds, as in `latency_ms: 20`."""
    key, value = str(path[-1]), source.value_at(path)
    if (path[0], key) == ("faults", "node") and isinstance(value, int):
        return f"node{value}"  # under `nodes`, a number is a count
    unit = key.rpartition("_")[2]
    has_unit = unit in DURATION.units and isinstance(value, (int, float))
    return f"{value} {unit}" if has_unit else value


def reshape(path: YamlPath, value: Any) -> Any:
    """Return a top-level section as the mapping or list that it should be, or else None."""
    if path == ("faults",):
        return [value] if isinstance(value, dict) else None
    if path in (("metrics",), ("groups",)):
        with suppress(LookupError, TypeError):  # it is not a list of mappings with names
            return {
                str(each["name"]): {key: each[key] for key in each if key != "name"}
                for each in value
            }
    elif isinstance(value, str) and len(path) == 1:  # as in `detection: swim`
        return next(({each[1]: value} for each in _list_settings() if each[:-1] == path), None)
    return None


def complete_metric(path: YamlPath, source: Source) -> str:
    """Return lines that give the custom metric at `path` its required keys and its values."""
    required = {"unit": "%", "bound": 5}
    line = _write_value(path, required | source.value_at(path), None)
    line = line or _write_value(path, required, None)
    custom = [
        name for name in source.data["metrics"] if not find_intended_key(name, BUILT_IN_METRICS)
    ]
    return f"{line}\n{add_models(custom, source)}".strip()


def add_models(metrics: Collection[str], source: Source) -> str:
    """Return a line that adds models of custom metrics to the workload, or "" if it needs none."""
    workload = source.data.get("workload")
    if not isinstance(workload, dict):
        workload = {"kind": "synthetic", "every": "1 s"}
    missing = {name: EXAMPLE_MODEL for name in metrics if name not in workload}
    if not missing or workload.get("kind") == "trace":
        return ""
    line = _write_value(("workload",), workload | missing, None)
    return line or _format_line({"workload": {"kind": "synthetic"} | missing})


def to_sweep_line(line: str) -> str:
    """Convert a line that sets a value to one that lists this value in a sweep."""
    path, value = _split_line(line)
    if not path or path[0] == "sweep":
        return line
    return _format_line({"sweep": {"grid": {format_path(path): [value]}}})


def to_option(line: str) -> str:
    """Convert a line that sets a value to the option `--set`."""
    path, value = _split_line(line)
    if not path:
        return line
    return "--set " + shlex.quote(_format_line({format_path(path): value}).replace(": ", "=", 1))


def _split_line(line: str) -> tuple[YamlPath, Any]:
    """Return the innermost setting that holds everything in a line, and its value."""
    path: YamlPath = ()
    value = yaml.safe_load(line)
    while isinstance(value, dict) and len(value) == 1 and "." not in next(iter(value)):
        ((key, value),) = value.items()
        path += (key,)
        if path[:-1] == ("groups",) and isinstance(value, dict) and len(value) == 2:
            # The count only makes the line valid. Setting the whole group would erase its keys.
            value.pop("count", None)
    return path, value


def _find_meanings(key: str) -> list[str]:
    """Return the keys that `key` or its words may stand for, the most likely first."""
    words = [word.lower() for word in re.findall("[A-Z]?[a-z]+", key)]
    meanings = []
    for word in (key.lower(), *reversed(words)):
        meanings += [word, *(name for name, text in OTHER_WORDS.items() if word in text.split())]
    return meanings


def _find_targets(path: YamlPath) -> list[YamlPath]:
    """Return the settings that an unknown key may stand for, the most likely first."""
    meanings = _find_meanings(str(path[-1]))
    if "." in str(path[-1]):
        is_axis = path[:-1] == ("sweep",)
        return [("sweep", "grid", path[-1]) if is_axis else tuple(str(path[-1]).split("."))]
    if any(count_common_steps(path, each) == len(path) for each in _list_settings()):
        return []  # the key is in the right section, but belongs to another kind
    # A key does not move into or out of a list, or out of a section within a section.
    targets = []
    for target in _list_settings():
        common = count_common_steps(path, target)
        if target[-1] in meanings and ((len(path) <= 2 and 0 not in target) or common >= 2):
            targets.append(path[:common] + target[common:])  # in the same item of a list
    return sorted(
        targets,
        key=lambda target: (meanings.index(str(target[-1])), -count_common_steps(path, target)),
    )


def _rename_in_section(path: YamlPath, target: YamlPath, value: Any, source: Source) -> str:
    """Return the user's whole section with one key corrected, or "" if that is no valid line.

    The key alone may not work: a queue needs its bandwidth, and a restart needs its crash.
    """
    section = str(path[0])
    settings = {section: deepcopy((source.written or {}).get(section))}  # without overrides
    is_sibling = len(path) > 1 and path[:-1] == target[:-1] and path in walk_paths(settings)
    if not is_sibling or target[-1] in PARAMETER_USERS.get(section, ()):  # see _place
        return ""
    parent = Source(settings).value_at(path[:-1])
    del parent[path[-1]]
    parent[target[-1]] = value
    line = _format_line(settings)
    return line if len(line) <= MAX_LINE_CHARS and _is_valid(settings) else ""


def _write_value(path: YamlPath, value: Any, written: object, is_refused: bool = False) -> str:
    """Return a valid line that gives the setting at `path` this value in some form, or ""."""
    forms = [] if is_refused else [value]
    for form in (*forms, *_respell(path, value)):
        for settings in _place(path, form, written):
            if _is_valid(settings) and len(line := _format_line(settings)) <= MAX_LINE_CHARS:
                return line
    if isinstance(value, list) and all(isinstance(step, str) for step in path):
        sweep = {"sweep": {"grid": {format_path(path): value}}}
        line = _format_line(sweep)
        if len(line) <= MAX_LINE_CHARS and _is_valid(sweep):
            return line
    return ""


def _respell(path: YamlPath, value: Any) -> Iterator[Any]:
    """Yield other ways to write what a value may mean."""
    if path[-1] == "reaches":  # any text would pass for a group's name
        return
    if value is False or value in ("off", "unlimited", {"enabled": False}):
        yield "none"
    elif isinstance(value, (int, float)):
        yield f"{value}%"
    elif isinstance(value, str) and value[:1].isdigit():
        yield from [parse_scalar(re.sub(usual, ours, value)) for usual, ours in OTHER_UNITS.items()]
    elif isinstance(value, list) and path[-1] == "seeds":
        yield len(value)
    elif isinstance(value, list) and path[-1] in ("nodes", "peers"):
        yield [f"node{number}" for number in value]
    elif reshaped := reshape(path, value):
        yield reshaped
    elif isinstance(value, dict) and path == ("sweep",):
        yield {"grid": value}


def _place(path: YamlPath, value: Any, written: object) -> Iterator[dict[str, Any]]:
    """Yield settings with a value at `path`: alone, beside the user's keys, and in an example."""
    section, name = str(path[0]), str(path[-1])
    if len(path) == 2 and (users := PARAMETER_USERS.get(section, {}).get(name)):
        key = "strategy" if section == "gossip" else "detector"
        is_chosen = isinstance(written, dict) and key in written
        if not is_chosen and _list_defaults()[section][key] not in users:
            yield {section: {key: users[0], name: value}}  # alone, it would be refused as idle
    yield nest(path, value)
    if len(path) > 1 and isinstance(written, dict):
        yield nest(path[:-1], written | {path[-1]: value})
        if path[:-2] == ("groups",):  # without its other keys, which may be wrong too
            yield nest(path[:-1], {"count": written.get("count"), path[-1]: value})
    example = find_example(path, written)
    parent = tuple(0 if isinstance(step, int) else step for step in path[:-1])
    with suppress(LookupError, TypeError):  # the example has no such section
        Source(example).value_at(parent)[path[-1]] = value
        yield example


def _show_example(path: YamlPath, written: object, source: Source) -> str:
    """Return a line with a usual value for the setting at `path`, or for its section."""
    if path[0] == "groups" and isinstance(groups := source.data.get("groups"), dict) and groups:
        return _format_line({"groups": fit_groups(path, written, groups)})
    example = find_example(path, written)
    if example and path[-1] in TAG_KEYS:  # a kind is shown with its keys
        return _format_line(example)
    for settings in (example, _list_defaults()):
        with suppress(LookupError, TypeError):
            alone = nest(path, Source(settings).value_at(path))
            if _is_valid(alone):
                return _format_line(alone)
        if path in walk_paths(example):
            break
    return _format_line(example) if example else ""


def find_errors(settings: dict[str, Any]) -> list[ErrorDetails]:
    """Return the validation errors of a part of a scenario. Files need not exist."""
    try:
        _validate(settings)
    except ValidationError as error:
        return error.errors(include_url=False)
    return []


def _validate(settings: dict[str, Any]) -> Scenario:
    return Scenario.model_validate(PLACEHOLDERS | settings, context={"folder": None})


def _is_valid(settings: dict[str, Any]) -> bool:
    settings = deepcopy(settings)  # it shares values with the user's settings
    expand_bare_words(settings)
    try:
        scenario = _validate(settings)
    except ValidationError:
        return False
    axes = scenario.sweep.grid if scenario.sweep else {}
    return all(
        _is_valid(nest(tuple(path.split(".")), value))
        for path, axis in axes.items()
        for value in axis.values
    )


def _format_line(settings: dict[str, Any]) -> str:
    plain = json.loads(json.dumps(settings, default=str))  # PyYAML refuses subclasses of str
    text = yaml.safe_dump(
        plain, default_flow_style=True, sort_keys=False, width=math.inf, allow_unicode=True
    )
    return text.strip()[1:-1]  # without the outer braces


@cache
def _list_defaults() -> dict[str, Any]:
    return Scenario.model_validate(PLACEHOLDERS).dump()


@cache
def _list_settings() -> list[YamlPath]:
    """Return the paths of the settings that have a default or an example."""
    return list(dict.fromkeys([*walk_paths(_list_defaults()), *list_example_paths()]))
