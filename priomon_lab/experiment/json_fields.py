"""Converts dataclasses to JSON and back. The types of their fields are the format; a wrong value is
refused with its name.

Tuples and sets become arrays, mappings arrays of pairs, and NaN null. The key `type` names the
class of an object, for fields that can hold one of several.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from functools import cache
from inspect import formatannotation
from reprlib import repr as shortened
from types import NoneType, UnionType
from typing import Any, Literal, NoReturn, get_args, get_origin, get_type_hints

from priomon_core.errors import SettingError
from priomon_core.identity import Address


@cache
def field_types(kind: type) -> dict[str, Any]:
    """The types of a dataclass's fields, by name."""
    hints = get_type_hints(kind)
    return {field.name: hints[field.name] for field in fields(kind) if field.init}


def to_json(value: Any) -> Any:
    """The value in the types of JSON."""
    if isinstance(value, float):
        return None if math.isnan(value) else value
    if is_dataclass(value):
        kind: Any = type(value)
        return {"type": _type_name(kind)} | {
            name: to_json(getattr(value, name)) for name in field_types(kind)
        }
    if isinstance(value, Mapping):
        return [[to_json(key), to_json(each)] for key, each in value.items()]
    return [to_json(each) for each in value] if isinstance(value, tuple | frozenset) else value


def from_json(name: str, found: Any, hint: Any) -> Any:
    """The value of type `hint` that `to_json` turned into `found`.

    Raises `SettingError`, in which `name` is the value's.
    """
    kind, parts = get_origin(hint) or hint, get_args(hint)
    if kind is UnionType:
        if NoneType in parts:
            return None if found is None else from_json(name, found, parts[0])
        kinds = {_type_name(part): part for part in parts}
        if not isinstance(found, dict) or str(found.get("type")) not in kinds:
            reject_value(name, found, f"an object whose type is one of {', '.join(kinds)}")
        return from_json(name, found, kinds[found["type"]])
    if is_dataclass(kind):
        return kind(**_fields(name, found, field_types(kind)))  # type: ignore[arg-type, operator]
    if kind in (tuple, frozenset, Mapping, Address):
        return _several(name, found, hint, kind, parts)
    if kind is float and (found is None or type(found) is float):
        return math.nan if found is None else found
    if not (
        found in parts if kind is Literal else _is_plain(found, int if kind is float else kind)
    ):
        reject_value(name, found, formatannotation(hint))
    return found if kind is Literal else kind(found)


def reject_value(name: str, found: object, expected: str) -> NoReturn:
    """Raise a `SettingError` for a wrong value."""
    raise SettingError(
        f"{name}: found {shortened(found)}, expected {expected}; "
        "is it from another version of PrioMon?"
    )


def _type_name(kind: type) -> str:
    """Return the value of the key `type` for a class.

    A class that was renamed keeps its released name in `json_type`.
    """
    return getattr(kind, "json_type", kind.__name__)


def _fields(name: str, found: Any, types: Mapping[str, Any]) -> dict[str, Any]:
    if not isinstance(found, dict):
        reject_value(name, found, "an object")
    if missing := [field for field in types if field not in found]:
        reject_value(name, sorted(found), f"the field {missing[0]} as well")
    if unknown := found.keys() - types.keys() - {"type"}:
        reject_value(name, sorted(unknown), f"no other fields than {', '.join(types)}")
    return {
        field: from_json(f"{name}.{field}", found[field], hint) for field, hint in types.items()
    }


def _several(name: str, found: Any, hint: Any, kind: Any, parts: tuple[Any, ...]) -> Any:
    """The value of an array."""
    if kind is Address:
        parts = (str, int)
    elif kind is Mapping:
        parts = (tuple[parts], ...)  # type: ignore[valid-type]
    elif kind is frozenset:
        parts = (*parts, ...)
    if not isinstance(found, list) or (parts[-1] is not ... and len(found) != len(parts)):
        reject_value(name, found, formatannotation(hint))
    hints = [parts[0]] * len(found) if parts[-1] is ... else parts
    values = [
        from_json(f"{name}[{i}]", each, part)
        for i, (each, part) in enumerate(zip(found, hints, strict=True))
    ]
    return (
        Address(*values)
        if kind is Address
        else {Mapping: dict, frozenset: frozenset}.get(kind, tuple)(values)
    )


def _is_plain(found: object, kind: type) -> bool:
    """Whether a JSON value is a string, a boolean, or a 64-bit integer, perhaps of an enumeration."""
    if kind in (str, bool):
        return type(found) is kind
    return type(found) is int and -(2**63) <= found < 2**63 and (kind is int or found in {*kind})  # type: ignore[misc]
