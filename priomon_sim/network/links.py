"""The network model, which decides whether and when each datagram arrives.

A *link* is one direction between two nodes, and has latency and packet loss. Bandwidth is modelled
separately, by drop-tail FIFO transmit queues (`line` in the code), each shared by all traffic that
crosses it. In an overlay, each node has one such queue for its uplink and one for its downlink. In
an underlay, each edge of the graph (a *cable*) has one, and a datagram follows a shortest path with
store-and-forward at each hop.

The simulator applies this model to messages in flight, and real agents in an experiment apply it to
the messages that they send. Both use the same random numbers (see rng.py), so the nth datagram on a
link is lost or delayed in the same way in both.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from reprlib import repr as shortened
from typing import Literal

from priomon_core.errors import SettingError
from priomon_core.state.table import LongRow
from priomon_sim.network.latency import Distribution, check_distribution
from priomon_sim.network.rng import (
    BURST,
    BURSTS,
    COPY,
    DUPLICATE,
    REORDER,
    ROUTES,
    child_state,
    datagram_delay,
    path_delay,
    tcp_delay,
    uniform,
)

MAX_NODES = 1 << 16  # with replicas
MAX_LEAN_NODES = 1 << 24  # without replicas
UNREACHABLE = 65535  # the hop count of two nodes without a path between them
# How long a NAT router lets replies in. Linux uses this timeout for a new UDP flow, and a longer
# one for an established flow.
NAT_TIMEOUT_NS = 30_000_000_000
MTU = 1500  # bytes of a TCP message that a cable forwards at a time
NS_PER_DATAGRAM = 1_000_000_000  # burst clock advance per datagram; see `Loss.counted`
MIN_TABLE_ENTRIES = 1 << 10  # a power of 2
_HASH_MULTIPLIER = 0x2545F491  # odd; only the low 63 bits of its product with a link ID are used
STREAM = -1  # the sequence number of a TCP message in `Links.cross`
# These flag bits keep the IDs of cables, links (see `link_id`) and groups from colliding with each
# other or with node indexes.
CABLE, LINK, GROUP, ALL = (1 << bit for bit in range(32, 36))

Step = tuple[int, int]
"""A time (ns) and a datagram's position at that time: a node, or `~node` for its downlink queue."""


def link_id(source: int, target: int) -> int:
    """Return the ID of a link, which also selects its random numbers.

    The low 16 bits of both nodes are below the flag bits, and their high 8 bits are above them.
    """
    low = (source & 0xFFFF) << 16 | target & 0xFFFF
    return (source >> 16) << 50 | (target >> 16) << 42 | low


def _check_fraction(name: str, value: float) -> None:
    if not 0 <= value <= 1:
        raise SettingError(f"{name} must be between 0 and 1, got {shortened(value)}")


@dataclass(frozen=True, slots=True)
class Loss:
    """Packet loss: independent loss on every hop, plus bursts in the Gilbert-Elliott model.

    See Gilbert (1960) and Elliott (1963). A *channel* is the scope of a burst: all traffic of one
    node, of one link, or of a group of nodes.
    """

    usual: float = 0.0  # the probability of loss on each hop
    heavy: float = 1.0  # the probability of loss on a channel during a burst
    lasts: int = 0  # the mean length of a burst (ns)
    apart: int = 0  # the mean time between bursts (ns); 0 for no bursts
    of: Literal["node", "link"] = "node"  # the scope of a burst, unless `groups` is set
    groups: tuple[frozenset[int], ...] = ()  # groups of nodes that share their bursts
    together: bool = False  # whether all channels have their bursts at the same time
    counted: bool = False  # whether time is counted in datagrams, each `NS_PER_DATAGRAM` long

    def __post_init__(self) -> None:
        for name in ("usual", "heavy"):
            _check_fraction(f"loss.{name}", getattr(self, name))

    @property
    def burst_fraction(self) -> float:
        """The fraction of the time that a channel spends in bursts."""
        return self.lasts / (self.lasts + self.apart) if self.apart else 0.0

    def channels(self, source: int, target: int) -> list[int]:
        """Return the IDs of the channels that a datagram from `source` to `target` crosses.

        Channels with the same ID have their bursts at the same time.
        """
        if self.groups:
            crossed = [
                GROUP | index
                for index, nodes in enumerate(self.groups)
                if source in nodes or target in nodes
            ]
        elif self.of == "node":
            crossed = [source, target]
        else:
            crossed = [LINK | link_id(source, target)]
        return [ALL] * len(crossed) if self.together else crossed

    def mean_loss(self, source: int, target: int) -> float:
        """Return the long-run fraction of datagrams lost on one hop between two nodes."""
        crossed = self.channels(source, target)
        bursting = self.burst_fraction
        survival = 1 - self.usual
        for channel in set(crossed):
            survival *= 1 - bursting + bursting * (1 - self.heavy) ** crossed.count(channel)
        return 1 - survival


class BurstSchedule:
    """The loss bursts of one channel: alternating good and bad periods of exponential length.

    A period's length depends only on its index, so times can be queried in any order.
    """

    def __init__(self, state: int, loss: Loss) -> None:
        self._state = state
        self._loss = loss
        self._starts_in_burst = uniform(state, 0) < loss.burst_fraction
        self._ends = array("q")  # the end time (ns) of each period generated so far

    def in_burst(self, now: int) -> bool:
        """Return whether the channel is in a burst at the time `now` (ns)."""
        ends = self._ends
        while not ends or ends[-1] < now:
            period = len(ends)
            start = ends[-1] if ends else 0
            mean = self._loss.lasts if self._is_burst(period) else self._loss.apart
            ends.append(start - int(math.log(uniform(self._state, period + 1)) * mean))
        return self._is_burst(bisect_left(ends, now))

    def _is_burst(self, period: int) -> bool:
        return self._starts_in_burst == (period % 2 == 0)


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


@dataclass(frozen=True, slots=True)
class LinkModel:
    """The conditions on one direction of a link."""

    latency: Distribution
    loss: Loss = Loss()
    bandwidth: int | None = None  # in bit/s; None for unlimited
    queue: int = 65_536  # the size of the transmit queue (B); datagrams that do not fit are dropped
    duplicate: float = 0.0  # the fraction of delivered datagrams that arrive twice
    reorder: float = 0.0  # the fraction that arrive `reorder_delay` late
    reorder_delay: int = 0  # ns

    def __post_init__(self) -> None:
        check_distribution(self.latency)
        _check_fraction("duplicate", self.duplicate)
        _check_fraction("reorder", self.reorder)
        if self.bandwidth is not None and self.bandwidth <= 0:
            raise SettingError(f"bandwidth must be above 0 bit/s, got {self.bandwidth}")
        if self.queue < 0:
            raise SettingError(f"queue must be at least 0 bytes, got {self.queue}")
        if self.reorder_delay < 0 or (self.reorder and not self.reorder_delay):
            raise SettingError(f"reordering needs a delay above 0, got {self.reorder_delay} ns")

    @property
    def simple(self) -> bool:
        """Whether the link has only independent loss and latency, which allows a fast path."""
        return not (self.loss.apart or self.bandwidth or self.duplicate or self.reorder)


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
    - `neighbours`: the graph of an underlay. It is needed only if a bandwidth is limited.
    - `per_cable`: whether each hop uses the latency and loss of its edge in `overrides`.

    Attributes:

    - `lost`: the number of lost datagrams, by cause. TCP segments are retransmitted instead.
    - `is_simple`: whether all links have only the default's latency and independent loss.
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
        neighbours: Sequence[Sequence[int]] | None = None,
        per_cable: bool = False,
    ) -> None:
        if not 0 < nodes <= MAX_LEAN_NODES:
            raise SettingError(f"a network must have 1 to {MAX_LEAN_NODES} nodes, got {nodes}")
        overrides = overrides or {}
        for source, target in overrides:
            if not (0 <= source < nodes and 0 <= target < nodes):
                raise SettingError(
                    f"an override names the link {source} -> {target}; "
                    f"expected nodes from 0 to {nodes - 1}"
                )
        self.lost = {"loss": 0, "queue": 0, "unreachable": 0}
        self._seed = seed & 0xFFFFFFFFFFFFFFFF
        self._default = default
        self._latency = tuple(map(float, default.latency))  # floats are faster in compiled code
        self._loss = default.loss.usual
        self._overrides = {
            link_id(source, target): (model, model.latency)
            for (source, target), model in overrides.items()
        }
        self._lines = dict(lines or {})
        self._hops = hops
        self._neighbours = neighbours
        self._per_cable = per_cable
        self._nat_groups = nat_groups
        # By link: when a node behind NAT last sent a datagram out over it (ns).
        self._last_outbound: dict[int, int] = {}
        self._cuts: dict[int, tuple[Set[int], Set[int]]] = {}
        self._changes: dict[int, tuple[Set[int], LinkModel, Sequence[float]]] = {}
        self._sent = MessageCounter()
        self._burst_schedules: dict[tuple[int, int, int], BurstSchedule] = {}
        self._busy_until: dict[int, int] = {}  # by transmit queue: when it will be empty (ns)
        self._dropped_bytes: dict[int, int] = {}  # by node: the bytes that its uplink dropped
        self._update_flags()

    def cut(self, number: int, sources: Set[int], targets: Set[int]) -> None:
        """Drop all traffic from `sources` to `targets` until `heal(number)` is called."""
        self._cuts[number] = sources, targets
        self._update_flags()

    def heal(self, number: int) -> None:
        """Undo a `cut`."""
        del self._cuts[number]
        self._update_flags()

    def degrade(self, number: int, nodes: Set[int], model: LinkModel) -> None:
        """Apply `model` to all traffic to and from `nodes` until `restore(number)` is called.

        If several calls affect the same link, the latest one wins.
        """
        self._changes[number] = nodes, model, model.latency
        self._update_flags()

    def restore(self, number: int) -> None:
        """Undo a `degrade`."""
        del self._changes[number]
        self._update_flags()

    def _update_flags(self) -> None:
        """Work out whether datagrams can take the fast path, or must be moved step by step."""
        models = [self._default, *self._lines.values()]
        models += [model for model, _ in self._overrides.values()]
        models += [model for _, model, _ in self._changes.values()]
        self.limited = self._per_cable or any(model.bandwidth is not None for model in models)
        has_exceptions = bool(self._overrides or self._cuts or self._changes)
        is_flat = self._hops is None and self._nat_groups is None
        self.is_simple = (
            is_flat and not has_exceptions and not self.limited and self._default.simple
        )

    def _is_cut(self, source: int, target: int) -> bool:
        return any(
            source in sources and target in targets for sources, targets in self._cuts.values()
        )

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

    def _link_model(self, source: int, target: int) -> tuple[LinkModel, Sequence[float]]:
        """Return the current model of a link, and its latency distribution."""
        for nodes, model, latency in reversed(self._changes.values()):
            if source in nodes or target in nodes:
                return model, latency
        return self._overrides.get(link_id(source, target), (self._default, self._latency))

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
        links are `limited`, this is only the first step of `cross`, and `now` must not decrease
        between calls.
        """
        number = self.next_number(source, target)
        if not self.is_simple:
            return tuple([at for at, _ in self.cross(source, target, number, source, size, now)])
        delay = self.simple_delay(source, target, number)
        return (now + delay,) if delay >= 0 else ()

    def simple_delay(self, source: int, target: int, number: int) -> int:
        """Return the delay (ns) of a datagram while `is_simple` is true, or -1 if it is lost."""
        link = link_id(source, target)
        delay = datagram_delay(self._seed, link, number, 1, self._loss, self._latency)
        if delay < 0:
            self.lost["loss"] += 1
        return delay

    def stream_arrival(self, source: int, target: int, size: int, now: int) -> tuple[int, int]:
        """Send a TCP message, and return its arrival time (ns) and the bytes retransmitted.

        Each message has its own connection. Segments are lost independently, at the link's mean
        loss rate, and are resent with exponential backoff. The time is -1 if the target is
        unreachable or TCP gives up. If `limited` is true, the caller must still move the message
        through the transmit queues with `cross`, starting at the returned time.
        """
        link = link_id(source, target)
        number = self.next_number(source, target)
        model, latency = self._link_model(source, target)
        hops = self._distance(source, target)
        groups = self._nat_groups
        is_behind_nat = groups is not None and groups[target] not in (0, groups[source])
        if is_behind_nat or hops == UNREACHABLE or self._is_cut(source, target):
            return -1, 0
        loss = model.loss.mean_loss(source, target)
        delay, retransmitted = tcp_delay(self._seed, link, number, size, hops, loss, latency)
        if delay < 0:
            return -1, retransmitted
        return now + delay, retransmitted

    def cross(
        self, source: int, target: int, number: int, position: int, size: int, now: int
    ) -> tuple[Step, ...]:
        """Move a datagram one step from `position`, and return its next (time, position).

        `number` is the datagram's sequence number on the link. The datagram starts at `source` and
        has arrived when its position is `target`. The result is empty if the datagram is lost, and
        has two entries if it is duplicated. `now` must not decrease between calls.
        """
        if position < 0:  # only the target's downlink is left
            departure = self._transmit(
                position, self._line_model(position), size, now, number, False
            )
            return ((departure, target),) if departure >= 0 else ()

        at_source = position == source
        hops = self._distance(source, target)
        if at_source and (
            hops == UNREACHABLE
            or self._is_cut(source, target)
            or self._is_blocked_by_nat(source, target, now)
        ):
            self.lost["unreachable"] += 1
            return ()

        # Queueing delay and transmission time on the next hop.
        departure = now
        next_position = target
        first_hop = 0
        if self.limited:
            line, line_model, next_position = self._next_line(source, target, position)
            departure = self._transmit(line, line_model, size, now, number, at_source)
            if departure < 0:
                if at_source:
                    self._dropped_bytes[source] = self._dropped_bytes.get(source, 0) + size
                return ()
            if self._neighbours is not None:  # an underlay is crossed one hop at a time
                first_hop = hops - self._distance(position, target)
                hops = 1
        if number == STREAM:  # `stream_arrival` has already applied latency and loss
            return ((departure, next_position),)

        # Latency and loss. Burst loss applies once per datagram, at its source.
        link = link_id(source, target)
        if self._per_cable:
            model, latency = self._link_model(position, next_position)
        else:
            model, latency = self._link_model(source, target)
        state = child_state(child_state(self._seed, link), number)
        delay = path_delay(state, hops, model.loss.usual, latency, first_hop)
        is_lost = delay < 0
        if not is_lost and at_source and model.loss.apart:
            when = number * NS_PER_DATAGRAM if model.loss.counted else departure
            is_lost = uniform(state, BURST) < self._burst_loss(source, target, model.loss, when)
        if is_lost:
            self.lost["loss"] += 1
            return ()
        if next_position not in (target, ~target):
            return ((departure + delay, next_position),)

        # Reordering and duplication apply on the last hop.
        if model.reorder and uniform(state, REORDER) < model.reorder:
            delay += model.reorder_delay
        if model.duplicate and uniform(state, DUPLICATE) < model.duplicate:
            copy_delay = path_delay(child_state(state, COPY), hops, 0.0, latency, first_hop)
            return (departure + delay, next_position), (departure + copy_delay, next_position)
        return ((departure + delay, next_position),)

    def unsent_bytes(self, node: int, now: int) -> int:
        """Return the bytes that a node's uplink has dropped or still has in its queue.

        In an underlay, this counts only the dropped bytes.
        """
        if not self._busy_until:  # no bandwidth was ever limited
            return 0
        backlog_ns = max(0, self._busy_until.get(node, now) - now)
        queued = backlog_ns * (self._line_model(node).bandwidth or 0) // 8_000_000_000
        return queued + self._dropped_bytes.get(node, 0)

    def _distance(self, source: int, target: int) -> int:
        return 1 if self._hops is None else self._hops(source, target)

    def _burst_loss(self, source: int, target: int, loss: Loss, now: int) -> float:
        """Return the probability that a datagram is dropped by a loss burst at the time `now`."""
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
        return 1 - survival

    def _next_line(self, source: int, target: int, position: int) -> tuple[int, LinkModel, int]:
        """Return the ID and model of a datagram's next transmit queue, and its next position."""
        link = link_id(source, target)
        if self._neighbours is not None:
            remaining = self._distance(position, target)
            nearer = [
                node
                for node in self._neighbours[position]
                if self._distance(node, target) == remaining - 1
            ]
            # If there are several shortest paths, a link always takes the same one.
            next_node = nearer[child_state(child_state(self._seed, ROUTES), link) % len(nearer)]
            cable = link_id(position, next_node)
            return CABLE | cable, self._link_model(position, next_node)[0], next_node

        override = self._overrides.get(link, (self._default, self._latency))[0]
        if (override.bandwidth, override.queue) != (self._default.bandwidth, self._default.queue):
            return CABLE | link, self._link_model(source, target)[0], target  # its own queue

        has_limited_downlink = self._line_model(~target).bandwidth is not None
        return source, self._line_model(source), ~target if has_limited_downlink else target

    def _line_model(self, line: int) -> LinkModel:
        """Return the current model of an uplink (`node`) or a downlink (`~node`)."""
        node = line if line >= 0 else ~line
        for nodes, model, _ in reversed(self._changes.values()):
            if node in nodes:
                return model
        return self._lines.get(line, self._default)

    def _transmit(
        self, line: int, model: LinkModel, size: int, now: int, number: int, is_first_line: bool
    ) -> int:
        """Add a message to a transmit queue, and return the time (ns) when its last byte leaves.

        Return -1 if the queue is full and the message is dropped. TCP messages are never dropped.
        """
        if model.bandwidth is None:
            return now
        busy_until = self._busy_until.get(line, 0)
        duration = _transmission_time(size, model.bandwidth)
        departure = max(busy_until, now) + duration
        if number == STREAM:
            if not is_first_line:
                # Earlier segments were forwarded as they came in, so only the last one is left.
                last_segment = _transmission_time(min(size, MTU), model.bandwidth)
                departure = max(busy_until + duration, now + last_segment)
        elif busy_until > now and _overflows_queue(busy_until - now, size, model):
            self.lost["queue"] += 1
            return -1
        self._busy_until[line] = departure
        return departure


def _transmission_time(size: int, bandwidth: int) -> int:
    """Return the time to send `size` bytes at `bandwidth` bit/s, in ns, rounded up."""
    return -(-size * 8_000_000_000 // bandwidth)


def _overflows_queue(backlog_ns: int, size: int, model: LinkModel) -> bool:
    """Return whether `size` more bytes overflow a queue that takes `backlog_ns` to drain."""
    # Both sides are in bits times 1e9, which avoids rounding.
    return backlog_ns * (model.bandwidth or 0) > (model.queue - size) * 8_000_000_000
