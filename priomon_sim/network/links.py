"""The network model, which decides whether and when each datagram arrives.

A *link* is one direction between two nodes, and has latency and packet loss. Bandwidth is modelled
separately, by drop-tail FIFO transmit queues (`line` in the code), each shared by all traffic that
crosses it. routes.py finds the queues and the conditions on a datagram's way.

The simulator applies this model to messages in flight, and real agents in an experiment apply it to
the messages that they send. Both use the same random numbers (see rng.py), so the nth datagram on a
link is lost or delayed in the same way in both.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from typing import TYPE_CHECKING

from priomon_core.errors import SettingError
from priomon_core.state.table import LongRow
from priomon_sim.network.conditions import (
    CABLE,
    MTU,
    NS_PER_DATAGRAM,
    BurstSchedule,
    LinkChange,
    RegionMap,
    line_ends,
)
from priomon_sim.network.conditions import LinkModel as LinkModel
from priomon_sim.network.conditions import Loss as Loss
from priomon_sim.network.lines import Line, transmission_time
from priomon_sim.network.rng import (
    BURST,
    BURSTS,
    COPY,
    DUPLICATE,
    HOPS,
    REORDER,
    child_state,
    datagram_delay,
    link_id,
    path_delay,
    tcp_delay,
    uniform,
)
from priomon_sim.network.routes import ActiveFault, Hop, Pair, Routes

if TYPE_CHECKING:
    from priomon_sim.network.route_table import RouteTable

MAX_NODES = 1 << 16  # with replicas
MAX_LEAN_NODES = 1 << 24  # without replicas
UNREACHABLE = 65535  # the hop count of two nodes without a path between them
# How long a NAT router lets replies in. Linux uses this timeout for a new UDP flow, and a longer
# one for an established flow.
NAT_TIMEOUT_NS = 30_000_000_000
MAX_USABLE_LOSS = 0.5  # two nodes that lose more in one direction do not count as connected
FIRST_ROUTER = -2  # the IDs of the changes that stop routers count down from here
MIN_TABLE_ENTRIES = 1 << 10  # a power of 2
_HASH_MULTIPLIER = 0x2545F491  # odd; only the low 63 bits of its product with a link ID are used
_MTU = MTU  # a private copy, which becomes a C integer when this module is compiled

Step = tuple[int, int]
"""A time (ns) and a datagram's position at that time; see routes.py."""


class MessageCounter:
    """The number of messages sent on each link.

    Every message needs a lookup, so this is an open-addressing hash table of plain integers
    instead of a dict.
    """

    def __init__(self) -> None:
        # Each entry is two cells: the link ID plus 1 (0 if the entry is empty), and the count.
        self._table = LongRow(2 * MIN_TABLE_ENTRIES)
        self._used = 0
        self.total = 0

    def next_number(self, link: int) -> int:
        """Count a message on a link and return its sequence number, starting at 0."""
        entry = self._find_entry(link)
        if not self._table.cells[entry]:
            self._used += 1
            if 4 * self._used > self._table.length:  # more than half full
                self._grow()
                entry = self._find_entry(link)
            self._table.cells[entry] = link + 1
        number: int = self._table.cells[entry + 1]
        self._table.cells[entry + 1] = number + 1
        self.total += 1
        return number

    def _find_entry(self, link: int) -> int:
        """Return the offset of a link's entry, or of the empty entry where it belongs."""
        table = self._table.cells
        mask = self._table.length - 2
        entry = (link * _HASH_MULTIPLIER >> 19) & mask
        while table[entry] and table[entry] != link + 1:
            entry = (entry + 2) & mask
        return entry

    def _grow(self) -> None:
        old = self._table
        self._table = LongRow(2 * old.length)
        for offset in range(0, old.length, 2):
            if old.cells[offset]:
                entry = self._find_entry(old.cells[offset] - 1)
                self._table.cells[entry] = old.cells[offset]
                self._table.cells[entry + 1] = old.cells[offset + 1]


class Links:
    """The simulated network: all links of a run. Raises `SettingError` for invalid arguments.

    Arguments:

    - `default`: the model of every link and transmit queue that has no model of its own.
    - `overrides`: the models of individual links, by (source, target). A link whose bandwidth
      differs from the default gets its own queue and bypasses its nodes' uplink and downlink.
    - `hops(source, target)`: the path length in an underlay. Each hop adds latency and loss.
    - `nat_groups[i]`: the NAT router that node i is behind, or 0. Nodes behind the same router
      reach each other, but from outside only replies get in.
    - `lines`: the models of individual uplinks (key `node`) and downlinks (key `~node`).
    - `table`: the routes of an underlay. It replaces `hops`, and `overrides` has models of edges.
    - `paths`: the end-to-end rules between nodes of an underlay that are not neighbours.
    - `regions`: the models that replace `default` between the regions of an overlay. They
      differ from it only in latency and independent loss.

    Attributes:

    - `lost`: the number of lost datagrams, by cause. TCP segments are retransmitted instead.
    - `routers`: the outgoing edges of the nodes that forward traffic only while they run.
    - `queued_time`: the sum of the times (ns) that packets have spent in queues.
    - `resent_time`: the sum of the times (ns) that resends have added in `stream_arrival`.
    - `is_simple`: whether all links have only the default's latency and independent loss.
    - `is_direct`: the same, but these two may depend on the regions of a link's ends.
    - `limited`: whether datagrams must be moved step by step with `cross`, because a bandwidth is
      limited or the edges of an underlay have different conditions.
    """

    def __init__(
        self,
        nodes: int,
        seed: int,
        default: LinkModel,
        overrides: Mapping[tuple[int, int], LinkModel] | None = None,
        hops: Callable[[int, int], int] | None = None,
        nat_groups: Sequence[int] | None = None,
        lines: Mapping[int, LinkModel] | None = None,
        table: RouteTable | None = None,
        paths: Mapping[Pair, LinkChange] | None = None,
        regions: RegionMap | None = None,
    ) -> None:
        if not 0 < nodes <= MAX_LEAN_NODES:
            raise SettingError(f"a network must have 1 to {MAX_LEAN_NODES} nodes, got {nodes}")
        overrides = overrides or {}
        hops = table.hops if table else hops
        for source, target in overrides:
            if not (0 <= source < nodes and 0 <= target < nodes):
                raise SettingError(
                    f"an override names the link {source} -> {target}; "
                    f"expected nodes from 0 to {nodes - 1}"
                )
        self.lost = {"loss": 0, "queue": 0, "unreachable": 0}
        self.routers: Mapping[int, Set[Pair]] = {}
        self.queued_time = 0
        self.resent_time = 0
        self._seed = seed & 0xFFFFFFFFFFFFFFFF
        self._default = default
        self._regions = regions
        self._latency = tuple(map(float, default.latency))  # floats are faster in compiled code
        self._loss = default.loss.usual
        self.routes = Routes(
            self._seed, default, overrides, lines or {}, paths or {}, regions, hops, table
        )
        self._is_flat = hops is None and nat_groups is None
        self._nat_groups = nat_groups
        # By link: when a node behind NAT last sent a datagram out over it (ns).
        self._last_outbound: dict[int, int] = {}
        self._cuts: dict[int, tuple[Set[int], Set[int]]] = {}
        self._sent = MessageCounter()
        self._packets = MessageCounter()  # the clock of bursts that are `Loss.counted`
        self._burst_schedules: dict[tuple[int, int, int], BurstSchedule] = {}
        self._lines: dict[int, Line] = {}  # the transmit queues that have been used, by ID
        self._dropped_bytes: dict[int, int] = {}  # by node: the bytes that its uplink dropped
        self._update_flags()

    def cut(self, number: int, sources: Set[int], targets: Set[int]) -> None:
        """Drop all traffic from `sources` to `targets` until `heal(number)` is called."""
        self._cuts[number] = sources, targets
        if edges := find_cut_edges(self.routers, sources, targets):
            self.degrade_edges(number, edges, None)
        self._update_flags()

    def heal(self, number: int) -> None:
        """Undo a `cut`."""
        if find_cut_edges(self.routers, *self._cuts.pop(number)):
            self.restore(number)
        self._update_flags()

    def degrade(self, number: int, nodes: Set[int], model: LinkModel | LinkChange) -> None:
        """Change all links of `nodes` until `restore(number)` is called.

        If several calls change the same condition of a link, the latest one wins.
        """
        self.routes.add_fault(number, ActiveFault(nodes, frozenset(), LinkChange.of(model)))
        self._update_flags()

    def degrade_edges(self, number: int, edges: Set[Pair], change: LinkChange | None) -> None:
        """Change directed edges, or cut them if `change` is None, until `restore(number)`."""
        self.routes.add_fault(number, ActiveFault(frozenset(), edges, change))
        self._update_flags()

    def restore(self, number: int) -> None:
        """Undo a `degrade` or a `degrade_edges`."""
        self.routes.remove_fault(number)
        self._update_flags()

    def set_running(self, node: int, is_running: bool) -> None:
        """Let a node stop or resume forwarding, if it is one of the `routers`."""
        if node in self.routers and is_running:
            self.restore(FIRST_ROUTER - node)
        elif node in self.routers:
            self.degrade_edges(FIRST_ROUTER - node, self.routers[node], None)

    def _update_flags(self) -> None:
        """Work out whether datagrams can take the fast path, or must be moved step by step."""
        self.limited = self.routes.limited
        has_exceptions = self.routes.has_exceptions or bool(self._cuts)
        self.is_direct = self._is_flat and self._default.simple and not has_exceptions
        self.is_simple = self.is_direct and self._regions is None

    def count_lost(self, cause: str) -> None:
        """Count a message that was lost."""
        self.lost[cause] = self.lost.get(cause, 0) + 1

    def reaches(self, source: int, target: int, now: int) -> bool:
        """Return whether a packet that leaves now has a path, and passes partitions and NAT."""
        return not (
            self.routes.distance(source, target) == UNREACHABLE
            or self._is_cut(source, target)
            or self._is_blocked_by_nat(source, target, now)
        )

    def can_connect(self, source: int, target: int) -> bool:
        """Return whether `source` can open a new TCP connection to `target`."""
        groups = self._nat_groups
        is_behind_nat = groups is not None and groups[target] not in (0, groups[source])
        has_path = self.routes.distance(source, target) != UNREACHABLE
        return has_path and not is_behind_nat and not self._is_cut(source, target)

    def can_talk(self, node: int, peer: int) -> bool:
        """Return whether most datagrams pass in both directions, once either node has called."""
        if self._is_cut(node, peer) or self._is_cut(peer, node):
            return False
        if not (self.can_connect(node, peer) or self.can_connect(peer, node)):
            return False
        return max(self.mean_loss(node, peer), self.mean_loss(peer, node)) <= MAX_USABLE_LOSS

    def mean_loss(self, source: int, target: int) -> float:
        """Return the long-run fraction of datagrams that are lost on the path between two nodes."""
        survival = 1.0
        for hop in self.find_route(source, target):
            loss = 1.0 if hop.is_cut else hop.model.loss.mean_loss(*hop.ends)
            survival *= (1 - loss) ** hop.count
        return 1 - survival

    def lowest_bandwidth(self, node: int, peer: int) -> int | None:
        """Return the bandwidth (bit/s) of the slowest line between two nodes, if any is limited."""
        hops = self.find_route(node, peer) + self.find_route(peer, node)
        return min(filter(None, (hop.line_model.bandwidth for hop in hops)), default=None)

    def is_in_burst(self, node: int, peer: int, now: int) -> bool:
        """Return whether a burst drops most datagrams between two nodes, in either direction."""
        for hop in self.find_route(node, peer) + self.find_route(peer, node):
            loss, (source, target) = hop.model.loss, hop.ends
            is_timed = loss.apart and not loss.counted
            if is_timed and 1 - self._burst_survival(source, target, loss, now) > MAX_USABLE_LOSS:
                return True
        return False

    def list_lines(self, node: int, peer: int) -> list[int]:
        """Return the IDs of the transmit queues between two nodes, in both directions."""
        return [hop.line for hop in self.find_route(node, peer) + self.find_route(peer, node)]

    def find_route(self, source: int, target: int) -> list[Hop]:
        """Return the hops between two nodes, which must have a path."""
        hops = [self.routes.next_hop(source, target, source)]
        while hops[-1].position != target:
            hops.append(self.routes.next_hop(source, target, hops[-1].position))
        return hops

    def list_faults(self) -> list[int]:
        """Return the IDs of the cuts and changes that are in effect."""
        return [*self._cuts, *self.routes.list_faults()]

    def _is_cut(self, source: int, target: int) -> bool:
        for sources, targets in self._cuts.values():  # a generator is slow
            if source in sources and target in targets:
                return True
        return False

    def _is_blocked_by_nat(self, source: int, target: int, now: int) -> bool:
        """Return whether the target's NAT router drops a datagram from `source`.

        If the datagram gets through, the source's NAT router starts to let replies in. The routers
        are symmetric NATs, so hole punching between two of them does not work.
        """
        groups = self._nat_groups
        if groups is None or groups[source] == groups[target]:
            return False
        if groups[target]:
            opened = self._last_outbound.get(link_id(target, source), -NAT_TIMEOUT_NS)
            if now - opened >= NAT_TIMEOUT_NS:
                return True
        if groups[source]:
            self._last_outbound[link_id(source, target)] = now
        return False

    @property
    def sent(self) -> int:
        """The total number of datagrams and TCP messages sent."""
        return self._sent.total

    def next_number(self, source: int, target: int) -> int:
        """Count a message on a link and return its sequence number."""
        return self._sent.next_number(link_id(source, target))

    def arrivals(self, source: int, target: int, size: int, now: int) -> tuple[int, ...]:
        """Send a datagram of `size` bytes on the wire, and return its arrival times (ns).

        The result is empty if the datagram is lost, and has two times if it is duplicated. If the
        links are `limited`, this leaves out the target's downlink, and the queues take datagrams
        in the order of the calls. Real agents use that, and the simulator uses `cross`.
        """
        number = self.next_number(source, target)
        if not self.is_direct:
            steps = self.cross(source, target, number, source, size, now)
            while steps and steps[0][1] not in (target, ~target):  # only the last hop duplicates
                steps = self.cross(source, target, number, steps[0][1], size, steps[0][0])
            return tuple([at for at, _ in steps])
        delay = self.simple_delay(source, target, number, size)
        return (now + delay,) if delay >= 0 else ()

    def simple_delay(self, source: int, target: int, number: int, size: int) -> int:
        """Return the delay (ns) of a datagram while `is_direct` is true, or -1 if it is lost."""
        link = link_id(source, target)
        loss, latency = self._loss, self._latency
        if self._regions is not None:
            of_node = self._regions.of_node  # `RegionMap.model` is not compiled
            model = self._regions.models[of_node[source]][of_node[target]]
            loss, latency = model.loss.usual, model.latency
        delay = datagram_delay(self._seed, link, number, 1, _datagram_loss(loss, size), latency)
        if delay < 0:
            self.lost["loss"] += 1
        return delay

    def stream_arrival(self, source: int, target: int, size: int, now: int) -> tuple[int, int]:
        """Send a TCP message, and return its arrival time (ns) and the bytes retransmitted.

        Each message has its own connection. Segments are lost independently, at the link's mean
        loss rate, and are resent with exponential backoff. The time is -1 if the target is
        unreachable or TCP gives up. This ignores queues, so it is only for links that are not
        `limited`; see engine/connections/ for the others.
        """
        link = link_id(source, target)
        number = self.next_number(source, target)
        if not self.can_connect(source, target):
            return -1, 0
        hop = self.routes.next_hop(source, target, source)
        if hop.is_cut:
            return -1, 0
        loss, latency = hop.model.loss.mean_loss(source, target), hop.model.latency
        delay, retransmitted = tcp_delay(self._seed, link, number, size, hop.count, loss, latency)
        if delay < 0:
            return -1, retransmitted
        if retransmitted:
            flight, _ = tcp_delay(self._seed, link, number, size, hop.count, 0.0, latency)
            self.resent_time += max(delay - flight, 0)
        return now + delay, retransmitted

    def cross(
        self, source: int, target: int, number: int, position: int, size: int, now: int
    ) -> tuple[Step, ...]:
        """Move a datagram one step from `position`, and return its next (time, position).

        `number` is the datagram's sequence number on the link. The datagram starts at `source` and
        has arrived when its position is `target`. The result is empty if the datagram is lost, and
        has two entries if it is duplicated. `now` must not decrease between calls.
        """
        if position == source and not self.reaches(source, target, now):
            self.lost["unreachable"] += 1
            return ()
        hop = self.routes.next_hop(source, target, position)
        if not self.admit(hop, size, now):
            if position == source and not hop.is_cut:
                self._dropped_bytes[source] = self._dropped_bytes.get(source, 0) + size
            return ()
        departure = self.transmit(hop, size, now)
        if departure > now and self._lines[hop.line].will_be_cut(departure):
            self.lost["unreachable"] += 1
            return ()
        delays = self.draw_delays(hop, self.random_state(source, target, number), size, departure)
        return tuple([(departure + delay, hop.position) for delay in delays])

    def random_state(self, source: int, target: int, number: int) -> int:
        """Return the state from which all random numbers of one message are derived."""
        return child_state(child_state(self._seed, link_id(source, target)), number)

    def admit(self, hop: Hop, size: int, now: int) -> bool:
        """Return whether a hop takes a datagram, and count the datagram as lost otherwise.

        A queue takes a datagram if it is idle, or has room for the datagram's first packet.
        """
        if hop.is_cut:
            self.lost["unreachable"] += 1
            return False
        model, line = hop.line_model, self._lines.get(hop.line)
        if line and model.bandwidth and not line.has_room(min(size, _MTU), model, now):
            self.lost["queue"] += 1
            return False
        return True

    def transmit(self, hop: Hop, size: int, now: int) -> int:
        """Add bytes to a hop's transmit queue, and return when the last one leaves (ns)."""
        if hop.line_model.bandwidth is None:
            return now
        if hop.line not in self._lines:
            self._lines[hop.line] = Line(self.routes.planned_changes(hop.line))
        departure = self._lines[hop.line].transmit(size, hop.line_model, now)
        self.queued_time += departure - now
        return departure

    def draw_delays(self, hop: Hop, state: int, size: int, departure: int) -> tuple[int, ...]:
        """Return the delays (ns) of a datagram on a hop: none if it is lost, two if duplicated."""
        model = hop.model
        loss = _datagram_loss(model.loss.usual, size)
        delay = path_delay(state, hop.count, loss, model.latency, hop.index)
        if hop.index:
            state = child_state(child_state(state, HOPS), hop.index)
        if model.loss.apart:
            survival = math.prod(self.burst_survivals(hop, size, departure))
            if uniform(state, BURST) < 1 - survival:
                delay = -1
        if delay < 0:
            self.lost["loss"] += 1
            return ()
        if model.reorder and uniform(state, REORDER) < model.reorder:
            delay += model.reorder_delay
        if model.duplicate and uniform(state, DUPLICATE) < model.duplicate:
            return delay, path_delay(child_state(state, COPY), hop.count, 0.0, model.latency)
        return (delay,)

    def burst_survivals(self, hop: Hop, size: int, departure: int) -> Iterator[float]:
        """Yield, for each packet of `size` bytes, the probability that no burst drops it."""
        loss = hop.model.loss
        source, target = hop.ends
        spacing = transmission_time(MTU, hop.line_model.bandwidth)
        for later_packets in reversed(range(count_packets(size))):
            when = departure - later_packets * spacing
            if loss.counted:
                when = self._packets.next_number(link_id(source, target)) * NS_PER_DATAGRAM
            yield self._burst_survival(source, target, loss, when)

    def unsent_bytes(self, node: int, now: int) -> int:
        """Return the bytes that a node's uplink has dropped or still has in its queue.

        In an underlay, this counts only the dropped bytes.
        """
        return self.queued_bytes(node, now) + self.dropped_bytes(node)

    def queued_bytes(self, node: int, now: int) -> int:
        """Return the bytes in the queue of a node's uplink."""
        line = self._lines.get(node)
        return line.queued_bytes(self.routes.line_model(node), now) if line else 0

    def dropped_bytes(self, node: int) -> int:
        """Return the bytes that a node's uplink has dropped."""
        return self._dropped_bytes.get(node, 0)

    def busy_times(self, now: int) -> dict[int, int]:
        """Return the time (ns) that each transmit queue has spent transmitting, by its ID."""
        return {number: line.busy_time(now) for number, line in self._lines.items()}

    def describe_line(self, line: int, names: Sequence[str]) -> tuple[int, str]:
        """Return the lowest bandwidth that a transmit queue was used at (bit/s), and its place."""
        source, target = line_ends(line)
        place = f"from {names[source]} to {names[target]}"
        if line < CABLE:
            place = f"the {'uplink' if line >= 0 else 'downlink'} of {names[source]}"
        return self._lines[line].lowest_bandwidth, place

    def _burst_survival(self, source: int, target: int, loss: Loss, now: int) -> float:
        """Return the probability that no loss burst drops a packet at the time `now`."""
        survival = 1.0
        for channel in loss.channels(source, target):
            address = channel, loss.lasts, loss.apart
            if address not in self._burst_schedules:
                state = child_state(self._seed, BURSTS)
                for number in address:
                    state = child_state(state, number)
                self._burst_schedules[address] = BurstSchedule(state, loss)
            if self._burst_schedules[address].in_burst(now):
                survival *= 1 - loss.heavy
        return survival


def find_cut_edges(
    routers: Mapping[int, Set[Pair]], sources: Set[int], targets: Set[int]
) -> frozenset[Pair]:
    """Return the edges at `routers` that lead from one side of a partition to the other."""
    edges = [edge for own in routers.values() for a, b in own for edge in ((a, b), (b, a))]
    return frozenset([(a, b) for a, b in edges if a in sources and b in targets])


def count_packets(size: int) -> int:
    """Return the number of packets that carry `size` bytes."""
    return max(1, (size + MTU - 1) // MTU)


def _datagram_loss(packet_loss: float, size: int) -> float:
    """Return the probability that at least one packet of a datagram is lost."""
    if size <= _MTU:
        return packet_loss
    return 1 - math.pow(1 - packet_loss, count_packets(size))
