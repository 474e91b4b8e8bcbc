"""Carries messages over loopback: a UDP socket per node, and TCP between each two processes."""

import asyncio
import socket
import struct
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, suppress
from hmac import compare_digest
from secrets import token_bytes
from typing import Any

from priomon_core.errors import SettingError

HOST = "127.0.0.1"
MAX_DATAGRAM_BYTES = 65_507
FRAME_HEADER = struct.Struct("!III")  # the source, the target and the length of a TCP message


class Transport:
    """The sockets of one process's `nodes`. It calls `deliver` with the arguments of each `send`.

    Other programs can reach these ports too. A datagram must therefore come from a node's port,
    and a connection must start with the listener's token.
    """

    def __init__(
        self, nodes: Iterable[int], deliver: Callable[[int, int, bytes, bool], None]
    ) -> None:
        self.datagrams_sent = 0
        self.datagrams_received = 0
        self._nodes = nodes
        self._deliver = deliver
        self._token = token_bytes(16)
        self._sockets: dict[int, socket.socket] = {}
        self._addresses: dict[int, tuple[str, int]] = {}
        self._nodes_by_address: dict[tuple[str, int], int] = {}
        self._streams: dict[int, asyncio.StreamWriter] = {}  # by target
        self._opened = ExitStack()

    async def listen(self) -> dict[str, Any]:
        """Open the sockets, and return their description for `connect`. Raises `SettingError`."""
        loop = asyncio.get_running_loop()
        try:
            for node in self._nodes:
                udp = self._opened.enter_context(socket.socket(type=socket.SOCK_DGRAM))
                udp.bind((HOST, 0))
                udp.setblocking(False)
                self._sockets[node] = udp
                loop.add_reader(udp, self._read_datagrams, node)
                self._opened.callback(loop.remove_reader, udp)
            server = await asyncio.start_server(self._read_stream, HOST, 0)
        except OSError as error:
            raise SettingError(
                f"cannot open a socket for each node: {error.strerror}; use fewer nodes, or raise "
                "the limit on open files (ulimit -n)"
            ) from None
        self._opened.callback(server.close)
        return {
            "udp": {node: udp.getsockname()[1] for node, udp in self._sockets.items()},
            "tcp": server.sockets[0].getsockname()[1],
            "token": self._token,
        }

    async def connect(self, listeners: Sequence[dict[str, Any]]) -> None:
        """Connect to all processes, including this one, given what their `listen` has returned."""
        for listener in listeners:
            _, stream = await asyncio.open_connection(HOST, listener["tcp"])
            self._opened.callback(stream.close)
            stream.write(listener["token"])
            for node, port in listener["udp"].items():
                self._addresses[node] = HOST, port
                self._nodes_by_address[HOST, port] = node
                self._streams[node] = stream

    def send(self, source: int, target: int, data: bytes, reliable: bool) -> None:
        """Send a message. Raises `SettingError` if the system refuses a datagram."""
        if reliable:
            self._streams[target].write(FRAME_HEADER.pack(source, target, len(data)) + data)
            return
        self.datagrams_sent += 1
        try:
            self._sockets[source].sendto(data, self._addresses[target])
        except BlockingIOError:
            pass  # counted as lost, because it is never received
        except OSError as error:
            raise SettingError(
                f"send: cannot send a datagram of {len(data):,} bytes: {error.strerror}; "
                "send large messages with reliable=True"
            ) from None

    def close(self) -> None:
        """Read the datagrams that are still waiting, and close all sockets."""
        with self._opened:
            for node in self._sockets:
                self._read_datagrams(node)

    def _read_datagrams(self, node: int) -> None:
        waiting = []
        with suppress(BlockingIOError):
            while True:
                waiting.append(self._sockets[node].recvfrom(MAX_DATAGRAM_BYTES))
        for data, address in waiting:
            if address in self._nodes_by_address:
                self.datagrams_received += 1
                self._deliver(self._nodes_by_address[address], node, data, False)

    async def _read_stream(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            if compare_digest(await reader.readexactly(len(self._token)), self._token):
                while True:
                    header = await reader.readexactly(FRAME_HEADER.size)
                    source, target, length = FRAME_HEADER.unpack(header)
                    self._deliver(source, target, await reader.readexactly(length), True)
        writer.close()
