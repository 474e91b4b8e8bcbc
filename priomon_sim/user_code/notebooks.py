"""Describes a class by its data and its compiled code, which is all that a notebook has."""

from __future__ import annotations

import re
from collections.abc import Collection
from dis import get_instructions
from functools import cached_property
from hashlib import blake2b
from inspect import getattr_static, unwrap
from types import CodeType, FunctionType, ModuleType, SimpleNamespace
from typing import Any

import numpy as np


def _peek(value: object, name: str) -> Any:
    """Return an attribute without running the user's code. That is slow, so skip a table's rows."""
    return None if type(value) in (dict, list) else getattr_static(value, name, None)


class Definition:
    """The code of a class, with the functions, classes and constants of its module that it uses.

    `parts` changes when any of these is edited. `modules` names the other modules that it may use.
    Mutable values such as dicts count only if `data_of` names the user's modules, which are then
    followed too. A single run may fill them.
    """

    def __init__(self, cls: type, data_of: Collection[str] = ()) -> None:
        self.parts: list[str] = []
        self.modules: set[str] = set()
        self._homes = {cls.__module__, *data_of}
        self._seen: set[object] = set()
        self._with_data = bool(data_of)
        self._seen_data: dict[int, object] = {}  # which keeps the IDs in use
        self._data: list[Any] = []
        self._add(cls)
        while self._data:  # not by recursion, because objects can form long chains
            self._add_data(self._data.pop())

    def _add(self, value: Any) -> None:
        match value:
            case None | int() | float() | str() | bytes():
                self.parts.append(repr(value))
            case tuple():
                for item in value:
                    self._add(item)
            case frozenset():
                self.parts += sorted(re.sub(r" at 0x\w+", "", repr(item)) for item in value)
            case ModuleType():
                self.modules.add(value.__name__)
            case property(fget=function) | cached_property(func=function):
                self._add(function)
            case type() | FunctionType():
                self._add_definition(value)
            case _ if _peek(value, "__wrapped__"):  # such as a cached function
                self._add(unwrap(value))
            case _:
                self._add((type(value), _peek(value, "default")))  # of sim.parameter
                if self._with_data and id(value) not in self._seen_data:
                    self._seen_data[id(value)] = value
                    self._data.append(value)

    def _add_data(self, value: Any) -> None:
        match value:
            case dict():
                self._add((len(value), *value.items()))
            case list():
                self._add((len(value), *value))
            case set():
                self._add(frozenset(value))
            case range():
                self.parts.append(repr(value))
            case np.ndarray() | np.generic() if not value.dtype.hasobject:
                content = np.ascontiguousarray(value).view(np.uint8)  # no copy of a mapped file
                self._add((value.shape, blake2b(content.data).digest()))
            case np.ndarray() | np.generic():
                self._add(value.tolist())
            case _ if hasattr(type(value), "to_numpy"):  # a data frame
                self._add(np.asarray(value))
            case _ if isinstance(value, SimpleNamespace) or type(value).__module__ in self._homes:
                self._add(getattr(value, "__dict__", None))

    def _add_definition(self, value: type | FunctionType) -> None:
        if value in self._seen:
            return
        self._seen.add(value)
        self.parts.append(value.__qualname__)
        if value.__module__ not in self._homes:
            self.modules.add(str(value.__module__))
        elif isinstance(value, type):
            self._add(value.__bases__)
            for name, member in vars(value).items():
                if callable(member) or not name.startswith("__"):
                    self._add((name, member))
        else:
            self._add((value.__defaults__, *(value.__kwdefaults__ or {}).items(), unwrap(value)))
            self._add_code(value.__code__, value.__globals__)

    def _add_code(self, code: CodeType, namespace: dict[str, Any]) -> None:
        self._add((code.co_code, code.co_names))
        for instruction in get_instructions(code):
            if instruction.opname == "LOAD_GLOBAL":
                self._add(value := namespace.get(instruction.argval))
                if isinstance(value, ModuleType) and value.__name__ in self._homes:
                    self._add(tuple(map(vars(value).get, code.co_names)))
            elif instruction.opname == "IMPORT_NAME":
                self.modules.add(instruction.argval)
        for constant in code.co_consts:
            if isinstance(constant, CodeType):
                self._add_code(constant, namespace)
            else:
                self._add(constant)
