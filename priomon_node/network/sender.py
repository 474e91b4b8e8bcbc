"""Encrypts and sends an agent's datagrams, and keeps track of those that fail."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from priomon_core.budget.data_budget import ETHERNET_HEADER_BYTES
from priomon_core.config import SEAL_OVERHEAD
from priomon_core.purposes import Purpose
from priomon_core.state.identity import Address
from priomon_core.traffic_ledger import TrafficLedger
from priomon_node.network.closed_ports import ClosedPorts
from priomon_node.network.errors import SEND_FAILED, DatagramErrors, error_name
from priomon_node.network.udp import size_on_wire

if TYPE_CHECKING:
    from priomon_node.network.seal import Seal  # slow to import, and unused without a key


class DatagramSender:
    """The sending side of the gossip socket.

    `destinations` returns the addresses at which to try a peer, the best first. `clock` returns
    the time in nanoseconds.
    """

    def __init__(
        self,
        seal: Seal | None,
        destinations: Callable[[Address], Iterable[Address]],
        counters: Counter[str],
        clock: Callable[[], int],
        report: Callable[..., None],
    ) -> None:
        self.transport: asyncio.DatagramTransport | None = None
        """The socket. Nothing is sent while it is None."""
        self.interface_bytes = 0
        """Bytes sent, including headers."""
        self.ledger = TrafficLedger()
        """The same bytes by purpose. As in the simulator, they lack the Ethernet headers."""
        self.errors = DatagramErrors()
        self.closed_ports = ClosedPorts(clock)
        self._seal = seal
        self._destinations = destinations
        self._counters = counters
        self._clock = clock
        self._report = report

    def encrypt(self, payload: bytes) -> bytes:
        """Return the datagram for a payload. Without a cluster key, that is the payload itself."""
        return payload if self._seal is None else self._seal.close(payload)

    def send_challenge(self, payload: bytes, address: Address) -> None:
        """Send a challenge or response that tests a network path to exactly this address.

        Send errors are ignored, because they only show that the path does not work.
        """
        if self.transport is not None:
            data = self.encrypt(payload)
            with suppress(OSError):
                self.transport.sendto(data, address)
                self._count(data, address, Purpose.FINDING_PATHS)
                self._counters["path_validation_datagrams"] += 1

    def send_raw(self, data: bytes, peer: Address, purpose: int = Purpose.OTHER) -> int:
        """Send raw bytes to a peer, trying each of its addresses until the socket accepts one.

        Return the datagram's size, or 0 on failure. A bad address loses only this datagram.
        """
        transport = self.transport
        if transport is None:
            return 0
        self.closed_ports.count_try(peer)
        first_error = None
        for address in self._destinations(peer):
            try:
                transport.sendto(data, address)
            except Exception as error:
                first_error = first_error or error
            else:
                self._count(data, address, purpose)
                if self.errors.active:
                    self.errors.clear(SEND_FAILED, str(peer))
                return len(data)
        if first_error is not None:
            cause = error_name(first_error)
            self._counters[f"unsent_{cause}"] += 1
            self.errors.record(SEND_FAILED, cause, str(peer), self._clock())
            self._report("send failed", peer=str(peer), reason=str(first_error))
        return 0

    def _count(self, data: bytes, address: Address, purpose: int) -> None:
        size = size_on_wire(data, address.host)
        self.interface_bytes += size
        size -= ETHERNET_HEADER_BYTES
        headers = size - len(data) + (0 if self._seal is None else SEAL_OVERHEAD)
        self.ledger.add(0, purpose, 1, size, min(headers, size))
