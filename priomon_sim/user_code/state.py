"""Finds the global state of the user's code, and undoes the changes that a run makes to it.

The state is everything that the user's classes and imported modules lead to. Of a script or a
notebook, only the variables that the classes' code names count: the others belong to the caller.
Of a library, only the attributes that the user's code assigns count, because a library also sets
its own, for example when it is first used.
Files, connections, threads and the objects that own them are never touched.
"""

from __future__ import annotations

import gc
import os
import sqlite3
import sys
from argparse import Namespace
from array import array
from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dis import get_instructions
from functools import cached_property, lru_cache, partial
from io import IOBase
from pathlib import Path
from queue import Queue
from threading import Thread
from types import (
    BuiltinMethodType,
    CellType,
    CodeType,
    FunctionType,
    GeneratorType,
    MappingProxyType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple

import numpy as np

from priomon_core.helpers.subclassing import is_built_in
from priomon_sim.user_code.generators import is_generator
from priomon_sim.user_code.saved import (
    Saved,
    SavedArray,
    SavedAttributes,
    SavedCache,
    SavedDirectory,
    SavedEnvironment,
    SavedGlobals,
    SavedItems,
    SavedLibrary,
    SavedPickle,
)

SCRIPTS = ("__main__", "__mp_main__")  # a worker process imports the script under the second name
# By ID, because a user's metaclass can make a class unhashable.
CONSTANTS = {*map(id, (type(None), bool, int, float, complex, str, bytes, object))}
NAMESPACES = (SimpleNamespace, Namespace, CellType)
# These do not change, but can lead to objects that do.
WRAPPERS = (
    *(tuple, frozenset, MappingProxyType, partial, property, classmethod, staticmethod),
    *(MethodType, BuiltinMethodType, MethodWrapperType),
)
# Objects of these modules may be impossible to save, but pass no data from one run to the next.
STATELESS_MODULES = {
    *("builtins", "abc", "dataclasses", "typing", "functools", "struct", "logging"),
    *("thread", "threading", "concurrent", "csv", "frozen_importlib"),
}


class Changes(NamedTuple):
    """The variables that a run has changed, and those whose changes later runs can see."""

    restored: set[str]
    shared: set[str]


class _Route(NamedTuple):
    """The way from a variable to an object."""

    name: str  # of the global variable or class attribute
    is_kept: bool = False  # its owner also has a resource, and must stay in step with that
    is_fixed: bool = False  # its parent cannot be given a copy instead


class Snapshot:
    """The state that some classes and modules lead to. `modules` names all of the user's modules.

    `generators` has the random number generators by name, and `iterators` names the iterators that
    cannot be saved. `opaque` names all objects whose state a run can read, but that can be neither
    saved nor compared. Objects that an `earlier` snapshot has are left out.
    """

    def __init__(
        self, roots: Iterable[object], modules: Collection[str], earlier: Snapshot | None = None
    ) -> None:
        self.generators: dict[str, object] = {}
        self.iterators: set[str] = set()
        self.opaque: set[str] = set()
        self._modules = {*modules, *(SCRIPTS if "__main__" in modules else ())}
        self._files: list[IOBase] = []
        self._restored: list[Saved] = [
            SavedEnvironment("os.environ", os.environ),
            SavedDirectory("the working directory", None),
        ]
        self._libraries: list[ModuleType | type] = []
        self._assigned: set[str] = set()
        self._watched: list[Saved] = []
        self._generator_counts: Counter[str] = Counter()
        self._seen: dict[int, object] = dict(earlier._seen) if earlier else {}
        self._seen[id(sys.modules)] = sys.modules  # imports must never be undone
        self._queue: deque[tuple[Any, _Route]] = deque()
        for root in roots:
            self._follow([root], _Route(""))
            while self._queue:
                self._visit(*self._queue.popleft())
        self._restored += [SavedLibrary(library, self._assigned) for library in self._libraries]

    def restore(self) -> Changes:
        """Undo what can be undone. If anything has changed, the next run needs a new snapshot."""
        changed = {saved: names for saved in self._restored if (names := saved.find_changes())}
        copies = {id(each.value): each.load() for each in changed if isinstance(each, SavedPickle)}
        for saved in self._restored:
            if saved in changed or (copies and _holds_any(saved, copies)):
                saved.restore(copies)
        shared = self.iterators.union(*(saved.find_changes() for saved in self._watched))
        return Changes(set().union(*changed.values()), shared)

    def flush_files(self) -> None:
        """Flush the open files."""
        for file in self._files:
            with suppress(OSError, ValueError):
                file.flush()

    def _follow(self, values: Iterable[Any], route: _Route) -> None:
        for value in values:
            if id(type(value)) not in CONSTANTS and id(value) not in self._seen:
                self._seen[id(value)] = value
                self._queue.append((value, route))

    def _save(self, saved: Saved, is_kept: bool = False) -> None:
        (self._watched if is_kept else self._restored).append(saved)
        if isinstance(saved, SavedAttributes):
            for key, item in saved.content.items():
                self._follow([item], _Route(saved.name_of(key), is_kept))
        elif isinstance(saved, SavedItems):
            self._follow(saved.content, _Route(saved.name, is_kept))

    def _visit(self, value: Any, route: _Route) -> None:
        match value:
            case _ if type(type(value)).__hash__ is None:  # even `isinstance` fails for it
                self.opaque.add(route.name)
            case ModuleType():
                if value.__name__ not in self._modules:
                    self._libraries.append(value)
                elif value.__name__ not in SCRIPTS:
                    self._save(SavedAttributes(value.__name__, value))
            case type():
                if value.__module__ in self._modules:
                    self._save(SavedAttributes(value.__qualname__, value))
                    self._follow([*value.__bases__, type(value)], route)
                else:
                    self._libraries.append(value)
            case FunctionType():
                self._visit_function(value, route)
            case cached_property():
                self._follow([value.func], route)
            case IOBase():
                self._files.append(value)
                with suppress(ValueError):  # it is closed
                    if value.readable():
                        self.opaque.add(route.name)
            case _ if is_generator(value):
                self._generator_counts[route.name] += 1
                self.generators[f"{route.name} {self._generator_counts[route.name]}"] = value
            case _ if isinstance(value, WRAPPERS):
                self._follow(gc.get_referents(value), route._replace(is_fixed=True))
            case _ if hasattr(type(value), "cache_clear") and hasattr(value, "__wrapped__"):
                if value.__module__ in self._modules:
                    self._save(SavedCache(route.name, value))
                    self._follow([value.__wrapped__], route)
            case _ if _is_resource(value):
                self.opaque.add(route.name)
            case _ if not is_built_in(type(value)):
                self._visit_data(value, route)

    def _visit_function(self, function: FunctionType, route: _Route) -> None:
        namespace = function.__globals__
        module = namespace.get("__name__", "")
        if module not in self._modules:  # it may be a library's decorator
            self._follow([getattr(function, "__wrapped__", None)], route)
            return
        if module in SCRIPTS:  # use the name that its saved copy will have
            module = Path(namespace.get("__file__") or module).stem
        self._save(SavedGlobals(module, namespace, [*find_names(function.__code__)]))
        self._save(SavedAttributes(route.name, function))
        self._assigned |= _find_assigned_attributes(function.__code__)
        inner = [function.__defaults__, function.__kwdefaults__, *(function.__closure__ or ())]
        self._follow(inner, route)

    def _visit_data(self, value: Any, route: _Route) -> None:
        name, is_kept, _ = route
        is_plain = isinstance(value, NAMESPACES) or type(value).__module__ in self._modules
        if is_plain:
            attributes = SavedAttributes(name, value)
            is_kept |= any(map(_is_resource, attributes.content.values()))
            self._save(attributes, is_kept)
            self._follow([type(value)], route)

        if isinstance(value, dict | list | set | deque):
            self._save(SavedItems(name, value), is_kept)
            if isinstance(value, defaultdict):
                self._follow([value.default_factory], route._replace(is_fixed=True))
        elif isinstance(value, np.ndarray | bytearray | array):
            if not isinstance(value, np.memmap):
                self._save(SavedArray(name, value), is_kept)
        elif (networkx := sys.modules.get("networkx")) and isinstance(value, networkx.Graph):
            # Its other attributes are caches, which merely reading the graph fills.
            parts = [vars(value).get(key) for key in ("graph", "_node", "_adj", "_pred")]
            self._follow(parts, route)
        elif not is_plain:
            self._visit_library_object(value, route)

    def _visit_library_object(self, value: Any, route: _Route) -> None:
        saved = SavedPickle(route.name, value)
        if saved.content is not None:
            self._save(saved, route.is_kept or route.is_fixed)
        elif _may_have_state(value):
            self.opaque.add(route.name)
        self._follow(saved.references.values(), route)
        is_iterator = isinstance(value, GeneratorType) or type(value).__module__ == "itertools"
        if is_iterator and (saved.content is None or route.is_fixed):
            self.iterators.add(route.name)


def _may_have_state(value: object) -> bool:
    module = type(value).__module__.partition(".")[0].lstrip("_")
    return isinstance(value, Iterator) or module not in STATELESS_MODULES


def _is_resource(value: object) -> bool:
    return hasattr(type(value), "fileno") or isinstance(value, sqlite3.Connection | Thread | Queue)


def _holds_any(saved: Saved, ids: Collection[int]) -> bool:
    if isinstance(saved, SavedAttributes):
        return any(id(item) in ids for item in saved.content.values())
    return isinstance(saved, SavedItems) and any(id(item) in ids for item in saved.content)


@lru_cache(maxsize=1024)
def _find_assigned_attributes(code: CodeType) -> frozenset[str]:
    """Return each `name` for which a function or its inner functions have `x.name = ...`."""
    own = (each.argval for each in get_instructions(code) if each.opname == "STORE_ATTR")
    inner = (each for each in code.co_consts if isinstance(each, CodeType))
    return frozenset(own).union(*map(_find_assigned_attributes, inner))


def find_names(code: CodeType) -> Iterator[str]:
    """Yield the names that a function and its inner functions use."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from find_names(constant)
