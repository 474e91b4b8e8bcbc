"""Declares the endpoints of the JSON API, and reads their requests.

Each feature has a class whose methods are marked with `endpoint`. `api.create_app` serves them.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, TypeVar

from starlette.convertors import PathConvertor, register_url_convertor
from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_node.network.tokens import Permission
from priomon_node.runtime.types import Json
from priomon_node.runtime.unicode import is_valid_unicode, repair_text
from priomon_node.web.server import read_body

MAX_BODY_BYTES = 4 << 10
MAX_PERIOD_SECONDS = 100 * 365 * 86_400.0

Handler = TypeVar("Handler", bound=Callable[..., Any])
ROUTES: list[tuple[str, str, str]] = []  # HTTP method, path, and the handler as "Class.method"


class MachineNameConvertor(PathConvertor):
    """Parses a machine's name in a URL path.

    Browsers resolve the segments "." and "..", so the page appends a slash to those names.
    """

    def convert(self, value: str) -> str:
        return value.removesuffix("/") if value in ("./", "../") else value


register_url_convertor("machine", MachineNameConvertor())


class RejectedField(HTTPException):
    """An error with any status whose cause is the key `field` of the request's body."""

    def __init__(self, status: int, field: str, reason: str) -> None:
        super().__init__(status, reason)
        self.field = field


def endpoint(route: str) -> Callable[[Handler], Handler]:
    """Register a method as the handler of a route such as "GET /v1/nodes".

    The method takes the request, may be a coroutine, and returns JSON or a `Response`.
    """
    method, path = route.split()

    def register(handler: Handler) -> Handler:
        ROUTES.append((method, path, handler.__qualname__))
        return handler

    return register


def list_endpoints(features: Iterable[object]) -> Iterator[tuple[str, str, Callable[..., Any]]]:
    """Yield the HTTP method, path and bound handler of each endpoint of these objects, in order."""
    for feature in features:
        for method, path, name in ROUTES:
            class_name, _, method_name = name.partition(".")
            if class_name == type(feature).__name__:
                yield method, path, getattr(feature, method_name)


async def read_json_body(request: Request, max_bytes: int = MAX_BODY_BYTES) -> Json:
    """Return the JSON object in a request's body, whose texts must be valid Unicode."""
    document = await read_unvalidated_json(request, max_bytes)
    for key, value in document.items():
        if not is_valid_unicode([key, value]):
            field = repair_text(key)
            problem = "expected UTF-8 text; check the encoding of your terminal or script"
            raise RejectedField(400, field, f"{field}: {problem}")
    return document


async def read_unvalidated_json(request: Request, max_bytes: int) -> Json:
    """Return the JSON object in a request's body. An empty body counts as {}."""
    try:
        document = json.loads(await read_body(request, max_bytes) or b"{}")
    except (ValueError, RecursionError):
        document = None
    if not isinstance(document, dict):
        raise HTTPException(400, "expected a JSON object")
    return document


def period_parameters(request: Request, default_seconds: float, now: float) -> tuple[float, float]:
    """Return the start and end (Unix seconds) that ?until= and ?since= or ?seconds= select."""
    until = number_parameter(request, "until", now, now)
    if "since" in request.query_params:
        return number_parameter(request, "since", until, until), until
    return until - number_parameter(request, "seconds", default_seconds, MAX_PERIOD_SECONDS), until


def number_parameter(request: Request, name: str, default: float, maximum: float) -> float:
    """Return a numeric query parameter. Raises a 400 unless it is above 0 and at most `maximum`."""
    text = request.query_params.get(name, str(default))
    with suppress(ValueError):
        if 0 < float(text) <= maximum:
            return float(text)
    expected = f"more than 0 and up to {maximum:.10g}"
    raise HTTPException(400, f"{name}: expected {expected}, found {text!r}")


def is_admin(request: Request) -> bool:
    """Return whether the caller may change things."""
    return request.auth is Permission.COMMAND


def require_saved(failure: str | None) -> None:
    """Answer with status 507 if there is a reason why a change could not be saved."""
    if failure is not None:
        problem = "the change is in effect, but this machine could not save it"
        raise HTTPException(507, f"{problem}: {failure}; check its state folder")
