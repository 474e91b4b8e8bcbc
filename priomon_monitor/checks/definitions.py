"""The definition of a shared check, and its conversion from and to plain fields.

The same fields are used in the HTTP API, in the configuration store and in exported files:

    checks:
      shop:
        target: https://shop.example/
        every: 30s
        contains: Basket
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from priomon_core.errors import FieldError, SettingError
from priomon_monitor.configuration.names import (
    MAX_NAME_BYTES,
    NAME_PATTERN,
    declare_dependencies,
    validate_name,
)
from priomon_node.settings.durations import write_duration
from priomon_node.settings.fields import (
    DURATION,
    FLAG,
    PATTERNS,
    TEXT,
    DefinitionError,
    FieldTable,
    ValueType,
    declare,
    include,
    list_items,
    to_raw_value,
)
from priomon_node.settings.http_options import HTTP_FIELDS, HttpOptions, reject_unused_options
from priomon_node.settings.target import Target, complete_url, parse_target, quote_target
from priomon_node.settings.values import (
    RawValue,
    parse_duration,
    parse_text,
)

MAX_CHECKS = 100
MIN_INTERVAL_SECONDS = 10
MAX_INTERVAL_SECONDS = 24 * 3600
MAX_TIMEOUT_SECONDS = 60
MAX_PROBES = 5
MAX_LABEL_CHARACTERS = 60


def _parse_shared_target(raw: RawValue) -> Target:
    text = complete_url(parse_text(raw))
    if (target := parse_target(text)) is not None:
        if target.has_split_login:  # the password would be shown as the path
            raise SettingError(
                "write /, ? and # in a password as %2F, %3F and %23, "
                "or, if the URL has no password, write @ as %40"
            )
        return target
    if NAME_PATTERN.fullmatch(text):
        raise SettingError(
            f"say how to check {text}: https://{text}, {text}:PORT, ping:{text}, dns:{text} "
            f"or tls:{text}"
        )
    raise SettingError(
        "expected a URL that starts with https:// or http://, HOST:PORT, ping:HOST, dns:NAME or "
        f"tls:HOST, found {quote_target(text)}; shared checks never run commands"
    )


def _time_between(lowest: float, highest: float) -> Callable[[RawValue], float]:
    """Return a parser for a time such as 500ms, 30s or 5m in an inclusive range of seconds."""

    def parse(raw: RawValue) -> float:
        text = parse_text(raw)
        seconds = round(parse_duration(raw), 3)
        if not lowest <= seconds <= highest:
            limits = f"{write_duration(lowest)} to {write_duration(highest)}"
            raise SettingError(f"expected {limits}, found {text}")
        return seconds

    return parse


def _parse_probes(raw: RawValue) -> int:
    text = parse_text(raw)
    if text not in map(str, range(1, MAX_PROBES + 1)):
        raise SettingError(f"expected 1 to {MAX_PROBES} machines, found {text!r}")
    return int(text)


def _parse_label(raw: RawValue) -> str:
    text = parse_text(raw)
    if len(text) > MAX_LABEL_CHARACTERS:
        raise SettingError(f"expected at most {MAX_LABEL_CHARACTERS} characters, found {len(text)}")
    return text


def _parse_public_name(raw: RawValue) -> str:
    text = _parse_label(raw)
    if text.lower() in ("true", "false", "yes", "no"):  # `public: false` must not publish a check
        raise SettingError(
            f"expected the name to show on the status page, such as 'Web shop', found {text!r}; "
            "leave it out to keep the check private"
        )
    return text


_TARGET = ValueType(_parse_shared_target, lambda target: target.text, TEXT.schema, "TARGET")
_LABEL = ValueType(_parse_label, str, TEXT.schema, "NAME")


@dataclass(frozen=True, slots=True)
class CheckDefinition:
    """A shared check, as an admin defined it."""

    name: str
    target: Target = declare(
        _TARGET,
        "A URL, HOST:PORT, ping:HOST, tls:HOST or dns:NAME.",
        redact=lambda target: target.without_secrets,
        flags=(),
    )
    every_seconds: float = declare(
        DURATION,
        f"The interval, from {MIN_INTERVAL_SECONDS}s to {write_duration(MAX_INTERVAL_SECONDS)}.",
        key="every",
        parser=_time_between(MIN_INTERVAL_SECONDS, MAX_INTERVAL_SECONDS),
        default=60.0,
    )
    timeout_seconds: float = declare(
        DURATION,
        f"The time limit, up to {MAX_TIMEOUT_SECONDS}s.",
        key="timeout",
        parser=_time_between(0.1, MAX_TIMEOUT_SECONDS),
        default=10.0,
    )
    slow_seconds: float | None = declare(
        DURATION,
        "Warn if a response takes longer, such as 500ms.",
        key="slow",
        parser=_time_between(0.001, MAX_TIMEOUT_SECONDS),
        default=None,
    )
    options: HttpOptions = include(HTTP_FIELDS, default=HttpOptions())
    nodes: tuple[str, ...] = declare(
        PATTERNS,
        "Probe only from machines such as 'web-*', or with a tag such as location=office.",
        default=(),
    )
    probes: int = declare(
        ValueType(_parse_probes, int, {"type": "integer"}, "COUNT"),
        f"How many machines probe, up to {MAX_PROBES}.",
        default=3,
    )
    paused: bool = declare(FLAG, "Do not run the check.", default=False, flags=())
    depends: tuple[str, ...] = declare_dependencies("target")
    public: str = declare(
        _LABEL,
        "Show the check on the public status page under this name.",
        parser=_parse_public_name,
        default="",
    )
    group: str = declare(_LABEL, "The heading under which the check is listed.", default="")
    revision: str = field(default="", compare=False)
    """Changes whenever earlier votes become invalid, and is the same on all machines."""

    @property
    def kind(self) -> str:
        """One of http, tcp, ping, dns and tls."""
        return self.target.kind

    def to_fields(self) -> dict[str, Any]:
        """Return the fields that differ from their defaults. They include its secrets."""
        return CHECK_FIELDS.dump(self)

    def to_redacted_fields(self) -> dict[str, Any]:
        """Return the same as `to_fields`, with *** in place of each secret."""
        return CHECK_FIELDS.redact(self, self.to_fields())

    def probes_like(self, other: CheckDefinition) -> bool:
        """Return whether two definitions differ only in fields that have no effect on probes."""
        return replace(self, depends=other.depends, public=other.public, group=other.group) == other


CHECK_FIELDS = FieldTable.of(CheckDefinition)


def parse_definition(fields: Mapping[str, Any], name: str | None = None) -> CheckDefinition:
    """Return the definition that JSON fields describe. Raises `DefinitionError`.

    Without a `name`, the check is named after its target. A field that is None is left out.
    """
    keys = {key: to_raw_value(value) for key, value in fields.items() if value is not None}
    values = CHECK_FIELDS.read(keys, name, _require_printable)
    try:
        return _build_definition(name, values)
    except FieldError as error:
        raise DefinitionError([str(error)], error.field) from None


def _build_definition(name: str | None, values: Mapping[str, Any]) -> CheckDefinition:
    if "target" not in values:
        raise FieldError("target", "expected a target, such as https://example.org/")
    target: Target = values["target"]
    reject_unused_options(target, values)
    definition = CheckDefinition(
        validate_name(_default_name(target) if name is None else name),
        options=HttpOptions(**HTTP_FIELDS.to_arguments(values)),
        **CHECK_FIELDS.to_arguments(values),
    )
    timeout = write_duration(definition.timeout_seconds)
    if definition.timeout_seconds > definition.every_seconds:
        interval = write_duration(definition.every_seconds)
        raise FieldError("timeout", f"expected at most the interval of {interval}, found {timeout}")
    if (definition.slow_seconds or 0) >= definition.timeout_seconds:
        raise FieldError("slow", f"expected less than the timeout of {timeout}")
    return definition


def _default_name(target: Target) -> str:
    """Return a name such as shop.example, db-5432 or dns-shop.example."""
    name = target.host
    if name.startswith("::"):
        name = f"ipv6{name}"
    if target.kind in ("dns", "tls"):
        name = f"{target.kind}-{name}"
    if target.record_type not in ("", "A"):
        name += f"-{target.record_type.lower()}"
    if target.kind == "tcp" or target.port not in (0, 53, 80, 443):
        name += f"-{target.port}"
    name = re.sub(r"[^\w.-]+", "-", name).strip(".-") or target.kind
    return name.encode()[:MAX_NAME_BYTES].decode(errors="ignore")


def _require_printable(raw: RawValue) -> None:
    for item in list_items(raw):
        for character in item.value.strip() if isinstance(item.value, str) else "":
            if not character.isprintable():
                found = f"U+{ord(character):04X} {unicodedata.name(character, '')}".rstrip()
                raise SettingError(f"expected one line of visible text, found {found}")
