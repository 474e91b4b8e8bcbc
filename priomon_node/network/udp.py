"""The UDP socket of an agent, as an asyncio transport that no single datagram can end.

asyncio's own transport closes for good on any exception in `sendto` that is not an OSError, hides
the errno of those that are, queues without limit when the socket's buffer is full. Here a datagram
is either with the kernel when `sendto` returns, or `sendto` has raised.

A socket at [::] speaks IPv4 too. The kernel writes an IPv4 address as ::ffff:10.0.0.1 there; nobody
else sees that form.

A link-local address holds on one cable only. So the kernel wants to know through which interface,
as in fe80::1%eth0, and nobody else does.
"""

from __future__ import annotations

import asyncio
import os
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from errno import EBADF, ENOTSOCK
from typing import Any, cast

from priomon_core.config import UDP_IPV4_HEADERS
from priomon_core.data_budget import ETHERNET_HEADER_BYTES
from priomon_core.errors import PriomonError
from priomon_core.identity import Address
from priomon_node.network import BoundedDict, pktinfo

MAX_DATAGRAM_BYTES = 65_535  # bytes
FATAL_ERRORS = (EBADF, ENOTSOCK)  # errors of a socket that no longer is one; all others may pass
# Options of Linux that make the network's answers heard, such as that nobody listens at a port;
# Python names them from 3.14 on.
RECVERR_OPTIONS = {
    socket.AF_INET: (socket.IPPROTO_IP, 11),
    socket.AF_INET6: (socket.IPPROTO_IPV6, 25),
}
# To an address that comes later.
FREEBIND_OPTIONS = {
    socket.AF_INET: (socket.IPPROTO_IP, 15),
    socket.AF_INET6: (socket.IPPROTO_IPV6, 78),
}
IPV6_EXTRA_HEADER_BYTES = 20  # bytes by which its header is longer than that of IPv4
DUAL_STACK_HOST = "::"  # the host at which a socket speaks both
WILDCARDS = ("0.0.0.0", DUAL_STACK_HOST)
IPV4_MAPPED_PREFIX = "::ffff:"
LINK_LOCAL_PREFIX = "fe80:"

# The number of the interface through which link-local hosts were reached last.
_interfaces = BoundedDict[str, int](256)


class SocketError(PriomonError):
    """The gossip socket cannot be had, or is gone, so the agent can neither speak nor hear."""


class Endpoint(Address):
    """The source of a received datagram.

    A datagram to an endpoint is sent from the local address at which that one arrived.
    """

    control: pktinfo.ControlMessage


def family(address: Address) -> socket.AddressFamily:
    """That of a numeric address, IPv6 or IPv4."""
    return socket.AF_INET6 if ":" in address.host else socket.AF_INET


def families(host: str) -> tuple[socket.AddressFamily, ...]:
    """Those that a socket at this host speaks."""
    return (
        (socket.AF_INET, socket.AF_INET6)
        if host == DUAL_STACK_HOST
        else (family(Address(host, 0)),)
    )


def size_on_wire(data: bytes, host: str) -> int:
    """Bytes that a datagram to or from a host takes at the interface."""
    return (
        len(data)
        + UDP_IPV4_HEADERS
        + ETHERNET_HEADER_BYTES
        + (IPV6_EXTRA_HEADER_BYTES if ":" in host else 0)
    )


def to_sockaddr(host: str, port: int) -> tuple[Any, ...]:
    """An address as the kernel takes it.

    A link-local one of which others told is looked for where the last one was.
    """
    if not host.startswith(LINK_LOCAL_PREFIX):
        return host, port
    bare, _, name = host.partition("%")
    interface = (
        socket.if_nametoindex(name)
        if name
        else _interfaces.get(bare) or next(reversed(_interfaces.values()), 0)
    )
    if interface:
        _interfaces[bare] = interface
    return bare, port, 0, interface


def from_sockaddr(host: str, port: int, _: int = 0, interface: int = 0) -> Address:
    """An address as all others know it."""
    if interface:
        host = host.partition("%")[0]
        _interfaces[host] = interface
    return Address(host.removeprefix(IPV4_MAPPED_PREFIX), port)


def bind(address: Address) -> socket.socket:
    """A socket for `UdpTransport` at a numeric address, which on Linux the machine may get later.

    Raises `SocketError`.
    """
    bound = socket.socket(family(address), socket.SOCK_DGRAM)
    try:
        if bound.family == socket.AF_INET6:
            bound.setsockopt(
                socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, address.host != DUAL_STACK_HOST
            )
        if sys.platform == "linux":
            # There, it would allow replies from an IPv6 address that the machine has lost.
            if address.host not in WILDCARDS:
                bound.setsockopt(*FREEBIND_OPTIONS[bound.family], 1)
            for of in families(address.host):
                bound.setsockopt(*RECVERR_OPTIONS[of], 1)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        bound.bind(tuple(address))
        bound.setblocking(False)
    except OSError as error:
        bound.close()
        reason, likely = error.strerror or error, "is another agent running?"
        if "%" in address.host:
            reason, likely = (
                "other machines cannot use an address with %",
                "[::] stands for all of this machine;",
            )
        raise SocketError(
            f"cannot gossip at {address}: {reason}; {likely} choose another address with --bind"
        ) from error
    return bound


BROADCAST_HOST = "255.255.255.255"  # all machines in the network of this one


def bind_towards(target: Address) -> socket.socket:
    """A socket at a free port, from which datagrams can go to `target`. Raises `SocketError`."""
    return bind(Address("::" if ":" in target.host else "0.0.0.0", 0))


def send_from_new_port(data: bytes, target: Address) -> None:
    """Send a datagram from a port that was never used, so that no firewall takes it for an answer."""
    with suppress(OSError, SocketError), bind_towards(target) as channel:
        channel.sendto(data, to_sockaddr(*target))


class UdpTransport(asyncio.DatagramTransport):
    """Hands what arrives at `bound` to `protocol`, from now on."""

    def __init__(self, bound: socket.socket, protocol: asyncio.DatagramProtocol) -> None:
        super().__init__({"socket": bound})
        self._loop = asyncio.get_running_loop()
        self._protocol = protocol
        self._closed = asyncio.Event()
        self._failure: SocketError | None = None
        self._use(bound)
        protocol.connection_made(self)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        """Hand what arrives to another protocol."""
        self._protocol = cast(asyncio.DatagramProtocol, protocol)

    def replace_socket(self, bound: socket.socket) -> None:
        """Speak and hear through another socket from now on."""
        self._loop.remove_reader(self._socket)
        self._socket.close()
        self._use(bound)

    def _use(self, bound: socket.socket) -> None:
        host = bound.getsockname()[0]
        self._socket: socket.socket = bound
        self._maps = host == DUAL_STACK_HOST
        self._has_pktinfo = host in WILDCARDS and pktinfo.enable(bound)
        self._loop.add_reader(bound, self._receive)

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Give a datagram to the kernel.

        Raises `OSError` if the kernel refuses it, and what Python raises for a senseless address.
        """
        host, port = addr
        target = (
            (IPV4_MAPPED_PREFIX + host, port)
            if self._maps and ":" not in host
            else to_sockaddr(host, port)
        )
        if self._has_pktinfo and isinstance(addr, Endpoint):
            # The machine may have lost that local address, and then the kernel chooses another.
            with suppress(OSError):
                self._send(lambda: self._socket.sendmsg([data], [addr.control], 0, target))
                return
        try:
            self._send(lambda: self._socket.sendto(data, target))
        except OSError as error:
            self._check(error)
            raise

    def _send(self, send: Callable[[], int]) -> None:
        try:
            send()
        except OSError:
            if not self._hear_errors():
                raise
            send()  # the error belonged to an earlier datagram

    def close(self) -> None:
        """Close the socket; nothing is sent or received any more."""
        self._end(None)

    async def closed(self) -> None:
        """Wait until the socket is closed. Raises `SocketError` if nobody asked for that."""
        await self._closed.wait()
        if self._failure is not None:
            raise self._failure

    def _receive(self) -> None:
        try:
            data, source = self._read()
        except OSError as error:
            self._hear_errors()
            self._check(error)
        else:
            self._protocol.datagram_received(data, source)

    def _read(self) -> tuple[bytes, Address]:
        """Return the next datagram and its source, which is an `Endpoint` if the socket has several
        local addresses.
        """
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

    def _hear_errors(self) -> bool:
        """Hand over what the network answered to datagrams that were sent; False if it answered
        nothing.
        """
        heard = False
        with suppress(OSError):
            while sys.platform == "linux":
                _, details, _, target = self._socket.recvmsg(0, 512, socket.MSG_ERRQUEUE)
                heard = True
                for level, kind, detail in details:
                    if (level, kind) not in RECVERR_OPTIONS.values():
                        continue  # packet information, which comes with errors too
                    # Begins a sock_extended_err, see ip(7).
                    number = int.from_bytes(detail[:4], sys.byteorder)
                    there = from_sockaddr(*target)
                    self._protocol.error_received(OSError(number, os.strerror(number), there))
        return heard

    def _check(self, error: OSError) -> None:
        if error.errno in FATAL_ERRORS:
            self._end(
                SocketError(f"the gossip socket is gone ({error.strerror}); restart the agent")
            )

    def _end(self, error: SocketError | None) -> None:
        if self._closed.is_set():
            return
        self._loop.remove_reader(self._socket)
        self._socket.close()
        self._failure = error
        self._closed.set()
        self._protocol.connection_lost(error)
