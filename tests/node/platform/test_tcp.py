"""Connections to a name with several addresses."""

import socket
from contextlib import ExitStack, closing

import pytest

from priomon_node.client.http_client import Client, ClientError
from priomon_node.platform import tcp
from tests.support.dead_addresses import HOST, refusing_port, resolver_for, silent_port

pytestmark = pytest.mark.linux


@pytest.fixture
def name_with(monkeypatch):
    """Yield a function that gives every name these addresses, and returns the working server."""
    monkeypatch.setattr(tcp, "ATTEMPT_DELAY_SECONDS", 0.01)
    with ExitStack() as stack:
        server = stack.enter_context(socket.create_server((HOST, 0)))
        ports = {
            "works": server.getsockname()[1],
            "drops": stack.enter_context(silent_port()),
            "refuses": stack.enter_context(refusing_port()),
        }

        def resolve_to(kinds):
            resolver = resolver_for([ports[kind] for kind in kinds.split()])
            monkeypatch.setattr(socket, "getaddrinfo", resolver)
            return server

        yield resolve_to


@pytest.mark.parametrize("kinds", ["works drops", "drops refuses works", "drops " * 20 + "works"])
def test_address_that_works_is_found_without_waiting_for_the_others(name_with, kinds):
    server = name_with(kinds)
    with tcp.create_connection(("name.test", 1), 3600) as connection:
        assert (connection.getpeername(), connection.gettimeout()) == (server.getsockname(), 3600)


@pytest.mark.parametrize(
    ("kinds", "error"),
    [
        ("drops " * 100, TimeoutError),  # they share one timeout
        ("refuses drops", ConnectionRefusedError),
        ("", OSError),
    ],
    ids=["silent", "refused", "none"],
)
def test_most_telling_error_is_raised_if_no_address_works(name_with, kinds, error):
    name_with(kinds)
    with pytest.raises(error):
        tcp.create_connection(("name.test", 1), 0.1)


def test_families_take_turns():
    found = [(6, "a"), (6, "b"), (6, "c"), (4, "d")]
    assert [name for _, name in tcp.alternate_families(found)] == ["a", "d", "b", "c"]


def test_client_of_the_commands_gets_past_addresses_that_drop_packets(name_with, monkeypatch):
    server = name_with("drops drops drops works")

    def stop(connection):
        raise ClientError(str(connection.sock.getpeername()))

    monkeypatch.setattr("http.client.HTTPConnection.getresponse", stop)
    with closing(Client("http://name.test")) as client, pytest.raises(ClientError) as raised:
        client.request("GET", "/healthz", "healthy", timeout=3600)
    assert str(raised.value) == str(server.getsockname())
