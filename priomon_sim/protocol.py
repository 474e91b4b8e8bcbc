"""The base class for custom gossip protocols in the simulator.

    class PushPull(sim.Protocol):
        def begin(self, peers):
            for peer in peers:
                self.ask(peer)

        def asked(self, peer, known):
            self.tell(peer, known)
            self.fetch(peer, known)

    run = sim.run(nodes=20, duration="10 s", gossip={"strategy": PushPull})

Messages that carry values have the same size as between real agents. docs/your-own.md describes the
whole interface; examples/protocols.py and examples/plumtree.py use it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from random import Random
from typing import Any, Generic, TypeVar

from priomon_core.errors import SettingError
from priomon_core.identity import KEY_BYTES
from priomon_core.messages import DELTA_HEADER_BYTES, Delta, Digest, Message
from priomon_core.repair import Scuttlebutt
from priomon_core.strategy import Peer
from priomon_core.table import Row, answer_digest, copy_versions, merge_delta, varint_size, zero_row
from priomon_results.measure.custom import CustomMeasures
from priomon_sim import compat
from priomon_sim.scenario.units import DURATION

T = TypeVar("T")


class ProtocolMessage(Message):
    """Anything that a protocol sends."""

    def __init__(self, sender: int, size: int, content: Any) -> None:
        super().__init__(sender, size)
        self.content = content


class ValuesMessage(ProtocolMessage):
    """The values of the nodes in `slots`, and a note beside them."""

    def __init__(
        self, sender: int, size: int, content: Any, slots: Sequence[int], row: Row
    ) -> None:
        super().__init__(sender, size, content)
        self.slots = slots
        self.row = row


@dataclass(frozen=True, slots=True)
class Host:
    """The services that the simulator gives a protocol.

    `call_later` takes a delay (ns) and a function of the node's time (ns).
    """

    call_later: Callable[[int, Callable[[int], None]], None]
    measures: CustomMeasures


class ProtocolTimer:
    """A timer that `Protocol.set_timer` has started."""

    def __init__(self) -> None:
        self.cancelled = False

    def cancel(self) -> None:
        """Stop the timer. This does nothing if it has already fired."""
        self.cancelled = True


class shadowable(Generic[T]):  # noqa: N801  # a decorator, like property
    """A read-only property that gives way to an instance attribute of the same name, so that
    subclasses can use the name freely.
    """

    def __init__(self, getter: Callable[[Any], T]) -> None:
        self._getter = getter
        self.__doc__ = getter.__doc__

    def __get__(self, instance: Any, owner: type | None = None) -> T:
        return self._getter(owner if instance is None else instance)


class Protocol(Scuttlebutt):
    """A gossip protocol. Override `begin`, and any of `asked`, `received`, `pushed` and
    `published`.

    Nodes are numbered from 0. `now` is the node's time in nanoseconds since the start of the run.
    """

    adapts_rate = False  # a protocol under study sends exactly what it says

    # Private names have two underscores, so that they cannot collide with those of a subclass.
    now = 0
    __me = 0
    __neighbours: Sequence[int] = ()
    __random = Random(0)
    __measured: Callable[[], Mapping[str, float]] = dict
    __host: Host

    def join(
        self,
        me: int,
        neighbours: Sequence[int],
        random: Random,
        lives: tuple[Sequence[int], Sequence[int]],
        measured: Callable[[], Any],
    ) -> None:
        """Called by the simulator before the node starts.

        `lives` holds the current slot of each node, and the node of each slot.
        """
        self.__me = me
        self.__neighbours = neighbours
        self.__random = random
        self.__measured = measured
        self.__slots, self.__nodes = lives

    def attach_to_simulator(self, host: Host, *arguments: Any) -> None:
        """Give the protocol its host, then call `join` with `arguments`."""
        self.__host = host
        join = type(self).join
        if not callable(join) or not compat.is_join_hook(join):
            join = Protocol.join
        join(self, *arguments)

    # What a protocol defines

    def begin(self, peers: Sequence[int]) -> None:
        """Called once per `gossip.period`, with `gossip.fanout` random peers.

        With failure detection, each of them must be asked.
        """
        raise NotImplementedError

    def asked(self, peer: int, known: Digest) -> None:
        """Called when a peer has said what it knows."""

    def received(self, peer: int, message: Any) -> None:
        """Called when something arrives that a peer has sent with `send`."""

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Called when a peer has pushed the values of `nodes`, of which those of `news` were new.

        This node holds them already.
        """

    # What it may call

    @shadowable
    def me(self) -> int:
        """This node's number."""
        return self.__me

    @shadowable
    def neighbours(self) -> Sequence[int]:
        """The numbers of this node's neighbours in the topology."""
        return self.__neighbours

    @shadowable
    def random(self) -> Random:
        """This node's random number generator. The same seed gives the same run."""
        return self.__random

    @shadowable
    def measured(self) -> Mapping[str, float]:
        """This node's latest sample, by metric."""
        return self.__measured()

    def version_of(self, node: int) -> int:
        """Return the version of a node's values that this node holds, or 0 if it holds none.

        Versions restart with the node.
        """
        return self.replica.versions[self.__slots[node]]

    def set_timer(
        self, delay: float | str, callback: Callable[..., None], *arguments: Any
    ) -> ProtocolTimer:
        """Call `callback(*arguments)` after `delay`, given in seconds or as text such as "200 ms".

        The timer follows the node's own clock. It waits while the node is paused, and is dropped
        when the node stops.
        """
        timer = ProtocolTimer()

        def fire(now: int) -> None:
            if not timer.cancelled:
                self.now = now
                callback(*arguments)

        self.__simulator().call_later(_nanoseconds(delay), fire)
        return timer

    def count_event(self, name: str, amount: float = 1, unit: str = "") -> None:
        """Add to a counter that all nodes share. Its total becomes a measure of the run."""
        self.__simulator().measures.add("counter", name, amount, unit)

    def record_value(self, name: str, value: float, unit: str = "") -> None:
        """Record a value. The mean, minimum and maximum over all nodes become measures of the run."""
        self.__simulator().measures.add("value", name, value, unit)

    def __simulator(self) -> Host:
        try:
            return self.__host
        except AttributeError:
            raise SettingError(
                f"{type(self).__name__}: timers and measures are available in the simulator only, "
                "and not yet in __init__; use begin"
            ) from None

    def ask(self, peer: int) -> None:
        """Tell a peer which version of every node's values this one knows."""
        self.send_digest((peer,))

    def tell(self, peer: int, known: Digest) -> None:
        """Send a peer the values that are newer than what it knows."""
        assert known.versions is not None
        _, best, news = self.__compare(known)
        count, introductions, _, size = answer_digest(best, known.versions, news)
        if count:
            draft = Delta(
                self.replica.key,
                known.sender,
                known.start,
                known.count,
                news,
                known.versions,
                introductions,
                count - introductions,
                0,
                size,
            )
            self.__send_delta(draft, peer)

    def fetch(self, peer: int, known: Digest) -> None:
        """Have a peer send the values of which it knows newer ones than this node."""
        assert known.versions is not None
        mine, best, wanted = self.__compare(known)
        _, _, count, size = answer_digest(mine, best, wanted)
        if count:
            draft = Delta(
                self.replica.key,
                known.sender,
                known.start,
                known.count,
                wanted,
                known.versions,
                0,
                0,
                count,
                size,
            )
            self.__send_delta(draft, peer)

    def __send_delta(self, draft: Delta, peer: int) -> None:
        if compat.takes_deltas(type(self).send):
            self.send(draft, peer, self.now)
        else:
            super().send(draft, peer, self.now)

    def __compare(self, known: Digest) -> tuple[Row, Row, Row]:
        """The versions of this node, the newer ones of both, and an empty row."""
        assert known.versions is not None
        mine, best = self.replica.interval(known.start, known.count), zero_row(known.count)
        copy_versions(mine, best)
        merge_delta(best, known.versions)
        return mine, best, zero_row(known.count)

    def push(self, peer: int, nodes: Sequence[int], note: Any = None, size: int = 0) -> None:
        """Send a peer the values of some nodes as this one knows them, with a note of `size` bytes,
        in one datagram.
        """
        held, values = self.replica.versions, self.replica.values
        slots = [slot for slot in (self.__slots[node] for node in nodes) if held[slot]]
        row = zero_row(len(held))
        size += DELTA_HEADER_BYTES
        for slot in slots:
            row[slot] = held[slot]
            size += (
                KEY_BYTES + varint_size(held[slot]) + values.size_of_changes(slot, 0, held[slot])
            )
        self.outbox.append((peer, ValuesMessage(self.replica.key, size, note, slots, row)))

    def send(self, peer: Any, message: Any, size: Any) -> None:  # type: ignore[override]
        """Send a peer anything, as a datagram of `size` bytes beside the headers of IP and UDP."""
        if isinstance(peer, Delta):  # by a method of the base class: a delta, its peer, the time
            super().send(peer, message, size)
        else:
            self.outbox.append((peer, ProtocolMessage(self.replica.key, size, message)))

    # What the node calls

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """See `Strategy.round`."""
        self.now = now
        self.watch_roster()
        self.begin(peers)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """See `Strategy.receive`.

        A digest whose order this node cannot read is answered with one that all can.
        """
        self.now = now
        if isinstance(message, ValuesMessage):
            held, row = self.replica.versions, message.row
            news = [self.__nodes[slot] for slot in message.slots if row[slot] > held[slot]]
            self.replica.learn(
                Delta(
                    message.sender,
                    self.replica.key,
                    0,
                    len(row),
                    row,
                    row,
                    0,
                    len(message.slots),
                    0,
                    0,
                ),
                now,
            )
            self.pushed(
                source, [self.__nodes[slot] for slot in message.slots], news, message.content
            )
        elif isinstance(message, ProtocolMessage):
            self.received(source, message.content)
        elif (
            isinstance(message, Digest)
            and message.versions is not None
            and message.roster in (None, self._roster(message))
        ):
            self.asked(source, message)
        else:
            super().receive(message, source, now)

    def _roster(self, known: Digest) -> tuple[int, int]:
        whole = known.count == len(self.replica.versions)
        return self.replica.roster if whole else self.replica.roster_of(known.start, known.count)


@lru_cache(maxsize=64)
def _nanoseconds(delay: float | str) -> int:
    try:
        return int(DURATION.parse(delay))
    except SettingError as error:
        raise SettingError(f"set_timer: {error}") from None
