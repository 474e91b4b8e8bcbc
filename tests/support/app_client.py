"""Calls an agent's HTTP API without a socket."""

from __future__ import annotations

import asyncio
import json
from typing import Any
from urllib.parse import unquote

from priomon_node.client.http_client import ClientError
from priomon_node.web.server import App
from tests.support.fake_agent import fake_app


async def call_app(
    app: App, method: str, path: str, body=None, token=None, headers=None, parse=json.loads
) -> tuple[int, Any]:
    """Send one request to an ASGI app. Return the status and the parsed body."""
    status, _, content = await send_request(app, method, path, body, token, headers)
    return status, parse(content)


async def send_request(
    app: App, method: str, path: str, body=None, token=None, headers=None
) -> tuple[int, dict[str, str], bytes]:
    """Send one request to an ASGI app. Return the status, the headers and the body."""
    path, _, query = path.partition("?")
    headers = {"host": "localhost"} | (headers or {})
    if token is not None:
        headers["authorization"] = f"Bearer {token}"
    if body is not None:
        headers["content-type"] = "application/json"
    scope = {
        "type": "http",
        "method": method,
        "path": unquote(path),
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
    start, *chunks = sent
    response_headers = {name.decode(): value.decode() for name, value in start["headers"]}
    return start["status"], response_headers, b"".join(chunk["body"] for chunk in chunks)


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
