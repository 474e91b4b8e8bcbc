"""The strict base class and the custom field types of the scenario's pydantic models."""

import ast
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from inspect import getsource
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any, TypeVar

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    PlainSerializer,
    SerializationInfo,
    SerializerFunctionWrapHandler,
    TypeAdapter,
    ValidationInfo,
    model_serializer,
)
from pydantic_core import CoreSchema, core_schema

from priomon_core.config import CLASS_PATH, PluginKind
from priomon_core.errors import SettingError
from priomon_results.stored_settings import UNPRINTABLE
from priomon_sim.faults.targets import parse_targets
from priomon_sim.scenario.errors import describe_value
from priomon_sim.scenario.yaml_source import UntrustedText

T = TypeVar("T")


def check_printable(text: str) -> str:
    """Return a text for tables and plots. Raises `SettingError` if it has a control character."""
    if found := UNPRINTABLE.search(text):
        raise SettingError(f"found the unprintable character {found[0]!a}, expected plain text")
    return text


Label = Annotated[str, AfterValidator(check_printable)]
MetricValue = Annotated[float, Field(ge=-1e100, le=1e100)]  # the squares of errors must be finite


class Settings(BaseModel):
    """The base class of scenario sections. They are immutable and strict, and reject unknown keys.

    Defaults are validated like values from a file; see `yaml_default`. The string below a field is
    its description in the JSON Schema and in the reference.
    """

    model_config = ConfigDict(
        frozen=True,
        extra="forbid",
        strict=True,
        allow_inf_nan=False,
        validate_default=True,
        defer_build=True,
    )

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        json_schema = handler(schema)
        properties = handler.resolve_ref_schema(json_schema)["properties"]
        for name, text in field_descriptions(cls).items():
            properties[cls.model_fields[name].alias or name]["description"] = text
        return json_schema


def field_descriptions(model: type[BaseModel]) -> dict[str, str]:
    """Return the description of each field that has one.

    pydantic can read attribute docstrings too, but only when it creates the model. That would slow
    down the start of every run, and few runs need them.
    """
    descriptions = {
        name: field.description for name, field in model.model_fields.items() if field.description
    }
    for base in reversed(model.mro()):
        if issubclass(base, Settings):
            descriptions |= _attribute_docstrings(base.__module__).get(base.__name__, {})
    return descriptions


@cache
def _attribute_docstrings(module: str) -> dict[str, dict[str, str]]:
    """Return the string below each field in a module, as one line, by class name and field name."""
    docstrings: dict[str, dict[str, str]] = {}
    for node in ast.parse(getsource(sys.modules[module])).body:
        if not isinstance(node, ast.ClassDef):
            continue
        docstrings[node.name] = {}
        for pair in pairwise(node.body):
            match pair:
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(ast.Constant(str(text))):
                    docstrings[node.name][name] = " ".join(text.split())
    return docstrings


def yaml_default(default: Any) -> Any:
    """Declare a field's default in YAML notation, such as `yaml_default("1 s")`."""
    return Field(default=default)


def agent_default(default: Any, bare: Any) -> Any:
    """Declare a field that agent_defaults.py fills in, and its value for the bare protocol."""
    return Field(default=bare, json_schema_extra={"default": default})


def omit_if_empty(*keys: str) -> Any:
    """Return a serializer that leaves optional sections out of dumps and hashes while empty."""

    def serialize(self: Settings, handler: SerializerFunctionWrapHandler) -> dict[str, Any]:
        empty = {key for key in keys if not getattr(self, key, None)}
        return {key: value for key, value in handler(self).items() if key not in empty}

    return model_serializer(mode="wrap")(serialize)


def at_least(
    other: str, format_value: Callable[[Any], str] = "{:g}".format, above: bool = False
) -> AfterValidator:
    """Return a pydantic validator that rejects a value below that of the field named `other`.

    That field must be declared earlier in the model. With `above`, equal values are rejected too.
    """

    def check(value: Any, info: ValidationInfo) -> Any:
        limit = info.data.get(other)
        if limit is not None and (value < limit or (above and value == limit)):
            relation = "more than" if above else "at least"
            raise SettingError(
                f"found {format_value(value)}, expected {relation} {format_value(limit)} ({other})"
            )
        return value

    return AfterValidator(check)


@dataclass(frozen=True)
class Keyword:
    """A pydantic annotation that makes scenario files write None as a keyword, such as "auto".

    The attribute `word` is that keyword. The attribute `others` lists further (keyword, value)
    pairs.
    """

    word: str
    others: tuple[tuple[str, Any], ...] = ()

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        values = {self.word: None, **dict(self.others)}
        words = {value: word for word, value in values.items()}

        def validate(value: Any, inner: core_schema.ValidatorFunctionWrapHandler) -> Any:
            if value is None:
                raise SettingError(f"found nothing, expected a value or the word {self.word}")
            if isinstance(value, str) and value.lower() in values:
                return values[value.lower()]
            return inner(value)

        def serialize(value: Any, inner: core_schema.SerializerFunctionWrapHandler) -> Any:
            if value in values.values():
                return words[value]
            return inner(value)

        schema = handler(source)
        serializer = core_schema.wrap_serializer_function_ser_schema(
            serialize, schema=schema, when_used="json"
        )
        return core_schema.no_info_wrap_validator_function(
            validate, schema, serialization=serializer
        )

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        options = [{"const": word} for word, _ in self.others]
        for option in handler(schema)["anyOf"]:
            options.append({"const": self.word} if option == {"type": "null"} else option)
        return {"anyOf": options}


OrNone = Annotated[T | None, Keyword("none")]
OrAuto = Annotated[T | None, Keyword("auto")]
OrPeriod = Annotated[T | None, Keyword("period")]
OrPriority = Annotated[T | None, Keyword("priority")]


@dataclass(frozen=True)
class Shorthand:
    """A pydantic annotation that lets a scenario file abbreviate a mapping to a single value.

    For example, `loss: 20%` stands for a whole loss model. The attribute `key` is the key under
    which the value is stored, `rest` has the mapping's other (key, value) pairs, and `bare` is the
    value's type for the JSON Schema.
    """

    key: str
    bare: Any
    rest: tuple[tuple[str, str], ...] = ()

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        def expand(value: Any) -> Any:
            if isinstance(value, (dict, BaseModel)):
                return value
            return {**dict(self.rest), self.key: value}

        return core_schema.no_info_before_validator_function(expand, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        return {"anyOf": [TypeAdapter(self.bare).json_schema(), handler(schema)]}


@dataclass(frozen=True)
class ClassName:
    """A pydantic annotation for a string that names a strategy, a detector or a filter.

    Untrusted input, such as a request to the orchestrator, can choose a known name but cannot
    import a module with MODULE:CLASS.
    """

    kind: PluginKind

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        def check(name: Any) -> Any:
            if isinstance(name, UntrustedText) and ":" in name:
                raise SettingError(
                    "a class (MODULE:CLASS) can be named in the scenario file only, "
                    "not in an HTTP request"
                )
            if isinstance(name, str) and name.lower() in self.kind.built_in:
                name = name.lower()
            self.kind.resolve(str(name))  # raises SettingError, with the choices
            return name

        return core_schema.no_info_before_validator_function(check, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        known_name = {"enum": [*self.kind.built_in, *self.kind.installed()]}
        class_path = {"type": "string", "pattern": f"^{CLASS_PATH.pattern}$"}
        return {"anyOf": [known_name, class_path]}


def _reject_untrusted_path(path: object) -> object:
    if isinstance(path, UntrustedText):
        raise SettingError("a file can be named in the scenario file only, not in an HTTP request")
    return path


def _require_file(path: str, info: ValidationInfo) -> str:
    folder = (info.context or {}).get("folder", "")
    if folder is None:  # the scenario will not be run
        return path
    full_path = Path(folder) / path
    if "\0" in path or not full_path.is_file():
        raise SettingError(
            f"found {describe_value(path)}, expected a file; there is none at {str(full_path)!r}"
        )
    return path


def _require_file_or_folder(path: str, info: ValidationInfo) -> str:
    folder = (info.context or {}).get("folder") or ""
    is_folder = path and os.path.isdir(Path(folder) / path)  # noqa: PTH112 (it never raises)
    return path if is_folder else _require_file(path, info)


def _serialize_path(path: str, info: SerializationInfo) -> str:
    """Return the path unchanged, or converted by the function in the serialization context."""
    convert: Callable[[str], str] | None = info.context
    return path if convert is None else convert(path)


# Paths relative to the scenario file. Every setting that names a file must have one of these types,
# because they stop requests to the orchestrator from reading arbitrary files.
_Path = Annotated[str, BeforeValidator(_reject_untrusted_path)]
FilePath = Annotated[_Path, AfterValidator(_require_file), PlainSerializer(_serialize_path)]
FileOrFolderPath = Annotated[
    _Path, AfterValidator(_require_file_or_folder), PlainSerializer(_serialize_path)
]


def _check_targets(nodes: Any) -> str:
    if isinstance(nodes, list) and nodes and all(isinstance(name, str) for name in nodes):
        nodes = ", ".join(nodes)
    if isinstance(nodes, bool) or not isinstance(nodes, (str, int)):
        raise SettingError(f"found {nodes!r}, expected nodes such as node3, node1*, 3 or 20%")
    parse_targets(str(nodes))
    return str(nodes)


Targets = Annotated[str | int, Field(union_mode="left_to_right"), BeforeValidator(_check_targets)]
"""A selection of nodes, such as `node3`, `node1*` or `20%`.

See faults/targets.py for the syntax.
"""
