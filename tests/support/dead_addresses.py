"""Loopback addresses that drop or refuse connections, and a resolver that returns them."""

import socket
from contextlib import ExitStack, contextmanager

HOST = "127.0.0.1"


@contextmanager
def silent_port():
    """Yield a port at which Linux drops connection requests, because its queue is full."""
    with ExitStack() as stack:
        server = stack.enter_context(socket.create_server((HOST, 0), backlog=0))
        stack.enter_context(socket.create_connection(server.getsockname()))
        yield server.getsockname()[1]


@contextmanager
def refusing_port():
    with socket.socket() as bound:
        bound.bind((HOST, 0))
        yield bound.getsockname()[1]


def resolver_for(ports):
    """Return a stand-in for `getaddrinfo` in which each of these ports plays one address."""
    found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (HOST, port)) for port in ports]
    return lambda *_, **__: found
