"""Moves datagrams that are larger than a packet through the network; see pieces.py."""

from __future__ import annotations

from dataclasses import dataclass, field

from priomon_sim.engine.clock import Clock
from priomon_sim.engine.pieces import Deliver, Paths, choose_piece_size, draw_latency
from priomon_sim.network.lines import transmission_time
from priomon_sim.network.links import Links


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
            route = self._paths.find_route(source, target)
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
