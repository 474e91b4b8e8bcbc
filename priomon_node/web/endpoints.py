"""Declares the endpoints of the JSON API, and reads their requests.

Each feature has a class whose methods are marked with `endpoint`. `api.create_app` serves them.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any, TypeVar

from starlette.exceptions import HTTPException
from starlette.requests import Request

from priomon_node.machines import Json
from priomon_node.web.server import read_body

MAX_BODY_BYTES = 4 << 10

Handler = TypeVar("Handler", bound=Callable[..., Any])
ROUTES: list[tuple[str, str, str]] = []  # HTTP method, path, and the handler as "Class.method"


def endpoint(route: str) -> Callable[[Handler], Handler]:
    """Register a method as the handler of a route such as "GET /v1/nodes".

    The method takes the request, may be a coroutine, and returns JSON or a `Response`.
    """
    method, path = route.split()

    def register(handler: Handler) -> Handler:
        ROUTES.append((method, path, handler.__qualname__))
        return handler

    return register


async def read_json_body(request: Request, max_bytes: int = MAX_BODY_BYTES) -> Json:
    """Return the JSON object in a request's body. An empty body counts as {}."""
    try:
        document = json.loads(await read_body(request, max_bytes) or b"{}")
    except (ValueError, RecursionError):
        document = None
    if not isinstance(document, dict):
        raise HTTPException(400, "expected a JSON object")
    return document
