"""Sends requests through an `AccessMiddleware` without a server."""

from __future__ import annotations

import asyncio
import json
from collections.abc import MutableMapping
from typing import Any

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web.access import (
    AccessMiddleware,
)

LOCAL = "127.0.0.1:7947"
READER, ADMIN = {"authorization": "Bearer reader"}, {"authorization": "Bearer commander"}


async def ok_app(scope: Scope, receive: Receive, send: Send) -> None:
    await JSONResponse({"error": None})(scope, receive, send)


def render_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    return JSONResponse({"error": error.detail}, error.status_code)


def middleware(
    app: ASGIApp = ok_app, local: Permission = Permission.READ, **rights: Permission
) -> AccessMiddleware:
    """Return a middleware that accepts the tokens named by the keyword arguments."""
    tokens = Tokens()
    tokens.permissions, tokens.are_derived = rights, not rights
    return AccessMiddleware(app, tokens, local, render_error)


def with_token_files(app: ASGIApp = ok_app) -> AccessMiddleware:
    return middleware(app, reader=Permission.READ, commander=Permission.COMMAND)


async def pass_through(
    middleware: AccessMiddleware,
    method: str = "GET",
    path: str = "/v1/nodes",
    client: str = "127.0.0.1",
    **headers: str,
) -> tuple[int, str | None]:
    """Send a request, and return the status and the error message, if any."""
    sent: list[MutableMapping[str, Any]] = []

    async def receive() -> MutableMapping[str, Any]:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    raw = [
        (name.replace("_", "-").encode(), content.encode("latin-1"))
        for name, content in {"host": LOCAL, **headers}.items()
    ]
    scope = {
        "type": "http",
        "method": method,
        "path": path,
        "query_string": b"",
        "headers": raw,
        "client": (client, 5),
    }
    await middleware(scope, receive, send)
    return sent[0]["status"], json.loads(sent[1]["body"])["error"]


def ask(
    middleware: AccessMiddleware, method: str = "GET", path: str = "/v1/nodes", **headers: str
) -> tuple[int, str | None]:
    return asyncio.run(pass_through(middleware, method, path, **headers))
