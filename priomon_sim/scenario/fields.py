"""What all parts of a scenario share: strict models, words that stand for "no value", shorthands,
paths of other files.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import cache, partial
from hashlib import blake2b, file_digest
from inspect import cleandoc, getsource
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
    TypeAdapter,
    ValidationInfo,
)
from pydantic_core import CoreSchema, core_schema

from priomon_core.config import CLASS_PATH, PluginKind
from priomon_core.errors import SettingError
from priomon_sim.faults.targets import parse_targets
from priomon_sim.scenario.errors import describe_value
from priomon_sim.scenario.yaml_source import UntrustedText

T = TypeVar("T")


class Settings(BaseModel):
    """A mapping of the scenario: unknown keys are refused, nothing is converted in silence, nothing
    changes afterwards.

    Defaults are `yaml_default` as in a file and validated like it. The text below a field is its
    description.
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
        described = handler(schema)
        properties = handler.resolve_ref_schema(described)["properties"]
        for name, text in field_descriptions(cls).items():
            properties[cls.model_fields[name].alias or name]["description"] = text
        return described


def field_descriptions(model: type[BaseModel]) -> dict[str, str]:
    """The description of every field that has one.

    Pydantic can read them too, but does so when it makes the model, and all runs would wait for
    what few of them show.
    """
    found = {
        name: field.description for name, field in model.model_fields.items() if field.description
    }
    for kind in reversed(model.mro()):
        found |= (
            _described(kind.__module__).get(kind.__name__, {}) if issubclass(kind, Settings) else {}
        )
    return found


@cache
def _described(module: str) -> dict[str, dict[str, str]]:
    """The texts below the fields of all classes in a module."""
    classes = [
        node
        for node in ast.parse(getsource(sys.modules[module])).body
        if isinstance(node, ast.ClassDef)
    ]
    return {
        node.name: {
            field.target.id: cleandoc(below.value.value)
            for field, below in pairwise(node.body)
            if isinstance(field, ast.AnnAssign) and isinstance(field.target, ast.Name)
            if isinstance(below, ast.Expr)
            and isinstance(below.value, ast.Constant)
            and isinstance(below.value.value, str)
        }
        for node in classes
    }


def yaml_default(default: Any) -> Any:
    """A field's default as a file would give it: `written("1 s")`."""
    return Field(default=default)


def at_least(
    other: str, write: Callable[[Any], str] = "{:g}".format, above: bool = False
) -> AfterValidator:
    """Metadata of a field that must not be less than an `other` one that stands before it, or must
    be `above` it.
    """

    def check(value: Any, info: ValidationInfo) -> Any:
        limit = info.data.get(other)
        if limit is not None and (value <= limit if above else value < limit):
            wanted = "more than" if above else "at least"
            raise SettingError(
                f"found {write(value)}, expected {wanted} {other}, which is {write(limit)}"
            )
        return value

    return AfterValidator(check)


@dataclass(frozen=True)
class Keyword:
    """Metadata of an optional type: this word stands for None in files, an empty value does not.

    `others` stand for other values.
    """

    word: str
    others: tuple[tuple[str, Any], ...] = ()

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        values = {self.word: None, **dict(self.others)}
        words = {value: word for word, value in values.items()}

        def read(value: Any, inner: core_schema.ValidatorFunctionWrapHandler) -> Any:
            if value is None:
                raise SettingError(f"found nothing, expected a value or the word {self.word}")
            return (
                values[value.lower()]
                if isinstance(value, str) and value.lower() in values
                else inner(value)
            )

        def write(value: Any, inner: core_schema.SerializerFunctionWrapHandler) -> Any:
            return words[value] if isinstance(value, Hashable) and value in words else inner(value)

        schema = handler(source)
        writer = core_schema.wrap_serializer_function_ser_schema(
            write, schema=schema, when_used="json"
        )
        return core_schema.no_info_wrap_validator_function(read, schema, serialization=writer)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        optional = handler(schema)
        words = [{"const": word} for word, _ in self.others]
        return {
            "anyOf": [
                *words,
                *(
                    {"const": self.word} if choice == {"type": "null"} else choice
                    for choice in optional["anyOf"]
                ),
            ]
        }


OrNone = Annotated[T | None, Keyword("none")]
OrAuto = Annotated[T | None, Keyword("auto")]
OrPeriod = Annotated[T | None, Keyword("period")]
OrPriority = Annotated[T | None, Keyword("priority")]


@dataclass(frozen=True)
class Shorthand:
    """Metadata of a model or a union of models: a bare value of type `bare` means `{**rest, key:
    value}`.
    """

    key: str
    bare: Any
    rest: tuple[tuple[str, str], ...] = ()

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        def widen(value: Any) -> Any:
            return (
                value
                if isinstance(value, (dict, BaseModel))
                else {**dict(self.rest), self.key: value}
            )

        return core_schema.no_info_before_validator_function(widen, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        return {"anyOf": [TypeAdapter(self.bare).json_schema(), handler(schema)]}


@dataclass(frozen=True)
class ClassName:
    """Metadata of text that names a class of a `kind`.

    Visitors of the orchestrator's pages may choose one, but not say what to import.
    """

    kind: PluginKind

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        def check(name: Any) -> Any:
            if isinstance(name, UntrustedText) and ":" in name:
                raise SettingError(
                    "MODULE:CLASS can be named in the scenario file only, not in a request"
                )
            if isinstance(name, str):
                name = name.lower() if name.lower() in self.kind.built_in else name
                self.kind.resolve(name)
            return name

        return core_schema.no_info_before_validator_function(check, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        return {
            "anyOf": [
                {"enum": [*self.kind.built_in, *self.kind.installed()]},
                {"type": "string", "pattern": f"^{CLASS_PATH.pattern}$"},
            ]
        }


def _trusted(path: object) -> object:
    if isinstance(path, UntrustedText):
        raise SettingError("a file can be named in the scenario file only, not in a request")
    return path


def _existing(path: str, info: ValidationInfo) -> str:
    folder = Path((info.context or {}).get("folder", ""))
    if "\0" in path or not (folder / path).is_file():
        raise SettingError(
            f"found {describe_value(path)}, expected a file; "
            f"there is none at {str(folder / path)!r}"
        )
    return path


def _told(path: str, info: SerializationInfo) -> str:
    """The path as written, or what the context makes of it: a function from one text to another."""
    tell: Callable[[str], str] | None = info.context
    return path if tell is None else tell(path)


def hash_file(path: Path) -> str:
    """12 hexadecimal digits that name the content of a file.

    Raises `SettingError` if it cannot be read.
    """
    try:
        with path.open("rb") as file:
            return file_digest(file, partial(blake2b, digest_size=6)).hexdigest()
    except OSError as error:
        raise SettingError(
            f"{path}: cannot be read ({error.strerror}); the scenario needs this file"
        ) from error


# A path as written in the scenario, relative to the folder of the scenario file. Every setting that
# names a file has this type: it keeps visitors of the orchestrator's pages from reading files.
FilePath = Annotated[
    str, BeforeValidator(_trusted), AfterValidator(_existing), PlainSerializer(_told)
]


def _sound(nodes: Any) -> str:
    if isinstance(nodes, bool) or not isinstance(nodes, (str, int)):
        raise SettingError(f"found {nodes!r}, expected nodes such as node3, node1*, 3 or 20 %")
    parse_targets(str(nodes))
    return str(nodes)


Targets = Annotated[str | int, Field(union_mode="left_to_right"), BeforeValidator(_sound)]
"""Which nodes: a name or pattern (`node3`, `node1*`), several with commas, a number (`3`) or share
(`20 %`) of those that run, drawn by the seed; `3 of node1*`; `not node3`; `all`, `down`."""
