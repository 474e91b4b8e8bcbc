"""Carries the messages of all nodes, with or without replicas, through the network.

The transport checks a message, has its sender count it, moves it along its route, and hands it to
its target. It never looks at the content. Each datagram in flight is one object in the clock's
event queue; transfers.py moves those of several packets, and connections/ the reliable messages.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from priomon_sim.engine.clock import Clock, Scheduled
from priomon_sim.engine.connections.table import Connections
from priomon_sim.engine.transfers import LargeDatagrams
from priomon_sim.message_checks import MAX_MESSAGE_BYTES, check_peer, check_size
from priomon_sim.network.conditions import MTU
from priomon_sim.network.links import Links
from priomon_sim.outgoing import OutgoingMessage


class Endpoint(Scheduled):
    """A node as the transport sees it. Sizes are bytes on the wire.

    A subclass may serve as its own timer, which saves an object per node.
    """

    index: int

    def count_datagram(self, size: int) -> None:
        """Count a datagram that this node sends."""
        raise NotImplementedError

    def count_stream(self) -> None:
        """Count a message that this node sends over TCP, without its bytes."""
        raise NotImplementedError

    def count_stream_bytes(self, size: int) -> None:
        """Count bytes that leave this node over TCP."""
        raise NotImplementedError

    def number_datagram(self, target: int) -> int:
        """Return a new number, which selects a datagram's loss and delay on a simple network."""
        raise NotImplementedError

    def deliver(self, packet: Packet, now: int) -> None:
        """Take a message that has arrived. The transport may then reuse `packet`."""
        raise NotImplementedError

    def note_broken(self, peer: int) -> None:
        """Handle the notice that the connection to a peer has broken."""
        raise NotImplementedError

    def note_progress(self, peer: int) -> None:
        """Handle the arrival of bytes on a connection that has more to deliver."""
        raise NotImplementedError


class Packet(Scheduled):
    """A message in flight. It has arrived when `position` is `target`; see `Links.cross`."""

    source: int
    target: int
    content: Any
    size: int  # bytes on the wire
    is_stream: bool  # whether it travels over TCP
    sequence: int  # its number on the link
    position: int

    def __init__(self, transport: Transport) -> None:
        self.transport = transport

    def fire(self, now: int) -> None:
        """Deliver the message or schedule its next step, and then free this object for reuse."""
        if self.position == self.target:
            _deliver(self, now)
        else:
            self.transport.cross(self, now)
        self.content = None
        self.transport.spare_packets.append(self)


def _deliver(packet: Packet, now: int) -> None:
    """Hand a message to the latest generation of its target."""
    endpoint = packet.transport.endpoints[packet.target]
    endpoint.deliver(packet, now)


class Transport:
    """The network between the `endpoints`, whose owner replaces those that restart.

    `overhead` is the number of bytes that each message adds to its payload on the wire. `tcp` is
    the setting `network.tcp`.
    """

    def __init__(
        self, clock: Clock, links: Links, endpoints: list[Any], overhead: int, tcp: bool
    ) -> None:
        self.endpoints = endpoints
        self.overhead = overhead
        self.spare_packets: list[Packet] = []  # reusing one saves an allocation
        self._node_count = len(endpoints)
        self._links = links
        self._queue = clock.event_queue
        self._large = LargeDatagrams(clock, links)
        self._reliable = Connections(clock, links, endpoints, tcp)

    def send_datagram(self, sender: Endpoint, peer: Any, content: Any, payload: Any) -> None:
        """Send a datagram of `payload` bytes. Raises `SettingError` for an invalid peer or size."""
        source, target = sender.index, self._check_peer(peer)
        size = self._check_size(payload) + self.overhead
        now = self._queue.now
        sender.count_datagram(size)
        if self._links.is_direct:
            if self._links.is_simple:
                number = sender.number_datagram(target)
            else:
                number = self._links.next_number(source, target)
            delay = self._links.simple_delay(source, target, number, size)
            if delay >= 0:
                self._queue.put(self._pack(source, target, content, size, False), now + delay)
            return
        packet = self._pack(source, target, content, size, False)
        if self._links.limited and size > MTU:
            self._large.send(source, target, size, partial(_deliver, packet))
        else:
            packet.sequence = self._links.next_number(source, target)
            packet.position = source
            self.cross(packet, now)
            self.spare_packets.append(packet)

    def send_reliable(
        self, sender: Endpoint, peer: Any, content: Any, payload: Any, handle: OutgoingMessage
    ) -> None:
        """Send a message that arrives once and in order, unless its `handle` is cancelled."""
        source, target = sender.index, self._check_peer(peer)
        size = self._check_size(payload) + self.overhead
        sender.count_stream()
        packet = self._pack(source, target, content, size, True)
        self._reliable.send(source, target, size, partial(_deliver, packet), handle)

    def send_stream(self, sender: Endpoint, peer: Any, content: Any, wire_size: Any) -> None:
        """Send a message over a TCP connection of its own. `wire_size` includes all headers."""
        source, target = sender.index, self._check_peer(peer)
        size = self._check_size(wire_size)
        sender.count_stream()
        packet = self._pack(source, target, content, size, True)
        if self._links.limited and self._links.can_connect(source, target):
            self._reliable.send(source, target, size, partial(_deliver, packet), OutgoingMessage())
            return
        at, retransmitted = self._links.stream_arrival(source, target, size, self._queue.now)
        sender.count_stream_bytes(size + retransmitted)
        if at >= 0:
            self._queue.put(packet, at)

    def cross(self, packet: Packet, now: int) -> None:
        """Schedule the next step of a datagram: none if it is lost, and two if it is duplicated."""
        source, target, size, sequence = packet.source, packet.target, packet.size, packet.sequence
        for at, position in self._links.cross(source, target, sequence, packet.position, size, now):
            moved = self._pack(source, target, packet.content, size, False)
            moved.sequence = sequence
            moved.position = position
            self._queue.put(moved, at)

    def note_stop(self, index: int, announced: bool) -> None:
        """Handle the stop of a node. One that leaves completes its reliable messages."""
        self._reliable.stop_node(index, announced)

    def note_start(self, index: int) -> None:
        """Handle the restart of a node."""
        self._reliable.start_node(index)

    def _pack(self, source: int, target: int, content: Any, size: int, is_stream: bool) -> Packet:
        """Return a packet that arrives when it fires."""
        packet = self.spare_packets.pop() if self.spare_packets else Packet(self)
        packet.source = source
        packet.target = packet.position = target
        packet.content = content
        packet.size = size
        packet.is_stream = is_stream
        return packet

    # These two handle the usual case without calling uncompiled code.

    def _check_peer(self, peer: Any) -> int:
        if type(peer) is int and 0 <= peer < self._node_count:
            return peer
        return check_peer(peer, self._node_count)

    def _check_size(self, size: Any) -> int:
        if type(size) is int and 0 <= size <= MAX_MESSAGE_BYTES:
            return size
        return check_size(size)
