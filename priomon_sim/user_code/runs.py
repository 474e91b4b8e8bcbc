"""Starts each run of the user's classes from the same state, as far as one process can."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from threading import RLock
from types import ModuleType

from priomon_sim.user_code.generators import seeded, seeded_globally
from priomon_sim.user_code.imports import find_user_file
from priomon_sim.user_code.loading import importing_from, portable_sources, unload
from priomon_sim.user_code.sources import find_sources, modules_without_file
from priomon_sim.user_code.state import Snapshot

Classes = Mapping[str, type]  # by their names in a scenario
modules_lock = RLock()  # all threads share the user's modules


class UserCode:
    """The source of some classes, as it is now. It can be pickled until its first snapshot.

    `unrestored` names the variables that `isolate` could not restore.
    """

    def __init__(self, classes: Classes) -> None:
        self.sources = find_sources(classes.values())
        self.unrestored: set[str] = set()
        self._modules_of = {name: [*find_sources([cls])] for name, cls in classes.items()}
        self._snapshots: dict[frozenset[str], Snapshot] = {}

    def take_snapshot(self, classes: Classes) -> Snapshot:
        """Return the state of one run's classes. A sweep's other classes must not affect it."""
        if (key := frozenset(classes)) not in self._snapshots:
            own = [module for name in sorted(key) for module in self._modules_of.get(name, ())]
            roots = [*map(classes.get, sorted(key)), *map(sys.modules.get, own)]
            modules = set(own).union(*map(modules_without_file, classes.values()))
            self._snapshots[key] = Snapshot(roots, modules)
        return self._snapshots[key]

    @contextmanager
    def isolate(
        self, classes: Classes, seed: int, *, restore: bool = True, is_fork: bool = False
    ) -> Iterator[list[str]]:
        """Seed the generators for a run, and then restore the variables. Yields notes for later."""
        latest: Snapshot

        def prepare(state: Snapshot) -> None:
            for name, generator in state.generators.items():
                stack.enter_context(seeded(generator, seed, name))
            stack.callback(state.flush_files)  # a worker is killed, not closed

        def prepare_import(module: ModuleType) -> None:
            nonlocal latest
            latest = Snapshot([module], self.sources, earlier=latest)
            prepare(latest)

        notes: list[str] = []
        with modules_lock, ExitStack() as stack:
            latest = snapshot = self.take_snapshot(classes)
            loaded = set(sys.modules)
            if restore:
                stack.callback(lambda: notes.extend(self._restore(snapshot, loaded, is_fork)))
            prepare(snapshot)
            with seeded_globally(seed), importing_from(self.sources, prepare_import):
                yield notes
            unsaved = sorted(sys.modules.keys() - loaded - self.sources.keys())
            notes += [
                f"{file} is not saved with the results; import it at the top of your module"
                for file in filter(None, map(find_user_file, unsaved))
            ]

    def _restore(self, snapshot: Snapshot, loaded: set[str], is_fork: bool) -> Iterator[str]:
        unload(portable_sources(self.sources).keys() - loaded)
        changes = snapshot.restore()
        self.unrestored |= changes.shared | snapshot.opaque
        if any(changes):
            self._snapshots.clear()
        if changes.restored:
            effect = "no other run sees that" if is_fork else "PrioMon restores what it can"
            yield (
                f"a run changed {join_names(changes.restored)}, and {effect}; to collect results, "
                "use `record_value`, or set `shared_state: true` to keep such changes"
            )
        if changes.shared and not is_fork:
            yield f"{join_names(changes.shared)} cannot be restored, so runs can affect later ones"


def join_names(names: Collection[str]) -> str:
    """Return a list of variables for a note."""
    return ", ".join(sorted(name.removeprefix("__main__.") for name in names))
