"""Detects and undoes changes to the global state of the user's modules."""

from __future__ import annotations

import os
import pickle
import sys
import warnings
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from copy import deepcopy
from functools import cached_property
from io import BytesIO, IOBase
from types import FunctionType, MappingProxyType, ModuleType
from typing import Any

from priomon_sim.user_code.loading import unload

MAX_FINGERPRINT_BYTES = 500_000  # comparing more would take longer than starting a new process


def take_fingerprint(modules: Collection[str]) -> object:
    """Return a value that equals an earlier one only if the modules' state is still the same.

    It covers everything that their variables lead to, such as class attributes, closures and
    caches. State that is too large or cannot be inspected, such as a generator, equals nothing.
    """
    buffer = _LimitedBuffer()
    roots = [sys.modules.get(name) for name in ("builtins", *modules)]
    try:
        with warnings.catch_warnings(action="ignore"):
            _StatePickler(buffer, modules).dump([roots, dict(os.environ), os.path.realpath("")])
    except Exception:  # the user's objects can raise anything
        return object()
    return buffer.getvalue()


class _LimitedBuffer(BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() + memoryview(data).nbytes > MAX_FINGERPRINT_BYTES:
            raise OverflowError
        return super().write(data)


class _StatePickler(pickle.Pickler):
    """A pickler that writes the content of modules, classes and functions, instead of their names.

    The output is only compared, and cannot be loaded.
    """

    def __init__(self, file: BytesIO, modules: Collection[str]) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._modules = modules

    def reducer_override(self, value: Any) -> Any:
        content = None if value is int else self._content_of(value)
        return NotImplemented if content is None else (int, (), content)

    def _content_of(self, value: Any) -> object:
        """Return the state of an object, or None if pickling it as usual covers that."""
        match value:
            case ModuleType(__name__=module) | type(__module__=module):
                variables = _variables_of(value)
                if not self._is_users(module):  # only notice assignments
                    return id(value), hash(tuple(map(id, variables.values())))
                return variables, type(value), getattr(value, "__bases__", ())
            case FunctionType() if self._is_users(value.__module__):
                cells = [cell.cell_contents for cell in value.__closure__ or ()]
                defaults = value.__defaults__, value.__kwdefaults__
                # In a worker process, the module of the caller's script has only a copy of these.
                is_script = value.__module__ == "__mp_main__"
                variables = _without_bookkeeping(value.__globals__) if is_script else {}
                return id(value), cells, defaults, vars(value), variables
            case FunctionType():
                return id(value)
            case classmethod() | staticmethod():
                return value.__func__
            case property():
                return value.fget, value.fset
            case cached_property():
                return value.func
            case MappingProxyType():
                return dict(value)
            case _ if hasattr(type(value), "cache_info") and self._is_users(value.__module__):
                return tuple(value.cache_info()), value.__wrapped__
            case _ if self._is_users(type(value).__module__):  # its own pickling may omit some
                return value.__reduce_ex__(4)[1:], object.__getstate__(value), type(value)
        return None

    def _is_users(self, module: str) -> bool:
        # In a worker process, the caller's script has another name.
        return ("__main__" if module == "__mp_main__" else module) in self._modules


def _variables_of(owner: ModuleType | type) -> dict[str, Any]:
    return _without_bookkeeping(vars(owner))


def _without_bookkeeping(namespace: Mapping[str, Any]) -> dict[str, Any]:
    """Leave out the entries that Python maintains itself."""
    return {
        name: value
        for name, value in namespace.items()
        if callable(value) or not (name == "_abc_impl" or name[:2] == name[-2:] == "__")
    }


def _find_owners(modules: Collection[str]) -> Iterator[ModuleType | type]:
    """Yield those of the modules that are loaded, and the classes that they define."""
    for module in filter(None, map(sys.modules.get, modules)):
        yield module
        for value in vars(module).values():
            if isinstance(value, type) and value.__module__ == module.__name__:
                yield value


def flush_files(modules: Collection[str]) -> None:
    """Flush the open files in the modules' variables and class attributes."""
    for owner in _find_owners(modules):
        for value in vars(owner).values():
            if isinstance(value, IOBase):
                with suppress(OSError, ValueError):
                    value.flush()


@contextmanager
def copied_variables(modules: Collection[str]) -> Iterator[None]:
    """Replace the modules' variables and class attributes with copies, and restore them afterwards.

    This is for systems without `fork`. It misses closures, and objects that cannot be copied.
    """
    not_loaded = [name for name in modules if name not in sys.modules]
    originals = {owner: _variables_of(owner) for owner in _find_owners(modules)}
    copies: dict[int, Any] = {}
    try:
        for owner, variables in originals.items():
            for name, value in variables.items():
                if hasattr(type(value), "cache_clear"):
                    value.cache_clear()
                elif not callable(value) and type(value) is not object:  # not a sentinel
                    with suppress(Exception), warnings.catch_warnings(action="ignore"):
                        setattr(owner, name, deepcopy(value, copies))
        yield
    finally:
        unload(not_loaded)
        for owner, variables in originals.items():
            for name in _variables_of(owner).keys() - variables.keys():
                delattr(owner, name)
            for name, value in variables.items():
                if name not in vars(owner) or vars(owner)[name] is not value:
                    setattr(owner, name, value)
