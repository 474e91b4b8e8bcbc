"""Sends ICMP echo requests (RFC 792 and RFC 4443)."""

from __future__ import annotations

import asyncio
import os
import socket
import struct
from contextlib import suppress
from typing import NamedTuple

from priomon_node.probes.connector import Endpoint
from priomon_node.probes.result import Cause, ProbeError

RESEND_INTERVAL_SECONDS = 1.0
TOKEN_BYTES = 16
MAX_PACKET_BYTES = 1500
NOT_PERMITTED = (
    "the agent may not send pings; check a TCP port (HOST:PORT) instead, "
    'or on Linux run: sysctl net.ipv4.ping_group_range="0 2147483647"'
)

_HEADER = struct.Struct("!BBHHH")  # type, code, checksum, identifier, sequence number


class _Icmp(NamedTuple):
    protocol: int
    echo_request: int
    echo_reply: int


_ICMP = {socket.AF_INET: _Icmp(1, 8, 0), socket.AF_INET6: _Icmp(58, 128, 129)}


async def ping(endpoint: Endpoint) -> None:
    """Send an echo request every second until one is answered, so packet loss is not a failure.

    The caller sets the deadline. Raises `OSError`, or `ProbeError` if pings are not permitted.
    """
    icmp = _ICMP[endpoint.family]
    loop = asyncio.get_running_loop()
    # Replies are recognized by their payload, because Linux overwrites the identifier.
    token = os.urandom(TOKEN_BYTES)
    with _open_socket(endpoint.family) as sock:
        sock.setblocking(False)
        sock.connect(endpoint.sockaddr)
        sequence = 0
        while True:
            sequence += 1
            await loop.sock_sendall(sock, _build_request(icmp, sequence, token))
            with suppress(TimeoutError):
                async with asyncio.timeout(RESEND_INTERVAL_SECONDS):
                    while not _is_reply(icmp, await loop.sock_recv(sock, MAX_PACKET_BYTES), token):
                        await asyncio.sleep(0)  # `sock_recv` does not yield while packets wait
                    return


def _open_socket(family: socket.AddressFamily) -> socket.socket:
    """Open an unprivileged ICMP socket, or else a raw one, which needs root."""
    for kind in (socket.SOCK_DGRAM, socket.SOCK_RAW):
        with suppress(OSError):
            return socket.socket(family, kind, _ICMP[family].protocol)
    socket.socket(family, socket.SOCK_DGRAM).close()  # raises if the IP version is the problem
    raise ProbeError(Cause.UNAVAILABLE, NOT_PERMITTED)


def _build_request(icmp: _Icmp, sequence: int, token: bytes) -> bytes:
    """Return an echo request. For IPv6, the kernel replaces the checksum."""
    identifier = int.from_bytes(token[:2])
    packet = _HEADER.pack(icmp.echo_request, 0, 0, identifier, sequence) + token
    total = sum(word for (word,) in struct.iter_unpack("!H", packet))
    while total > 0xFFFF:
        total = (total & 0xFFFF) + (total >> 16)
    return _HEADER.pack(icmp.echo_request, 0, total ^ 0xFFFF, identifier, sequence) + token


def _is_reply(icmp: _Icmp, packet: bytes, token: bytes) -> bool:
    message = packet[-(_HEADER.size + len(token)) :]  # some sockets deliver the IP header too
    return message.endswith(token) and message[0] == icmp.echo_reply
