"""One node on real sockets, and its stand-in inside the network model.

The model has a `StandIn` for every node of the cluster. Faults stop, pause and restart the
stand-ins, and a `SocketNode` runs only from its stand-in's timers, so it shares that fate. The node
draws its own phase and peers, and therefore shares no random choice with its simulation.

A process's model carries only the messages of that process's nodes, so a connection between two
processes can exist in both models. A model's notice that it has broken travels over TCP, behind
the messages that the model has delivered, and the real node passes on one of the two notices.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from functools import partial
from random import Random
from typing import Any

from priomon_core.traffic_ledger import TrafficLedger
from priomon_lab.sockets.codec import Codec
from priomon_lab.sockets.transport import Transport
from priomon_results.measure.custom import CustomMeasures
from priomon_sim.protocol import Host, Protocol, attach, call_hook
from priomon_sim.scenario.document import Scenario
from priomon_sim.user_code.hooks import find_method, hook
from priomon_sim.user_code.outgoing import OutgoingMessage


class Frame(bytes, Enum):
    """The first byte of everything that travels over TCP."""

    MESSAGE = b"m"
    PROGRESS = b"p"
    CLOSED = b"c"  # the connection has broken in the model of the stopped peer's process
    REFUSED = b"r"  # it has broken in the model of the surviving node's process


@dataclass(frozen=True, slots=True)
class Services:
    """The objects that a process's nodes share. `payload_bytes` sums up their messages' sizes."""

    scenario: Scenario
    nodes: range
    protocol_class: type[Protocol]
    codec: Codec
    transport: Transport
    measures: CustomMeasures
    stop_run: Callable[[], None]
    payload_bytes: Counter[str] = field(default_factory=Counter)
    classifier: TrafficLedger = field(default_factory=TrafficLedger)  # the model does the counting


class StandIn(Protocol):
    """A node as the network model sees it. `node` is the real one, if it runs in this process."""

    has_replica = False
    node: SocketNode | None = None
    services: Services

    def attach_to_simulator(self, host: Host, *arguments: Any) -> None:
        """Keep the model's services, which the real node uses for its timers and messages."""
        super().attach_to_simulator(host, *arguments)
        self.host = host

    def begin(self, peers: Sequence[int]) -> None:
        """Do nothing, because the real node has its own rounds."""

    def received(self, peer: int, message: tuple[str, Callable[[], None]]) -> None:
        """Put a message that has passed the network model on its socket."""
        _, transmit = message
        transmit()

    @hook
    def leaving(self) -> None:
        """Let the real node say goodbye."""
        if self.node is not None:
            call_hook(self.node.protocol, "leaving", self.now)

    @hook
    def connection_broken(self, peer: int) -> None:
        """Tell the real node, wherever it runs."""
        frame = Frame.CLOSED if peer in self.services.nodes else Frame.REFUSED
        self.services.transport.send(peer, self.me, frame, reliable=True)

    @hook
    def transfer_progressed(self, peer: int) -> None:
        """Tell the real node. This is frequent, so it avoids the socket if it can."""
        if self.node is not None:
            call_hook(self.node.protocol, "transfer_progressed", self.now, peer)
        else:
            self.services.transport.send(peer, self.me, Frame.PROGRESS, reliable=True)


class SocketNode:
    """An instance of the user's protocol, from its start until it stops."""

    def __init__(self, services: Services, stand_in: StandIn) -> None:
        scenario, now = services.scenario, stand_in.now
        self._services = services
        self._stand_in = stand_in
        self._has_heard: dict[int, bool] = {}  # by connected peer: whether it has sent anything
        self._random = Random(f"{scenario.seed} {stand_in.me} {now} rounds")
        self.protocol = services.protocol_class(None, stand_in.settings)
        host = replace(
            stand_in.host, send=self._send, measures=services.measures, stop_run=services.stop_run
        )
        random = Random(f"{scenario.seed} {stand_in.me} {now} protocol")
        identity = stand_in.me, stand_in.neighbours, random
        attach(self.protocol, host, *identity, ((), ()), lambda: stand_in.measured)
        call_hook(self.protocol, "setup", now)

        period = scenario.gossip.period
        if scenario.together and now == 0:
            delay, self._next_round = period, period
        else:
            delay, self._next_round = 0, now + period // 2 + self._random.randrange(period)
        stand_in.host.call_later(delay, self._begin_round)

    def receive(self, source: int, data: bytes, reliable: bool) -> None:
        """Pass a datagram or a frame to the protocol, once the node is not paused."""
        handle = self._handle_frame if reliable else self._handle_message
        self._stand_in.host.call_later(0, partial(handle, source, data))

    def _handle_message(self, source: int, data: bytes, now: int) -> None:
        self.protocol.now = now
        find_method(self.protocol, "received")(source, self._services.codec.decode(data))

    def _handle_frame(self, source: int, data: bytes, now: int) -> None:
        match Frame(data[:1]):
            case Frame.MESSAGE:
                self._has_heard[source] = True
                self._handle_message(source, data[1:], now)
            case Frame.PROGRESS:
                self._has_heard[source] = True
                call_hook(self.protocol, "transfer_progressed", now, source)
            case Frame.REFUSED if self._has_heard.get(source, True):
                pass  # `CLOSED` will follow the peer's last message, or has already done so
            case Frame.CLOSED | Frame.REFUSED:
                self._has_heard.pop(source, None)
                call_hook(self.protocol, "connection_broken", now, source)

    def _begin_round(self, now: int) -> None:
        gossip, neighbours = self._services.scenario.gossip, self._stand_in.neighbours
        self.protocol.now = now
        find_method(self.protocol, "begin")(
            self._random.sample(neighbours, min(gossip.fanout, len(neighbours)))
        )
        while self._next_round <= now:  # skip the rounds that a pause has covered
            self._next_round += gossip.period
        self._stand_in.host.call_later(self._next_round - now, self._begin_round)

    def _send(
        self, peer: int, message: Any, size: int, reliable: bool = False
    ) -> OutgoingMessage | None:
        services = self._services
        data = services.codec.encode(message, "send")
        services.payload_bytes.update(declared=int(size), encoded=len(data))
        if reliable:
            self._has_heard.setdefault(peer, False)
            data = Frame.MESSAGE + data
        transmit = partial(services.transport.send, self._stand_in.me, peer, data, reliable)
        purpose = services.classifier.labels[services.classifier.classify_content(message)]
        return self._stand_in.send(peer, (purpose, transmit), size, reliable)
