"""Sweeps in a store: the points that were planned, what became of each, and the measures of those
that are complete.

All points are stored as pending before the first is run, so whoever opens the file later knows what
is missing. Every result is committed at once: a sweep that is killed loses only what was in flight.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, fields
from datetime import UTC, datetime
from itertools import chain
from typing import Any, Literal, NamedTuple

from priomon_core.errors import PriomonError
from priomon_results.measure.catalog import (
    COLD_START_ENTRIES,
    COMMON_ENTRIES,
    OPTIONAL_ENTRIES,
    PRIORITIES,
    common_entries,
    custom_entries,
    measures_in,
    metric_error_measure,
    priority_entries,
)
from priomon_results.store import Store

PointStatus = Literal["pending", "complete", "failed"]


class SweepError(PriomonError):
    """A store has no sweep that can be read as asked."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sweep:
    """A sweep. `units` names the settings that vary, in order, and the unit of their numbers.

    `started` is ISO 8601 in UTC: when it was last begun or resumed.
    """

    scenario: str
    scenario_hash: str
    code_version: str
    units: Mapping[str, str]
    parameters: Mapping[str, Any]
    machine: Mapping[str, Any]
    started: str = ""
    id: int = 0


@dataclass(frozen=True, slots=True)
class Point:
    """A point with one seed. `parameters` are values as a scenario has them, `axes` the same as
    numbers in the sweep's units.

    `baseline` is the number of the point to compare with.
    """

    number: int
    seed: int
    parameters: Mapping[str, Any]
    axes: Mapping[str, Any]
    is_baseline: bool = False
    baseline: int | None = None
    id: int = 0
    error: str = ""


class Outcome(NamedTuple):
    """What became of a point with a seed, given by its id: a summary as JSON, or an error."""

    point: int
    status: PointStatus
    wall_seconds: float = 0.0
    summary: bytes = b"{}"
    error: str = ""


def begin_sweep(store: Store, sweep: Sweep, points: Iterable[Point]) -> int:
    """Store the plan of a sweep; returns its id.

    What is known of a sweep with the same key stays. Raises `StoreError`.
    """
    units = [
        *measures_in(
            [
                *COLD_START_ENTRIES,
                *COMMON_ENTRIES,
                *chain(*OPTIONAL_ENTRIES.values()),
                *chain(*map(priority_entries, PRIORITIES)),
            ]
        )
    ]
    units += [
        metric_error_measure(name, metric.get("unit", ""))
        for name, metric in sweep.parameters.get("metrics", {}).items()
    ]
    key = {
        "scenario_hash": sweep.scenario_hash,
        "paths": json.dumps([*sweep.units]),
        "code_version": sweep.code_version,
    }
    about = {
        "scenario": sweep.scenario,
        "units": json.dumps(dict(sweep.units)),
        "parameters": json.dumps(sweep.parameters),
        "machine": json.dumps(sweep.machine),
        "started": datetime.now(UTC).isoformat(timespec="microseconds"),
    }
    with store.transaction() as connection:
        # A view computes the saving.
        _add_units(store, {measure.name: measure.unit for measure in units} | {"saving": "times"})
        sweeps = store.db.table("sweep")
        if earlier := store.select(
            "sweep", "(scenario_hash, paths, code_version) = (?, ?, ?)", *key.values()
        ):
            number = earlier[0]["id"]
            sweeps.update(number, about)
        else:
            number = sweeps.insert(key | about).last_rowid
        connection.execute("UPDATE point SET number = NULL WHERE sweep = ?", (number,))
        connection.executemany(
            "INSERT INTO point (sweep, number, is_baseline, baseline, parameters, axes, "
            "seed) VALUES (?, ?, ?, ?, ?, ?, ?)"
            " ON CONFLICT (sweep, parameters, seed) DO UPDATE SET (number, is_baseline, baseline) ="
            " (excluded.number, excluded.is_baseline, excluded.baseline)",
            [
                (
                    number,
                    p.number,
                    p.is_baseline,
                    p.baseline,
                    json.dumps(p.parameters),
                    json.dumps(p.axes),
                    p.seed,
                )
                for p in points
            ],
        )
    return int(number)


def _add_units(store: Store, units: Mapping[str, str]) -> None:
    """Store the unit of each measure."""
    store.db.table("measure").insert_all(
        ({"name": name, "unit": unit} for name, unit in units.items()), replace=True
    )


def record_outcomes(store: Store, outcomes: Iterable[Outcome]) -> None:
    """Store what became of points. Raises `StoreError`."""
    with store.transaction():
        for point, status, wall_seconds, summary, error in outcomes:
            result = {
                "status": status,
                "wall_seconds": wall_seconds,
                "summary": summary.decode(),
                "error": error,
            }
            store.db.table("point").update(point, result)
            if status == "complete":
                known = json.loads(summary)
                _declare_custom_measures(store, point, known)
                found = [
                    *measures_in(common_entries([known])),
                    *(metric_error_measure(metric, "") for metric in known["error"]),
                ]
                values = (
                    {"point": point, "measure": measure.name, "value": measure.read(known)}
                    for measure in found
                )
                store.db.table("point_value").insert_all(values, replace=True)


def _declare_custom_measures(store: Store, point: int, summary: Mapping[str, Any]) -> None:
    """Store the units of a run's custom measures, and start each new counter at 0 in all runs of
    the sweep.

    A run that never adds to a counter does not report it. Without the zeros, medians would leave
    such runs out.
    """
    _add_units(
        store, {measure.name: measure.unit for measure in measures_in(custom_entries([summary]))}
    )
    for name, custom in summary.get("custom_measures", {}).items():
        if custom["kind"] == "counter" and not store.select(
            "point_value", "point = ? AND measure = ?", point, name
        ):
            store.db.execute(
                (
                    "INSERT OR IGNORE INTO point_value SELECT id, ?, "
                    "0 FROM point WHERE sweep = (SELECT sweep FROM point WHERE id = ?)"
                ),
                (name, point),
            )


def custom_measure_names(store: Store, sweep: int) -> list[str]:
    """Return the main measure of each counter or value that a user's protocol recorded in a sweep:
    its total or its mean.
    """
    rows = store.query(
        "SELECT DISTINCT custom.key, json_extract(custom.value, '$.kind') FROM point, "
        "json_each(summary, '$.custom_measures') AS custom"
        " WHERE sweep = ? AND status = 'complete' ORDER BY 1",
        sweep,
    )
    return [name if kind == "counter" else f"{name} mean" for name, kind in rows]


def reset_failed_points(store: Store, sweep: int) -> None:
    """Make the failed points of a sweep pending again. Raises `StoreError`."""
    with store.transaction() as connection:
        connection.execute(
            (
                "UPDATE point SET (status, error) = ('pending', "
                "'') WHERE sweep = ? AND status = 'failed'"
            ),
            (sweep,),
        )


def find_sweep(store: Store, number: int | None = None) -> Sweep:
    """The sweep with this id, or the one that was begun last.

    Raises `SweepError` if there is none.
    """
    names = [field.name for field in fields(Sweep)]
    rows = [
        {name: row[name] for name in names} for row in store.select("sweep", order_by="started, id")
    ]
    found = [row for row in rows if number in (None, row["id"])]
    if not found:
        there = ", ".join(str(row["id"]) for row in rows) or "none"
        which = "no sweep" if number is None else f"no sweep {number}"
        raise SweepError(
            f"{store.path}: it holds {which} (sweeps in it: {there}); run one with: "
            "python -m priomon_sim sweep SCENARIO"
        )
    return Sweep(
        **found[-1]
        | {name: json.loads(found[-1][name]) for name in ("units", "parameters", "machine")}
    )


def planned_points(store: Store, sweep: int, statuses: Sequence[PointStatus]) -> list[Point]:
    """The points of the current plan with one of these statuses: all with the first seed, then all
    with the second.
    """
    marks = ", ".join("?" * len(statuses))
    rows = store.query(
        "SELECT number, seed, parameters, axes, is_baseline, baseline, id, error FROM point"
        f" WHERE sweep = ? AND number IS NOT NULL AND status IN ({marks}) ORDER BY seed, number",
        sweep,
        *statuses,
    )
    return [
        Point(number, seed, json.loads(parameters), json.loads(axes), *more)
        for number, seed, parameters, axes, *more in rows
    ]
