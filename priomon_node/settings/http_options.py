"""Declares the options of a probe, for shared checks and for the metrics of a settings file."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from priomon_core.errors import FieldError, SettingError
from priomon_node.runtime.redaction import HIDDEN
from priomon_node.settings.conditions import Condition, parse_condition
from priomon_node.settings.fields import (
    FLAG,
    PATTERNS,
    TEXT,
    FieldTable,
    ValueType,
    declare,
    list_items,
    one_or_more,
)
from priomon_node.settings.headers import Headers, parse_headers
from priomon_node.settings.target import Target
from priomon_node.settings.values import RawValue, parse_text

# The options that also apply to another kind of target than a URL, and how errors name that kind.
_OTHER_USES = {"contains": {"dns": "dns:NAME"}, "verify_tls": {"tls": "tls:HOST"}}


def _parse_conditions(raw: RawValue) -> tuple[Condition, ...]:
    return tuple(parse_condition(parse_text(item)) for item in list_items(raw))


def _expand_range(match: re.Match[str]) -> str:
    return " ".join(map(str, range(int(match[1]), int(match[2]) + 1))) or match[0]


def _parse_statuses(raw: RawValue) -> tuple[int, ...]:
    """Parse HTTP status codes, or ranges of them, as a list or separated by commas."""
    text = " ".join(map(parse_text, list_items(raw)))
    codes = re.sub(r"\b(\d{3}) *(?:-|to) *(\d{3})\b", _expand_range, text).replace(",", " ").split()
    if not codes or not all(re.fullmatch(r"[2-5][0-9][0-9]", code) for code in codes):
        found = ", ".join(codes) or "none"
        raise SettingError(f"expected status codes such as 401 or [200, 401], found {found}")
    return tuple(map(int, codes))


_STATUSES = ValueType(
    _parse_statuses, list, one_or_more({"type": ["integer", "string"]}), "CODE", is_repeatable=True
)
_HEADERS = ValueType(parse_headers, dict, {"type": "object"}, "'NAME: VALUE'", is_repeatable=True)
_CONDITIONS = ValueType(
    _parse_conditions,
    lambda conditions: [each.text for each in conditions],
    PATTERNS.schema,
    "CONDITION",
    is_repeatable=True,
)


@dataclass(frozen=True, slots=True)
class HttpOptions:
    """The options of an HTTP request, and the conditions that its response must meet.

    `contains` also applies to the records of a DNS answer, and `verify_tls` to TLS targets.
    """

    status: tuple[int, ...] = declare(
        _STATUSES,
        "The HTTP statuses to accept, such as 200,401 or 200-299,401.",
        default=(),
        default_text="200 to 299",
    )
    contains: str = declare(TEXT, "Text that the page or a DNS record must have.", default="")
    follow_redirects: bool = declare(FLAG, "Whether to follow HTTP redirects.", default=True)
    verify_tls: bool = declare(FLAG, "Whether the certificate must be trusted.", default=True)
    headers: Headers = declare(
        _HEADERS,
        "Request headers, whose values are secrets.",
        default=(),
        redact=lambda headers: {name: HIDDEN for name, _ in headers},
        flags=("--header", "-H"),
        option_help="@FILE reads headers from a file, and @- from standard input.",
    )
    expect: tuple[Condition, ...] = declare(
        _CONDITIONS,
        "Conditions on the JSON response, such as 'status == ok' or 'queue.length < 100'.",
        default=(),
    )

    def accepts(self, status: int) -> bool:
        """Return whether a response with this status code counts as success."""
        return status in (self.status or range(200, 300))


HTTP_FIELDS = FieldTable.of(HttpOptions)


def reject_unused_options(target: Target, values: Mapping[str, Any]) -> None:
    """Raise `FieldError` if one of the `HTTP_FIELDS` among `values` would have no effect."""
    header_names = [name.lower() for name, _ in values.get("headers", ())]
    if "authorization" in header_names and "@" in urlsplit(target.url).netloc:
        raise FieldError("headers", "expected either Authorization or a login in the URL")
    for key in HTTP_FIELDS:
        uses = {"http": "a URL"} | _OTHER_USES.get(key, {})
        if target.kind not in uses and values.get(key, ()) != ():
            raise FieldError(key, f"can be used only with {' or '.join(uses.values())}")
