"""Sends requests to an ASGI application without a socket."""

from __future__ import annotations

import asyncio
import json
from collections.abc import MutableMapping
from typing import Any

from priomon_node.web.server import App

Answer = tuple[int, dict[str, str], Any]


def ask(app: App, path: str, method: str = "GET", content_sent: str = "", **headers: str) -> Answer:
    """Send a request, and return the status, headers and body. A JSON body is parsed."""
    sent: list[MutableMapping[str, Any]] = []

    async def receive() -> MutableMapping[str, Any]:
        return {"type": "http.request", "body": content_sent.encode("latin-1"), "more_body": False}

    async def send(message: MutableMapping[str, Any]) -> None:
        sent.append(message)

    asyncio.run(app(scope(path, method, {"host": "localhost", **headers}), receive, send))
    start, *rest = sent
    response_headers = {name.decode(): content.decode() for name, content in start["headers"]}
    body = b"".join(message["body"] for message in rest).decode()
    return (
        start["status"],
        response_headers,
        json.loads(body) if response_headers["content-type"] == "application/json" else body,
    )


def scope(path: str, method: str, headers: dict[str, str]) -> dict[str, Any]:
    raw = [(name.encode(), content.encode()) for name, content in headers.items()]
    path, _, query = path.partition("?")
    return {
        "type": "http",
        "method": method,
        "path": path,
        "query_string": query.encode(),
        "headers": raw,
    }
