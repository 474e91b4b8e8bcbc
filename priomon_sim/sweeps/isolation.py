"""Keeps the runs of a sweep from seeing each other's state.

The user's code runs in a fork of the process that imported it, so it sees what the caller has set,
and changes only the copy. Forking takes as long as a small run. A fork therefore computes further
runs until one of them changes the state of the user's modules.
"""

from __future__ import annotations

import os
import random
import sys
from collections.abc import Mapping
from contextlib import ExitStack, closing, suppress
from importlib import import_module
from pathlib import Path
from threading import RLock
from typing import ClassVar, NamedTuple
from uuid import uuid4

import numpy as np

from priomon_results.sweep.store import Outcome, Point
from priomon_sim.runner.forks import Fork
from priomon_sim.sweeps.inputs import find_classes
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.worker import fill_caches, run_point, values_of
from priomon_sim.user_code.imports import find_user_file
from priomon_sim.user_code.loading import importing_from, portable_sources, unload
from priomon_sim.user_code.sources import find_sources, modules_without_file
from priomon_sim.user_code.state import copied_variables, flush_files, take_fingerprint

HAS_FORK = hasattr(os, "fork")
_import_lock = RLock()  # a Dask worker's threads share their modules
CHANGED_STATE_NOTE = (
    "note: a run changed global variables or class attributes, which neither your program nor "
    "other runs will see; to collect results, use `record_value` or `sim.run`"
)


class _Report(NamedTuple):
    outcome: Outcome
    has_changed_state: bool
    new_modules: dict[str, Path | None]  # with the file, if it is one of the user's


class IsolatedRunner:
    """Computes runs with the user's code as it is now. It can be pickled until its first run.

    With `warn`, it prints one note if runs change the state of that code.
    """

    _latest_guest: ClassVar[IsolatedRunner | None] = None  # see `run_as_guest`

    def __init__(self, base: BaseScenario, warn: bool = False) -> None:
        classes = find_classes(base.source.data).values()
        self._id = uuid4()
        self._base = base
        self._warn = warn
        self._sources = find_sources(classes)
        self._modules = set(self._sources).union(*map(modules_without_file, classes))
        self._fork: Fork[Point, _Report] | None = None
        self._initial_state: object = None  # only set in a fork
        self._prepared_points: set[int] = set()
        self._seen_modules = set(self._modules)

    def __call__(self, point: Point, timeout: float | None = None) -> Outcome:
        """Compute a run. Raises `WorkerDiedError`, and `RunTimeoutError` after `timeout` (s)."""
        if not self._modules:
            return run_point(self._base, point)
        if not HAS_FORK:
            return self._run_on_copies(point)
        self._fork = self._fork or self._start_fork(point)
        try:
            report = self._fork.compute(point, timeout)
        except BaseException:
            self.close()
            raise
        if report.has_changed_state or report.new_modules:
            self.close()
        if report.has_changed_state and self._warn:
            self._warn = False
            print(CHANGED_STATE_NOTE, file=sys.stderr)
        self._adopt_imports(report.new_modules)
        return report.outcome

    def run_as_guest(self, point: Point, timeout: float | None) -> Outcome:
        """Compute a run in a process that outlives the sweep, and may have imported other code."""
        with closing(self):
            with _import_lock:
                latest = IsolatedRunner._latest_guest
                if latest is None or latest._id != self._id:
                    unload(portable_sources({**(latest or self)._sources, **self._sources}))
                    IsolatedRunner._latest_guest = self
                if self._modules:
                    if not HAS_FORK:
                        return self._run_on_copies(point)
                    self._fork = self._start_fork(point)
            return self(point, timeout)

    def close(self) -> None:
        """Stop the fork, if there is one."""
        if self._fork is not None:
            self._fork.close()
            self._fork = None

    def _import_classes(self, point: Point) -> None:
        """Import the user's code and build its validators, so that not every fork has to."""
        if point.number in self._prepared_points:
            return
        self._prepared_points.add(point.number)
        with suppress(Exception):  # the run meets the same error, and reports it
            find_classes(self._base.source.data)
            self._base.variant(values_of(point), point.seed)

    def _start_fork(self, point: Point) -> Fork[Point, _Report]:
        with importing_from(self._sources):  # the fork never leaves this block
            self._import_classes(point)
            fill_caches()
            flush_files(self._modules)
            return Fork(self._run_in_fork)

    def _run_in_fork(self, point: Point) -> _Report:
        self._initial_state = self._initial_state or take_fingerprint(self._modules)
        loaded = set(sys.modules)
        outcome = self._run_seeded(point)
        flush_files(self._modules)
        new_modules = [name for name in sys.modules if name not in loaded]
        has_changed_state = take_fingerprint(self._modules) != self._initial_state
        files = {name: find_user_file(name) for name in new_modules}
        return _Report(outcome, has_changed_state, files)

    def _run_on_copies(self, point: Point) -> Outcome:
        with importing_from(self._sources), ExitStack() as stack:
            self._import_classes(point)
            stack.callback(random.setstate, random.getstate())
            stack.callback(np.random.set_state, np.random.get_state())
            stack.enter_context(copied_variables(self._modules))
            return self._run_seeded(point)

    def _run_seeded(self, point: Point) -> Outcome:
        random.seed(point.seed)
        np.random.seed(random.getrandbits(32))
        return run_point(self._base, point)

    def _adopt_imports(self, modules: Mapping[str, Path | None]) -> None:
        """Import the libraries that a run has imported, so that later forks start with them."""
        for name, user_file in modules.items():
            if name in self._seen_modules:
                continue
            self._seen_modules.add(name)
            if user_file:
                print(
                    f"note: {user_file} is not saved with the results, and editing it repeats no "
                    "runs; import it at the top of your module",
                    file=sys.stderr,
                )
            else:
                with _import_lock, importing_from(self._sources), suppress(Exception):
                    import_module(name)  # if this fails, each fork imports it itself
