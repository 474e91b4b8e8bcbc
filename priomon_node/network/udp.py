"""An agent's UDP socket, as an asyncio transport that no single datagram can close.

asyncio's own transport closes permanently on any exception from `sendto` other than `OSError`,
hides the errno of an `OSError`, and queues without limit when the socket's buffer is full. Here,
`sendto` either hands the datagram to the kernel or raises.

Two address forms exist only between this module and the kernel:

- A socket bound to [::] also handles IPv4, and the kernel writes 10.0.0.1 as ::ffff:10.0.0.1.
- A link-local address is valid on one link only, so the kernel needs its interface: fe80::1%eth0.
"""

from __future__ import annotations

import asyncio
import os
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from errno import EBADF, ECONNREFUSED, EHOSTUNREACH, ENOTSOCK
from typing import Any, cast

from priomon_core.budget.data_budget import ETHERNET_HEADER_BYTES
from priomon_core.config import UDP_IPV4_HEADERS
from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.network import pktinfo
from priomon_node.runtime.bounded_dict import BoundedDict

MAX_DATAGRAM_BYTES = 65_535
IPV6_EXTRA_HEADER_BYTES = 20  # compared with IPv4
FATAL_ERRORS = (EBADF, ENOTSOCK)  # the socket is gone; all other errors may be temporary

# Linux socket options, for which Python has no names before 3.14. RECVERR delivers ICMP errors such
# as "port unreachable". FREEBIND allows binding to an address that the machine does not have yet.
RECVERR_OPTIONS = {
    socket.AF_INET: (socket.IPPROTO_IP, 11),
    socket.AF_INET6: (socket.IPPROTO_IPV6, 25),
}
FREEBIND_OPTIONS = {
    socket.AF_INET: (socket.IPPROTO_IP, 15),
    socket.AF_INET6: (socket.IPPROTO_IPV6, 78),
}

DUAL_STACK_HOST = "::"
WILDCARDS = ("0.0.0.0", DUAL_STACK_HOST)
BROADCAST_HOST = "255.255.255.255"
IPV4_MAPPED_PREFIX = "::ffff:"
LINK_LOCAL_PREFIX = "fe80:"

# The index of the interface through which each link-local host was last reached.
_link_local_interfaces = BoundedDict[str, int](256)


class SocketError(PriomonError):
    """The gossip socket cannot be opened, or has been closed unexpectedly."""


class Endpoint(Address):
    """The source of a received datagram, together with the local address at which it arrived.

    A datagram addressed to an `Endpoint` is sent from that local address.
    """

    control: pktinfo.ControlMessage


def family(address: Address) -> socket.AddressFamily:
    """Return the address family of a numeric address."""
    return socket.AF_INET6 if ":" in address.host else socket.AF_INET


def families(host: str) -> tuple[socket.AddressFamily, ...]:
    """Return the address families that a socket bound to `host` supports, best first."""
    if host == DUAL_STACK_HOST:
        return socket.AF_INET, socket.AF_INET6
    return (family(Address(host, 0)),)


def size_on_wire(data: bytes, host: str) -> int:
    """Return the size of a datagram to or from `host`, with its UDP, IP and Ethernet headers."""
    size = len(data) + UDP_IPV4_HEADERS + ETHERNET_HEADER_BYTES
    if ":" in host:
        size += IPV6_EXTRA_HEADER_BYTES
    return size


def to_sockaddr(host: str, port: int) -> tuple[Any, ...]:
    """Convert an address to a socket address, adding the interface for a link-local host."""
    if not host.startswith(LINK_LOCAL_PREFIX):
        return host, port
    host, _, interface_name = host.partition("%")
    if interface_name:
        interface = socket.if_nametoindex(interface_name)
    else:
        # For a host that is only known from gossip, guess the most recently used interface.
        most_recent = next(reversed(_link_local_interfaces.values()), 0)
        interface = _link_local_interfaces.get(host) or most_recent
    if interface:
        _link_local_interfaces[host] = interface
    return host, port, 0, interface


def from_sockaddr(host: str, port: int, _flow_info: int = 0, interface: int = 0) -> Address:
    """Convert a socket address to an `Address`, and remember a link-local host's interface."""
    if interface:
        host = host.partition("%")[0]
        _link_local_interfaces[host] = interface
    return Address(host.removeprefix(IPV4_MAPPED_PREFIX), port)


def parse_icmp_error(data: bytes, target: Address) -> OSError:
    """Return the error in a struct sock_extended_err, which its sender's address follows (ip(7)).

    Only the target itself knows that its port is closed. A router that says so is a firewall.
    """
    number = int.from_bytes(data[:4], sys.byteorder)
    family = int.from_bytes(data[16:18], sys.byteorder)
    if number == ECONNREFUSED and family in (socket.AF_INET, socket.AF_INET6):
        packed = data[20:24] if family == socket.AF_INET else data[24:40]
        if from_sockaddr(socket.inet_ntop(family, packed), target.port) != target:
            number = EHOSTUNREACH
    return OSError(number, os.strerror(number), target)


def bind(address: Address) -> socket.socket:
    """Open a non-blocking UDP socket at a numeric address. Raises `SocketError`.

    On Linux, the machine need not have the address yet.
    """
    sock = socket.socket(family(address), socket.SOCK_DGRAM)
    try:
        if sock.family == socket.AF_INET6:
            sock.setsockopt(
                socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, address.host != DUAL_STACK_HOST
            )
        if sys.platform == "linux":
            # On a wildcard socket, FREEBIND would allow replies from a lost IPv6 address.
            if address.host not in WILDCARDS:
                sock.setsockopt(*FREEBIND_OPTIONS[sock.family], 1)
            for supported in families(address.host):
                sock.setsockopt(*RECVERR_OPTIONS[supported], 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        sock.bind(tuple(address))
        sock.setblocking(False)
    except OSError as error:
        sock.close()
        if "%" in address.host:
            reason = (
                "other machines cannot use an address with %; "
                "use [::] for all addresses of this machine, or"
            )
        else:
            reason = f"{error.strerror or error}; is another agent running?"
        raise SocketError(
            f"cannot gossip at {address}: {reason} choose another address with --bind"
        ) from error
    return sock


def bind_towards(target: Address) -> socket.socket:
    """Open a socket on a free port in the address family of `target`. Raises `SocketError`."""
    return bind(Address("::" if ":" in target.host else "0.0.0.0", 0))


def send_from_new_port(data: bytes, target: Address) -> None:
    """Send a datagram from a fresh port, so that firewalls do not treat it as a reply."""
    with suppress(OSError, SocketError), bind_towards(target) as sock:
        sock.sendto(data, to_sockaddr(*target))


class UdpTransport(asyncio.DatagramTransport):
    """A datagram transport that connects a socket from `bind` to a protocol."""

    def __init__(self, sock: socket.socket, protocol: asyncio.DatagramProtocol) -> None:
        super().__init__({"socket": sock})
        self._loop = asyncio.get_running_loop()
        self._protocol = protocol
        self._closed = asyncio.Event()
        self._failure: SocketError | None = None
        self._attach(sock)
        protocol.connection_made(self)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        """Deliver incoming datagrams to another protocol."""
        self._protocol = cast(asyncio.DatagramProtocol, protocol)

    def replace_socket(self, sock: socket.socket) -> None:
        """Close the current socket, and send and receive through `sock` instead."""
        self._loop.remove_reader(self._socket)
        self._socket.close()
        self._attach(sock)

    def _attach(self, sock: socket.socket) -> None:
        host = sock.getsockname()[0]
        self._socket: socket.socket = sock
        self._is_dual_stack = host == DUAL_STACK_HOST
        self._has_pktinfo = host in WILDCARDS and pktinfo.enable(sock)
        self._loop.add_reader(sock, self._on_readable)

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Hand a datagram to the kernel.

        Raises `OSError` if the kernel refuses it, and other exceptions for a malformed address.
        """
        host, port = addr
        if self._is_dual_stack and ":" not in host:
            target: tuple[Any, ...] = (IPV4_MAPPED_PREFIX + host, port)
        else:
            target = to_sockaddr(host, port)
        if self._has_pktinfo and isinstance(addr, Endpoint):
            # If the machine has lost that local address, fall through and let the kernel choose.
            with suppress(OSError):
                self._send(lambda: self._socket.sendmsg([data], [addr.control], 0, target))
                return
        try:
            self._send(lambda: self._socket.sendto(data, target))
        except OSError as error:
            self._close_if_fatal(error)
            raise

    def _send(self, send: Callable[[], int]) -> None:
        try:
            send()
        except OSError:
            if not self._drain_error_queue():
                raise
            send()  # the error belonged to an earlier datagram

    def close(self) -> None:
        """Close the socket."""
        self._close(None)

    async def closed(self) -> None:
        """Wait until the socket is closed. Raises `SocketError` if it closed unexpectedly."""
        await self._closed.wait()
        if self._failure is not None:
            raise self._failure

    def _on_readable(self) -> None:
        try:
            data, source = self._receive()
        except OSError as error:
            self._drain_error_queue()
            self._close_if_fatal(error)
        else:
            self._protocol.datagram_received(data, source)

    def _receive(self) -> tuple[bytes, Address]:
        """Return the next datagram and its source, which is an `Endpoint` on a wildcard socket."""
        if not self._has_pktinfo:
            data, source = self._socket.recvfrom(MAX_DATAGRAM_BYTES)
            return data, from_sockaddr(*source)
        data, received, _, source = self._socket.recvmsg(MAX_DATAGRAM_BYTES, pktinfo.CONTROL_BYTES)
        control = pktinfo.reply_control(received)
        if control is None:
            return data, from_sockaddr(*source)
        endpoint = Endpoint(*from_sockaddr(*source))
        endpoint.control = control
        return data, endpoint

    def _drain_error_queue(self) -> bool:
        """Pass all queued ICMP errors to the protocol. Return whether there were any."""
        if sys.platform != "linux":
            return False
        had_errors = False
        with suppress(OSError):  # raised when the queue is empty
            while True:
                _, messages, _, target = self._socket.recvmsg(0, 512, socket.MSG_ERRQUEUE)
                had_errors = True
                for level, kind, data in messages:
                    if (level, kind) not in RECVERR_OPTIONS.values():
                        continue  # packet information, which accompanies errors too
                    self._protocol.error_received(parse_icmp_error(data, from_sockaddr(*target)))
        return had_errors

    def _close_if_fatal(self, error: OSError) -> None:
        if error.errno in FATAL_ERRORS:
            message = f"the gossip socket is gone ({error.strerror}); restart the agent"
            self._close(SocketError(message))

    def _close(self, error: SocketError | None) -> None:
        if self._closed.is_set():
            return
        self._loop.remove_reader(self._socket)
        self._socket.close()
        self._failure = error
        self._closed.set()
        self._protocol.connection_lost(error)
