"""Collects what the features add to an agent's HTTP server."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute

from priomon_node.network.tokens import Tokens
from priomon_node.runtime.types import Json
from priomon_node.web.prometheus.text_format import Family
from priomon_node.web.responses import json_error


@dataclass
class Registry:
    """The parts of the server. The node and each feature append their own."""

    tokens: Tokens
    require_machine: Callable[[str], str]
    """Returns a name, or raises a 404 if no machine has it."""

    endpoints: list[object] = field(default_factory=list)
    """Objects whose methods are marked with `endpoint`."""
    routes: list[BaseRoute] = field(default_factory=list)
    """Routes that are not part of the JSON API."""
    public_middleware: list[Middleware] = field(default_factory=list)
    """Sees each request before access control does."""
    durable_paths: list[str] = field(default_factory=list)
    """The paths of the configuration. Changes are confirmed only once they are on disk."""
    error_statuses: dict[type[Exception], int] = field(default_factory=dict)
    """Exceptions whose message is meant for the client, and the HTTP status of each."""
    render_error: Callable[[Request, int, str], Response] = json_error
    status: dict[str, Callable[[Request], Json | list[Json] | None]] = field(default_factory=dict)
    """Further keys of /v1/status."""
    metrics: list[Callable[[], Iterable[Family]]] = field(default_factory=list)
    """Further series of /metrics."""
