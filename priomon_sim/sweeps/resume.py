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


def print_restart_note(plan: Plan, store: Store) -> None:
    """Print on stderr why stored runs cannot be reused, if that is the case."""
    if reason := explain_restart(plan, store):
        print(f"note: {reason}", file=sys.stderr)


def explain_restart(plan: Plan, store: Store) -> str | None:
    """Return why stored runs cannot be reused, or None if the sweep resumes or is new.

    Call this before `store_plan`, which replaces the stored plan.
    """
    has_results = "id IN (SELECT sweep FROM point WHERE status = 'complete')"
    sweeps = store.select("sweep", has_results, order_by="started, id")
    for sweep in sweeps:
        if not any(_differences(plan, sweep)):
            if files := _changed_files(plan, store, sweep["id"]):
                return f"repeating the runs that use {', '.join(files)}: the content has changed"
            return None
    same_name = [sweep for sweep in sweeps if sweep["scenario"] == plan.scenario.name]
    if not same_name:
        return None
    latest = same_name[-1]
    reasons = "; ".join(_differences(plan, latest))
    return (
        f"starting over instead of resuming: {reasons}. The earlier results stay in {store.path} "
        f"as sweep {latest['id']}."
    )


def _differences(plan: Plan, sweep: Mapping[str, Any]) -> Iterator[str]:
    """Yield each difference between `plan` and a stored sweep, given as its database row."""
    if sweep["code_version"] != plan.base.code_version:
        yield f"PrioMon has changed from {sweep['code_version']} to {plan.base.code_version}"
    paths = json.loads(sweep["paths"])
    if paths != list(plan.paths):
        yield f"the sweep now varies {', '.join(plan.paths)} instead of {', '.join(paths)}"
    if sweep["scenario_hash"] != plan.scenario.hash:
        changed = _changed_settings(json.loads(sweep["parameters"]), plan.scenario.dump())
        changed = [path for path in changed if path.partition(".")[0] not in UNHASHED_KEYS]
        if len(changed) > MAX_LISTED_SETTINGS:
            changed[MAX_LISTED_SETTINGS:] = [f"and {len(changed) - MAX_LISTED_SETTINGS} more"]
        if changed:
            yield f"the scenario has changed ({', '.join(changed)})"
        else:
            yield "a file or a custom class that the scenario uses has changed"


def _changed_settings(old: Any, new: Any, path: str = "") -> list[str]:
    """Return the dotted paths at which two dumps of a scenario differ."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return [] if old == new else [path]
    changed = []
    for key in old | new:
        changed += _changed_settings(old.get(key), new.get(key), f"{path}.{key}" if path else key)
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
