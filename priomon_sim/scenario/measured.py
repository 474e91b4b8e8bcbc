"""Reads the file that the setting `measured` names: the traffic of an exported cluster.

The file also has the scenario as it was exported. Only a run of that scenario shows how accurate
the model is, and any other is a prediction.
"""

from collections.abc import Callable
from hashlib import sha256
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ValidationError

from priomon_core.errors import SettingError
from priomon_core.helpers.text_files import NOT_UNICODE, decode_text
from priomon_results.stored_settings import FORMAT_KEY, convert_as_written
from priomon_sim.scenario.model import UNHASHED_KEYS, Scenario

VERSION = 1


class _Header(BaseModel, defer_build=True):
    version: int = 1


class MeasuredCluster(BaseModel, allow_inf_nan=False, defer_build=True):
    """The content of the file; see docs/reference/inputs.md."""

    machines: int
    recorded_machines: int
    gossip_bytes_per_second: float
    other_bytes_per_second: dict[str, float]
    notes: list[str]
    settings: dict[str, Any]
    sha256: dict[str, str]


def read_measured(scenario: Scenario) -> tuple[dict[str, Any], list[str]]:
    """Return what a run's summary and its notes say about the real cluster, if there is one.

    Raises `SettingError`.
    """
    if scenario.measured is None:
        return {}, []
    cluster, exported = _read_file(scenario.locate(scenario.measured))

    def hash_input(name: str) -> str:
        return sha256(_read_as_exported(scenario.locate(name))).hexdigest()

    before, after = _dump(exported, cluster.sha256.get), _dump(scenario, hash_input)
    changed = [key for key in before | after if before.get(key) != after.get(key)]
    figures = cluster.model_dump(exclude={"notes", "settings", "sha256"})
    figures["metered_machines"] = sum(map(bool, exported.assign_budgets(exported.node_names())))
    return {"measured": figures | {"changed": changed}}, cluster.notes


def read_exported(scenario: Scenario) -> Scenario | None:
    """Return the scenario as it was exported, or None if it was not. Raises `SettingError`."""
    return None if scenario.measured is None else _read_file(scenario.locate(scenario.measured))[1]


def _read_file(path: Path) -> tuple[MeasuredCluster, Scenario]:
    try:
        content = decode_text(path.read_bytes())
        if (version := _Header.model_validate_json(content).version) > VERSION:
            raise SettingError(
                f"{path}: this release reads format version {VERSION}, found {version}; "
                "upgrade PrioMon, or remove the setting measured"
            )
        cluster = MeasuredCluster.model_validate_json(content)
        if FORMAT_KEY not in cluster.settings:
            convert_as_written(cluster.settings)
        exported = Scenario.model_validate(cluster.settings, context={"folder": None})
    except UnicodeDecodeError:
        raise SettingError(f"{path}: {NOT_UNICODE}") from None
    except ValidationError:
        raise SettingError(
            f"{path}: expected a file from `priomon export --scenario`; export the cluster again, "
            "or remove the setting measured"
        ) from None
    return cluster, exported


def _read_as_exported(path: Path) -> bytes:
    """Return a file without the byte order mark and line endings that Git or an editor adds."""
    return decode_text(path.read_bytes(), "replace").replace("\r\n", "\n").encode()


def _dump(scenario: Scenario, hash_input: Callable[[str], str | None]) -> dict[str, Any]:
    """Return the settings that affect a run, with hashes in place of the files' names."""
    ignored = {*UNHASHED_KEYS, "fault_seed", "workload_seed", "measured", FORMAT_KEY}
    return scenario.model_dump(mode="json", exclude=ignored, context=hash_input)
