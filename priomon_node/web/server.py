"""Serves an ASGI application to clients that may be slow, silent, or a thousand at once.

h11 reads the requests, and the application answers those of a client one after the other. Every
step that the client has to take has a time limit, so one that is slow, silent or gone takes no more
than its connection, and that not for long.

When all connections are taken, a new one replaces the connection that has kept the server waiting
longest, of the address that has most of them. So idle connections keep nobody else out and never
use up the files that the process may open.

The event loop also answers the probes of other agents, so no client may hold it. A request's
headers are limited in size, the server yields after every piece of a request, and only one request
starts per iteration of the loop.

uvicorn would take 3 MB more in every agent. It never closes silent connections, and beyond its
limit it refuses everybody, health checks included.
"""

from __future__ import annotations

import asyncio
import logging
import re
import resource
import socket
import ssl
import sys
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from email.utils import formatdate
from errno import EADDRNOTAVAIL
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal
from urllib.parse import unquote
from weakref import WeakKeyDictionary

import h11
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route, Router
from starlette.types import ASGIApp, Message, Scope

from priomon_core.errors import PriomonError
from priomon_core.identity import Address
from priomon_node.network.tokens import Permission, Tokens
from priomon_node.network.udp import DUAL_STACK_HOST, FREEBIND_OPTIONS, IPV4_MAPPED_PREFIX
from priomon_node.settings import deprecated
from priomon_node.web import ERROR_CODE_HEADER, NO_SUCH_ROUTE
from priomon_node.web.access import MAX_CONCURRENT_REQUESTS, AccessMiddleware

if TYPE_CHECKING:
    from priomon_node.web.streams import EventSource

Step = Literal["request", "body", "answer"]
CLIENT_TIMEOUT_SECONDS: dict[Step, float] = {  # seconds that a client has
    "request": 5.0,  # to send a request line and headers
    "body": 30.0,  # to send the body
    "answer": 30.0,  # to read more of the answer
}
# Bytes that are read at a time; h11 refuses headers that are still incomplete after this many.
READ_CHUNK_BYTES = 1 << 14

# Half of them for streams, and always room for a health check.
MAX_CONNECTIONS = 4 * MAX_CONCURRENT_REQUESTS
RESERVED_FILES = 48  # that the rest of the agent may have open
BACKLOG = 64  # connections that wait in the kernel
SHUTDOWN_GRACE_SECONDS = 1.0  # seconds for open requests when the server ends
ACCEPT_RETRY_SECONDS = 1.0  # seconds until the next try when the process has no more files

ABSOLUTE_TARGET = re.compile(rb"https?://([^/?@]+)((?:[/?].*)?)", re.IGNORECASE)

log = logging.getLogger(__name__)

_turns: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakKeyDictionary()


async def wait_for_turn() -> None:
    """Let one caller continue per iteration of the event loop, so that datagrams and timers are
    handled between any two responses.
    """
    async with _turns.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
        await asyncio.sleep(0)


class Connection:
    """A client at `host` that `app` answers. It lasts as long as its `task`.

    `waiting_for` is what the client has to do next, `waiting_since` when (loop time); None while it
    waits for the server.
    """

    def __init__(
        self, app: ASGIApp, accepted: socket.socket, host: str, context: ssl.SSLContext | None
    ) -> None:
        self.host = host
        self.waiting_for: Step | None = None
        self.waiting_since = 0.0
        self._app = app
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._http = h11.Connection(h11.SERVER)
        self._heard: Any = h11.NEED_DATA  # what it said and nobody has taken yet
        self._reader = asyncio.StreamReader(READ_CHUNK_BYTES)
        self._writer: asyncio.StreamWriter
        self._is_last = False  # the present request
        self._await("request")  # which includes a TLS handshake
        self.task = asyncio.ensure_future(self._serve(accepted, context))

    def drop(self) -> None:
        """Close the connection at once."""
        self.task.cancel()

    def finish(self) -> None:
        """Close the connection after the current request, if there is one."""
        self._is_last = True
        if self.waiting_for == "request":
            self.drop()

    def _await(self, step: Step | None) -> None:
        """Begin the time limit of what the client has to do next, unless it is at that already."""
        if step == self.waiting_for:
            return
        self.waiting_for, self.waiting_since = step, self._loop.time()
        if self._timer is not None:
            self._timer.cancel()
        self._timer = (
            None if step is None else self._loop.call_later(CLIENT_TIMEOUT_SECONDS[step], self.drop)
        )

    async def _serve(self, accepted: socket.socket, context: ssl.SSLContext | None) -> None:
        protocol = asyncio.StreamReaderProtocol(self._reader)
        transport = None
        try:
            # Headers and body are written separately. With Nagle's algorithm the body would wait 40
            # ms for a delayed acknowledgement.
            if accepted.family in (socket.AF_INET, socket.AF_INET6):
                accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            transport, _ = await self._loop.connect_accepted_socket(
                lambda: protocol, accepted, ssl=context
            )
            self._writer = asyncio.StreamWriter(transport, protocol, self._reader, self._loop)
            await self._converse()
            self._writer.close()
            self._await("answer")
            await self._writer.wait_closed()
        except (OSError, asyncio.CancelledError):  # it went, or was dropped
            pass
        finally:
            self._await(None)
            if transport is None:
                accepted.close()
            else:
                transport.abort()

    async def _converse(self) -> None:
        """Answer requests until the client goes, makes a mistake, or has to close the connection."""
        try:
            while isinstance(request := await self._read_request(), h11.Request):
                # A proxy may disagree with us about where such a request ends, so nothing after it
                # can be trusted (RFC 9112, 6.1).
                if {b"content-length", b"transfer-encoding"} <= {
                    name for name, _ in request.headers
                }:
                    self._is_last = True
                self._heard = self._http.next_event()  # the end, if there is no body
                self._await("body" if self._http.their_state is h11.SEND_BODY else None)
                scope = self._scope(request)
                await wait_for_turn()
                try:
                    await self._app(
                        scope, self._receive, partial(self._send, scope["method"] == "HEAD")
                    )
                except Exception:
                    # Else the client is at fault.
                    if self._http.their_state is not h11.ERROR and not self._reader.at_eof():
                        log.exception("an HTTP request failed")
                    return
                # The rest of a body that nobody wanted.
                while self._http.states == {h11.CLIENT: h11.SEND_BODY, h11.SERVER: h11.DONE}:
                    await self._hear()
                if self._is_last or self._http.states != {
                    h11.CLIENT: h11.DONE,
                    h11.SERVER: h11.DONE,
                }:
                    return
                self._heard = h11.NEED_DATA
                self._await("request")
        except h11.RemoteProtocolError as error:
            if self._http.our_state in (h11.IDLE, h11.SEND_RESPONSE):
                self._write(
                    h11.Response(
                        status_code=error.error_status_hint,
                        headers=[("content-length", "0"), ("connection", "close")],
                    )
                )
                self._write(h11.EndOfMessage())

    async def _read_request(self) -> Any:
        """Return the h11 event that starts the next request.

        Skip empty lines before it (RFC 9112, 2.2), which h11 would refuse.
        """
        data, _ = self._http.trailing_data
        while not (data := data.lstrip(b"\r\n")):
            await asyncio.sleep(0)
            data = await self._reader.read(READ_CHUNK_BYTES)
            if not data:
                return h11.ConnectionClosed()
        self._http = h11.Connection(h11.SERVER, max_incomplete_event_size=READ_CHUNK_BYTES)
        self._http.receive_data(data)
        return await self._hear()

    async def _hear(self) -> Any:
        """Return the next h11 event from the client."""
        # Reading buffered data never yields, and a buffer can hold thousands of tiny chunks.
        await asyncio.sleep(0)
        event, self._heard = self._heard, h11.NEED_DATA
        while event is h11.NEED_DATA and (event := self._http.next_event()) is h11.NEED_DATA:
            self._http.receive_data(await self._reader.read(READ_CHUNK_BYTES))
        if self._http.their_state is not h11.SEND_BODY and self.waiting_for == "body":
            self._await(None)
        return event

    def _scope(self, request: h11.Request) -> Scope:
        target, headers = request.target, list(request.headers)
        # Its host replaces the Host header (RFC 9112, 3.2.2).
        if absolute := ABSOLUTE_TARGET.fullmatch(target):
            host, target = absolute[1], b"/" + absolute[2].removeprefix(b"/")
            headers = [(name, value) for name, value in headers if name != b"host"] + [
                (b"host", host)
            ]
        path, _, query = target.partition(b"?")
        ends = (self._writer.get_extra_info(name) for name in ("sockname", "peername"))
        server, client = (None if end is None else tuple(end[:2]) for end in ends)
        return {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": request.http_version.decode(),
            "server": server,
            "client": client,
            "scheme": "http" if self._writer.get_extra_info("sslcontext") is None else "https",
            "method": request.method.decode(),
            "root_path": "",
            "path": unquote(path.decode("ascii")),
            "raw_path": path,
            "query_string": query,
            "headers": headers,
        }

    async def _receive(self) -> Message:
        """For the application: the next part of the body; after that, that the client has gone or
        said something else.
        """
        if self._http.they_are_waiting_for_100_continue:
            self._write(h11.InformationalResponse(status_code=100, headers=[], reason="Continue"))
        with suppress(OSError, h11.RemoteProtocolError):
            match await self._hear():
                case h11.Data(data=data):
                    return {"type": "http.request", "body": bytes(data), "more_body": True}
                case h11.EndOfMessage():
                    return {"type": "http.request", "body": b"", "more_body": False}
        return {"type": "http.disconnect"}

    async def _send(self, only_head: bool, message: Message) -> None:
        """For the application: send the head or a part of the answer.

        Nothing happens if the client has gone.
        """
        if message["type"] == "http.response.start":
            status, headers = (
                message["status"],
                [*message.get("headers", ()), (b"date", formatdate(usegmt=True).encode())],
            )
            # After an unanswered "Expect: 100-continue", nobody can tell whether the body will
            # still come.
            if self._is_last or self._http.they_are_waiting_for_100_continue:
                headers.append((b"connection", b"close"))
            self._write(
                h11.Response(status_code=status, headers=headers, reason=HTTPStatus(status).phrase)
            )
        else:
            if (body := message.get("body")) and not only_head:
                self._write(h11.Data(data=body))
            if not message.get("more_body"):
                self._write(h11.EndOfMessage())
        if self._writer.transport.get_write_buffer_size():
            before = self.waiting_for
            self._await("answer")
            with suppress(OSError):
                await self._writer.drain()
            self._await(before)

    def _write(self, event: Any) -> None:
        data = self._http.send(event)
        if data and not self._writer.is_closing():
            self._writer.write(data)


def connection_limit() -> int:
    """How many clients may be connected, so that there are files left for the rest of the process."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return (
        MAX_CONNECTIONS
        if files == resource.RLIM_INFINITY
        else max(4, min(MAX_CONNECTIONS, files - RESERVED_FILES))
    )


class Certificate:
    """A server's certificate and key, from PEM files. Raises `PriomonError`."""

    def __init__(self, certificate: Path, key: Path) -> None:
        self._files = certificate, key
        self.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.load()

    def load(self) -> None:
        """Read the files again, for new connections.

        Raises `PriomonError` and then keeps the former ones.
        """
        certificate, key = self._files
        try:
            for path in self._files:
                path.open("rb").close()  # whose error names the file
            for context in (ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), self.context):
                # Rather than ask the terminal for one.
                context.load_cert_chain(certificate, key, password="")
        except ssl.SSLError as error:
            raise PriomonError(
                f"{certificate} and {key}: expected a certificate and its key without a password, "
                "both in PEM"
            ) from error
        except OSError as error:
            raise PriomonError(f"cannot read {error.filename}: {error.strerror}") from error


class Server:
    """Serves `app` on `listener` until `close`."""

    def __init__(self, app: App, listener: socket.socket, certificate: Certificate | None) -> None:
        self._app = app
        self._context = None if certificate is None else certificate.context
        self._listener = listener
        self._connections: set[Connection] = set()
        self._loop = asyncio.get_running_loop()
        self._pause: asyncio.TimerHandle | None = None
        self._listen()

    def _listen(self) -> None:
        self._loop.add_reader(self._listener, self._accept)

    def _accept(self) -> None:
        """Accept one connection; others of the event loop have their turn before the next."""
        try:
            accepted, (host, *_) = self._listener.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return
        except OSError as error:
            log.warning("cannot accept HTTP connections: %s", error.strerror)
            self._loop.remove_reader(self._listener)
            self._pause = self._loop.call_later(ACCEPT_RETRY_SECONDS, self._listen)
            return
        if len(self._connections) >= connection_limit() and not self._make_room():
            accepted.close()
            return
        connection = Connection(
            self._app, accepted, host.removeprefix(IPV4_MAPPED_PREFIX), self._context
        )
        self._connections.add(connection)
        connection.task.add_done_callback(lambda _: self._connections.discard(connection))

    def _make_room(self) -> bool:
        """Close a connection that waits for its client; False if there is none."""
        waiting = [
            connection for connection in self._connections if connection.waiting_for is not None
        ]
        crowds = Counter(connection.host for connection in waiting)
        if waiting:
            last = min(
                waiting, key=lambda connection: (-crowds[connection.host], connection.waiting_since)
            )
            self._connections.discard(last)
            last.drop()
        return bool(waiting)

    async def close(self) -> None:
        """Accept no more connections, and give open requests a moment to end."""
        self._loop.remove_reader(self._listener)
        if self._pause is not None:
            self._pause.cancel()
        for end, patience in ((Connection.finish, SHUTDOWN_GRACE_SECONDS), (Connection.drop, 1.0)):
            remaining = [*self._connections]
            for connection in remaining:
                end(connection)
            if remaining:
                await asyncio.wait([connection.task for connection in remaining], timeout=patience)


class App(Router):
    """An application with these routes, which publishes `events`.

    `Starlette` is one too, but also has pages that take 0.4 MB of memory.
    """

    def __init__(
        self, routes: Sequence[BaseRoute], events: EventSource, *gates: Middleware
    ) -> None:
        super().__init__(routes, redirect_slashes=False, middleware=gates)
        self.events = events


def build_app(
    routes: Sequence[BaseRoute],
    events: EventSource,
    tokens: Tokens,
    local: Permission,
    explain: Callable[[Request, int, str], Response],
    refusals: Mapping[type[Exception], int],
) -> App:
    """The application with these routes behind a `AccessMiddleware`.

    `refusals` are errors whose message is for the client, and their HTTP status.
    """
    paths = ", ".join(
        dict.fromkeys(route.path_format for route in routes if isinstance(route, Route))
    )

    def answer(request: Request, error: Exception) -> Response:
        headers: Mapping[str, str] = {}
        if isinstance(error, HTTPException):
            status, reason, headers = error.status_code, str(error.detail), error.headers or {}
            if reason == "Not Found":
                instead = deprecated.PATHS.get(request.url.path)
                reason = (
                    f"{request.url.path} is gone: {instead}"
                    if instead
                    else f"not found: {request.url.path}; available: {paths}"
                )
                if not instead:
                    headers = {ERROR_CODE_HEADER: NO_SUCH_ROUTE}
            if status == 405:
                reason = (
                    f"{request.method} {request.url.path}: use "
                    f"{headers.get('Allow', 'another method')}"
                )
        elif type(error) in refusals:
            status, reason = refusals[type(error)], str(error)
        else:
            status, reason = 500, f"internal error ({type(error).__name__}); see the log"
        response = explain(request, status, reason)
        response.headers.update(headers)
        return response

    return App(
        routes, events, Middleware(AccessMiddleware, tokens=tokens, local=local, answer=answer)
    )


async def read_body(request: Request, most: int) -> bytes:
    """The body of a request, of at most `most` bytes."""
    body = bytearray()
    async for piece in request.stream():
        body += piece
        if len(body) > most:
            raise HTTPException(413, f"expected at most {most >> 10} KiB")
    return bytes(body)


async def serve(
    app: App,
    host: str,
    port: int,
    stop: asyncio.Event,
    bound: Callable[[Address], None] = lambda _: None,
    certificate: Certificate | None = None,
    wait_for_address: bool = False,
) -> None:
    """Serve until `stop` is set, then end within a few seconds. `bound` is called with the address,
    whose port was free if `port` is 0.

    Raises `PriomonError` if the address is not available. See `listen` for `wait_for_address`.
    """
    with listen(host, port, wait_for_address) as listener:
        server = Server(app, listener, certificate)
        bound(Address(*listener.getsockname()[:2]))
        await stop.wait()
        app.events.close()  # or streams would never end
        await server.close()


def listen(host: str, port: int, wait_for_address: bool = False) -> socket.socket:
    """Return a listening, non-blocking TCP socket. Raises `PriomonError`.

    With `wait_for_address`, Linux also accepts an address that the machine does not have yet, such
    as that of a VPN during boot. The socket starts to receive connections when the address appears.
    """
    try:
        # For a text Python loads tables of Unicode.
        name = host.encode() if host.isascii() else host
        family, *_, address = socket.getaddrinfo(
            name, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        found = str(address[0])
        try:
            listener = socket.create_server(
                (found, port),
                family=family,
                backlog=BACKLOG,
                dualstack_ipv6=found == DUAL_STACK_HOST,
            )
        except OSError as error:
            if not (wait_for_address and error.errno == EADDRNOTAVAIL and sys.platform == "linux"):
                raise
            listener = _listen_ahead(family, Address(found, port))
            log.warning(
                (
                    "this machine does not have the HTTP address %s yet; waiting for it. "
                    "Correct --http if it is wrong"
                ),
                found,
            )
    except OSError as error:
        reason = error.strerror or error
        raise PriomonError(
            f"cannot serve HTTP at {Address(host, port)}: {reason}; "
            "choose another address with --http, or off"
        ) from error
    listener.setblocking(False)
    return listener


def _listen_ahead(family: socket.AddressFamily, address: Address) -> socket.socket:
    """Listen at an address that this machine does not have yet. Raises `OSError`."""
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.setsockopt(*FREEBIND_OPTIONS[family], 1)
        listener.bind(tuple(address))
        listener.listen(BACKLOG)
    except OSError:
        listener.close()
        raise
    return listener
