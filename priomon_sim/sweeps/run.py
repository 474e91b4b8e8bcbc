"""Runs what a sweep has not run yet, and stores every result as it comes.

A run is repeated when its worker dies, after all others; after a few deaths it has failed. So have
runs that raise, and those beyond the time limit. What is stored is never run again.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass
from functools import cache
from typing import Any

from priomon_core.errors import PriomonError
from priomon_results.store import Store
from priomon_results.sweep import store as stored
from priomon_results.sweep.store import (
    Outcome,
    PointStatus,
    Sweep,
    begin_sweep,
    planned_points,
    record_outcomes,
)
from priomon_sim.runner.experiment import InterruptedRunError, machine_info
from priomon_sim.runner.pools import Pool, RunTimeoutError, WorkerDiedError
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.fields import hash_file
from priomon_sim.scenario.units import to_plain_value
from priomon_sim.sweeps.plan import Plan, Point, sample_in_order
from priomon_sim.sweeps.worker import FILE_HASHES_KEY, run_point

MAX_WORKER_DEATHS = 3  # of workers, after which a run is held to be the cause
MAX_LISTED_FAILURES = 20  # failures of many
MAX_ESTIMATE_POINTS = 500  # points whose work is added up for an estimate


@dataclass(slots=True)
class RunCounts:
    """How far a sweep is: runs that were asked for now, and what has become of them."""

    total: int
    done: int = 0
    failed: int = 0


ProgressCallback = Callable[[RunCounts], None]
SweepPool = Pool[stored.Point, Outcome]


def store_plan(plan: Plan, store: Store) -> int:
    """Store all points of a plan that are not there yet; returns the id of the sweep.

    Raises `StoreError`.
    """
    about = Sweep(
        scenario=plan.scenario.name,
        scenario_hash=plan.scenario.hash,
        code_version=plan.base.code_version,
        units=plan.units(),
        parameters=plan.scenario.dump(),
        machine=machine_info(),
    )

    @cache
    def content(name: str) -> str | None:
        path = plan.base.folder / name
        return hash_file(path) if path.is_file() else None

    def planned(point: Point, seed: int) -> stored.Point:
        # With other content it is another point.
        files = {text: found for text in _texts(point.values) if (found := content(text))}
        axes = {path: to_plain_value(value)[0] for path, value in point.values.items()}
        return stored.Point(
            point.number,
            seed,
            point.values | ({FILE_HASHES_KEY: files} if files else {}),
            axes,
            point.is_baseline,
            point.baseline,
        )

    return begin_sweep(store, about, (planned(point, seed) for point, seed in plan.runs()))


def _texts(value: Any) -> Iterator[str]:
    """All texts in a value of a scenario."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        for inner in value.values():
            yield from _texts(inner)


def run_sweep(
    sweep: int,
    store: Store,
    pool: SweepPool,
    progress: ProgressCallback,
    statuses: Sequence[PointStatus] = ("pending", "failed"),
) -> RunCounts:
    """Run the stored points of a sweep that have one of these statuses.

    Raises `StoreError` (a full disk), `ClusterError`, `CodeMismatchError`, and `InterruptedRunError`
    after Ctrl-C; what was stored by then stays, and the next call goes on from there.
    """
    waiting = deque(planned_points(store, sweep, statuses))
    running: dict[Future[Outcome], stored.Point] = {}
    deaths: Counter[int] = Counter()
    state = RunCounts(len(waiting))
    try:
        progress(state)
        while waiting or running:
            while waiting and len(running) < pool.slots:
                point = waiting.popleft()
                running[pool.submit(point)] = point
            outcomes = []
            for future in wait(running, return_when=FIRST_COMPLETED).done:
                point = running.pop(future)
                try:
                    outcomes.append(future.result())
                except RunTimeoutError as error:
                    outcomes.append(Outcome(point.id, "failed", error=str(error)))
                except WorkerDiedError as error:
                    deaths[point.id] += 1
                    if deaths[point.id] < MAX_WORKER_DEATHS:
                        waiting.append(point)
                    else:
                        outcomes.append(
                            Outcome(
                                point.id,
                                "failed",
                                error=f"the worker died {MAX_WORKER_DEATHS} times: {error}",
                            )
                        )
            record_outcomes(store, outcomes)
            state.done += len(outcomes)
            state.failed += sum(outcome.status == "failed" for outcome in outcomes)
            progress(state)
    except KeyboardInterrupt:
        raise InterruptedRunError(
            f"interrupted; what was done is in {store.path}, "
            "and the same command goes on from there"
        ) from None
    return state


class FailedRunsError(PriomonError):
    """All runs of a sweep have failed."""


def describe_failures(failures: Sequence[stored.Point]) -> list[str]:
    """Lines that say what failed and why, for the first ones of many."""
    lines = []
    for failure in failures[:MAX_LISTED_FAILURES]:
        axes = ", ".join(f"{path}={value}" for path, value in failure.axes.items())
        lines.append(f"  {axes}, seed {failure.seed}: {failure.error}")
    if len(failures) > MAX_LISTED_FAILURES:
        lines.append(f"  ... and {len(failures) - MAX_LISTED_FAILURES:,} more")
    return lines


class PilotError(PriomonError):
    """The run that was to tell how long the others take has failed."""


def estimate_duration(plan: Plan, jobs: int) -> tuple[Point, float, float]:
    """A point, the seconds that a run of it takes, and what that makes for all runs on `jobs`
    workers.

    Work grows with nodes, rounds and fan-out. Raises `PilotError`.
    """
    pilot = plan.points[len(plan.points) // 2]
    for _ in range(2):  # the first run imports modules and fills caches
        outcome = run_point(
            plan.base, stored.Point(pilot.number, plan.scenario.seed, pilot.values, {})
        )
    if outcome.error:
        raise PilotError(f"the pilot run ({pilot}) failed: {outcome.error}")
    runs = len([*plan.runs()])
    works = [_work(plan, point) for point in sample_in_order(plan.points, MAX_ESTIMATE_POINTS)]
    mean = sum(works) / len(works) / _work(plan, pilot)
    return pilot, outcome.wall_seconds, outcome.wall_seconds * mean * runs / min(jobs, runs)


def _work(plan: Plan, point: Point) -> float:
    try:
        scenario = plan.base.variant(point.values, plan.scenario.seed)
    except ScenarioError:
        return 0.0  # it will fail at once
    return scenario.nodes * scenario.duration / scenario.gossip.period * scenario.gossip.fanout
