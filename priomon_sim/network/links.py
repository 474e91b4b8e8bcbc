"""The links between nodes: when each datagram arrives, if it does. Each link has one direction.

*Lines.* A bandwidth is that of a line, and all that crosses the line shares it: first come, first
served, and what finds the queue full is dropped. In an overlay, every node has a line of its own
into the network and one out of it. In an underlay, the lines are the cables of the graph. A
datagram crosses them on a shortest path, and each passes it on when it has all of it.

*Chance.* The simulator applies links to messages in flight, and an agent in an experiment to what
it sends. Both draw the same random numbers (see rng.py), so the n-th datagram of a link has the
same fate in either.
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
from priomon_core.table import LongRow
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

MAX_NODES = 1 << 16
UNREACHABLE = 65535  # hops between nodes that no path joins
# Ns for which a router lets answers in: what Linux grants a first call, and less than it grants a
# conversation.
NAT_TIMEOUT_NS = 30_000_000_000
MTU = 1500  # bytes of a message over TCP that a cable passes on at once
NS_PER_DATAGRAM = 1_000_000_000  # ns, in the time that the datagrams of a link count
MIN_TABLE_ENTRIES = 1 << 10  # in the table of links, a power of 2
_SPREAD = 0x2545F491  # odd, and small enough that its product with the number of a link has 63 bits
STREAM = -1  # in place of a datagram's number: a message over TCP
# Above the numbers of nodes: what else has lines and bursts.
CABLE, LINK, GROUP, ALL = (1 << bit for bit in range(32, 36))

Step = tuple[int, int]
"""When (ns) a datagram is somewhere, and where: at a node, or, as `~node`, before the line that
leads to it.
"""


def _require_share(name: str, value: float) -> None:
    if not 0 <= value <= 1:
        raise SettingError(f"{name} is a share from 0 to 1, got {shortened(value)}")


@dataclass(frozen=True, slots=True)
class Loss:
    """A link loses each datagram with probability `usual` on every hop, and more during bursts, as
    Gilbert (1960) and Elliott (1963) describe them.

    What crosses something that has a burst is lost with probability `heavy`. Bursts take `lasts` ns
    on average, and the time between them `apart` (0: there are none), however much is sent. Each
    node's line has bursts of its own, each link, or each of `groups`: what any of its nodes sends
    or receives. If `together`, all of them have the same ones. Bursts that are `counted` are in the
    time that a link's datagrams count, each `NS_PER_DATAGRAM`.
    """

    usual: float = 0.0
    heavy: float = 1.0
    lasts: int = 0
    apart: int = 0
    of: Literal["node", "link"] = "node"
    groups: tuple[frozenset[int], ...] = ()
    together: bool = False
    counted: bool = False

    def __post_init__(self) -> None:
        for name in ("usual", "heavy"):
            _require_share(f"loss.{name}", getattr(self, name))

    @property
    def burst_fraction(self) -> float:
        """The share of the time in which there is a burst."""
        return self.lasts / (self.lasts + self.apart) if self.apart else 0.0

    def channels(self, source: int, target: int) -> list[int]:
        """Numbers of what a datagram crosses that can have a burst.

        Equal ones have it at the same time.
        """
        if self.groups:
            crossed = [
                GROUP | at
                for at, nodes in enumerate(self.groups)
                if source in nodes or target in nodes
            ]
        else:
            crossed = [source, target] if self.of == "node" else [LINK | source << 16 | target]
        return [ALL] * len(crossed) if self.together else crossed

    def mean_loss(self, source: int, target: int) -> float:
        """The share of datagrams that is lost on one hop between two nodes."""
        crossed, heavy = self.channels(source, target), self.burst_fraction
        passes = 1 - self.usual
        for channel in {*crossed}:
            passes *= 1 - heavy + heavy * (1 - self.heavy) ** crossed.count(channel)
        return 1 - passes


class BurstSchedule:
    """When something has bursts: good and lossy spells in turn, of exponential length. Each is
    drawn by its number, so that it does not matter in which order times are asked for."""

    def __init__(self, chance: int, loss: Loss) -> None:
        self._chance = chance
        self._means = loss.apart, loss.lasts
        self._first = uniform(chance, 0) < loss.burst_fraction  # whether it begins with a burst
        self._ends = array("q")

    def in_burst(self, now: int) -> bool:
        """Whether there is a burst."""
        ends = self._ends
        while not ends or ends[-1] < now:
            number = len(ends) + 1
            mean = self._means[self._first ^ (number % 2 == 0)]
            ends.append(
                (ends[-1] if ends else 0) - int(math.log(uniform(self._chance, number)) * mean)
            )
        return self._first ^ (bisect_left(ends, now) % 2 == 1)


class MessageCounter:
    """How many messages each link was given: a hash table of nothing but numbers, because every
    message looks here.
    """

    def __init__(self) -> None:
        # In pairs: 1 more than the number of a link, 0 where none is, and its count.
        self._table = LongRow(2 * MIN_TABLE_ENTRIES)
        self._used = 0
        self.total = 0

    def next_number(self, link: int) -> int:
        """The number of one more message on a link, from 0 on."""
        place = self._place(link)
        if not self._table.cells[place]:
            self._used += 1
            if 4 * self._used > self._table.length:
                self._grow()
                place = self._place(link)
            self._table.cells[place] = link + 1
        number: int = self._table.cells[place + 1]
        self._table.cells[place + 1] = number + 1
        self.total += 1
        return number

    def _place(self, link: int) -> int:
        """Where a link is, or could be."""
        table, last = self._table.cells, self._table.length - 2
        place = (link * _SPREAD >> 19) & last
        while table[place] and table[place] != link + 1:
            place = (place + 2) & last
        return place

    def _grow(self) -> None:
        former, self._table = self._table, LongRow(2 * self._table.length)
        for at in range(0, former.length, 2):
            if former.cells[at]:
                place = self._place(former.cells[at] - 1)
                self._table.cells[place], self._table.cells[place + 1] = (
                    former.cells[at],
                    former.cells[at + 1],
                )


@dataclass(frozen=True, slots=True)
class LinkModel:
    """One direction of a link. `latency` is a row, as latency.py describes it.

    `bandwidth` is that of a line in bit/s (None: unlimited). A datagram that finds the line busy is
    dropped if the unsent bytes, its own included, would exceed `queue`. A share `duplicate` of what
    arrives does so twice; a share `reorder` arrives `reorder_delay` ns later than it would, and so
    behind its successors.
    """

    latency: Distribution
    loss: Loss = Loss()
    bandwidth: int | None = None
    queue: int = 65_536
    duplicate: float = 0.0
    reorder: float = 0.0
    reorder_delay: int = 0

    def __post_init__(self) -> None:
        check_distribution(self.latency)
        _require_share("duplicate", self.duplicate)
        _require_share("reorder", self.reorder)
        if self.bandwidth is not None and self.bandwidth <= 0:
            raise SettingError(f"bandwidth must be above 0 bit/s, got {self.bandwidth}")
        if self.queue < 0:
            raise SettingError(f"queue must be at least 0 bytes, got {self.queue}")
        if self.reorder_delay < 0 or (self.reorder and not self.reorder_delay):
            raise SettingError(f"reordering needs a delay above 0, got {self.reorder_delay} ns")

    @property
    def simple(self) -> bool:
        """Whether a datagram's fate is one draw of loss and one of latency."""
        return not (self.loss.apart or self.bandwidth or self.duplicate or self.reorder)


class Links:
    """All links of a run. `overrides` has models for single links, by (source, target). Raises
    `SettingError`.

    `lines` has the models of nodes whose line is not like the others: by `node` for what it sends,
    by `~node` for what it receives. A link in `overrides` with another bandwidth than `default` has
    a line to itself, beside those of its nodes.

    Over an underlay, a datagram crosses `hops(source, target)` hops, each with a latency and a loss
    of its own; None: always one. Its lines are the cables between `neighbours`, which are needed
    only if a bandwidth is limited. With `per_cable`, each hop has the latency and loss of its own
    cable in `overrides`.

    `homes` says behind which router each node is (0: none); nodes with the same one reach each
    other, and from elsewhere only answers come in. `lost` counts datagrams by cause; messages over
    TCP are retransmitted and not counted.

    `limited` says whether there is a limited bandwidth. Then a datagram arrives only after several
    steps, see `cross`.
    """

    def __init__(
        self,
        nodes: int,
        seed: int,
        default: LinkModel,
        overrides: Mapping[tuple[int, int], LinkModel] | None = None,
        hops: Callable[[int, int], int] | None = None,
        homes: Sequence[int] | None = None,
        lines: Mapping[int, LinkModel] | None = None,
        neighbours: Sequence[Sequence[int]] | None = None,
        per_cable: bool = False,
    ) -> None:
        if not 0 < nodes <= MAX_NODES:
            raise SettingError(f"links join 1 to {MAX_NODES} nodes, got {nodes}")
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
        self._row = tuple(map(float, default.latency))  # compiled code takes longer over integers
        self._loss = default.loss.usual
        self._overrides = {
            source << 16 | target: (model, model.latency)
            for (source, target), model in overrides.items()
        }
        self._lines = dict(lines or {})
        self._hops = hops
        self._neighbours = neighbours
        self._per_cable = per_cable
        self._homes = homes
        # When a node behind a router last sent something over each link to the outside (ns).
        self._called: dict[int, int] = {}
        self._cuts: dict[int, tuple[Set[int], Set[int]]] = {}
        self._changes: dict[int, tuple[Set[int], LinkModel, Sequence[float]]] = {}
        self._sent = MessageCounter()
        self._spells: dict[tuple[int, int, int], BurstSchedule] = {}
        self._free: dict[int, int] = {}  # when each line has sent all it was given
        self._refused: dict[int, int] = {}  # bytes that each node's own line has dropped
        self._judge()

    def cut(self, number: int, sources: Set[int], targets: Set[int]) -> None:
        """Drop everything from `sources` to `targets` until `mend(number)`."""
        self._cuts[number] = sources, targets
        self._judge()

    def heal(self, number: int) -> None:
        """End a cut."""
        del self._cuts[number]
        self._judge()

    def degrade(self, number: int, nodes: Set[int], model: LinkModel) -> None:
        """Give links that begin or end at `nodes`, and the lines of these nodes, another model
        until `restore(number)`; of several changes the latest counts."""
        self._changes[number] = nodes, model, model.latency
        self._judge()

    def restore(self, number: int) -> None:
        """End a change."""
        del self._changes[number]
        self._judge()

    def _judge(self) -> None:
        """Find out what has to be looked at for every datagram."""
        models = [
            self._default,
            *(model for model, _ in self._overrides.values()),
            *self._lines.values(),
        ]
        models += [model for _, model, _ in self._changes.values()]
        self.limited = self._per_cable or any(model.bandwidth is not None for model in models)
        usual = (
            not (self._overrides or self._cuts or self._changes)
            and self._hops is None
            and self._homes is None
        )
        self._simple = usual and not self.limited and self._default.simple

    def _is_cut(self, source: int, target: int) -> bool:
        return any(
            source in sources and target in targets for sources, targets in self._cuts.values()
        )

    def _is_shut_out(self, source: int, target: int, now: int) -> bool:
        """Whether the router in front of the target drops a datagram. One that goes out makes room
        for the answers.

        Two that call each other from behind routers of their own do not meet: each router gives
        every call another port.
        """
        if self._homes is None or self._homes[source] == self._homes[target]:
            return False
        if (
            self._homes[target]
            and now - self._called.get(target << 16 | source, -NAT_TIMEOUT_NS) >= NAT_TIMEOUT_NS
        ):
            return True
        if self._homes[source]:
            self._called[source << 16 | target] = now
        return False

    def _model(self, link: int) -> tuple[LinkModel, Sequence[float]]:
        source, target = link >> 16, link & 0xFFFF
        for nodes, model, row in reversed(self._changes.values()):
            if source in nodes or target in nodes:
                return model, row
        return self._overrides.get(link, (self._default, self._row))

    @property
    def sent(self) -> int:
        """How many datagrams and stream messages the links were given."""
        return self._sent.total

    def next_number(self, source: int, target: int) -> int:
        """The number of one more message on a link."""
        return self._sent.next_number(source << 16 | target)

    def arrivals(self, source: int, target: int, size: int, now: int) -> tuple[int, ...]:
        """When (ns) a datagram of `size` bytes on the wire, sent at `now`, arrives: empty if it is
        lost, two times if it is duplicated.

        Where a bandwidth is limited, this is the first step of `cross`, and `now` must not decrease
        from call to call.
        """
        link = source << 16 | target
        number = self.next_number(source, target)
        if not self._simple:
            return tuple([at for at, _ in self.cross(source, target, number, source, size, now)])
        taken = datagram_delay(self._seed, link, number, 1, self._loss, self._row)
        if taken < 0:
            self.lost["loss"] += 1
            return ()
        return (now + taken,)

    def stream_arrival(self, source: int, target: int, size: int, now: int) -> tuple[int, int]:
        """When (ns) a message of `size` bytes has arrived in full over TCP, and the bytes its
        retransmissions add to the wire.

        Every segment is lost on its own, with the mean loss of the link, and sent again after a
        time-out that doubles. The arrival is -1 if the pair is not joined or a segment is lost so
        often that TCP gives up. A message has a connection of its own. Where a bandwidth is
        limited, it still has to `cross` the lines then.
        """
        link = source << 16 | target
        number = self.next_number(source, target)
        model, row = self._model(link)
        hops = self._distance(source, target)
        is_behind = self._homes is not None and self._homes[target] not in (0, self._homes[source])
        if is_behind or hops == UNREACHABLE or self._is_cut(source, target):
            return -1, 0
        taken, extra = tcp_delay(
            self._seed, link, number, size, hops, model.loss.mean_loss(source, target), row
        )
        return -1 if taken < 0 else now + taken, extra

    def cross(
        self, source: int, target: int, number: int, place: int, size: int, now: int
    ) -> tuple[Step, ...]:
        """Where the datagram with this number on a link, which is at `place` now, is next: nowhere
        if it is lost, twice if duplicated.

        It begins at its source and has arrived when it is at its target. Times must not decrease
        from call to call.
        """
        if place < 0:
            leave = self._through(place, self._line(place), size, now, number, False)
            return ((leave, target),) if leave >= 0 else ()
        hops, first = self._distance(source, target), 0
        if place == source and (
            hops == UNREACHABLE
            or self._is_cut(source, target)
            or self._is_shut_out(source, target, now)
        ):
            self.lost["unreachable"] += 1
            return ()
        leave, onward = now, target
        if self.limited:
            line, limits, onward = self._next_line(source, target, place)
            leave = self._through(line, limits, size, now, number, place == source)
            if leave < 0:
                if place == source:
                    self._refused[source] = self._refused.get(source, 0) + size
                return ()
            if self._neighbours is not None:
                first, hops = hops - self._distance(place, target), 1
        if number == STREAM:
            return ((leave, onward),)
        model, row = self._model(place << 16 | onward if self._per_cable else source << 16 | target)
        state = child_state(child_state(self._seed, source << 16 | target), number)
        taken = path_delay(state, hops, model.loss.usual, row, first)
        when = number * NS_PER_DATAGRAM if model.loss.counted else leave
        if taken < 0 or (
            model.loss.apart
            and place == source
            and uniform(state, BURST) < self._loss_by_bursts(source, target, model.loss, when)
        ):
            self.lost["loss"] += 1
            return ()
        if onward not in (target, ~target):
            return ((leave + taken, onward),)
        if model.reorder and uniform(state, REORDER) < model.reorder:
            taken += model.reorder_delay
        if model.duplicate and uniform(state, DUPLICATE) < model.duplicate:
            return (leave + taken, onward), (
                leave + path_delay(child_state(state, COPY), hops, 0.0, row, first),
                onward,
            )
        return ((leave + taken, onward),)

    def unsent_bytes(self, node: int, now: int) -> int:
        """Bytes that a node has sent and its line has not: they still wait, or were dropped.

        Over an underlay, only those dropped.
        """
        if not self._free:  # no bandwidth was ever limited
            return 0
        line = self._line(node)
        waits = max(0, self._free.get(node, now) - now) * (line.bandwidth or 0) // 8_000_000_000
        return waits + self._refused.get(node, 0)

    def _distance(self, source: int, target: int) -> int:
        return 1 if self._hops is None else self._hops(source, target)

    def _loss_by_bursts(self, source: int, target: int, loss: Loss, now: int) -> float:
        """The probability that a datagram is lost because something that it crosses has a burst."""
        passes = 1.0
        for channel in loss.channels(source, target):
            address = channel, loss.lasts, loss.apart
            if address not in self._spells:
                state = child_state(self._seed, BURSTS)
                for number in address:
                    state = child_state(state, number)
                self._spells[address] = BurstSchedule(state, loss)
            if self._spells[address].in_burst(now):
                passes *= 1 - loss.heavy
        return 1 - passes

    def _next_line(self, source: int, target: int, place: int) -> tuple[int, LinkModel, int]:
        """The next line that a datagram crosses, as a number, its model, and where it ends."""
        link = source << 16 | target
        if self._neighbours is not None:
            left = self._distance(place, target)
            nearer = [
                node for node in self._neighbours[place] if self._distance(node, target) == left - 1
            ]
            # Of several shortest paths, a link keeps to one.
            onward = nearer[child_state(child_state(self._seed, ROUTES), link) % len(nearer)]
            return CABLE | place << 16 | onward, self._model(place << 16 | onward)[0], onward
        own = self._overrides.get(link, (self._default, self._row))[0]
        if (own.bandwidth, own.queue) != (self._default.bandwidth, self._default.queue):
            return CABLE | link, self._model(link)[0], target
        return (
            source,
            self._line(source),
            target if self._line(~target).bandwidth is None else ~target,
        )

    def _line(self, place: int) -> LinkModel:
        """The model of the line out of a node, or, for `~node`, of that into it."""
        node = place if place >= 0 else ~place
        for nodes, model, _ in reversed(self._changes.values()):
            if node in nodes:
                return model
        return self._lines.get(place, self._default)

    def _through(
        self, line: int, model: LinkModel, size: int, now: int, number: int, first: bool
    ) -> int:
        """When (ns) a line has passed on all of a datagram; -1 if it drops it.

        A message over TCP is not dropped. Unless this is its `first` line, much of it has been
        passed on when its end arrives.
        """
        if model.bandwidth is None:
            return now
        free, takes = self._free.get(line, 0), -(-size * 8_000_000_000 // model.bandwidth)
        leave = max(free, now) + takes
        if number == STREAM:
            if not first:
                leave = max(
                    free + takes, now - (-min(size, MTU) * 8_000_000_000 // model.bandwidth)
                )
        elif free > now and (free - now) * model.bandwidth > (model.queue - size) * 8_000_000_000:
            self.lost["queue"] += 1
            return -1
        self._free[line] = leave
        return leave
