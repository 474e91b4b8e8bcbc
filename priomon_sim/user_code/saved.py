"""Saves the content of one mutable object, tells whether it has changed, and restores it.

Objects are restored in place, so all references to them stay valid. The objects that they contain
are compared by identity, and are saved separately; see state.py.
"""

from __future__ import annotations

import os
import pickle
import warnings
from collections.abc import Mapping
from contextlib import suppress
from copy import copy
from io import BytesIO
from itertools import chain
from operator import is_not
from pathlib import Path
from types import CellType, FunctionType, MemberDescriptorType, ModuleType
from typing import Any

from priomon_sim.user_code.generators import is_generator

MISSING = object()  # the value of a variable that is not set
Replacements = Mapping[int, Any]  # restored copies, by the ID of the object that they replace


class Saved:
    """The saved content of `value`. `name` is the variable that leads to it."""

    def __init__(self, name: str, value: Any) -> None:
        self.name = name
        self.value = value
        self.content = self._read()

    def _read(self) -> Any:
        return copy(self.value)

    def find_changes(self) -> list[str]:
        """Return the names of the variables that have changed."""
        return [self.name] if self._has_changed() else []

    def _has_changed(self) -> bool:
        return bool(self._read() != self.content)

    def restore(self, replacements: Replacements) -> None:
        """Put the saved content back."""


class SavedArray(Saved):
    """A numpy array, an `array.array` or a `bytearray`."""

    def _has_changed(self) -> bool:
        to_bytes = getattr(type(self.value), "tobytes", bytes)  # so that NaN equals NaN
        return bool(to_bytes(self.value) != to_bytes(self.content))

    def restore(self, replacements: Replacements) -> None:
        self.value[... if hasattr(self.value, "ndim") else slice(None)] = self.content


class SavedItems(Saved):
    """A list, deque, set or dict. The keys and values of a dict alternate in `content`."""

    def _read(self) -> list[Any]:
        is_dict = isinstance(self.value, dict)
        return list(chain.from_iterable(self.value.items()) if is_dict else self.value)

    def _has_changed(self) -> bool:
        items = self._read()
        return len(items) != len(self.content) or any(map(is_not, items, self.content))

    def restore(self, replacements: Replacements) -> None:
        items = [replacements.get(id(item), item) for item in self.content]
        self.value.clear()
        if isinstance(self.value, dict):
            for key, item in zip(items[::2], items[1::2], strict=True):
                self.value[key] = item
        elif isinstance(self.value, set):
            self.value.update(items)
        else:
            self.value.extend(items)


class SavedEnvironment(Saved):
    """The variables in `os.environ`."""

    def _read(self) -> dict[str, str]:
        return dict(self.value)

    def restore(self, replacements: Replacements) -> None:
        for name in self.value.keys() - self.content.keys():
            del self.value[name]
        self.value.update(self.content)


class SavedDirectory(Saved):
    """The working directory."""

    def _read(self) -> str:
        return str(Path.cwd())

    def restore(self, replacements: Replacements) -> None:
        os.chdir(self.content)


def _belongs_to_python(key: str, item: object) -> bool:
    """Whether Python maintains an attribute, like `__annotations__` or an enum's `_member_map_`."""
    if key in ("_abc_impl", "__annotate__", "__annotate_func__"):
        return True
    return key[:1] == key[-1:] == "_" and not callable(item)


class SavedAttributes(Saved):
    """The attributes of a module, class, function or instance, or the variable of a closure."""

    def _read(self) -> dict[str, Any]:
        if isinstance(self.value, CellType):
            with suppress(ValueError):  # it is empty
                return {"cell_contents": self.value.cell_contents}
        attributes = dict(getattr(self.value, "__dict__", {}))
        for cls in type(self.value).__mro__:
            for key, slot in vars(cls).items() if "__slots__" in vars(cls) else ():
                if isinstance(slot, MemberDescriptorType):
                    attributes[key] = getattr(self.value, key, MISSING)
        return {key: item for key, item in attributes.items() if not _belongs_to_python(key, item)}

    def _write(self, key: str, item: Any) -> None:
        base: Any = type if isinstance(self.value, type) else object  # ignores `frozen=True`
        if item is MISSING:
            base.__delattr__(self.value, key)
        else:
            base.__setattr__(self.value, key, item)

    def name_of(self, key: str) -> str:
        """Return the name under which an attribute is reported."""
        return f"{self.name}.{key}" if isinstance(self.value, ModuleType | type) else self.name

    def _differences(self, wanted: dict[str, Any]) -> list[str]:
        found = self._read()
        return [
            key for key in wanted | found if found.get(key, MISSING) is not wanted.get(key, MISSING)
        ]

    def find_changes(self) -> list[str]:
        return [self.name_of(key) for key in self._differences(self.content)]

    def restore(self, replacements: Replacements) -> None:
        wanted = {key: replacements.get(id(item), item) for key, item in self.content.items()}
        for key in self._differences(wanted):
            self._write(key, wanted.get(key, MISSING))


class SavedLibrary(SavedAttributes):
    """The attributes `keys` of a library's module or class."""

    def __init__(self, library: ModuleType | type, keys: set[str]) -> None:
        self._keys = keys
        super().__init__(library.__name__, library)

    def _read(self) -> dict[str, Any]:
        attributes = vars(self.value)
        return {key: attributes[key] for key in self._keys if key in attributes}


class SavedGlobals(SavedAttributes):
    """The variables `keys` among a function's globals."""

    def __init__(self, name: str, namespace: dict[str, Any], keys: list[str]) -> None:
        self._keys = keys
        super().__init__(name, namespace)

    def _read(self) -> dict[str, Any]:
        return {key: self.value[key] for key in self._keys if key in self.value}

    def _write(self, key: str, item: Any) -> None:
        if item is MISSING:
            del self.value[key]
        else:
            self.value[key] = item

    def name_of(self, key: str) -> str:
        return f"{self.name}.{key}"


class SavedCache(Saved):
    """A function with `functools.cache`. It can only be restored by emptying it."""

    def _read(self) -> int:
        return int(self.value.cache_info().misses)

    def restore(self, replacements: Replacements) -> None:
        self.value.cache_clear()


class SavedPickle(Saved):
    """An object of a library, such as a data frame. A copy replaces it once it has changed.

    `references` has the functions, classes and generators in it, which are not copied. `content` is
    None if the object cannot be pickled.
    """

    def __init__(self, name: str, value: Any) -> None:
        self.references: dict[int, Any] = {}
        super().__init__(name, value)

    def _read(self) -> bytes | None:
        pickler = pickle.Pickler(buffer := BytesIO())
        pickler.persistent_id = self._keep_reference  # type: ignore[method-assign]
        with suppress(Exception), warnings.catch_warnings(action="ignore"):  # it can raise anything
            pickler.dump(self.value)
            return buffer.getvalue()
        return None

    def _keep_reference(self, value: Any) -> int | None:
        if isinstance(value, FunctionType | type) or is_generator(value):
            self.references[id(value)] = value
            return id(value)
        return None

    def load(self) -> Any:
        """Return a copy of the object as it was saved."""
        unpickler = pickle.Unpickler(BytesIO(self.content))
        unpickler.persistent_load = self.references.__getitem__  # type: ignore[method-assign]
        with warnings.catch_warnings(action="ignore"):
            return unpickler.load()
