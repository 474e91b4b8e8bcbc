"""The HTTP server with slow, idle and numerous clients, and with TLS."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import resource
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from priomon_core.errors import PriomonError
from priomon_node.web import server as http_server
from priomon_node.web.tls import Certificate
from tests.support.certificates import Authority
from tests.support.http_clients import (
    HELLO,
    LARGE_BYTES,
    UPLOAD,
    Clients,
    ask,
    read_until_closed,
    with_server,
)
from tests.support.waiting import WAIT_SECONDS


@pytest.mark.parametrize("data", [b"", HELLO[:20]], ids=["nothing", "half a head"])
def test_request_headers_time_out_after_five_seconds(data: bytes) -> None:
    async def scenario(clients: Clients) -> None:
        silent, quick = await clients.connect(data), await clients.connect(data)
        clients.skip(4.9)
        # This proves that the earlier connection has been accepted too.
        assert await ask(quick, HELLO[len(data) :]) == b"hello"
        quick[1].write(data)
        clients.skip(4.9)
        assert await read_until_closed(silent) == b""
        assert await ask(quick, HELLO[len(data) :]) == b"hello"
        clients.skip(5.1)
        assert await read_until_closed(quick) == b""

    with_server(scenario)


def test_request_body_times_out_after_thirty_seconds() -> None:
    async def scenario(clients: Clients) -> None:
        client = await clients.connect()
        for seconds in (29, 31):
            client[1].write(UPLOAD)
            assert b"100" in await client[0].readuntil(b"\r\n\r\n")
            client[1].write(b"half")
            clients.skip(seconds)
            if seconds < 30:
                assert await ask(client, b"other") == b"halfother"
        assert await read_until_closed(client) == b""

    with_server(scenario)


def test_client_that_stops_reading_is_disconnected() -> None:
    async def scenario(clients: Clients) -> None:
        reader, _ = await clients.connect(
            b"GET /large HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", limit=1
        )
        assert await reader.readexactly(15) == b"HTTP/1.1 200 OK"
        clients.skip(31)
        with pytest.raises((asyncio.IncompleteReadError, ConnectionResetError)):
            await reader.readexactly(LARGE_BYTES)

    with_server(scenario)


@pytest.mark.linux
def test_oldest_idle_connection_of_busiest_address_is_evicted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def scenario(clients: Clients) -> None:
        stream, _ = await clients.connect(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
        await stream.readuntil(b": connected\n\n")
        neighbour = await clients.connect(local_addr=("127.0.0.2", 0))
        assert await ask(neighbour) == b"hello"
        crowd = [await clients.connect() for _ in range(60)]
        for silent in crowd[:-6]:
            assert await read_until_closed(silent) == b""
        for silent in (neighbour, *crowd[-6:]):  # of another address, and the newest
            assert await ask(silent) == b"hello"
        assert not stream.at_eof()

    monkeypatch.setattr(http_server, "MAX_CONNECTIONS", 8)
    with_server(scenario)


def test_connection_limit_reserves_file_descriptors() -> None:
    usual = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        for files, most in ((50, 4), (100, 52), (min(usual[1], 5000), http_server.MAX_CONNECTIONS)):
            resource.setrlimit(resource.RLIMIT_NOFILE, (files, usual[1]))
            assert http_server.connection_limit() == most
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, usual)


def test_accept_is_retried_after_running_out_of_files(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    class Scarce(socket.socket):
        tried = 0

        def accept(self) -> Any:
            self.tried += 1
            if self.tried == 1:
                raise OSError(errno.EMFILE, "Too many open files")
            return super().accept()

    def listen(host: str, port: int, is_agent: bool) -> socket.socket:
        with usual(host, port) as listener:
            return Scarce(fileno=listener.detach())

    async def scenario(clients: Clients) -> None:
        assert await ask(await clients.connect()) == b"hello"

    usual = http_server.listen
    monkeypatch.setattr(http_server, "listen", listen)
    monkeypatch.setattr(http_server, "ACCEPT_RETRY_SECONDS", 0)
    caplog.set_level(logging.WARNING)
    with_server(scenario)
    warnings = [
        record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING
    ]
    assert warnings == ["cannot accept HTTP connections: Too many open files"]


def test_hanging_request_does_not_block_shutdown(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario(clients: Clients) -> None:
        client = await clients.connect()
        assert await ask(client) == b"hello"
        client[1].write(b"GET /forever HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert await ask(await clients.connect()) == b"hello"  # so the first has arrived

    monkeypatch.setattr(http_server, "SHUTDOWN_GRACE_SECONDS", 0)
    with_server(scenario)
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def test_renewed_certificate_is_used_for_new_connections(authority: Authority) -> None:
    certificate = Certificate(authority.certificate, authority.key)

    async def scenario(clients: Clients) -> None:
        for _ in range(2):
            assert await ask(await clients.connect(ssl=authority.trusting())) == b"hello"
            authority.renew()
            certificate.load()

    with_server(scenario, certificate)


def test_connections_without_tls_handshake_are_evicted(
    authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(clients: Clients) -> None:
        silent = [await clients.connect() for _ in range(40)]
        assert await ask(await clients.connect(ssl=authority.trusting())) == b"hello"
        for client in silent[:-7]:
            assert await read_until_closed(client) == b""
        clients.skip(5.1)
        for client in silent:
            assert await read_until_closed(client) == b""

    monkeypatch.setattr(http_server, "MAX_CONNECTIONS", 8)
    with_server(scenario, Certificate(authority.certificate, authority.key))


@pytest.mark.parametrize(
    ("spoil", "words"),
    [
        (lambda it: it.key.unlink(), r"cannot read .*key\.pem: No such file"),
        (lambda it: it.key.chmod(0o644), r"key\.pem: others can read it .*chmod 600"),
        (lambda it: it.key.chmod(0o660), r"key\.pem: others can change it"),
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
def test_failed_reload_keeps_the_old_certificate(
    authority: Authority, spoil: Callable[[Authority], object], words: str
) -> None:
    certificate, trusting = Certificate(authority.certificate, authority.key), authority.trusting()

    async def scenario(clients: Clients) -> None:
        spoil(authority)
        with pytest.raises(PriomonError, match=words):
            certificate.load()
        assert await ask(await clients.connect(ssl=trusting)) == b"hello"

    with_server(scenario, certificate)
    with pytest.raises(PriomonError, match=words):
        Certificate(authority.certificate, authority.key)


@pytest.mark.parametrize("owner", [0, 1000])
def test_tls_key_may_be_shared_with_a_group(authority, monkeypatch, owner):
    status = os.stat_result((0o100640, 0, 0, 1, owner, 100, 0, 0, 0, 0))
    monkeypatch.setattr(os, "fstat", lambda _: status)
    assert Certificate(authority.certificate, authority.key).warning is None


def test_listener_accepts_ipv4_and_ipv6() -> None:
    if not socket.has_dualstack_ipv6():
        pytest.skip("no IPv6 here")
    with http_server.listen("::", 0) as listener:
        for host in ("127.0.0.1", "::1"):
            socket.create_connection(
                (host, listener.getsockname()[1]), timeout=WAIT_SECONDS
            ).close()
