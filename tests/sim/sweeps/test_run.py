"""Running sweeps: whatever happens to workers, points and the sweep itself, the final table is that
of an undisturbed sweep.
"""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from distributed import LocalCluster

from priomon_results.store import Store, StoreError
from priomon_results.sweep.store import Outcome, Point, PointStatus, planned_points
from priomon_results.sweep.table import read_table, table_columns
from priomon_sim.runner.dask_pool import ClusterError, CodeMismatchError
from priomon_sim.runner.experiment import InterruptedRunError
from priomon_sim.runner.pools import Pool, ProcessPool, RunTimeoutError, WorkerDiedError, make_pool
from priomon_sim.sweeps import worker as sweep_task
from priomon_sim.sweeps.plan import Plan, load_plan
from priomon_sim.sweeps.run import RunCounts, run_sweep, store_plan
from priomon_sim.sweeps.worker import run_point

SWEEP = """
nodes: 6
duration: 3 s
workload: {kind: synthetic}
sweep:
  seeds: 2
  grid: {gossip.fanout: [1, 2, 3], network.loss: [0 %, 20 %]}
  baseline: {gossip.strategy: demon}
"""
RUNS = (6 + 2) * 2


def ignore(state: RunCounts) -> None:
    """No progress."""


@pytest.fixture
def planned(tmp_path: Path) -> Plan:
    path = tmp_path / "small.yaml"
    path.write_text(SWEEP)
    return load_plan(path)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Store]:
    with Store(tmp_path / "sweep.db") as opened:
        yield opened


@pytest.fixture(scope="module")
def undisturbed(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[Any]]:
    """The table of the sweep when nothing goes wrong."""
    path = tmp_path_factory.mktemp("undisturbed") / "small.yaml"
    path.write_text(SWEEP)
    with Store(path.with_suffix(".db")) as store:
        go_on(load_plan(path), store)
        return table_columns(read_table(store))


def pool_of(planned: Plan) -> Pool[Point, Outcome]:
    """This process, for runs of the sweep."""
    return Pool(partial(run_point, planned.base))


def go_on(
    planned: Plan,
    store: Store,
    progress: Callable[[RunCounts], None] = ignore,
    only: PointStatus | None = None,
) -> RunCounts:
    return run_sweep(
        store_plan(planned, store),
        store,
        pool_of(planned),
        progress,
        [only] if only else ["pending", "failed"],
    )


def errors(store: Store) -> dict[int, str]:
    return {point.id: point.error for point in planned_points(store, 1, ["failed"])}


def test_every_point_is_run_with_every_seed(planned: Plan, store: Store) -> None:
    states: list[tuple[int, int, int]] = []
    state = go_on(
        planned, store, lambda state: states.append((state.total, state.done, state.failed))
    )
    assert (state.total, state.done, state.failed) == (RUNS, RUNS, 0)
    assert states[0] == (RUNS, 0, 0)
    assert [done for _, done, _ in states] == sorted(done for _, done, _ in states)
    table = read_table(store)
    assert {row.seeds for row in table.rows} == {2}
    assert {row.point for row in table.rows if not row.is_baseline} == set(range(1, 7))
    assert {row.measure for row in table.rows} >= {"bytes per node", "saving", "cpu: error p99"}


def test_what_is_done_is_not_run_again(
    planned: Plan, store: Store, undisturbed: dict[str, list[Any]]
) -> None:
    go_on(planned, store)
    assert go_on(planned, store).total == 0
    assert table_columns(read_table(store)) == undisturbed


@pytest.mark.parametrize("after", [0, 1, 5, RUNS - 1])
def test_ctrl_c_loses_only_what_was_in_flight(
    planned: Plan, store: Store, undisturbed: dict[str, list[Any]], after: int
) -> None:
    def interrupt(state: RunCounts) -> None:
        if state.done == after:
            raise KeyboardInterrupt

    with pytest.raises(InterruptedRunError, match="the same command goes on from there"):
        go_on(planned, store, interrupt)
    assert len(planned_points(store, 1, ["complete"])) == after
    assert go_on(planned, store).total == RUNS - after
    assert table_columns(read_table(store)) == undisturbed


def test_a_full_disk_loses_only_what_was_not_stored(
    planned: Plan, store: Store, undisturbed: dict[str, list[Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    sweep = store_plan(planned, store)
    pages = store.query("PRAGMA page_count")[0][0]
    store.query(f"PRAGMA max_page_count = {pages + 2}")
    with pytest.raises(StoreError, match="the disk is full"):
        run_sweep(sweep, store, pool_of(planned), ignore)
    stored = len(planned_points(store, sweep, ["complete"]))
    assert stored < RUNS
    store.query("PRAGMA max_page_count = 1000000")
    assert go_on(planned, store).total == RUNS - stored
    assert table_columns(read_table(store)) == undisturbed


def test_more_values_keep_the_points_that_there_are(
    planned: Plan, store: Store, tmp_path: Path
) -> None:
    go_on(planned, store)
    wider = tmp_path / "small.yaml"
    wider.write_text(SWEEP.replace("[1, 2, 3]", "[2, 3, 4]"))
    assert go_on(load_plan(wider), store).total == 2 * 2
    table = read_table(store)
    assert table.levels("gossip.fanout") == [2, 3, 4]
    assert len({row.point for row in table.rows if not row.is_baseline}) == 6


def test_points_of_a_replaced_recording_are_run_again(
    store: Store, record: Callable[[str, float], None], tmp_path: Path
) -> None:
    path = tmp_path / "small.yaml"
    path.write_text(
        "nodes: 3\nduration: 2 s\nworkload: {kind: trace, path: a.csv}\nsweep: {grid: "
        "{workload.path: [a.csv, b.csv]}, seeds: 1}\n"
    )
    record("a.csv", 0)
    record("b.csv", 10)
    assert go_on(load_plan(path), store).total == 2
    record("b.csv", 20)
    assert go_on(load_plan(path), store).total == 1
    assert go_on(load_plan(path), store).total == 0


def test_points_of_other_code_are_not_taken_for_ours(planned: Plan, store: Store) -> None:
    go_on(planned, store)
    other = replace(planned, base=replace(planned.base, code_version="another"))
    assert len(planned_points(store, store_plan(other, store), ["pending"])) == RUNS


@pytest.mark.parametrize(
    ("error", "told"),
    [
        (
            ZeroDivisionError("no"),
            r"crashed in test_sweep_run\.py:\d+ \(crash\) with ZeroDivisionError: no",
        ),
        (MemoryError(), "ran out of memory"),
    ],
)
def test_points_that_crash_are_failures_and_run_again_when_asked(
    planned: Plan,
    store: Store,
    undisturbed: dict[str, list[Any]],
    monkeypatch: pytest.MonkeyPatch,
    error: Exception,
    told: str,
) -> None:
    execute = sweep_task.execute

    def crash(scenario: Any, *more: Any) -> Any:
        if scenario.gossip.fanout == 2:
            raise error
        return execute(scenario, *more)

    monkeypatch.setattr(sweep_task, "execute", crash)
    assert go_on(planned, store).failed == 2 * 2
    assert len(errors(store)) == 4
    assert all(re.search(told, message) for message in errors(store).values())
    monkeypatch.setattr(sweep_task, "execute", execute)
    assert go_on(planned, store, only="failed").total == 4
    assert table_columns(read_table(store)) == undisturbed


def test_only_failed_leaves_the_rest_alone(planned: Plan, store: Store) -> None:
    assert go_on(planned, store, only="failed").total == 0
    assert len(planned_points(store, 1, ["pending"])) == RUNS


def test_a_point_that_cannot_be_built_says_why(store: Store, tmp_path: Path) -> None:
    path = tmp_path / "small.yaml"
    path.write_text(
        SWEEP.replace(
            "{gossip.fanout: [1, 2, 3], network.loss: [0 %, 20 %]}",
            "{gossip.fanout: [1, 4], nodes: [6, 4]}",
        )
    )
    assert go_on(load_plan(path), store).failed == 2
    assert all(
        "gossip.fanout: found 4, expected at most 3" in error for error in errors(store).values()
    )


def test_the_time_limit_ends_a_run_that_knows_the_time(store: Store, tmp_path: Path) -> None:
    path = tmp_path / "small.yaml"
    path.write_text(SWEEP + "  time_limit: 1 ns\n")
    assert go_on(load_plan(path), store).failed == RUNS
    assert all(
        "took longer than 1e-09 s and was given up at 0.9 s of virtual time" in error
        for error in errors(store).values()
    )


def test_a_run_whose_workers_die_is_repeated_after_the_others_and_then_a_failure(
    planned: Plan, store: Store
) -> None:
    ran: list[int] = []

    class Lethal(Pool[Point, Outcome]):
        def compute(self, task: Point) -> Outcome:
            ran.append(task.id)
            if task.id == 3 or (task.id, ran.count(task.id)) == (4, 1):
                raise WorkerDiedError("killed")
            return Outcome(task.id, "failed", 0.0, error="scripted")

    state = run_sweep(
        store_plan(planned, store), store, Lethal(partial(run_point, planned.base)), ignore
    )
    assert (state.done, state.failed) == (RUNS, RUNS)
    assert ran == [*range(1, RUNS + 1), 3, 4, 3]
    assert {row: error for row, error in errors(store).items() if error != "scripted"} == {
        3: "the worker died 3 times: killed"
    }


def test_killed_workers_change_nothing(
    planned: Plan, store: Store, undisturbed: dict[str, list[Any]]
) -> None:
    pool = ProcessPool(partial(run_point, planned.base), 2)
    kills = iter(range(3))

    def kill(state: RunCounts) -> None:
        if pool.processes and next(kills, None) is not None:
            pool.processes[-1].kill()

    state = run_sweep(store_plan(planned, store), store, pool, kill)
    pool.close()
    assert (state.done, state.failed) == (RUNS, 0)
    assert len(pool.processes) > 2
    assert not any(process.is_alive() for process in pool.processes)
    assert table_columns(read_table(store)) == undisturbed


def test_a_run_that_hangs_is_given_up_and_its_worker_replaced(
    planned: Plan, monkeypatch: pytest.MonkeyPatch
) -> None:
    pool = make_pool(replace(planned.base, time_limit=60 * 10**9), "processes", 1)
    assert isinstance(pool, ProcessPool)
    task = Point(1, 1, planned.points[0].values, {}, id=1)
    assert pool.submit(task).result().status == "complete"
    pool.timeout, patience = 0.01, pool.timeout
    (worker,) = pool.processes
    os.kill(worker.pid or 0, signal.SIGSTOP)
    with pytest.raises(RunTimeoutError, match=r"gave no sign of life for 0\.01 s"):
        pool.submit(task).result()
    pool.timeout = patience
    assert pool.submit(task).result().status == "complete"
    pool.close()
    assert not worker.is_alive()


@pytest.mark.usefixtures("dask")
def test_a_local_dask_cluster_gives_the_same_table(
    planned: Plan, store: Store, undisturbed: dict[str, list[Any]]
) -> None:
    pool = make_pool(planned.base, "dask", 2)
    state = run_sweep(store_plan(planned, store), store, pool, ignore)
    pool.close()
    assert (state.done, state.failed) == (RUNS, 0)
    assert table_columns(read_table(store)) == undisturbed


@pytest.mark.usefixtures("dask")
def test_a_dask_cluster_of_other_code_is_refused(planned: Plan) -> None:
    with pytest.raises(
        CodeMismatchError, match=r"a worker runs PrioMon .*, this sweep is of another"
    ):
        make_pool(replace(planned.base, code_version="another"), "dask", 1)


@pytest.mark.usefixtures("dask")
def test_a_scheduler_that_goes_away_ends_the_sweep_and_keeps_what_was_done(
    planned: Plan, store: Store, undisturbed: dict[str, list[Any]]
) -> None:
    cluster = LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address="127.0.0.1:0")
    pool = make_pool(planned.base, cluster.scheduler_address.replace("tcp", "dask"), 1)

    def close(state: RunCounts) -> None:
        if state.done == 2:
            cluster.close()

    with pytest.raises(
        ClusterError, match=r"--on dask://.*: the Dask scheduler is gone; what was done is stored"
    ):
        run_sweep(store_plan(planned, store), store, pool, close)
    pool.close()
    done = len(planned_points(store, 1, ["complete"]))
    assert 2 <= done < RUNS
    assert go_on(planned, store).total == RUNS - done
    assert table_columns(read_table(store)) == undisturbed
