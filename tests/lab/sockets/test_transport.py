"""Tests the sockets of a process, on ports that the tests open."""

import asyncio
import socket

import pytest

from priomon_core.errors import SettingError
from priomon_lab.sockets.transport import FRAME_HEADER, HOST, Transport


def exchange(act):
    """Call `act(transport, listener)`, and return the transport and what it has delivered."""
    delivered = []
    transport = Transport([0, 1], lambda *message: delivered.append(message))

    async def run():
        listener = await transport.listen()
        await transport.connect([listener])
        try:
            await act(transport, listener)
        finally:
            transport.close()

    asyncio.run(run())
    return transport, delivered


def test_other_programs_messages_are_ignored():
    async def act(transport, listener):
        with socket.socket(type=socket.SOCK_DGRAM) as other:
            other.sendto(b"stray", (HOST, listener["udp"][1]))
        transport.send(0, 1, b"own", reliable=False)
        reader, writer = await asyncio.open_connection(HOST, listener["tcp"])
        writer.write(bytes(16) + FRAME_HEADER.pack(0, 1, 1) + b"x")
        writer.write_eof()
        await reader.read()
        writer.close()

    transport, delivered = exchange(act)
    assert delivered == [(0, 1, b"own", False)]
    assert (transport.datagrams_sent, transport.datagrams_received) == (1, 1)


def test_oversized_datagram_is_refused_with_advice():
    async def act(transport, listener):
        transport.send(0, 1, bytes(70_000), reliable=False)

    with pytest.raises(SettingError, match=r"70,000 bytes.*reliable=True"):
        exchange(act)
