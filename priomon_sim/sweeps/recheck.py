"""Tests whether stored runs of the user's code are still current, by repeating the cheapest.

Hashes cover the code, but not the files, arguments and other values that it reads.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from priomon_core.subclassing import is_built_in
from priomon_results.store import Store
from priomon_results.sweep.store import Outcome, Point
from priomon_sim.scenario.classes import find_classes, find_plugins
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.sweeps.inputs import InputHashes
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.worker import FILE_HASHES_KEY, values_of

IGNORED_KEYS = {"wall_seconds", "notes"}


def find_change(
    base: BaseScenario, store: Store, sweep: int, run: Callable[[Point], Outcome]
) -> str | None:
    """Repeat some runs of a sweep with `run`. Return how one of them differs, or else None."""
    for point in _choose_runs(base, store, sweep):
        [(summary,)] = store.query("SELECT summary FROM point WHERE id = ?", point.id)
        repeated = run(point)
        if repeated.error:
            return f"a stored run fails when it is repeated ({repeated.error})"
        changed = _compare(summary, repeated.summary)
        if "trace_hash" in changed:
            return "a stored run takes another course when it is repeated"
        if changed and not (control := run(point)).error:
            changed -= _compare(repeated.summary, control.summary)  # such as a processor time
        if changed:
            return f"a stored run gives another value of {min(changed)!r} when it is repeated"
    return None


def _choose_runs(base: BaseScenario, store: Store, sweep: int) -> Iterator[Point]:
    """Yield the quickest complete run of each combination of plug-ins that has a user's class.

    Runs that the current plan lacks count too, because a later plan may mix them with new ones.
    """
    if all(map(is_built_in, find_classes(base.source.data).values())):
        return
    inputs = InputHashes(base)
    seen = set()
    for run_id, seed, parameters in store.query(
        "SELECT id, seed, parameters FROM point WHERE sweep = ? AND status = 'complete'"
        " ORDER BY wall_seconds",
        sweep,
    ):
        point = Point(0, seed, json.loads(parameters), {}, id=run_id)
        values = values_of(point)
        plugins = tuple(name for _, name in find_plugins(values))
        if plugins in seen or inputs.of_values(values) != point.parameters.get(FILE_HASHES_KEY, {}):
            continue
        with suppress(ScenarioError):  # such a run cannot be part of the plan
            if base.variant(values, seed).has_user_code:
                yield point
            seen.add(plugins)


def _compare(first: str | bytes, second: str | bytes) -> set[str]:
    """Return the measures in which two encoded summaries differ."""
    a, b = _read_measures(first), _read_measures(second)
    return {key[-1] for key in a | b if a.get(key) != b.get(key)}


def _read_measures(encoded: str | bytes) -> dict[tuple[str, ...], Any]:
    summary = json.loads(encoded, parse_constant=str)  # so that NaN equals NaN
    custom = summary.pop("custom_measures", {})
    return {
        **{(key,): value for key, value in summary.items() if key not in IGNORED_KEYS},
        **{("custom", name): value for name, value in custom.items()},
    }
