"""Parameters that a user's class declares as class attributes, and that settings can change.

    class Patient(Filter):
        limit: float = parameter(2.0, gt=0)

An agent reads plain types with the standard library. The simulator adds types with units.
"""

from __future__ import annotations

import json
import operator
import sys
from collections.abc import Mapping
from contextlib import suppress
from inspect import getattr_static
from math import isfinite
from types import SimpleNamespace
from typing import Any, Literal, get_args, get_origin, get_type_hints

from priomon_core.errors import SettingError
from priomon_core.helpers.formatting import did_you_mean, join_words

if sys.version_info >= (3, 14):
    from annotationlib import Format, get_annotations

    def _read_annotations(cls: type) -> dict[str, Any]:
        return get_annotations(cls, format=Format.FORWARDREF)
else:
    from inspect import get_annotations as _read_annotations

Texts = tuple[tuple[str, str], ...]  # names and values, which can be hashed

TYPE_NAMES = {int: "a whole number", float: "a number", bool: "true or false", str: "text"}
LIMIT_NAMES = {"ge": "at least", "gt": "more than", "le": "at most", "lt": "less than"}


class Parameter:
    """The declaration of a parameter. Outside a run, reading it gives its default."""

    def __init__(self, default: Any, limits: Mapping[str, Any]) -> None:
        self.default = default
        self.limits = limits

    def __set_name__(self, owner: type, name: str) -> None:
        self._owner = owner
        self._name = name

    def __get__(self, instance: object, owner: type) -> Any:
        return self.default

    def find_type(self) -> Any:
        """Return the annotated type, or else the type of the default."""
        annotation = _read_annotations(self._owner).get(self._name, type(self.default))
        # Resolve this annotation alone: the others may name types that are not imported.
        holder = SimpleNamespace(__annotations__={self._name: annotation})
        names = vars(sys.modules[self._owner.__module__])
        return get_type_hints(holder, names, include_extras=True)[self._name]

    def find_default(self, cls: type) -> Any:
        """Return the default in `cls`, a subclass that may have assigned another one."""
        member = getattr_static(cls, self._name)
        return self.default if member is self else member

    def parse(self, text: str) -> Any:
        """Return the value that `text` stands for. Raises `SettingError`."""
        value = _parse(text, self.find_type())
        for key, limit in self.limits.items():
            if limit is not None and not getattr(operator, key)(value, limit):
                raise SettingError(f"found {text}, expected {LIMIT_NAMES[key]} {limit}")
        return value


def parameter(
    default: Any,
    *,
    ge: float | None = None,
    gt: float | None = None,
    le: float | None = None,
    lt: float | None = None,
) -> Any:
    """Declare a class attribute of a filter or a detector as a parameter, which settings can set.

    Its type is `int`, `float`, `bool`, `str`, a `Literal`, or a list of one of these. A value must
    be at least `ge`, more than `gt`, at most `le` and less than `lt`.
    """
    return Parameter(default, {"ge": ge, "gt": gt, "le": le, "lt": lt})


def find_declarations(cls: type) -> dict[str, Parameter]:
    """Return the parameters of a class and of its base classes, by name."""
    return {
        name: member
        for base in reversed(getattr(cls, "__mro__", ()))  # a function has none
        for name, member in vars(base).items()
        if isinstance(member, Parameter)
    }


def derive_class(cls: type, values: Mapping[str, Any]) -> type:
    """Return a subclass that has the values as plain class attributes.

    They are then available in `__init__`, and take no memory per node.
    """
    return type(cls.__name__, (cls,), {**values, "__module__": cls.__module__})


def read_values(texts: Texts) -> dict[str, Any]:
    """Return parameters by name. A value is read as JSON, or else stays text."""
    values: dict[str, Any] = dict(texts)
    for name, text in texts:
        with suppress(ValueError):
            values[name] = json.loads(text)
    return values


def write_values(values: Mapping[str, Any]) -> Texts:
    """Return parameters as the core's settings hold them."""
    return tuple((name, json.dumps(values[name])) for name in sorted(values))


def bind_texts(cls: Any, pairs: Texts, setting: str, label: str) -> Any:
    """Return a plug-in's class with its parameters set. Errors name the `setting` and `label`.

    Raises `SettingError`.
    """
    # `priomon_sim.parameter` adds this method, so only agents that use it need its libraries.
    if hasattr(cls, "_priomon_bind"):
        return cls._priomon_bind(read_values(pairs), setting)
    texts, declared = dict(pairs), find_declarations(cls)
    if not declared:
        if texts:
            raise SettingError(f"{setting}: the {label} declares no parameters")
        return cls
    for name in sorted(texts.keys() - declared):
        advice = did_you_mean(name, list(declared)) or f"expected {join_words(sorted(declared))}"
        raise SettingError(f"{setting}.{name}: unknown parameter {name!r}; {advice}")
    values = {}
    for name, declaration in declared.items():
        try:
            place = f"{cls.__name__}.{name}: the declaration is invalid"
            values[name] = declaration.parse(json.dumps(declaration.find_default(cls), default=str))
            if name in texts:
                place = f"{setting}.{name}"
                values[name] = declaration.parse(texts[name])
        except SettingError as error:
            raise SettingError(f"{place}: {error}") from None
    return derive_class(cls, values)


def _parse(text: str, kind: Any) -> Any:
    """Read a value as a settings file or JSON spells it."""
    origin, arguments = get_origin(kind), get_args(kind)
    value: Any = text
    with suppress(ValueError):
        value = json.loads(text)
    word = value if isinstance(value, str) else text
    if kind is str:
        return word
    if origin is list:
        if isinstance(value, list):
            return [_parse(json.dumps(item), arguments[0]) for item in value]
        expected = "a list, such as '[1, 2]'"
    elif origin is Literal or kind is bool:
        options = arguments or (True, False)
        for spell in (str, str.lower):  # the exact spelling comes first
            for option in options:
                if spell(str(option)) == spell(word):
                    return option
        expected = TYPE_NAMES.get(kind) or join_words([repr(option) for option in options])
    elif kind in (int, float):
        with suppress(ValueError, OverflowError):
            if isfinite(number := kind(text)):
                return number
        expected = TYPE_NAMES[kind]
    else:
        raise SettingError(
            "expected the type int, float, bool, str, a Literal or a list of one of these; "
            "other types need sim.parameter"
        )
    raise SettingError(f"found {text}, expected {expected}")
