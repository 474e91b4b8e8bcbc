"""Opens the connections between nodes, and breaks them when a node stops.

A connection joins one generation of a node to one generation of its peer. Each has its own `End`,
which opens with the first byte that it sends or receives. A node that stops closes its ends. Each
peer keeps its end, and loses the messages that it sends there, until a *reset* reaches it. The
reset follows the last message of the old generation, and precedes the first of the new one.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from priomon_sim.engine.clock import Clock
from priomon_sim.engine.connections.fair_queue import SharedLines
from priomon_sim.engine.connections.stream import Listener, Stream, Transfer
from priomon_sim.engine.connections.tcp import CongestionWindow, TcpStream
from priomon_sim.engine.pieces import Deliver, Paths, draw_latency
from priomon_sim.network.links import UNREACHABLE, Links
from priomon_sim.network.rng import MAX_RTO_NS, MIN_RTO_NS
from priomon_sim.user_code.outgoing import OutgoingMessage


@dataclass(slots=True, eq=False)
class End:
    """One node's end of a connection. It has a `stream` only while it has messages to send."""

    node: int
    generation: int
    peer: int
    peer_generation: int
    stream: Stream | None = None
    congestion: CongestionWindow | None = None


class Owner(Protocol):
    """A node, as its connections see it; `Endpoint` describes the methods."""

    def note_broken(self, peer: int) -> None: ...

    def note_progress(self, peer: int) -> None: ...


class Connections:
    """All connections of a run. `nodes[i]` is the latest generation of node i."""

    def __init__(self, clock: Clock, links: Links, nodes: Sequence[Owner], tcp: bool) -> None:
        self._paths = Paths(clock, links)
        self._lines = SharedLines(clock)
        self._nodes = nodes
        self._tcp = tcp
        self._generations: Counter[int] = Counter()
        self._down: set[int] = set()
        self._ends: dict[int, dict[int, End]] = defaultdict(dict)  # the open ones, by node and peer
        self._draining: dict[int, list[End]] = defaultdict(list)  # closed with a stream, by node
        self._ends_to: dict[int, dict[End, None]] = defaultdict(dict)  # both kinds, by peer

    def send(
        self,
        source: int,
        target: int,
        size: int,
        deliver: Deliver,
        handle: OutgoingMessage,
        count_sent: Callable[[int], None],
    ) -> None:
        """Send `size` bytes, and call `deliver` when they and all earlier messages have arrived.

        `count_sent` gets the size of each piece that leaves.
        """
        links = self._paths.links
        number = links.next_number(source, target)
        if links.routes.distance(source, target) == UNREACHABLE:
            links.count_lost("unreachable")
            return
        is_new = target not in self._ends[source]
        if is_new:
            self._open(source, target, self._generations[target])
        end = self._ends[source][target]
        if target in self._down or end.peer_generation != self._generations[target]:
            links.count_lost("down")
            # An older end already has a reset that is being repeated.
            self._send_reset(end, self._draw_latency(source, target), repeat=is_new)
            return
        end.stream = end.stream or self._create_stream(end)
        state = links.random_state(source, target, number)
        end.stream.send(Transfer(number, max(size, 1), state, handle, deliver, count_sent))

    def stop_node(self, node: int, announced: bool) -> None:
        """Break a node's connections. If its stop is `announced`, it completes its messages."""
        self._down.add(node)
        for end in self._ends.pop(node, {}).values():
            if end.stream:
                self._draining[node].append(end)
            else:
                del self._ends_to[end.peer][end]
        if not announced:
            self._stop_sending(node)
        for end in list(self._ends_to.get(node, ())):
            if end.stream:
                end.stream.finish()
            if end.peer_generation == self._generations[node]:
                self._send_reset(end)

    def start_node(self, node: int) -> None:
        """Start a stopped node's next generation, which does not complete the old messages."""
        self._stop_sending(node)
        self._down.discard(node)
        self._generations[node] += 1

    def _stop_sending(self, node: int) -> None:
        for stream in [end.stream for end in self._draining.get(node, ()) if end.stream]:
            stream.stop_sending()

    def _open(self, node: int, peer: int, peer_generation: int) -> None:
        end = self._ends[node][peer] = End(node, self._generations[node], peer, peer_generation)
        self._ends_to[peer][end] = None

    def _is_open(self, end: End) -> bool:
        return self._ends[end.node].get(end.peer) is end

    # Streams

    def _create_stream(self, end: End) -> Stream:
        pair = end.node, end.peer
        listener = Listener(
            accept=partial(self._accept, end),
            note_progress=lambda: self._nodes[end.peer].note_progress(end.node),
            note_finished=partial(self._release_stream, end),
        )
        if not self._tcp:
            return Stream(self._paths, self._lines, pair, listener)
        end.congestion = end.congestion or CongestionWindow()
        return TcpStream(self._paths, self._lines, pair, listener, end.congestion)

    def _accept(self, sender: End) -> bool:
        """Open the receiver's end if necessary. Return False if it has a newer connection."""
        ends, source = self._ends[sender.peer], sender.node
        if source in ends and ends[source].peer_generation < sender.generation:
            self._reset(ends[source])
        if source not in ends:
            self._open(sender.peer, source, sender.generation)
        return ends[source].peer_generation == sender.generation

    def _release_stream(self, end: End) -> None:
        end.stream = None
        if self._is_open(end):
            return
        self._draining[end.node].remove(end)
        del self._ends_to[end.peer][end]
        other = self._ends[end.peer].get(end.node)
        if other and other.peer_generation == end.generation:
            self._send_reset(other)

    # Resets

    def _send_reset(self, end: End, delay: int = 0, repeat: bool = True) -> None:
        """Send a reset to an end after `delay` ns. `repeat` retries it while the path is cut."""
        arrival = self._paths.now + delay + self._draw_latency(end.peer, end.node)
        self._paths.call_at(arrival, self._receive_reset, end, delay, repeat)

    def _receive_reset(self, end: End, delay: int, repeat: bool) -> None:
        is_early = any(
            (other.peer, other.generation) == (end.node, end.peer_generation)
            for other in self._draining[end.peer]
        )
        if is_early or not self._is_open(end):
            return
        # One direction is enough, or an end on a one-way link would stay broken for good.
        if self._paths.is_open(end.peer, end.node) or self._paths.is_open(end.node, end.peer):
            self._reset(end)
        elif repeat:
            self._send_reset(end, min(max(2 * delay, MIN_RTO_NS), MAX_RTO_NS))

    def _reset(self, end: End) -> None:
        del self._ends[end.node][end.peer]
        del self._ends_to[end.peer][end]
        self._nodes[end.node].note_broken(end.peer)

    def _draw_latency(self, source: int, target: int) -> int:
        state = self._paths.links.random_state(source, target, self._paths.now)
        return draw_latency(state, *self._paths.links.find_route(source, target))
