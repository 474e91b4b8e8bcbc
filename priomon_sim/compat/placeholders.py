"""Fills in the attributes that protocols written for 0.2.0 declare and expect to be assigned."""

from __future__ import annotations

from dis import get_instructions
from functools import cache
from inspect import getattr_static, getmembers, isfunction
from itertools import pairwise

# The attributes that 0.2.0 assigned to every protocol, and the values that stand for "not set yet".
_PLACEHOLDERS = {"me": (None, 0, -1), "neighbours": (None, [], ()), "random": (None,)}
_PLACEHOLDER_TYPES = (int, list, tuple, type(None))


def fill_placeholders(protocol: object, base: type) -> None:
    """Replace placeholders such as `self.neighbours = []` with the values that `base` provides.

    0.2.0 overwrote these attributes, so a subclass could declare them. In other releases the names
    are free, and a subclass keeps any other value, and any list that it fills itself.
    """
    subclass: type = type(protocol)
    attributes = vars(protocol)
    for name, placeholders in _PLACEHOLDERS.items():
        declared = attributes.get(name, _class_attribute(subclass, name))
        is_placeholder = isinstance(declared, _PLACEHOLDER_TYPES) and declared in placeholders
        if is_placeholder and not _adds_to(subclass, name):
            setattr(protocol, name, vars(base)[name].__get__(protocol))


@cache
def _class_attribute(subclass: type, name: str) -> object:
    return getattr_static(subclass, name)


@cache
def _adds_to(subclass: type, name: str) -> bool:
    """Return whether a method of `subclass` adds items to the list in the attribute `name`.

    Nothing else tells the two uses of `self.neighbours = []` apart. Both kinds of protocol may read
    the list before they change it, so the decision cannot wait for the first `append`.
    """
    return any(
        first.argval == name and second.argval in ("append", "extend", "insert")
        for _, method in getmembers(subclass, isfunction)
        for first, second in pairwise(get_instructions(method))
    )
