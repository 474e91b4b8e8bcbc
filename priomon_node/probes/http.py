"""Requests a URL with aiohttp, much as a browser would.

aiohttp provides HTTP, TLS, cookies, proxies and Happy Eyeballs (racing IPv6 against IPv4). This
module follows redirects itself, because the proxy and the credentials have to be chosen for each
hop. Every request uses a new connection, so that a server that no longer accepts connections is
noticed.

Importing this module costs about 10 MB, so only `prober` does it, and only when needed.
"""

from __future__ import annotations

import asyncio
import socket
import time
from base64 import b64encode
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from typing import Any, NamedTuple
from unicodedata import normalize
from urllib.parse import quote, unquote_to_bytes, urljoin, urlsplit
from urllib.request import getproxies, proxy_bypass

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.connector import Connection
from yarl import URL

from priomon_node.probes.connector import (
    ATTEMPT_DELAY_SECONDS,
    Connector,
    Endpoint,
    describe_connection_error,
)
from priomon_node.probes.guard import is_own_machine, parse_address
from priomon_node.probes.lenient import ResponseRecorder
from priomon_node.probes.result import Cause, Certificate, ProbeError, most_urgent
from priomon_node.probes.tls import (
    CertificateDateError,
    describe_tls_error,
    read_certificate,
    tls_context,
)
from priomon_node.runtime.charsets import HEAD_BYTES, detect_charset
from priomon_node.settings.conditions import parse_document
from priomon_node.settings.http_options import HttpOptions
from priomon_node.settings.target import DEFAULT_PORTS, Target, is_ip_address

MAX_REDIRECTS = 10
MAX_SEARCHED_BYTES = 1_000_000
MAX_HEADER_BYTES = 65_536  # aiohttp's default of 8 kB is too small for some security policies
REDIRECT_STATUSES = (301, 302, 303, 307, 308)
# Bot filters such as Cloudflare's reject the default user agents of Python's HTTP libraries.
HEADERS = {"User-Agent": "priomon", "Accept-Encoding": "identity"}

_HANDSHAKE_FAILURES = (Cause.CERTIFICATE, Cause.TLS)
_RESPONSE_FAILURES = (Cause.PROTOCOL, Cause.REDIRECT, Cause.STATUS, Cause.CONTENT)
_COMPRESSIONS = ("br", "zstd")  # aiohttp rejects these if their library is not installed
_URL_PUNCTUATION = "%/:=&?~+!$,;'@()*[]"


class _Response(NamedTuple):
    """The parts of a response that a probe uses."""

    status: int
    location: str | None
    charset: str | None
    chunks: AsyncIterator[bytes]


class HttpRequest:
    """One GET request with its redirects. The caller sets the deadline."""

    def __init__(
        self, target: Target, options: HttpOptions, connector: Connector, use_proxy: bool
    ) -> None:
        self._target = target
        self._options = options
        self._connector = connector
        self._use_proxy = use_proxy
        self._needs_body = bool(options.contains or options.expect)
        self._sockets: list[socket.socket] = []
        self._may_use_host_header = True  # as the TLS server name
        self._has_used_host_header = False
        # The state of the current hop.
        self._peer = str(target)  # the server's name in error messages
        self._server_name: str | None = None  # for TLS, if it is not the URL's host
        self._proxy: URL | None = None
        self._response: aiohttp.ClientResponse | None = None
        self._recorder: ResponseRecorder | None = None
        self.certificate: Certificate | None = None
        """See `ProbeResult.certificate`."""
        self.redirected_to = ""
        """See `ProbeResult.redirected_to`."""
        self.found = ""
        """See `ProbeResult.found`."""

    async def check(self) -> None:
        """Raise `ProbeError` unless the response has the expected status, text and fields.

        Without conditions on fields, the body is read only as far as needed, so an endless stream
        passes.

        A Host header also gives the TLS server name. Some servers expect the URL's host there, so
        that is tried second.
        """
        try:
            await self._check_once()
        except CertificateDateError:
            raise  # the server knows the name, and visitors get this certificate
        except ProbeError as first:
            has_answered = first.cause in (*_HANDSHAKE_FAILURES, *_RESPONSE_FAILURES)
            if not (self._has_used_host_header and has_answered):
                raise
            self._may_use_host_header = False
            certificate, self.certificate = self.certificate, None
            try:
                await self._check_once()
            except ProbeError as second:
                if first.cause in _HANDSHAKE_FAILURES and second.cause in _RESPONSE_FAILURES:
                    raise  # this attempt got further
                self.certificate = certificate
                raise first from None

    async def _check_once(self) -> None:
        async with self._open() as response:
            chunks = response.chunks
            if self._options.expect:
                body = await self._read_body(response, MAX_SEARCHED_BYTES)
                self._check_fields(body, response.charset)
                chunks = _as_chunks(body)
            if self._options.contains:
                await self._find_text(chunks, response.charset)

    async def read(self, max_bytes: int) -> bytes:
        """Return the body of the response. Raises `ProbeError`."""
        self._needs_body = True
        async with self._open() as response:
            return await self._read_body(response, max_bytes)

    async def _read_body(self, response: _Response, max_bytes: int) -> bytes:
        self._connector.timeout_reason = f"{self._peer} did not finish its response"
        body = bytearray()
        async for chunk in response.chunks:
            body += chunk
            if len(body) > max_bytes:
                raise ProbeError(Cause.CONTENT, f"{self._peer} sent more than {max_bytes} bytes")
        return bytes(body)

    def _check_fields(self, body: bytes, charset: str | None) -> None:
        try:
            document = parse_document(body, charset)
        except ValueError:
            raise ProbeError(Cause.CONTENT, f"the response of {self._peer} is not JSON") from None
        for condition in self._options.expect:
            if problem := condition.find_problem(document):
                self.found = condition.describe_number(document)
                raise ProbeError(Cause.CONTENT, f"the response of {self._peer} {problem}")

    async def _find_text(self, chunks: AsyncIterator[bytes], charset: str | None) -> None:
        text = self._options.contains
        self._connector.timeout_reason = f"{self._peer} did not send {text!r}"
        composed = normalize("NFC", text)  # macOS may store an accent as a separate character
        spellings = {text.encode(), composed.encode()}
        overlap = HEAD_BYTES + 4 * len(text)  # a character takes up to four bytes
        window = b""
        searched = 0
        reason = f"the response of {self._peer} does not contain {text!r}"
        async for chunk in chunks:
            window = window[-overlap:] + chunk[: MAX_SEARCHED_BYTES - searched]
            if searched < HEAD_BYTES:  # the window still begins with the start of the body
                with suppress(ValueError):  # the character set lacks a character of the text
                    spellings.add(composed.encode(detect_charset(window, charset)))
            if any(spelling in window for spelling in spellings):
                return
            searched += len(chunk)
            if searched >= MAX_SEARCHED_BYTES:
                reason += f" in its first {MAX_SEARCHED_BYTES / 1e6:g} MB"
                break
        raise ProbeError(Cause.CONTENT, reason)

    @asynccontextmanager
    async def _open(self) -> AsyncIterator[_Response]:
        """Yield the final response if its status is accepted, and convert aiohttp's errors."""
        transport = _TcpConnector(
            self._describe_error,
            resolver=_Resolver(self._resolve),
            socket_factory=self._create_socket,
            happy_eyeballs_delay=ATTEMPT_DELAY_SECONDS,
            use_dns_cache=False,
            force_close=True,
        )
        session = aiohttp.ClientSession(
            connector=transport,
            headers=HEADERS,
            # `unsafe` accepts cookies from IP addresses too.
            cookie_jar=aiohttp.CookieJar(unsafe=True, quote_cookie=False),
            timeout=aiohttp.ClientTimeout(total=None),
            response_class=self._response_class(),
            max_line_size=MAX_HEADER_BYTES,
            max_field_size=MAX_HEADER_BYTES,
        )
        try:
            async with session:
                try:
                    yield await self._follow_redirects(session)
                finally:
                    self._close_response()
        except (aiohttp.ClientError, aiohttp.http.HttpProcessingError, OSError) as error:
            raise self._describe_error(error) from None
        finally:
            # Otherwise asyncio waits 30 s for a hanging server to confirm the end of TLS.
            for sock in self._sockets:
                with suppress(OSError):
                    sock.shutdown(socket.SHUT_RDWR)

    async def _follow_redirects(self, session: aiohttp.ClientSession) -> _Response:
        first_url = url = _encode_url(self._target.url)
        secrets = _login_header(self._target.url) | dict(self._options.headers)
        for _ in range(MAX_REDIRECTS + 1):
            self.redirected_to = "" if url.host == first_url.host else url.host or ""
            response = await self._get(session, url, secrets if _may_log_in(first_url, url) else {})
            if self._options.accepts(response.status):
                return response
            self._close_response()
            answer = f"{self._peer} answered {_describe_status(response.status)}"
            location = response.location
            if response.status not in REDIRECT_STATUSES or not location:
                raise ProbeError(Cause.STATUS, answer)
            url = _encode_url(location, base=url)
            if not self._options.follow_redirects:
                raise ProbeError(Cause.REDIRECT, f"{answer}, a redirect to {_describe_peer(url)}")
        reason = f"{_describe_peer(first_url)} redirected more than {MAX_REDIRECTS} times"
        raise ProbeError(Cause.REDIRECT, reason)

    def _close_response(self) -> None:
        if self._response is not None:
            self._response.close()
        self._response = self._recorder = None

    async def _get(
        self, session: aiohttp.ClientSession, url: URL, headers: dict[str, str]
    ) -> _Response:
        self._peer = _describe_peer(url)
        self._proxy = _find_proxy(url) if self._use_proxy else None
        self._connector.timeout_cause = Cause.TIMEOUT
        self._connector.timeout_reason = f"{self._peer} did not accept a connection"
        if self._proxy is not None:
            self._connector.timeout_reason += " through the proxy"
        uses_tls = url.scheme == "https"
        self._server_name = None
        if uses_tls and self._may_use_host_header:
            self._server_name = _find_server_name(url, headers)
            self._has_used_host_header |= self._server_name is not None
        earlier_sockets = len(self._sockets)
        try:
            response = self._response = await session.get(
                url,
                headers=headers,
                allow_redirects=False,
                proxy=self._proxy,
                ssl=tls_context("http", self._options.verify_tls) if uses_tls else True,
                server_hostname=self._server_name,
                # Some servers compress regardless. An unneeded body must not make the check fail.
                auto_decompress=self._needs_body,
                middlewares=(self._send_once,),
            )
        except asyncio.CancelledError:
            # aiohttp has no hook between the TCP and TLS handshakes, so ask the sockets.
            was_connecting = self._connector.timeout_cause == Cause.TIMEOUT and self._proxy is None
            if uses_tls and was_connecting and any(map(_has_peer, self._sockets[earlier_sockets:])):
                self._connector.on_connected(f"{self._peer} did not finish the TLS handshake")
            raise
        except aiohttp.ClientResponseError:
            lenient = None if self._recorder is None else self._recorder.parse()
            if lenient is None:
                raise
            chunks = self._partial_body(lenient.body, lenient.content_encoding.lower())
            return _Response(lenient.status, lenient.location, lenient.charset, chunks)
        location = response.headers.get("Location")
        return _Response(response.status, location, response.charset, response.content.iter_any())

    async def _partial_body(self, body: bytes, encoding: str) -> AsyncIterator[bytes]:
        """Yield what has arrived of a malformed response, and fail if the caller needs more."""
        yield body
        if encoding in _COMPRESSIONS:
            problem = f"{self._peer} used the compression {encoding}, which this agent cannot read"
            raise ProbeError(Cause.PROTOCOL, problem)
        raise ProbeError(Cause.PROTOCOL, f"{self._peer} did not answer with valid HTTP")

    async def _send_once(
        self, request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        """Keep aiohttp from silently repeating a request that the server has dropped."""
        try:
            return await send(request)
        except aiohttp.ClientConnectionError as error:
            raise self._describe_error(error) from None

    async def _resolve(self, host: str, port: int) -> list[Endpoint]:
        endpoints = await self._connector.resolve(host, port)
        return endpoints if self._proxy is not None else self._connector.select(endpoints)

    def _create_socket(self, address_info: aiohttp.AddrInfoType) -> socket.socket:
        """Create the socket for one connection attempt, unless the guard forbids its address.

        Every connection passes through here, also to addresses that needed no name lookup.
        """
        family, kind, protocol, _, sockaddr = address_info
        if self._proxy is None:  # a proxy is the user's choice, and hides the server's address
            self._connector.select([Endpoint(socket.AddressFamily(family), sockaddr)])
        self._sockets.append(socket.socket(family, kind, protocol))
        return self._sockets[-1]

    def _response_class(self) -> type[aiohttp.ClientResponse]:
        """Return a response class that passes each new connection to `_on_connected`.

        This hook is needed because a short response releases its connection before the caller can
        inspect it.
        """
        on_connected = self._on_connected

        class Response(aiohttp.ClientResponse):
            async def start(self, connection: Connection) -> aiohttp.ClientResponse:
                if self.method != "CONNECT":
                    on_connected(self.url, connection)
                return await super().start(connection)

        return Response

    def _on_connected(self, url: URL, connection: Connection) -> None:
        self._connector.on_connected(f"{self._peer} did not answer")
        transport = connection.transport
        if transport is None or connection.protocol is None:
            return
        self._recorder = ResponseRecorder(connection.protocol)
        transport.set_protocol(self._recorder)
        if url.scheme == "https":
            tls = transport.get_extra_info("ssl_object")
            found = read_certificate(url.host or "", tls, self._options.verify_tls)
            self.certificate = most_urgent((self.certificate, found), time.time())

    def _describe_error(self, error: Exception) -> ProbeError:
        """Convert an aiohttp error to a `ProbeError`. Omit its text, which may contain secrets."""
        peer = self._peer
        match error:
            case aiohttp.ClientConnectorCertificateError():
                owner = f"{peer} for the Host header" if self._server_name else peer
                return describe_tls_error(owner, error.certificate_error)
            case aiohttp.ClientSSLError():
                return describe_tls_error(peer, error.os_error)
            case aiohttp.ClientProxyConnectionError():
                failure = describe_connection_error(f"the proxy for {peer}", error.os_error)
                return ProbeError(Cause.PROXY, str(failure))
            case aiohttp.ClientHttpProxyError():
                status = _describe_status(error.status)
                return ProbeError(Cause.PROXY, f"the proxy for {peer} answered {status}")
            case aiohttp.ClientConnectorError() if not isinstance(
                error.os_error, ConnectionResetError
            ):
                return describe_connection_error(peer, error.os_error)
            case aiohttp.ClientConnectionError() | OSError():
                return ProbeError(Cause.PROTOCOL, f"{peer} closed the connection without an answer")
            case aiohttp.InvalidURL():
                return ProbeError(Cause.UNKNOWN_HOST, f"{peer} is not a valid address")
            case aiohttp.ClientPayloadError():
                return ProbeError(Cause.PROTOCOL, f"{peer} sent an incomplete or corrupt response")
            case _:
                return ProbeError(Cause.PROTOCOL, f"{peer} did not answer with valid HTTP")


class _TcpConnector(aiohttp.TCPConnector):
    """A connector that tries another address only if it cannot connect, as browsers do.

    aiohttp also does so after a TLS error, which lets a second server hide a bad certificate.
    """

    def __init__(self, describe_error: Callable[[Exception], ProbeError], **options: Any) -> None:
        super().__init__(**options)
        self._describe_error = describe_error

    async def _wrap_create_connection(self, *arguments: Any, **options: Any) -> Any:
        try:
            return await super()._wrap_create_connection(*arguments, **options)
        except aiohttp.ClientSSLError as error:
            raise self._describe_error(error) from None


class _Resolver(AbstractResolver):
    """An aiohttp resolver that delegates host name lookups to the given function."""

    def __init__(self, look_up: Callable[[str, int], Awaitable[list[Endpoint]]]) -> None:
        self._look_up = look_up

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_UNSPEC
    ) -> list[ResolveResult]:
        """Return the addresses of a host. Raises `ProbeError`."""
        return [
            ResolveResult(
                hostname=host, host=sockaddr[0], port=port, family=found_family, proto=0, flags=0
            )
            for found_family, sockaddr in await self._look_up(host, port)
        ]

    async def close(self) -> None:
        """Do nothing, because the resolver holds no resources."""


async def _as_chunks(body: bytes) -> AsyncIterator[bytes]:
    yield body


def _has_peer(sock: socket.socket) -> bool:
    """Return whether a socket is open and connected."""
    try:
        sock.getpeername()
    except OSError:
        return False
    return True


def _encode_url(text: str, base: URL | None = None) -> URL:
    """Return a URL in ASCII, without credentials. `base` is the URL that redirected to it.

    Existing escapes stay as they are, because a signature may cover them. Raises `ProbeError`.
    """
    with suppress(ValueError):
        parts = urlsplit(text if base is None else urljoin(str(base), text))
        if parts.scheme in DEFAULT_PORTS and parts.hostname:
            origin = URL.build(scheme=parts.scheme, host=parts.hostname, port=parts.port)
            path = parts.path or "/"
            if parts.query:
                path += f"?{parts.query}"
            escaped = quote(path, safe=_URL_PUNCTUATION, errors="surrogateescape")
            url = URL(f"{origin}{escaped}", encoded=True)
            if url.host:  # raises if it is invalid Punycode
                return url
    if base is None:
        raise ProbeError(Cause.UNKNOWN_HOST, "the URL has an invalid host name")
    raise ProbeError(Cause.REDIRECT, f"{_describe_peer(base)} redirected to an invalid URL")


def _find_server_name(url: URL, headers: dict[str, str]) -> str | None:
    """Return the name in a Host header, without its port, if it differs from the URL's host."""
    host = next((value for name, value in headers.items() if name.lower() == "host"), "")
    with suppress(ValueError):
        name = (urlsplit(f"//{host}").hostname or "").removesuffix(".").encode("idna").decode()
        if name not in ("", url.raw_host):
            return name
    return None


def _login_header(url: str) -> dict[str, str]:
    """Return the Basic Authorization header for the credentials in a URL, if it has any."""
    parts = urlsplit(url)
    if not parts.username and not parts.password:
        return {}
    login = unquote_to_bytes(f"{parts.username}:{parts.password or ''}")
    return {"Authorization": f"Basic {b64encode(login).decode()}"}


def _may_log_in(first_url: URL, url: URL) -> bool:
    """Return whether the login and headers for `first_url` may be sent to `url` after a redirect.

    They may if both have the same origin, or if `url` is the usual upgrade from HTTP to HTTPS.
    """
    if url.raw_host != first_url.raw_host:
        return False
    before, after = (first_url.scheme, first_url.port), (url.scheme, url.port)
    return before == after or (before, after) == (("http", 80), ("https", 443))


def _find_proxy(url: URL) -> URL | None:
    """Return the proxy that the environment sets for a URL. Raises `ProbeError`.

    Loopback is always reached directly, because a proxy would answer for its own machine.
    """
    host = (url.raw_host or "").removesuffix(".")
    if f".{host}".endswith(".localhost"):
        return None
    if is_ip_address(host) and is_own_machine(parse_address(host)):
        return None
    proxy = getproxies().get(url.scheme)
    if not proxy or proxy_bypass(f"{host}:{url.port}"):
        return None
    with suppress(ValueError):
        parsed = URL(proxy if "://" in proxy else f"http://{proxy}")
        if parsed.scheme in DEFAULT_PORTS and parsed.host:
            return parsed
    raise ProbeError(Cause.PROXY, f"{url.scheme}_proxy is not the URL of an HTTP proxy")


def _describe_peer(url: URL) -> str:
    """Return the host of a URL, with its port unless that is the default."""
    return str(Target("http", url.host or "", 0 if url.is_default_port() else url.port or 0))


def _describe_status(status: int) -> str:
    """Return a text such as "HTTP 502 Bad Gateway", ignoring the server's own reason phrase."""
    try:
        return f"HTTP {status} {HTTPStatus(status).phrase}"
    except ValueError:
        return f"HTTP {status}"
