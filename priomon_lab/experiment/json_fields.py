"""Converts dataclasses to and from JSON, using their type hints as the schema.

Tuples and sets become arrays, mappings become arrays of pairs, and NaN becomes null. The key
`type` holds an object's class name, so that unions can be decoded. A field with the metadata
`optional` is left out while it has its default, so that other releases can read the object.
"""

import math
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from functools import cache
from inspect import formatannotation
from reprlib import repr as shortened
from types import NoneType, UnionType
from typing import Any, Literal, NoReturn, get_args, get_origin, get_type_hints

from priomon_core.errors import SettingError
from priomon_core.state.identity import Address


@cache
def field_types(kind: type) -> dict[str, Any]:
    """Return the types of a dataclass's fields, by name."""
    hints = get_type_hints(kind)
    return {field.name: hints[field.name] for field in fields(kind) if field.init}


@cache
def _optional_fields(kind: type) -> dict[str, Any]:
    """Return the defaults of a dataclass's optional fields, by name."""
    return {field.name: field.default for field in fields(kind) if field.metadata.get("optional")}


def to_json(value: Any) -> Any:
    """Convert a value to JSON types."""
    if isinstance(value, float):
        return None if math.isnan(value) else value
    if isinstance(value, tuple | frozenset):
        return [to_json(item) for item in value]
    if is_dataclass(value):
        kind: Any = type(value)
        return {"type": _type_name(kind)} | {
            name: to_json(getattr(value, name))
            for name in field_types(kind)
            if (name, getattr(value, name)) not in _optional_fields(kind).items()
        }
    if isinstance(value, Mapping):
        return [[to_json(key), to_json(item)] for key, item in value.items()]
    return value


def from_json(name: str, value: Any, hint: Any) -> Any:
    """Convert a JSON value back to the type `hint`.

    Raises `SettingError` with `name` in its message if the value does not match.
    """
    if type(value) is hint and hint in (int, str) and _is_valid_scalar(value, hint):
        return value  # the most common case, which needs no look at the type's arguments
    kind, type_args = get_origin(hint) or hint, get_args(hint)
    if kind is UnionType:
        if NoneType in type_args:
            return None if value is None else from_json(name, value, type_args[0])
        kinds = {_type_name(part): part for part in type_args}
        if not isinstance(value, dict) or str(value.get("type")) not in kinds:
            reject_value(name, value, f"an object whose type is one of {', '.join(kinds)}")
        return from_json(name, value, kinds[value["type"]])
    if is_dataclass(kind):
        return kind(**_parse_fields(name, value, hint))  # type: ignore[operator]
    if kind in (tuple, frozenset, Mapping, Address):
        return _parse_array(name, value, hint, kind, type_args)
    if kind is float and (value is None or type(value) is float):
        return math.nan if value is None else value
    if not (
        value in type_args
        if kind is Literal
        else _is_valid_scalar(value, int if kind is float else kind)
    ):
        reject_value(name, value, formatannotation(hint))
    return value if kind is Literal else kind(value)


def reject_value(name: str, value: object, expected: str) -> NoReturn:
    """Raise a `SettingError` for an invalid value."""
    raise SettingError(
        f"{name}: found {shortened(value)}, expected {expected}; "
        "is it from another version of PrioMon?"
    )


def _type_name(kind: type) -> str:
    """Return the name that identifies a class in the JSON key `type`.

    The attribute `json_type` takes precedence, so that a class can be renamed.
    """
    return getattr(kind, "json_type", kind.__name__)


def _parse_fields(name: str, value: Any, kind: type) -> dict[str, Any]:
    types, optional = field_types(kind), _optional_fields(kind)
    if not isinstance(value, dict):
        reject_value(name, value, "an object")
    if missing := [field for field in types if field not in value and field not in optional]:
        reject_value(name, sorted(value), f"the field {missing[0]}")
    if unknown := value.keys() - types.keys() - {"type"}:
        reject_value(name, sorted(unknown), f"only the fields {', '.join(types)}")
    return {
        field: from_json(f"{name}.{field}", value[field], hint)
        for field, hint in types.items()
        if field in value
    }


def _parse_array(name: str, value: Any, hint: Any, kind: Any, type_args: tuple[Any, ...]) -> Any:
    """Convert a JSON array to a tuple, frozenset, mapping or address."""
    if kind is Address:
        type_args = (str, int)
    elif kind is Mapping:
        type_args = (tuple[type_args], ...)  # type: ignore[valid-type]
    elif kind is frozenset:
        type_args = (*type_args, ...)
    if not isinstance(value, list) or (type_args[-1] is not ... and len(value) != len(type_args)):
        reject_value(name, value, formatannotation(hint))
    hints = [type_args[0]] * len(value) if type_args[-1] is ... else type_args
    values = [
        from_json(f"{name}[{i}]", item, part)
        for i, (item, part) in enumerate(zip(value, hints, strict=True))
    ]
    return (
        Address(*values)
        if kind is Address
        else {Mapping: dict, frozenset: frozenset}.get(kind, tuple)(values)
    )


def _is_valid_scalar(value: object, kind: type) -> bool:
    """Return whether a value is a valid string, boolean, 64-bit integer or enum member."""
    if kind in (str, bool):
        return type(value) is kind
    if type(value) is not int or not -(2**63) <= value < 2**63:
        return False
    return kind is int or value in {*kind}  # type: ignore[misc]
