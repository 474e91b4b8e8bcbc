"""Keeps the runs of a sweep from seeing each other's state.

Before a run, the generators of the user's code are seeded. After it, the variables that it changed
are restored. That happens in the process that computes the run, which may be the caller's.

A worker also forks for each run if it belongs to Dask, whose threads share their modules and cannot
be stopped, or if the user's code has an iterator that cannot be restored.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Iterable
from contextlib import ExitStack, closing, suppress
from importlib import import_module
from threading import RLock
from types import ModuleType
from typing import ClassVar
from uuid import uuid4

from priomon_results.sweep.store import Outcome, Point
from priomon_sim.runner.forks import Fork
from priomon_sim.scenario.classes import find_classes
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.worker import fill_caches, run_point
from priomon_sim.user_code.generators import seeded, seeded_globally
from priomon_sim.user_code.imports import find_user_file
from priomon_sim.user_code.loading import importing_from, portable_sources, unload
from priomon_sim.user_code.sources import find_sources, modules_without_file
from priomon_sim.user_code.state import Changes, Snapshot

HAS_FORK = hasattr(os, "fork")
_modules_lock = RLock()  # all threads share the user's modules

Work = Callable[[BaseScenario, Point], Outcome]


class IsolatedRunner:
    """Computes runs with the user's code as it is now. It can be pickled until its first run.

    `work` replaces `run_point`. Set `in_worker` unless the runs happen in the caller's process.
    """

    _latest_guest: ClassVar[IsolatedRunner | None] = None  # see `run_as_guest`

    def __init__(
        self, base: BaseScenario, work: Work | None = None, *, in_worker: bool = False
    ) -> None:
        classes = find_classes(base.source.data).values()
        self._id = uuid4()
        self._base = base
        self._work = work
        self._in_worker = in_worker
        self._sources = find_sources(classes)
        self._modules = set(self._sources).union(*map(modules_without_file, classes))
        self._snapshot: Snapshot | None = None
        self._is_fork = False

    def __call__(self, point: Point) -> Outcome:
        """Compute a run. Raises `WorkerDiedError`."""
        if not self._modules:
            return self._compute(point)
        with _modules_lock:
            if self._can_fork() and self._take_snapshot().iterators:
                return self._run_in(self._start_fork(point), point)
            return self._run_here(point)

    def run_as_guest(self, point: Point, timeout: float | None) -> Outcome:
        """Compute a run in a process that outlives the sweep, and may have imported other code.

        Raises `WorkerDiedError`, and `RunTimeoutError` after `timeout` (s).
        """
        with _modules_lock:
            latest = IsolatedRunner._latest_guest
            if latest is None or latest._id != self._id:
                unload(portable_sources({**(latest or self)._sources, **self._sources}))
                self._base = self._base.on_this_machine()
                latest = IsolatedRunner._latest_guest = self
            fork = latest._start_fork(point) if self._modules and self._can_fork() else None
        return latest._run_in(fork, point, timeout) if fork else latest(point)

    def _compute(self, point: Point) -> Outcome:
        return (self._work or run_point)(self._base, point)

    def _take_snapshot(self) -> Snapshot:
        if self._snapshot is None:
            roots: list[object] = []
            with importing_from(self._sources), suppress(Exception):  # the run reports an error
                roots += find_classes(self._base.source.data).values()
            roots += map(sys.modules.get, self._sources)
            self._snapshot = Snapshot(roots, self._modules)
        return self._snapshot

    def _run_here(self, point: Point) -> Outcome:
        if self._base.shares_state and not self._in_worker:
            with importing_from(self._sources):
                return self._compute(point)
        snapshot = self._take_snapshot()
        loaded = set(sys.modules)
        changes = Changes(set(), set())
        try:
            outcome = self._run_seeded(point, snapshot)
            notes = _describe_unsaved(sys.modules.keys() - loaded - self._modules)
        finally:
            if not self._base.shares_state:
                unload(portable_sources(self._sources).keys() - loaded)
                changes = snapshot.restore()
            if any(changes):
                self._snapshot = None
        if self._is_fork:
            changes.shared.clear()
        return outcome._replace(notes=notes + _describe_changes(changes))

    def _run_seeded(self, point: Point, snapshot: Snapshot) -> Outcome:
        def prepare(state: Snapshot) -> None:
            for name, generator in state.generators.items():
                stack.enter_context(seeded(generator, point.seed, name))
            if self._in_worker:  # it will be killed, not closed
                stack.callback(state.flush_files)

        def prepare_import(module: ModuleType) -> None:
            nonlocal snapshot
            snapshot = Snapshot([module], self._modules, earlier=snapshot)
            prepare(snapshot)

        with ExitStack() as stack:
            prepare(snapshot)
            with seeded_globally(point.seed), importing_from(self._sources, prepare_import):
                return self._compute(point)

    # Forks

    def _can_fork(self) -> bool:
        return HAS_FORK and self._in_worker and not self._base.shares_state

    def _start_fork(self, point: Point) -> Fork[Point, tuple[Outcome, list[str]]]:
        self._take_snapshot().flush_files()
        with importing_from(self._sources), suppress(Exception):  # the run reports an error
            fill_caches(self._base, point)
        return Fork(self._run_as_fork)

    def _run_as_fork(self, point: Point) -> tuple[Outcome, list[str]]:
        """Return the outcome of a run, and the libraries that it has imported."""
        self._is_fork = True
        known = {*sys.modules, *self._modules}
        outcome = self._run_here(point)
        imported = [name for name in sys.modules if name not in known]
        return outcome, [name for name in imported if not find_user_file(name)]

    def _run_in(
        self,
        fork: Fork[Point, tuple[Outcome, list[str]]],
        point: Point,
        timeout: float | None = None,
    ) -> Outcome:
        with closing(fork):
            outcome, libraries = fork.compute(point, timeout)
        for name in libraries:  # so that later forks start with them
            with _modules_lock, suppress(Exception):
                import_module(name)
        return outcome


def _describe_unsaved(modules: Iterable[str]) -> list[str]:
    return [
        f"{file} is not saved with the results; import it at the top of your module"
        for file in filter(None, map(find_user_file, sorted(modules)))
    ]


def _describe_changes(changes: Changes) -> list[str]:
    notes = []
    if changes.restored:
        notes.append(
            f"a run changed {_join_names(changes.restored)}, and the sweep undid that; to collect "
            "results, use `record_value`, or set `shared_state` to keep such changes"
        )
    if changes.shared:
        notes.append(
            f"{_join_names(changes.shared)} cannot be restored, so a run can see what earlier runs "
            "left there"
        )
    return notes


def _join_names(names: Collection[str]) -> str:
    return ", ".join(sorted(name.removeprefix("__main__.") for name in names))
