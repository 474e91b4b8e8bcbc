"""Explains why a sweep cannot reuse the results that are already in its database."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from priomon_results.store import Store
from priomon_results.sweep.store import planned_points
from priomon_sim.scenario.model import UNHASHED_KEYS
from priomon_sim.sweeps.inputs import InputHashes
from priomon_sim.sweeps.plan import Plan
from priomon_sim.sweeps.worker import FILE_HASHES_KEY

MAX_LISTED_SETTINGS = 5
HAS_RESULTS = "id IN (SELECT sweep FROM point WHERE status = 'complete')"


def print_restart_note(plan: Plan, store: Store) -> None:
    """Print on stderr why stored runs cannot be reused, if that is the case."""
    if reason := explain_restart(plan, store):
        print(f"note: {reason}", file=sys.stderr)


def explain_restart(plan: Plan, store: Store) -> str | None:
    """Return why stored runs cannot be reused, or None if the sweep resumes or is new.

    Call this before `store_plan`, which replaces the stored plan.
    """
    if resumed := find_resumable(plan, store):
        if files := _changed_files(plan, store, resumed):
            return f"repeating the runs that use {', '.join(files)}: the content has changed"
        return None
    sweeps = store.select("sweep", HAS_RESULTS, order_by="started, id")
    same_name = [sweep for sweep in sweeps if sweep["scenario"] == plan.scenario.name]
    if not same_name:
        return None
    latest = same_name[-1]
    return describe_restart("; ".join(_differences(plan, latest)), store, latest["id"])


def describe_restart(reason: str, store: Store, sweep: int) -> str:
    """Return the note that a sweep starts over."""
    return (
        f"starting over instead of resuming: {reason}. The earlier results stay in {store.path} "
        f"as sweep {sweep}."
    )


def find_resumable(plan: Plan, store: Store) -> int | None:
    """Return the ID of the stored sweep whose results a plan would reuse, if there is one."""
    condition = f"{HAS_RESULTS} AND (scenario_hash, paths, code_version) = (?, ?, ?)"
    key = plan.hash, json.dumps([*plan.paths]), plan.base.code_version
    return next((sweep["id"] for sweep in store.select("sweep", condition, *key)), None)


def _differences(plan: Plan, sweep: Mapping[str, Any]) -> Iterator[str]:
    """Yield each difference between `plan` and a stored sweep, given as its database row."""
    if is_upgrade := sweep["code_version"] != plan.base.code_version:
        yield f"PrioMon has changed from {sweep['code_version']} to {plan.base.code_version}"
    paths = json.loads(sweep["paths"])
    if paths != list(plan.paths):
        yield f"the sweep now varies {', '.join(plan.paths)} instead of {', '.join(paths)}"
    if sweep["scenario_hash"] != plan.hash:
        changed = _changed_settings(
            json.loads(sweep["parameters"]), plan.scenario.dump(), is_upgrade
        )
        changed = [path for path in changed if path.partition(".")[0] not in UNHASHED_KEYS]
        if len(changed) > MAX_LISTED_SETTINGS:
            changed[MAX_LISTED_SETTINGS:] = [f"and {len(changed) - MAX_LISTED_SETTINGS} more"]
        if changed:
            yield f"the scenario has changed ({', '.join(changed)})"
        elif not is_upgrade:  # hashes differ between releases
            yield "a file or a custom class that the scenario uses has changed"


def _changed_settings(old: Any, new: Any, is_upgrade: bool, path: str = "") -> list[str]:
    """Return the dotted paths at which two dumps of a scenario differ.

    After an upgrade, a key that only one dump has does not count, because releases add settings.
    """
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        pairs = zip(old, new, strict=True)
        return [path] if any(_changed_settings(a, b, is_upgrade) for a, b in pairs) else []
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return [] if old == new else [path]
    changed = []
    for key in old | new:
        if not is_upgrade or (key in old and key in new):
            inner = f"{path}.{key}" if path else key
            changed += _changed_settings(old.get(key), new.get(key), is_upgrade, inner)
    return changed


def _changed_files(plan: Plan, store: Store, sweep: int) -> list[str]:
    """Return the sweep's input files whose content has changed since the runs that used them."""
    stored_hashes = set()
    for point in planned_points(store, sweep, ["complete"]):
        stored_hashes.update(point.parameters.get(FILE_HASHES_KEY, {}).items())
    inputs = InputHashes(plan.base)
    changed = set()
    for name, stored_hash in stored_hashes:
        if inputs.of_name(name) not in ("", stored_hash):
            changed.add(name)
    return sorted(changed)
