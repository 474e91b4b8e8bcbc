"""Keeps the names of PrioMon's base classes from colliding with those of a user's subclass.

A subclass may use a name for something of its own. It can therefore assign to a `shadowable`
property, and its member counts as the override of a method only if it accepts that method's
arguments.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from functools import lru_cache, partial
from operator import attrgetter
from types import BuiltinMethodType, MethodType
from typing import Any, Generic, TypeVar, cast

T = TypeVar("T")

if sys.version_info >= (3, 14):
    from annotationlib import Format

    # A user's annotations may name types that are not imported.
    signature = partial(inspect.signature, annotation_format=Format.STRING)
else:
    signature = inspect.signature


class shadowable(Generic[T]):  # noqa: N801  # a decorator, like property
    """A read-only property that a subclass may replace with an instance attribute."""

    def __init__(self, getter: Callable[[Any], T]) -> None:
        self._getter = getter
        self.__doc__ = getter.__doc__

    def __get__(self, instance: Any, owner: type | None = None) -> T:
        return cast(T, self) if instance is None else self._getter(instance)


def alias(name: str) -> shadowable[Any]:
    """Return a `shadowable` property that reads the attribute `name`, which may be dotted."""
    return shadowable(attrgetter(name))


def is_built_in(cls: type) -> bool:
    """Return whether a class is part of PrioMon."""
    return cls.__module__.startswith(("priomon_core.", "priomon_sim."))


def call_override(instance: object, name: str, *arguments: Any) -> Any:
    """Call the method `name`, or its built-in version if the name is used for something else."""
    member = getattr(instance, name, None)
    if isinstance(member, MethodType):
        is_override = _function_accepts(member.__func__, 1 + len(arguments))
    elif isinstance(member, BuiltinMethodType):  # compiled, so it has no signature
        is_override = member.__self__ is instance
    else:
        is_override = accepts(member, len(arguments))
    if member is not None and is_override:
        return member(*arguments)
    return find_built_in(type(instance), name)(instance, *arguments)


def find_built_in(subclass: type, name: str) -> Callable[..., Any]:
    """Return the method `name` that a subclass inherits from PrioMon."""
    owner = next(cls for cls in subclass.__mro__ if is_built_in(cls) and name in vars(cls))
    method: Callable[..., Any] = vars(owner)[name]
    return method


def accepts(member: Any, count: int) -> bool:
    """Return whether `member` can be called with `count` positional arguments."""
    try:
        signature(member).bind(*range(count))
    except (TypeError, ValueError):
        return False
    return True


_function_accepts = lru_cache(maxsize=256)(accepts)
