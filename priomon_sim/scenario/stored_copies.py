"""Recognises the scenario files that releases up to 0.13.0 stored, and keeps their meaning.

`priomon_results.stored_settings` has the format, and the values that those releases ran with.
"""

from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from priomon_core.helpers.text_files import decode_text
from priomon_core.helpers.yaml_text import Dumper
from priomon_results.store import Store
from priomon_results.stored_settings import (
    EARLIER_FORMAT,
    FORMAT,
    FORMAT_KEY,
    HOP_ROUTES_FORMAT,
    convert_as_written,
    convert_spelled_out,
    predates_merging,
)
from priomon_sim.scenario.bare_words import expand_bare_words
from priomon_sim.scenario.sweep import Axis
from priomon_sim.scenario.units import sample_unit_cube
from priomon_sim.scenario.yaml_source import Location, Source, read_yaml

# Every release wrote these keys for each metric of a run's copy. People do not.
SPELLED_OUT = {"enabled", "unit", "bound", "priority", "scale", "floor", "silence", "alarm"}
SWEEP_SUFFIXES = ("-sweep", "-sim-sweep", "-lab-sweep")
SWEEP_DATABASES = ("-sweep.db", "-lab-sweep.db", ".db")
TAKEN_FOR_COPY = (
    "{} looks like the copy of a sweep from PrioMon 0.13.0 or earlier, so it runs with the "
    "defaults of that time; if you wrote it yourself, rename it"
)
MAY_BE_COPY = (
    "{} runs with today's defaults; if it is the copy of a sweep from PrioMon 0.13.0 or earlier, "
    "put it beside its database to repeat that sweep, and otherwise rename it"
)
NEW_ROUTES = (
    "packets take the fastest path that works, and not the one with the fewest hops as when this "
    "file was stored, so the results may differ"
)
PLAIN_SCUTTLEBUTT = "priomon.plugins:Scuttlebutt"


class Conventions(NamedTuple):
    """The ways of running a scenario that its format implies, and that no setting can express."""

    has_strict_graphs: bool = True  # see `import_graph`
    ignores_bandwidths: bool = False  # see `read_as_stored`
    cuts_recordings: bool = False  # see `limit_recording`
    guesses_in_recordings: bool = False  # see `read_trace`
    replays_by_index: bool = False  # see `assign_replays`
    has_defaults_by_point: bool = True  # for the axes to which a sweep's point gives no value
    has_rumours: bool = True  # else `scuttlebutt` means `PLAIN_SCUTTLEBUTT`
    # These say what cannot be repeated.
    notes_on_routes: tuple[str, ...] = ()
    notes_on_stopped_routers: tuple[str, ...] = ()
    notes_on_unfiltered_baseline: tuple[str, ...] = ()


CONVENTIONS = {
    FORMAT: Conventions(),
    HOP_ROUTES_FORMAT: Conventions(
        ignores_bandwidths=True, has_rumours=False, notes_on_routes=(NEW_ROUTES,)
    ),
    EARLIER_FORMAT: Conventions(
        has_strict_graphs=False,
        ignores_bandwidths=True,
        cuts_recordings=True,
        guesses_in_recordings=True,
        replays_by_index=True,
        has_defaults_by_point=False,
        has_rumours=False,
        notes_on_routes=(NEW_ROUTES,),
        notes_on_stopped_routers=(
            "a node that is down or cut off forwards nothing, unlike when this file was stored",
        ),
        notes_on_unfiltered_baseline=(
            "the baseline now drops each point's filters, so the saving may change",
        ),
    ),
}


def read_scenario(path: Path) -> Source:
    """Read a scenario file, and convert it if an earlier release stored it.

    Raises `ScenarioError`, or `StoreError` if the database beside a sweep's copy is unreadable.
    """
    source = read_yaml(path)
    if FORMAT_KEY not in source.data:
        _convert_earlier_copy(source, path)
    source.mark_as_written(is_accepted=FORMAT_KEY in source.data)
    return source


def apply_swept_value(source: Source, path: str, value: Any, *locations: Location) -> None:
    """Give a setting its value at a point of a sweep. Raises `ScenarioError`."""
    change = source.put if predates_merging(source.data) else source.merge
    change(tuple(path.split(".")), deepcopy(value), locations[0], locations[1])


def _convert_earlier_copy(source: Source, path: Path) -> None:
    settings = source.data
    # If an edit has made the copy invalid, validation says where.
    with suppress(AttributeError, LookupError, TypeError, ValueError):
        if _is_spelled_out(settings):
            convert_spelled_out(settings)
        elif _is_generated(settings, path) or _is_earlier_sweep(source, path):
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


def _is_earlier_sweep(source: Source, path: Path) -> bool:
    """Return whether a file is the copy of an earlier release's sweep, and note any doubt."""
    name = source.data.get("name")
    if path.stem not in (f"{name}{suffix}" for suffix in SWEEP_SUFFIXES):
        return False
    candidates = (path.with_name(f"{name}{suffix}") for suffix in SWEEP_DATABASES)
    is_earlier = f"json_extract(parameters, '$.{FORMAT_KEY}') = {EARLIER_FORMAT}"
    has_sweeps = False
    for database in filter(Path.is_file, candidates):
        with Store(database, readonly=True) as store:
            if store.select("sweep", is_earlier):
                return True
            has_sweeps = has_sweeps or bool(store.select("sweep", "1"))
    if has_sweeps:
        return False
    # Without the database, only the layout tells a copy from a user's file.
    dumped = yaml.dump(source.data, Dumper=Dumper, sort_keys=False, allow_unicode=True)
    is_copy = decode_text(path.read_bytes()).split() == dumped.split()
    source.notes = ((TAKEN_FOR_COPY if is_copy else MAY_BE_COPY).format(path.name),)
    return is_copy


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
