"""The pieces in which large and reliable messages travel, and the paths that they take.

An event for each packet would be slow, so a message travels in *pieces* of one or more packets.
Each hop forwards a piece as soon as it has arrived, so sending and receiving overlap. All pieces of
a message have the same latency.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from priomon_core.config import SECOND
from priomon_sim.engine.clock import Clock
from priomon_sim.network.conditions import MTU
from priomon_sim.network.lines import transmission_time
from priomon_sim.network.links import Links, count_packets
from priomon_sim.network.rng import path_delay
from priomon_sim.network.routes import Hop

# Each queue after the first adds the time of one piece, which is at most 1/64 of the total.
PIECES_PER_QUEUE = 64
MAX_PIECE_NS = 5_000_000  # the longest time for which a piece of several packets occupies a line
MAX_PIECES = 10_000  # per message; this takes precedence over the other two limits

# Called with the time of arrival, and with the delays (ns) in queues and due to resends.
type Deliver = Callable[[int, int, int], None]


class Paths:
    """The network's paths at the current time."""

    def __init__(self, clock: Clock, links: Links) -> None:
        self.links = links
        self._clock = clock
        self._queue = clock.event_queue

    @property
    def now(self) -> int:
        """The time (ns)."""
        return self._queue.now

    def call_at(self, at: int, step: Callable[..., None], *arguments: object) -> None:
        """Call `step(*arguments)` at the time `at` (ns)."""
        self._clock.call_at(at, lambda _: step(*arguments))

    def is_open(self, source: int, target: int) -> bool:
        """Return whether a packet that leaves now has any chance to arrive."""
        return self.links.reaches(source, target, self.now) and not any(
            hop.is_cut or hop.model.loss.usual == 1 for hop in self.links.find_route(source, target)
        )


def choose_piece_size(size: int, route: list[Hop]) -> int:
    """Return the size of the pieces of a message of `size` bytes. The last may be smaller."""
    limits = [
        min(bandwidth * MAX_PIECE_NS // (8 * SECOND), hop.line_model.queue // 2)
        for hop in route
        if (bandwidth := hop.line_model.bandwidth)
    ]
    if not limits:
        return size
    longest = min(size // (PIECES_PER_QUEUE * max(1, len(limits) - 1)), *limits)
    return MTU * max(longest // MTU, count_packets(size // MAX_PIECES))


def draw_latency(state: int, *hops: Hop) -> int:
    """Return the latency (ns) of some hops, for the message whose random state is `state`."""
    latency = 0
    for hop in hops:
        latency += path_delay(state, hop.count, 0.0, hop.model.latency, hop.index)
    return latency


@dataclass(slots=True)
class Transfer:
    """A datagram in flight. `state` selects its random numbers, and `missing` counts bytes."""

    source: int
    target: int
    size: int
    state: int
    deliver: Deliver
    missing: int
    is_lost: bool = False
    # The delays that each hop has drawn, by the position in front of the hop.
    delays: dict[int, tuple[int, ...]] = field(default_factory=dict)


class LargeDatagrams:
    """Datagrams of several packets on links that are `limited`. One lost packet loses them."""

    def __init__(self, clock: Clock, links: Links) -> None:
        self._links = links
        self._paths = Paths(clock, links)

    def send(self, source: int, target: int, size: int, deliver: Deliver) -> None:
        """Send `size` bytes, and call `deliver` for each copy that arrives."""
        links = self._links
        number = links.next_number(source, target)
        state = links.random_state(source, target, number)
        # The first queue takes the datagram as a whole, and its pieces leave back to back.
        for end, position in links.cross(source, target, number, source, size, self._paths.now):
            transfer = Transfer(source, target, size, state, deliver, size)
            route = links.find_route(source, target)
            earliest = min(end, self._paths.now + draw_latency(state, route[0]))
            behind, largest = size, choose_piece_size(size, route)
            while piece := min(behind, largest):
                behind -= piece
                at = end - transmission_time(behind, route[0].line_model.bandwidth)
                self._paths.call_at(max(at, earliest), self._forward, transfer, piece, position)

    def _forward(self, transfer: Transfer, size: int, position: int, queued: int = 0) -> None:
        if transfer.is_lost:
            return
        if position == transfer.target:
            self._receive(transfer, size, queued)
            return
        links, now = self._links, self._paths.now
        hop = links.routes.next_hop(transfer.source, transfer.target, position)
        if not links.admit(hop, size, now):
            transfer.is_lost = True
            return
        departure = links.transmit(hop, size, now)
        if position not in transfer.delays:
            end = departure + transmission_time(transfer.size - size, hop.line_model.bandwidth)
            transfer.delays[position] = links.draw_delays(hop, transfer.state, transfer.size, end)
        if delays := transfer.delays[position]:
            at, queued = departure + min(delays), queued + departure - now
            self._paths.call_at(at, self._forward, transfer, size, hop.position, queued)

    def _receive(self, transfer: Transfer, size: int, queued: int) -> None:
        transfer.missing -= size
        if transfer.missing:
            return
        now = self._paths.now
        transfer.deliver(now, queued, 0)
        for delays in transfer.delays.values():
            if len(delays) > 1:
                copy_at = now + max(delays) - min(delays)
                self._paths.call_at(copy_at, transfer.deliver, copy_at, 0, 0)
