"""Checks the runs of the user's code by repeating some of them.

Hashes cover the code and its data, but not what a native library reads, or the environment. And a
process cannot restore all that a run may leave behind.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

from priomon_core.helpers.subclassing import is_built_in
from priomon_results.store import Store
from priomon_results.sweep.store import FILE_HASHES_KEY, Outcome, Point
from priomon_sim.inputs.copies import hash_file
from priomon_sim.scenario.classes import find_classes
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.sweeps.inputs import InputHashes
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.reads import FILES_READ_KEY
from priomon_sim.user_code.runs import join_names

IGNORED_KEYS = {"wall_seconds", "notes", FILES_READ_KEY}
LEAK_NOTE = "a repetition gave another result, so runs may have seen each other's state"


@dataclass(slots=True)
class LeakCheck:
    """The first runs of a sweep whose process was shared with other runs of the user's code.

    `first` saw no earlier run, so it is the one to repeat. It may itself have repeated a stored
    run. `first_stored` is a new result, which gets the note if state has leaked. A repetition also
    repeats what the run writes, so without `may_repeat`, a warning names what is `unrestored`.
    """

    may_repeat: bool = False
    unrestored: set[str] = field(default_factory=set)
    first: tuple[Point, Outcome] | None = None
    first_stored: Outcome | None = None

    def observe(self, point: Point, outcome: Outcome, is_stored: bool) -> None:
        """Take note of a finished run."""
        if outcome.may_leak and not outcome.error:
            self.unrestored.update(outcome.unrestored)
            self.first = self.first or (point, outcome)
            self.first_stored = self.first_stored or (outcome if is_stored else None)


def find_changed_file(store: Store, stored: Sequence[Point]) -> str | None:
    """Return a phrase if a file that a stored run has read has another content now."""
    files = store.query(
        f"SELECT DISTINCT file.key, file.value FROM point, json_each(summary, '$.{FILES_READ_KEY}')"
        " AS file WHERE point.id IN (SELECT value FROM json_each(?))",
        json.dumps([run.id for run in stored]),
    )
    # A missing file was temporary, or is on a worker's machine.
    ignored = {name for name, old in files if not old or not Path(name).is_file()}
    changed = (name for name, old in files if name not in ignored and hash_file(Path(name)) != old)
    return next((f"{name}, which your code reads, has changed" for name in changed), None)


def choose_runs(stored: Sequence[Point], planned: Sequence[Point] | None) -> list[Point]:
    """Choose the stored runs to repeat before the `planned` ones (by default, all) are reused.

    Each point gets its latest run, which is the most likely to have seen the state of others. Its
    seed need not be planned, because a later plan may mix it with new ones.
    """
    wanted = {*map(_identify, stored if planned is None else planned)}
    latest = {_identify(run): run for run in stored if _identify(run) in wanted}
    return [*latest.values()] or [*stored[-1:]]  # new points must not join an outdated sweep


def _identify(run: Point) -> str:
    return json.dumps(run.parameters)


def read_users_runs(base: BaseScenario, store: Store, sweep: int) -> list[Point]:
    """Return the complete runs that have a user's class and current files, the latest last."""
    if all(map(is_built_in, find_classes(base.source.data).values())):
        return []
    inputs = InputHashes(base)

    @cache
    def is_relevant(parameters: str) -> bool:
        values = json.loads(parameters)
        if values.pop(FILE_HASHES_KEY, {}) == inputs.of_values(values):
            with suppress(ScenarioError):  # such a run cannot be part of the plan
                return base.variant(values, 0).has_user_code
        return False

    rows = store.query(
        "SELECT id, seed, parameters FROM point WHERE sweep = ? AND status = 'complete'"
        " ORDER BY id",
        sweep,
    )
    return [
        Point(0, seed, json.loads(parameters), {}, id=run_id)
        for run_id, seed, parameters in rows
        if is_relevant(parameters)
    ]


def find_change(
    store: Store, repeated: Iterable[Outcome], run_again: Callable[[int], Outcome]
) -> str | None:
    """Return how one of some repeated runs differs from its stored result, or else None."""
    erratic: set[str] = set()  # measures that never repeat, such as a processor time
    for outcome in repeated:
        if outcome.error:
            return f"a stored run fails when it is repeated ({outcome.error})"
        [(summary,)] = store.query("SELECT summary FROM point WHERE id = ?", outcome.point)
        changed = _compare(summary, outcome.summary)
        if "trace_hash" in changed:
            return "a stored run takes another course when it is repeated"
        if changed - erratic and not (control := run_again(outcome.point)).error:
            others = summary, outcome.summary
            erratic |= changed.intersection(*(_compare(each, control.summary) for each in others))
        if changed := changed - erratic:
            return f"a stored run gives another value of {min(changed)!r} when it is repeated"
    return None


def describe_leak(first: Outcome, repeated: Outcome) -> str | None:
    """Return a warning if a sweep's first run gives another result at its end, or else None.

    A third run could not tell a processor time from a counter that every run increases.
    """
    if repeated.error:
        difference = f"fails ({repeated.error})"
    elif not (changed := _compare(first.summary, repeated.summary)):
        return None
    elif "trace_hash" in changed:
        difference = "takes another course"
    else:
        difference = f"gives another value of {min(changed)!r}"
    return (
        f"the sweep's first run {difference} when it is repeated at the end. Unless your code "
        "reads a clock, runs have seen each other's state, and their results are wrong. Keep state "
        "in the protocol's instances, and start no thread on import"
    )


def describe_unrestored(names: set[str]) -> str:
    """Return the warning for variables that were not restored between runs."""
    return (
        f"{join_names(names)} could not be restored between runs, so a run may have seen what "
        "another left there. Start no thread on import, or set `shared_state: isolated` to check "
        "by repeating the first run"
    )


def mark_leak(outcome: Outcome, note: str = LEAK_NOTE) -> Outcome:
    """Return a run's outcome with a note, so that the stored sweep keeps the warning."""
    summary = json.loads(outcome.summary)
    summary["notes"] = [*summary.get("notes", ()), note]
    return outcome._replace(summary=json.dumps(summary).encode())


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
