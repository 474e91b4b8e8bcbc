"""Recognises the scenario files that releases up to 0.13.0 stored, and keeps their meaning.

`priomon_results.stored_settings` has the format, and the values that those releases ran with.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Any

from priomon_results.store import Store
from priomon_results.stored_settings import (
    EARLIER_FORMAT,
    FORMAT_KEY,
    convert_as_written,
    convert_spelled_out,
)
from priomon_sim.scenario.bare_words import expand_bare_words
from priomon_sim.scenario.sweep import Axis
from priomon_sim.scenario.units import sample_unit_cube
from priomon_sim.scenario.yaml_source import Source, read_yaml

# Every release wrote these keys for each metric of a run's copy. People do not.
SPELLED_OUT = {"enabled", "unit", "bound", "priority", "scale", "floor", "silence", "alarm"}
SWEEP_SUFFIXES = ("-sweep", "-sim-sweep", "-lab-sweep")
SWEEP_DATABASES = ("-sweep.db", "-lab-sweep.db", ".db")


def read_scenario(path: Path) -> Source:
    """Read a scenario file, and convert it if an earlier release stored it.

    Raises `ScenarioError`, or `StoreError` if the database beside a sweep's copy is unreadable.
    """
    source = read_yaml(path)
    if FORMAT_KEY not in source.data:
        _convert_earlier_copy(source.data, path)
    source.mark_as_written(is_accepted=FORMAT_KEY in source.data)
    return source


def _convert_earlier_copy(settings: dict[str, Any], path: Path) -> None:
    # If an edit has made the copy invalid, validation says where.
    with suppress(AttributeError, LookupError, TypeError, ValueError):
        if _is_spelled_out(settings):
            convert_spelled_out(settings)
        elif _is_generated(settings, path) or _is_earlier_sweep(path, settings.get("name")):
            expand_bare_words(settings)
            convert_as_written(settings)
            _convert_ranges(settings.get("sweep", {}), settings)


def _is_spelled_out(settings: dict[str, Any]) -> bool:
    has_sections = {"name", "description", "seed", "topology", "workload"} <= settings.keys()
    return has_sections and all(each.keys() >= SPELLED_OUT for each in settings["metrics"].values())


def _is_generated(settings: dict[str, Any], path: Path) -> bool:
    """Return whether `priomon export --scenario` or `fuzz` wrote these settings."""
    seed = settings.get("seed")
    if settings.get("name") in (f"seed-{seed}", f"bandwidth-{seed}"):  # as a user's may be
        return b"# python -m priomon_sim " in path.read_bytes()
    is_described_so = str(settings.get("description")).startswith("A recording of ")
    is_measured = settings.get("measured", "none") != "none"
    return is_measured or (is_described_so and settings.get("start") == "known")


def _is_earlier_sweep(path: Path, name: object) -> bool:
    """Return whether a file is the copy beside the database of an earlier release's sweep."""
    if path.stem not in (f"{name}{suffix}" for suffix in SWEEP_SUFFIXES):
        return False
    is_earlier = f"json_extract(parameters, '$.{FORMAT_KEY}') = {EARLIER_FORMAT}"
    for suffix in SWEEP_DATABASES:
        if (database := path.with_name(f"{name}{suffix}")).is_file():
            with Store(database, readonly=True) as store:
                if store.select("sweep", is_earlier):
                    return True
    return False


def _convert_ranges(space: dict[str, Any], settings: dict[str, Any]) -> None:
    """List the values of ranges between two integers, which were rounded for every setting."""
    for axes in (space.get("grid", {}), space.get("zip", {})):
        for path, axis in axes.items():
            if _has_integer_ends(axis):
                steps = (step / (axis["points"] - 1) for step in range(axis["points"]))
                axes[path] = [*dict.fromkeys(_pick_value(axis, step) for step in steps)]
            if path == "sample_every" and "period" not in axes[path]:
                settings.setdefault("alarm_every", "none")
    for key in ("random", "latin"):
        sample = space.get(key)
        if isinstance(sample, dict) and any(map(_has_integer_ends, sample["over"].values())):
            over, seed = sample["over"], sample.get("seed", 1)
            cube = sample_unit_cube(over, sample["points"], seed, latin=key == "latin")
            drawn = [{path: _pick_value(over[path], at[path]) for path in over} for at in cube]
            space["list"] = [one | other for one in space.get("list") or [{}] for other in drawn]
            del space[key]
    for inner in space.get("either", ()):
        _convert_ranges(inner, settings)


def _has_integer_ends(axis: Any) -> bool:
    return isinstance(axis, dict) and all(type(axis.get(end)) is int for end in ("from", "to"))


def _pick_value(axis: Any, fraction: float) -> Any:
    if not _has_integer_ends(axis):
        listed = axis if isinstance(axis, dict) else {"values": axis}
        return Axis.model_validate(listed).value_at(fraction)
    first, last = axis["from"], axis["to"]
    if axis.get("scale") == "log":
        return round(first * (last / first) ** fraction)
    return round(first + (last - first) * fraction)
