"""Calls an agent's HTTP API without a socket."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from priomon_node.client.http_client import ClientError
from priomon_node.web.server import App
from tests.support.fake_agent import fake_app


async def call_app(
    app: App, method: str, path: str, body=None, token=None, headers=None, parse=json.loads
) -> tuple[int, Any]:
    """Send one request to an ASGI app. Return the status and the parsed body."""
    path, _, query = path.partition("?")
    headers = {"host": "localhost"} | (headers or {})
    if token is not None:
        headers["authorization"] = f"Bearer {token}"
    if body is not None:
        headers["content-type"] = "application/json"
    scope = {
        "type": "http",
        "method": method,
        "path": path,
        "query_string": query.encode(),
        "headers": [(name.encode(), value.encode()) for name, value in headers.items()],
    }
    sent = []

    async def receive():
        content = json.dumps(body).encode() if isinstance(body, dict | list) else body or b""
        return {"type": "http.request", "body": content, "more_body": False}

    async def send(message):
        sent.append(message)

    await app(scope, receive, send)
    return sent[0]["status"], parse(sent[1]["body"])


def get(app: App, path: str, query: str) -> tuple[int, Any]:
    """Send a GET request from synchronous code. Return the status and the parsed JSON body."""
    return asyncio.run(call_app(app, "GET", f"{path}?{query}"))


class AppClient:
    """A stand-in for `Client` that calls the API of `program` directly."""

    def __init__(self, program: Any, url: str) -> None:
        self.url = url
        self._app = fake_app(program)

    def request(self, method: str, path: str, *_: Any, **__: Any) -> Any:
        status, response = asyncio.run(call_app(self._app, method, path))
        if status != 200:
            raise ClientError(response["error"])
        return response

    def close(self) -> None:
        pass
