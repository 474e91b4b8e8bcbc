"""HTTP/1.1 on one connection: pipelining, malformed requests and floods."""

from __future__ import annotations

import asyncio
import logging
import socket

import pytest

from priomon_node.web.server import listen
from tests.support.http_clients import HELLO, UPLOAD, Clients, ask, read_until_closed, with_server

CHUNKED = (
    b"POST /echo HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"
    b"5\r\nother\r\n0\r\n\r\n"
)
UNWANTED = b"POST /nowhere HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\n"


def test_connection_handles_chunked_pipelined_and_head_requests() -> None:
    async def scenario(clients: Clients) -> None:
        client = await clients.connect()
        assert await ask(client, CHUNKED + HELLO + HELLO) == b"halfother"
        assert [await ask(client, b""), await ask(client, b"")] == [b"hello", b"hello"]
        client[1].write(HELLO.replace(b"GET", b"HEAD"))
        assert b"content-length: 5" in await client[0].readuntil(b"\r\n\r\n")
        assert b"not found" in await ask(client, UNWANTED + b"body" + HELLO)
        assert await ask(client, b"") == b"hello"
        client[1].write(HELLO.replace(b"\r\n\r\n", b"\r\nConnection: close\r\n\r\n"))
        assert (await read_until_closed(client)).endswith(b"hello")

    with_server(scenario)


def test_rejected_expect_continue_closes_the_connection() -> None:
    async def scenario(clients: Clients) -> None:
        answer = await read_until_closed(
            await clients.connect(UPLOAD.replace(b"/echo", b"/nowhere"))
        )
        assert (
            answer.startswith(b"HTTP/1.1 404 Not Found") and b"connection: close" in answer.lower()
        )

    with_server(scenario)


@pytest.mark.parametrize(
    ("data", "status"),
    [(b"what?\r\n\r\n", b"400"), (b"GET / HTTP/1.1\r\nX: " + bytes([65]) * 99_999, b"431")],
)
def test_malformed_request_is_rejected(data: bytes, status: bytes) -> None:
    async def scenario(clients: Clients) -> None:
        reader, _ = await clients.connect(data)
        assert (await reader.readline()).startswith(b"HTTP/1.1 " + status)

    with_server(scenario)


def test_handler_error_is_logged_but_disconnect_is_not(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def scenario(clients: Clients) -> None:
        _, leaver = await clients.connect(UNWANTED.replace(b"/nowhere", b"/echo") + b"ha")
        leaver.close()
        assert b"500" in await read_until_closed(
            await clients.connect(HELLO.replace(b"/ ", b"/mistake "))
        )

    with_server(scenario)
    assert [
        record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING
    ] == ["an HTTP request failed"]


def test_absolute_form_request_target_is_served_and_its_host_is_checked():
    async def scenario(clients):
        client = await clients.connect()
        assert (
            await ask(client, b"GET http://localhost HTTP/1.1\r\nHost: other.example\r\n\r\n")
            == b"hello"
        )
        assert b"not a loopback address" in await ask(
            client, b"GET http://other.example/ HTTP/1.1\r\nHost: localhost\r\n\r\n"
        )

    with_server(scenario)


def test_empty_lines_before_a_request_are_skipped():
    async def scenario(clients):
        client = await clients.connect()
        assert await ask(client, b"\r\n" + HELLO + b"\r\n" + HELLO) == b"hello"
        assert await ask(client, b"") == b"hello"

    with_server(scenario)


def test_request_with_conflicting_length_headers_closes_the_connection():
    async def scenario(clients):
        ambiguous = CHUNKED.replace(b"Transfer", b"Content-Length: 5\r\nTransfer")
        assert (await read_until_closed(await clients.connect(ambiguous + HELLO))).endswith(
            b"halfother"
        )

    with_server(scenario)


def test_head_request_for_a_stream_ends():
    async def scenario(clients):
        client = await clients.connect(HELLO.replace(b"GET /", b"HEAD /events"))
        assert b"text/event-stream" in await client[0].readuntil(b"\r\n\r\n")
        assert await ask(client) == b"hello"

    with_server(scenario)


def test_accepted_sockets_do_not_delay_small_writes(monkeypatch):
    options = []

    async def scenario(clients):
        connect = clients.connect_accepted_socket

        def record(protocol, accepted, **more):
            options.append(accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))
            return connect(protocol, accepted, **more)

        monkeypatch.setattr(clients, "connect_accepted_socket", record)
        await ask(await clients.connect())

    with_server(scenario)
    assert options == [1]


@pytest.mark.parametrize(
    "flood",
    [HELLO * 200, CHUNKED.replace(b"4\r\nhalf\r\n", b"1\r\nx\r\n" * 200)],
    ids=["pipelined requests", "tiny chunks"],
)
def test_connection_yields_to_the_event_loop_while_reading_a_flood_of_data(flood):
    async def scenario(clients):
        client = await clients.connect(
            flood + HELLO.replace(b"\r\n\r\n", b"\r\nConnection: close\r\n\r\n")
        )
        reading = asyncio.ensure_future(read_until_closed(client))
        iterations = 0
        while not reading.done():
            await asyncio.sleep(0)
            iterations += 1
        assert reading.result().endswith(b"hello")
        assert iterations >= 200

    with_server(scenario)


def test_long_cookie_is_refused_before_it_is_parsed():
    async def scenario(clients):
        reader, _ = await clients.connect(
            HELLO.replace(b"\r\n\r\n", b"\r\nCookie: " + b"priomon-" * 7500 + b"\r\n\r\n")
        )
        assert (await reader.readline()).startswith(b"HTTP/1.1 431")

    with_server(scenario)


@pytest.mark.linux(reason="only Linux binds to an address that comes later")
def test_agent_can_listen_on_an_address_that_is_not_yet_assigned_to_the_machine(caplog):
    caplog.set_level("INFO")  # other tests configure the root logger
    with listen("203.0.113.7", 0, is_agent=True) as listener:
        assert listener.getsockname()[0] == "203.0.113.7"
    assert "waiting for it" in caplog.text
