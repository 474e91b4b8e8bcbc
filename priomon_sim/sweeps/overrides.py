"""Lets `--set` and keyword arguments take effect on the settings that a sweep varies."""

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from priomon_results.settings import read_setting
from priomon_sim.scenario.merging import merge, nest
from priomon_sim.scenario.yaml_source import Source, YamlPath, to_path


def replace_axes(source: Source) -> None:
    """Give each axis the value that an override has set, unless a later one has set the axis.

    Raises `ScenarioError` if the values of an axis cannot take a key that was set.
    """
    for done, (path, value) in enumerate(source.overrides, 1):
        later = [each for each, _ in source.overrides[done:]]
        for place in [*_list_axes(source.data.get("sweep"), ("sweep",))]:
            axis, steps = to_path(str(place[-1])), to_path(".".join(map(str, path)))
            if not _overlap(axis, steps) or any(_overlap(place, each) for each in later):
                continue
            if len(axis) < len(steps):
                _set_in_values(source, place, axis, steps)
            elif read_setting(value, *axis[len(steps) :]) is not None:
                _fix_axis(source, place, axis)
    source.overrides = ()


def _overlap(first: YamlPath, second: YamlPath) -> bool:
    return all(str(a) == str(b) for a, b in zip(first, second, strict=False))


def _list_axes(space: Any, place: YamlPath) -> Iterator[YamlPath]:
    """Yield the place of each axis, and of each value under `list`, in a sweep that may be bad."""
    parts: list[YamlPath] = [("grid",), ("zip",), ("random", "over"), ("latin", "over")]
    parts += [("list", index) for index, _ in _number(read_setting(space, "list"))]
    for part in parts:
        if isinstance(axes := read_setting(space, *part), dict):
            yield from ((*place, *part, name) for name in axes)
    for index, inner in _number(read_setting(space, "either")):
        yield from _list_axes(inner, (*place, "either", index))


def _number(items: Any) -> Iterator[tuple[int, Any]]:
    return enumerate(items if isinstance(items, list) else ())


def _fix_axis(source: Source, place: YamlPath, axis: YamlPath) -> None:
    """Replace an axis with one in the grid that has only the scenario's own value."""
    if place[:-1] != ("sweep", "grid"):
        source.remove(*place)
        if place[-2] == "over" and not source.value_at(place[:-1]):
            source.remove(*place[:-2])
    values, location = [deepcopy(read_setting(source.data, *axis))], source.location_of(axis)
    source.put(("sweep", "grid", str(place[-1])), values, location, location)


def _set_in_values(source: Source, place: YamlPath, axis: YamlPath, path: YamlPath) -> None:
    """Write a setting into those values of an axis that would replace it."""
    section, wanted = read_setting(source.data, *axis), read_setting(source.data, *path)
    location, names = source.location_of(path), tuple(map(str, axis))

    def change(value: Any) -> Any:
        if read_setting(merge(section, value), *path[len(axis) :]) == wanted:
            return value
        point = Source(nest(names, value))
        point.put(tuple(map(str, path)), deepcopy(wanted), location, location)
        return point.value_at(names)

    written = source.value_at(place)
    if isinstance(place[-2], int):  # a point under `list`
        written = change(written)
    elif isinstance(written, list | dict):
        listed = written.get("values", [None]) if isinstance(written, dict) else written
        written = [change(value) for _, value in _number(listed)]
        distinct = [each for index, each in enumerate(written) if each not in written[:index]]
        if distinct == written[:1] and len(written) > 1 and place[-2] == "zip":
            source.remove(*place)
            place = ("sweep", "grid", place[-1])
        written = written if place[-2] == "zip" else distinct
    source.put(tuple(map(str, place)), written, location, location)
