"""Clients that are slow, silent or many: each gets its time, and none takes it from others.

TLS, with certificates that are replaced.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import resource
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from priomon_core.errors import PriomonError
from priomon_core.identity import Address
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.web import server as http_server
from priomon_node.web.pages import error_response
from priomon_node.web.server import App, Certificate, serve
from priomon_node.web.streams import EventSource, event_stream
from tests.support.certificates import Authority
from tests.until import PATIENCE

SLOW = 1000.0
HELLO = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
UPLOAD = (
    b"POST /echo HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"
)
LARGE = 1 << 26  # bytes; more than any socket buffers

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def application() -> App:
    events = EventSource()

    async def hello(request: Request) -> Response:
        return PlainTextResponse("hello")

    async def echo(request: Request) -> Response:
        return PlainTextResponse(await request.body())

    async def large(request: Request) -> Response:
        return PlainTextResponse(bytes(LARGE))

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
    return http_server.build_app(routes, events, Tokens(), Permission.COMMAND, error_response, {})


class Clients(asyncio.SelectorEventLoop):
    """A loop with clients of a server at `address`.

    Its time hardly passes unless it is skipped: nobody is too slow on a busy machine.
    """

    address: Address
    limit: asyncio.Timeout

    def __init__(self) -> None:
        self._skipped = 0.0
        self._writers: list[asyncio.StreamWriter] = []
        super().__init__()

    def time(self) -> float:
        return super().time() / SLOW + self._skipped

    def skip(self, seconds: float) -> None:
        self._skipped += seconds
        self.limit.reschedule((self.limit.when() or 0) + seconds)

    async def connect(self, said: bytes = b"", **options: Any) -> Streams:
        reader, writer = await asyncio.open_connection(*self.address, **options)
        self._writers.append(writer)
        writer.write(said)
        return reader, writer

    def leave(self) -> None:
        for writer in self._writers:
            writer.close()


def with_server(
    talk: Callable[[Clients], Awaitable[None]], certificate: Certificate | None = None
) -> None:
    """Serve on a free port while `talk` runs."""

    async def run() -> None:
        stop = asyncio.Event()
        place: asyncio.Future[Address] = loop.create_future()
        async with asyncio.timeout(PATIENCE / SLOW) as loop.limit:
            serving = asyncio.ensure_future(
                serve(application(), "127.0.0.1", 0, stop, place.set_result, certificate)
            )
            loop.address = await place
            await talk(loop)
            stop.set()
            await serving
            loop.leave()

    loop = Clients()
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        runner.run(run())


async def ask(client: Streams, request: bytes = HELLO) -> bytes:
    """The body of the answer to a request."""
    reader, writer = client
    writer.write(request)
    head = await reader.readuntil(b"\r\n\r\n")
    (length,) = (
        line.split()[1] for line in head.lower().splitlines() if line.startswith(b"content-length:")
    )
    return await reader.readexactly(int(length))


async def rest(client: Streams) -> bytes:
    """What still comes until the server closes the connection."""
    with suppress(ConnectionResetError):  # it did not read all that was sent
        return await client[0].read()
    return b""


@pytest.mark.parametrize("said", [b"", HELLO[:20]], ids=["nothing", "half a head"])
def test_a_client_has_five_seconds_for_a_request(said: bytes) -> None:
    async def talk(clients: Clients) -> None:
        silent, quick = await clients.connect(said), await clients.connect(said)
        clients.skip(4.9)
        # So the other, which came before it, has been accepted too.
        assert await ask(quick, HELLO[len(said) :]) == b"hello"
        quick[1].write(said)
        clients.skip(4.9)
        assert await rest(silent) == b""
        assert await ask(quick, HELLO[len(said) :]) == b"hello"
        clients.skip(5.1)
        assert await rest(quick) == b""

    with_server(talk)


def test_a_client_has_half_a_minute_for_a_body() -> None:
    async def talk(clients: Clients) -> None:
        client = await clients.connect()
        for seconds in (29, 31):
            client[1].write(UPLOAD)
            assert b"100" in await client[0].readuntil(b"\r\n\r\n")
            client[1].write(b"half")
            clients.skip(seconds)
            if seconds < 30:
                assert await ask(client, b"other") == b"halfother"
        assert await rest(client) == b""

    with_server(talk)


def test_a_client_that_does_not_read_is_closed() -> None:
    async def talk(clients: Clients) -> None:
        reader, _ = await clients.connect(
            b"GET /large HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", limit=1
        )
        assert await reader.readexactly(15) == b"HTTP/1.1 200 OK"
        clients.skip(31)
        with pytest.raises((asyncio.IncompleteReadError, ConnectionResetError)):
            await reader.readexactly(LARGE)

    with_server(talk)


def test_silent_clients_make_room_the_longest_first(monkeypatch: pytest.MonkeyPatch) -> None:
    async def talk(clients: Clients) -> None:
        stream, _ = await clients.connect(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
        await stream.readuntil(b": connected\n\n")
        neighbour = await clients.connect(local_addr=("127.0.0.2", 0))
        assert await ask(neighbour) == b"hello"
        crowd = [await clients.connect() for _ in range(60)]
        for silent in crowd[:-6]:
            assert await rest(silent) == b""
        for silent in (neighbour, *crowd[-6:]):  # of another address, and the newest
            assert await ask(silent) == b"hello"
        assert not stream.at_eof()

    monkeypatch.setattr(http_server, "MAX_CONNECTIONS", 8)
    with_server(talk)


def test_clients_leave_files_for_the_rest_of_the_process() -> None:
    usual = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        for files, most in ((50, 4), (100, 52), (min(usual[1], 5000), http_server.MAX_CONNECTIONS)):
            resource.setrlimit(resource.RLIMIT_NOFILE, (files, usual[1]))
            assert http_server.connection_limit() == most
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, usual)


def test_when_the_system_has_no_more_files_it_tries_again(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    class Scarce(socket.socket):
        tried = 0

        def accept(self) -> Any:
            self.tried += 1
            if self.tried == 1:
                raise OSError(errno.EMFILE, "Too many open files")
            return super().accept()

    def listen(host: str, port: int, wait_for_address: bool) -> socket.socket:
        with usual(host, port) as listener:
            return Scarce(fileno=listener.detach())

    async def talk(clients: Clients) -> None:
        assert await ask(await clients.connect()) == b"hello"

    usual = http_server.listen
    monkeypatch.setattr(http_server, "listen", listen)
    monkeypatch.setattr(http_server, "ACCEPT_RETRY_SECONDS", 0)
    caplog.set_level(logging.WARNING)
    with_server(talk)
    warnings = [
        record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING
    ]
    assert warnings == ["cannot accept HTTP connections: Too many open files"]


def test_a_request_without_end_does_not_hold_up_the_servers(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def talk(clients: Clients) -> None:
        client = await clients.connect()
        assert await ask(client) == b"hello"
        client[1].write(b"GET /forever HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert await ask(await clients.connect()) == b"hello"  # by now it has been heard

    monkeypatch.setattr(http_server, "SHUTDOWN_GRACE_SECONDS", 0)
    with_server(talk)
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def test_tls_with_a_certificate_that_is_renewed(authority: Authority) -> None:
    certificate = Certificate(authority.certificate, authority.key)

    async def talk(clients: Clients) -> None:
        for _ in range(2):
            assert await ask(await clients.connect(ssl=authority.trusting())) == b"hello"
            authority.renew()
            certificate.load()

    with_server(talk, certificate)


def test_clients_that_never_shake_hands_make_room_too(
    authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def talk(clients: Clients) -> None:
        silent = [await clients.connect() for _ in range(40)]
        assert await ask(await clients.connect(ssl=authority.trusting())) == b"hello"
        for client in silent[:-7]:
            assert await rest(client) == b""
        clients.skip(5.1)
        for client in silent:
            assert await rest(client) == b""

    monkeypatch.setattr(http_server, "MAX_CONNECTIONS", 8)
    with_server(talk, Certificate(authority.certificate, authority.key))


@pytest.mark.parametrize(
    ("spoil", "words"),
    [
        (lambda it: it.key.unlink(), r"cannot read .*key\.pem: No such file"),
        (
            lambda it: it.key.write_text("no key"),
            "expected a certificate and its key without a password, both in PEM",
        ),
        (
            lambda it: it.certificate.write_bytes(it.key.read_bytes()),
            "expected a certificate and its key",
        ),
    ],
)
def test_a_mistake_leaves_the_certificate_as_it_was(
    authority: Authority, spoil: Callable[[Authority], object], words: str
) -> None:
    certificate, trusting = Certificate(authority.certificate, authority.key), authority.trusting()

    async def talk(clients: Clients) -> None:
        spoil(authority)
        with pytest.raises(PriomonError, match=words):
            certificate.load()
        assert await ask(await clients.connect(ssl=trusting)) == b"hello"

    with_server(talk, certificate)
    with pytest.raises(PriomonError, match=words):
        Certificate(authority.certificate, authority.key)


def test_one_listener_speaks_ipv4_and_ipv6() -> None:
    if not socket.has_dualstack_ipv6():
        pytest.skip("no IPv6 here")
    with http_server.listen("::", 0) as listener:
        for host in ("127.0.0.1", "::1"):
            socket.create_connection((host, listener.getsockname()[1]), timeout=PATIENCE).close()
