"""Finds everything in which two runs or sweeps differ: settings, release, files and users' code."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any, Literal, NamedTuple

from priomon_core.helpers.formatting import format_names
from priomon_core.helpers.units import read_seconds
from priomon_results.comparison.live_runs import FOR_LIVE_RUN
from priomon_results.formatting import format_moment
from priomon_results.schema import Run, RunHeader
from priomon_results.settings import flatten_settings
from priomon_results.slowdown import read_slowdown
from priomon_results.sweep.store import Sweep

# These settings label a run or choose its seed, and do not describe the cluster.
INCIDENTAL_SETTINGS = ("name", "description", "seed", "sweep", "plots", "stored_format")
INPUT_SEEDS = ("fault_seed", "workload_seed")
UNNAMED_INPUT = "perhaps a file or custom code that the scenario uses"
MAX_LISTED_UNKNOWN = 6


class SettingChange(NamedTuple):
    """The dotted path of a setting, and its value in two runs. None means that it is not set."""

    path: str
    before: Any
    after: Any

    def __str__(self) -> str:
        if self.path == "faults":
            return f"faults ({_describe_fault_changes(self.before or [], self.after or [])})"
        if isinstance(self.before, list) or isinstance(self.after, list):
            return self.path  # the values are too long to print
        before, after = (
            "none" if value is None else str(value).replace(" %", "%")
            for value in (self.before, self.after)
        )
        return f"{self.path} from {before} to {after}"


def _name_fault(kind: str, *delays: object) -> str:
    seconds = sum(read_seconds(str(delay)) or 0 for delay in delays)
    return f"{kind} at {format_moment(float(seconds))}"


def _describe_fault_changes(before: Sequence[Any], after: Sequence[Any]) -> str:
    """Name the faults that were added or removed, or else those that were edited."""
    old, new = (
        {_name_fault(each["kind"], each.get("at", 0)): each for each in faults}
        for faults in (before, after)
    )
    # After a user's action, a live run's scenario has these as faults of their own.
    returns = {
        _name_fault("restart", each["at"], each["back_after"])
        for each in (*before, *after)
        if each.get("back_after") not in (None, "none")
    }
    parts = {
        "added": [name for name in new if name not in old and name not in returns],
        "removed": [name for name in old if name not in new and name not in returns],
    }
    if not any(parts.values()):
        parts = {"edited": [name for name in new if name in old and new[name] != old[name]]}
    phrases = [f"{verb} {format_names(names)}" for verb, names in parts.items() if names]
    return "; ".join(phrases) or f"{len(after)} instead of {len(before)}"


class OtherChange(NamedTuple):
    """A difference that is not a setting. For a file or for code, the values are hashes."""

    kind: Literal["release", "mode", "file", "code"]
    name: str
    before: str
    after: str

    def __str__(self) -> str:
        if self.kind == "code":
            return f"the code of {self.name}"
        if self.kind == "file":
            return self.name if self.name == UNNAMED_INPUT else f"the content of {self.name}"
        return f"{self.name} from {self.before} to {self.after}"


@dataclass(frozen=True, slots=True)
class Changes:
    """The differences between two runs or sweeps.

    `unknown` names the settings, files and classes that only one of them has stored.
    """

    settings: Sequence[SettingChange]
    others: Sequence[OtherChange]
    unknown: Sequence[str]

    def describe_doubts(self) -> list[str]:
        """Say why an effect need not be due to the changed settings."""
        notes = []
        if self.settings and self.others:
            notes.append("More than settings changed, so an effect may be due to any of these.")
        if self.unknown:
            names = format_names(self.unknown, MAX_LISTED_UNKNOWN)
            notes.append(f"Not compared, because only one of the releases stored them: {names}.")
        return notes


def find_changes(before: RunHeader | Sweep, after: RunHeader | Sweep) -> Changes:
    """Return everything in which two runs, or two sweeps, differ."""
    old, new = _read_settings(before, after)
    unknown: list[str] = []
    # Releases add settings. An edit of the source changes only the part after the "+".
    if before.code_version.partition("+")[0] != after.code_version.partition("+")[0]:
        old, new = _keep_shared(old, new, "", unknown), _keep_shared(new, old, "", unknown)
    old, new = dict(flatten_settings(old)), dict(flatten_settings(new))
    settings = [
        SettingChange(path, old.get(path), new.get(path))
        for path in differing_paths([old, new], ())
    ]

    others = []
    if before.code_version != after.code_version:
        others.append(OtherChange("release", "PrioMon", before.code_version, after.code_version))
    if isinstance(before, RunHeader) and isinstance(after, RunHeader) and before.mode != after.mode:
        others.append(OtherChange("mode", "the mode", before.mode, after.mode))
    elif isinstance(before, Run) and isinstance(after, Run):
        factors = [str(read_slowdown(side.summary)) for side in (before, after)]
        if factors[0] != factors[1]:
            others.append(OtherChange("mode", "the slowdown", *factors))
    was_on, is_on = (side.machine.get("testbed", "none") for side in (before, after))
    if was_on != is_on:
        others.append(OtherChange("mode", "the testbed", was_on, is_on))
    for name in {**before.inputs, **after.inputs}:
        first, second = before.inputs.get(name), after.inputs.get(name)
        if first is None or second is None:
            if name in old.values() and name in new.values():
                unknown.append(name)
        elif first != second:
            is_class = re.fullmatch(r"[\w.]+:[\w.]+", name)
            others.append(OtherChange("code" if is_class else "file", name, first, second))
    # The hash of a scenario also covers inputs that older runs did not store, and SimPy processes.
    hashes = before.scenario_hash, after.scenario_hash
    if not (settings or others) and not is_same_scenario(before, after):
        others.append(OtherChange("file", UNNAMED_INPUT, *hashes))
    return Changes(settings, others, [*dict.fromkeys(unknown)])


def is_same_scenario(a: RunHeader | Sweep, b: RunHeader | Sweep) -> bool:
    """Return whether the hashes are equal, or differ only by the seeds that a live run fixed."""
    if not find_fixed_seeds(a, b):
        return a.scenario_hash == b.scenario_hash
    first, second = _read_settings(a, b)
    return first == second and a.inputs == b.inputs


def find_fixed_seeds(a: RunHeader | Sweep, b: RunHeader | Sweep) -> list[str]:
    """Return the settings that differ only because a live run has replaced `auto` by its seed."""
    return [
        key
        for key in INPUT_SEEDS
        if a.parameters.get(key, "auto") != b.parameters.get(key, "auto")
        and _follows_seed(a, key)
        and _follows_seed(b, key)
    ]


def _follows_seed(side: RunHeader | Sweep, key: str) -> bool:
    value: int | str = side.parameters.get(key, "auto")
    if isinstance(side, Run) and (side.mode == "live" or side.summary.get(FOR_LIVE_RUN)):
        return value in ("auto", side.seed)
    return value == "auto"


def _read_settings(a: RunHeader | Sweep, b: RunHeader | Sweep) -> list[dict[str, Any]]:
    ignored = {*INCIDENTAL_SETTINGS, *find_fixed_seeds(a, b)}
    return [
        {key: value for key, value in side.parameters.items() if key not in ignored}
        for side in (a, b)
    ]


def _keep_shared(own: Any, other: Any, path: str, dropped: list[str]) -> Any:
    """Return `own` without the single settings that `other` lacks, and add those to `dropped`."""
    if isinstance(own, list) and isinstance(other, list) and len(own) == len(other):
        return [_keep_shared(*pair, path, dropped) for pair in zip(own, other, strict=True)]
    if not (isinstance(own, Mapping) and isinstance(other, Mapping)):
        return own
    if any(own.get(tag) != other.get(tag) for tag in ("kind", "model")):
        return own  # another kind has other settings
    kept = {}
    for key, value in own.items():
        if key in other or isinstance(value, Mapping):
            kept[key] = _keep_shared(value, other.get(key), f"{path}{key}.", dropped)
        else:
            dropped.append(path + key)
    return kept


def differing_paths(all_settings: Sequence[Mapping[str, Any]], ignored: Sequence[str]) -> list[str]:
    """Return the paths whose values are not the same in all of the flattened settings."""
    differing = []
    for path in dict.fromkeys(chain(*all_settings)):
        values = [settings.get(path) for settings in all_settings]
        if path not in ignored and any(value != values[0] for value in values):
            differing.append(path)
    return differing
