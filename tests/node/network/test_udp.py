"""Tests that `UdpTransport` survives bad addresses and handlers, and reports a lost socket."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import struct
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from priomon_core.state.identity import Address
from priomon_node.network import udp
from priomon_node.network.udp import SocketError, UdpTransport, bind
from priomon_node.runtime.bounded_dict import BoundedDict
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS


class Heard(asyncio.DatagramProtocol):
    """A protocol that collects datagrams, and raises an exception if it receives b"fault"."""

    def __init__(self) -> None:
        self.datagrams: asyncio.Queue[bytes] = asyncio.Queue()
        self.errors: asyncio.Queue[Exception] = asyncio.Queue()
        self.ended: list[Exception | None] = []

    def datagram_received(self, data: bytes, addr: Any) -> None:
        if data == b"fault":
            raise ValueError("a fault of the agent")
        self.source = addr
        self.datagrams.put_nowait(data)

    def error_received(self, exc: Exception) -> None:
        self.errors.put_nowait(exc)

    def connection_lost(self, exc: Exception | None) -> None:
        self.ended.append(exc)


@pytest.fixture
def bound() -> Iterator[socket.socket]:
    with bind(Address("127.0.0.1", 0)) as bound:
        yield bound


def talk(
    bound: socket.socket, scenario: Callable[[UdpTransport, Heard, Any], Awaitable[None]]
) -> None:
    """Run a test coroutine with a transport, its protocol and its own address."""

    async def main() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        protocol = Heard()
        transport = UdpTransport(bound, protocol)
        async with asyncio.timeout(WAIT_SECONDS):
            await scenario(transport, protocol, bound.getsockname())
        transport.close()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("address", "refusal"),
    [
        (("\0", 7946), TypeError),
        (("127.0.0.1", 0), OSError),
        (("192.0.2.1", 9), OSError),  # not routable from loopback
        (("127.0.0.1", 1 << 16), OverflowError),
    ],
)
def test_invalid_address_raises_without_closing_the_transport(
    bound: socket.socket, address: tuple[str, int], refusal: type[Exception]
) -> None:
    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        with pytest.raises(refusal):
            transport.sendto(b"lost", address)
        transport.sendto(b"next", home)
        assert await protocol.datagrams.get() == b"next"

    talk(bound, scenario)


@pytest.mark.linux(reason="other systems do not tell")
def test_closed_port_is_reported_without_losing_other_datagrams(
    bound: socket.socket,
) -> None:
    address = "127.0.0.1", free_port()

    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        for number in range(3):
            transport.sendto(b"lost", address)
            transport.sendto(bytes([number]), home)
        assert [await protocol.datagrams.get() for _ in range(3)] == [b"\0", b"\1", b"\2"]
        error = await protocol.errors.get()
        assert isinstance(error, ConnectionRefusedError)
        assert error.filename == Address("127.0.0.1", address[1])

    talk(bound, scenario)


def test_exception_in_the_protocol_handler_loses_only_one_datagram(bound: socket.socket) -> None:
    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        for data in (b"fault", b"next"):
            transport.sendto(data, home)
        assert await protocol.datagrams.get() == b"next"

    talk(bound, scenario)


def test_dual_stack_socket_reports_unmapped_addresses() -> None:
    try:
        both = bind(Address("::", 0))
    except (OSError, SocketError) as error:
        pytest.skip(f"no IPv6 here: {error}")

    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        for host in ("127.0.0.1", "::1"):
            with bind(Address(host, 0)) as other:
                transport.sendto(b"to you", other.getsockname()[:2])
                loop = asyncio.get_running_loop()
                data, source = await loop.sock_recvfrom(other, 100)
                assert (data, source[:2]) == (b"to you", (host, home[1]))
                await loop.sock_sendto(other, b"to both", source)
                assert await protocol.datagrams.get() == b"to both"
                assert protocol.source[:2] == other.getsockname()[:2]

    talk(both, scenario)


@pytest.mark.skipif(
    not Path("/proc/net/if_inet6").exists(), reason="this machine does not speak IPv6"
)
def test_binding_to_a_scoped_address_is_refused_with_a_reason() -> None:
    with pytest.raises(SocketError, match="other machines cannot use an address with %"):
        bind(Address("fe80::1%lo", 0))


@pytest.mark.linux(reason="only Linux has all of 127.0.0.0/8")
@pytest.mark.parametrize("wildcard", ["0.0.0.0", "::"])
@pytest.mark.parametrize(("has_pktinfo", "expected"), [(True, "127.0.0.9"), (False, "127.0.0.1")])
def test_reply_leaves_from_the_address_that_was_contacted(
    monkeypatch: pytest.MonkeyPatch, wildcard: str, has_pktinfo: bool, expected: str
) -> None:
    if wildcard == "::" and not Path("/proc/net/if_inet6").exists():
        pytest.skip("no IPv6 here")
    if not has_pktinfo:
        monkeypatch.setattr(udp.pktinfo, "IP_PKTINFO", None)
        monkeypatch.setattr(udp.pktinfo, "IPV6_RECVPKTINFO", None)

    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        with bind(Address("127.0.0.1", 0)) as client:
            client.sendto(b"question", ("127.0.0.9", home[1]))
            await protocol.datagrams.get()
            transport.sendto(b"reply", protocol.source)
            assert await asyncio.get_running_loop().sock_recvfrom(client, 100) == (
                b"reply",
                (expected, home[1]),
            )

    talk(bind(Address(wildcard, 0)), scenario)


@pytest.mark.linux(reason="other systems do not report errors")
def test_reply_is_sent_after_the_contacted_address_is_gone() -> None:
    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        with bind(Address("127.0.0.1", 0)) as client:
            endpoint = udp.Endpoint(*client.getsockname())
            lost = udp.pktinfo.IN_PKTINFO.pack(0, socket.inet_aton("192.0.2.77"), bytes(4))
            endpoint.control = (socket.IPPROTO_IP, udp.pktinfo.IP_PKTINFO, lost)
            transport.sendto(b"lost", ("127.0.0.1", free_port()))
            transport.sendto(b"reply", endpoint)
            assert await asyncio.get_running_loop().sock_recv(client, 100) == b"reply"
            assert isinstance(await protocol.errors.get(), ConnectionRefusedError)
            assert protocol.errors.empty()

    talk(bind(Address("0.0.0.0", 0)), scenario)


def test_transport_can_replace_its_socket(bound: socket.socket) -> None:
    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        with bind(Address("127.0.0.1", 0)) as other:
            new = other.getsockname()
            transport.replace_socket(other)
            transport.sendto(b"here", new)
            assert await protocol.datagrams.get() == b"here"
            assert protocol.source == new
            transport.close()

    talk(bound, scenario)


def test_lost_socket_raises_socket_error(bound: socket.socket) -> None:
    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        with open(os.devnull) as nothing:  # noqa: PTH123
            os.dup2(nothing.fileno(), bound.fileno())
        with pytest.raises(OSError, match="non-socket"):
            transport.sendto(b"lost", home)
        with pytest.raises(SocketError, match="the gossip socket is gone"):
            await transport.closed()
        assert [type(end) for end in protocol.ended] == [SocketError]

    talk(bound, scenario)


def test_closing_on_purpose_raises_no_error(bound: socket.socket) -> None:
    async def scenario(transport: UdpTransport, protocol: Heard, home: Any) -> None:
        transport.close()
        transport.close()
        await transport.closed()
        assert protocol.ended == [None]

    talk(bound, scenario)


def test_link_local_interface_appears_only_in_socket_addresses(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(udp, "_link_local_interfaces", BoundedDict[str, int](9))
    lo = socket.if_nametoindex("lo")
    assert udp.to_sockaddr("fe80::1", 9) == ("fe80::1", 9, 0, 0)
    heard = [
        ("fe80::1%eth0", 9, 0, 7),
        ("fe80::2%eth1", 9, 0, 8),
        ("fd00::1", 9, 0, 0),
        ("::ffff:10.0.0.1", 9, 0, 0),
        ("10.0.0.1", 9),
    ]
    assert [udp.from_sockaddr(*source).host for source in heard] == [
        "fe80::1",
        "fe80::2",
        "fd00::1",
        "10.0.0.1",
        "10.0.0.1",
    ]
    assert [
        udp.to_sockaddr(host, 9)[3:]
        for host in ("fe80::1", "fe80::2", "fe80::3%lo", "fe80::4", "fd00::1")
    ] == [
        (7,),
        (8,),
        (lo,),
        (lo,),
        (),
    ]


@pytest.mark.parametrize(
    ("sender", "target", "expected"),
    [
        ("192.0.2.1", "192.0.2.1", errno.ECONNREFUSED),
        ("192.0.2.254", "192.0.2.1", errno.EHOSTUNREACH),
        ("::ffff:192.0.2.1", "192.0.2.1", errno.ECONNREFUSED),
        ("2001:db8::1", "2001:db8::1", errno.ECONNREFUSED),
        ("2001:db8::fe", "2001:db8::1", errno.EHOSTUNREACH),
    ],
)
def test_only_the_target_itself_can_report_a_closed_port(sender, target, expected):
    family, layout = (
        (socket.AF_INET6, "=I12xH6x") if ":" in sender else (socket.AF_INET, "=I12xH2x")
    )
    data = struct.pack(layout, errno.ECONNREFUSED, family) + socket.inet_pton(family, sender)
    assert udp.parse_icmp_error(data, Address(target, 7946)).errno == expected
