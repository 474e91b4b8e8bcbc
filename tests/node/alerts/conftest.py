"""A web server that notes what it is told."""

from __future__ import annotations

import json
import socketserver
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

import pytest


class Hook(BaseHTTPRequestHandler):
    """Notes what it is sent, and answers with the status in the path, such as /404."""

    heard: list[tuple[str, dict[str, str], Any]]
    retry_after: list[str]

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.heard.append((self.path, dict(self.headers), json.loads(body)))
        status = int(self.path[1:]) if self.path[1:].isdecimal() else 200
        self.send_response(status)
        if status == 301:
            self.send_header("Location", "https://example.org/new")
        for after in self.retry_after:
            self.send_header("Retry-After", after)
        self.end_headers()
        self.wfile.write(b"I see")

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def serving(server: socketserver.BaseServer) -> Iterator[int]:
    Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        server.server_close()


@pytest.fixture
def heard() -> list[Any]:
    return []


@pytest.fixture
def retry_after() -> list[str]:
    return []


@pytest.fixture
def hook(heard: list[Any], retry_after: list[str]) -> Iterator[str]:
    """Where a web server listens that notes what it `heard`."""
    with serving(
        ThreadingHTTPServer(
            ("127.0.0.1", 0), type("Noting", (Hook,), {"heard": heard, "retry_after": retry_after})
        )
    ) as port:
        yield f"127.0.0.1:{port}"
