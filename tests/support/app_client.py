"""Asks an agent's HTTP interface without a socket."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from priomon_node.client import ClientError
from priomon_node.network.tokens import Tokens
from priomon_node.web.api import create_app
from priomon_node.web.server import App
from priomon_node.web.streams import EventSource


def get(app: App, path: str, query: str) -> tuple[int, Any]:
    """Status and answer of a GET, without a socket."""
    sent: list[Any] = []

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: Any) -> None:
        sent.append(message)

    headers = [(b"host", b"localhost")]
    asyncio.run(
        app(
            {
                "type": "http",
                "method": "GET",
                "path": path,
                "query_string": query.encode(),
                "headers": headers,
            },
            receive,
            send,
        )
    )
    return sent[0]["status"], json.loads(sent[1]["body"])


class AppClient:
    """The `Client` of an agent's program; `url` is where it was asked."""

    def __init__(self, program: Any, url: str) -> None:
        self.url = url
        self._app = create_app(program, Tokens(), EventSource(), lambda: None)

    def ask(self, method: str, path: str, field: str, **limits: Any) -> Any:
        """See `Client.request`."""
        place, _, query = path.partition("?")
        status, answer = get(self._app, place, query)
        if status != 200:
            raise ClientError(answer["error"])
        return answer

    def close(self) -> None:
        """See `Client.close`."""
