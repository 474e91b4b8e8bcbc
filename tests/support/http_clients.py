"""Runs the HTTP server with raw socket clients, on an event loop whose clock tests advance."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from priomon_core.state.identity import Address
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web import server as http_server
from priomon_node.web.event_source import EventSource
from priomon_node.web.responses import json_error
from priomon_node.web.server import App, serve
from priomon_node.web.streams import event_stream
from priomon_node.web.tls import Certificate
from tests.support.waiting import WAIT_SECONDS

CLOCK_SLOWDOWN = 1000.0
HELLO = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
UPLOAD = (
    b"POST /echo HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"
)
LARGE_BYTES = 1 << 26  # bytes; more than any socket buffers
Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def application() -> App:
    events = EventSource()

    async def hello(request: Request) -> Response:
        return PlainTextResponse("hello")

    async def echo(request: Request) -> Response:
        return PlainTextResponse(await request.body())

    async def large(request: Request) -> Response:
        return PlainTextResponse(bytes(LARGE_BYTES))

    async def stream(request: Request) -> Response:
        return event_stream(events)

    async def forever(request: Request) -> Response:
        never: asyncio.Future[Response] = asyncio.get_running_loop().create_future()
        return await never

    async def mistake(request: Request) -> Response:
        raise ValueError("a mistake")

    routes = [
        Route("/", hello),
        Route("/echo", echo, methods=["POST"]),
        Route("/large", large),
        Route("/events", stream),
    ]
    routes += [Route("/forever", forever), Route("/mistake", mistake)]
    return http_server.build_app(routes, events, Tokens(), Permission.COMMAND, json_error, {})


class Clients(asyncio.SelectorEventLoop):
    """An event loop with clients of the server at `address`.

    Its clock almost stands still unless a test skips ahead, so a busy machine causes no timeouts.
    """

    address: Address
    limit: asyncio.Timeout

    def __init__(self) -> None:
        self._skipped = 0.0
        self._writers: list[asyncio.StreamWriter] = []
        super().__init__()

    def time(self) -> float:
        return super().time() / CLOCK_SLOWDOWN + self._skipped

    def skip(self, seconds: float) -> None:
        self._skipped += seconds
        self.limit.reschedule((self.limit.when() or 0) + seconds)

    async def connect(self, data: bytes = b"", **options: Any) -> Streams:
        reader, writer = await asyncio.open_connection(*self.address, **options)
        self._writers.append(writer)
        writer.write(data)
        return reader, writer

    def leave(self) -> None:
        for writer in self._writers:
            writer.close()


def with_server(
    scenario: Callable[[Clients], Awaitable[None]], certificate: Certificate | None = None
) -> None:
    """Serve on a free port while `scenario` runs."""

    async def run() -> None:
        stop = asyncio.Event()
        place: asyncio.Future[Address] = loop.create_future()
        async with asyncio.timeout(WAIT_SECONDS / CLOCK_SLOWDOWN) as loop.limit:
            serving = asyncio.ensure_future(
                serve(application(), "127.0.0.1", 0, stop, place.set_result, certificate)
            )
            loop.address = await place
            await scenario(loop)
            stop.set()
            await serving
            loop.leave()

    loop = Clients()
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        runner.run(run())


async def ask(client: Streams, request: bytes = HELLO) -> bytes:
    """Send a request, and return the body of the response."""
    reader, writer = client
    writer.write(request)
    head = await reader.readuntil(b"\r\n\r\n")
    (length,) = (
        line.split()[1] for line in head.lower().splitlines() if line.startswith(b"content-length:")
    )
    return await reader.readexactly(int(length))


async def read_until_closed(client: Streams) -> bytes:
    """Return everything that arrives until the server closes the connection."""
    with suppress(ConnectionResetError):  # it did not read all that was sent
        return await client[0].read()
    return b""
