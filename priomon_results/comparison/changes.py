"""Finds the settings in which stored runs differ."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, NamedTuple

from priomon_results.schema import Run

# These settings label a run or choose its random numbers, and do not describe the cluster.
INCIDENTAL_SETTINGS = ("name", "description", "seed", "fault_seed", "sweep", "plots")


class SettingChange(NamedTuple):
    """The dotted path of a setting, and its value in two runs. None means that it is not set."""

    path: str
    before: Any
    after: Any

    def __str__(self) -> str:
        if isinstance(self.before, list) or isinstance(self.after, list):
            return self.path  # such as the faults, which are too long to print
        before, after = (
            "none" if value is None else str(value).replace(" %", "%")
            for value in (self.before, self.after)
        )
        return f"{self.path} from {before} to {after}"


def find_changes(before: Run, after: Run) -> list[SettingChange]:
    """Return the settings that differ between two runs."""
    old, new = (dict(flatten_settings(run.parameters)) for run in (before, after))
    return [
        SettingChange(path, old.get(path), new.get(path))
        for path in differing_paths([old, new], ())
        if path.partition(".")[0] not in INCIDENTAL_SETTINGS
    ]


def differing_paths(all_settings: Sequence[Mapping[str, Any]], ignored: Sequence[str]) -> list[str]:
    """Return the paths whose values are not the same in all of the flattened settings."""
    differing = []
    for path in dict.fromkeys(chain(*all_settings)):
        values = [settings.get(path) for settings in all_settings]
        if path not in ignored and any(value != values[0] for value in values):
            differing.append(path)
    return differing


def flatten_settings(settings: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the dotted path and the value of every setting."""
    for key, value in settings.items():
        if isinstance(value, Mapping):
            yield from flatten_settings(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value
