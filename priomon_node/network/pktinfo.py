"""Reads the local address at which a datagram arrived, and sets the source address of the reply.

A socket that is bound to all interfaces sends from whichever address the routing table prefers. A
router or stateful firewall drops a reply that does not come from the address that was contacted.
The socket options IP_PKTINFO and IPV6_PKTINFO (ip(7), RFC 3542) solve that. Where they are missing,
the kernel chooses the source address.
"""

from __future__ import annotations

import socket
import struct
import sys
from collections.abc import Iterable

ControlMessage = tuple[int, int, bytes]  # level, type, data

# Python defines IP_PKTINFO from 3.12 on.
IP_PKTINFO: int | None = getattr(socket, "IP_PKTINFO", 8 if sys.platform == "linux" else None)
IPV6_PKTINFO: int | None = getattr(socket, "IPV6_PKTINFO", None)
IPV6_RECVPKTINFO: int | None = getattr(socket, "IPV6_RECVPKTINFO", None)
CONTROL_BYTES = 128  # enough for both control messages, which a dual-stack socket gets for IPv4

IN_PKTINFO = struct.Struct("I4s4s")  # interface, local address, destination in the header
IN6_PKTINFO = struct.Struct("16sI")  # address, interface


def enable(bound: socket.socket) -> bool:
    """Ask the kernel for the local address of each datagram. Return False if unsupported."""
    if not hasattr(bound, "recvmsg"):
        return False
    enabled = _set_option(bound, socket.IPPROTO_IP, IP_PKTINFO)
    if bound.family == socket.AF_INET6:
        enabled |= _set_option(bound, socket.IPPROTO_IPV6, IPV6_RECVPKTINFO)
    return enabled


def _set_option(bound: socket.socket, level: int, option: int | None) -> bool:
    if option is None:
        return False
    try:
        bound.setsockopt(level, option, 1)
    except OSError:
        return False
    return True


def reply_control(received: Iterable[ControlMessage]) -> ControlMessage | None:
    """Return the control message that sends a reply from the address that received the request.

    `received` are the request's control messages. The result is None if they contain no address.

    The routing table still chooses the interface, because the return path can differ from the
    incoming one.
    """
    ipv6_control = None
    for level, kind, data in received:
        if (level, kind) == (socket.IPPROTO_IP, IP_PKTINFO):
            _, local, destination = IN_PKTINFO.unpack_from(data)
            # Linux fills in `local`, which is usable even after a broadcast. Other systems leave it
            # empty.
            return level, kind, IN_PKTINFO.pack(0, local if any(local) else destination, bytes(4))
        if (level, kind) == (socket.IPPROTO_IPV6, IPV6_PKTINFO):
            address, _ = IN6_PKTINFO.unpack_from(data)
            ipv6_control = level, kind, IN6_PKTINFO.pack(address, 0)
    return ipv6_control
