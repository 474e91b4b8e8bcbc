"""Moves GossipNodes in virtual time: a clock, links between the nodes, and a workload that the
nodes sample.

Each datagram in flight and each timer is one object on the clock's agenda; SimPy's processes are
for rare events. The driver decides nothing that the protocol should: it passes in samples, messages
and the time, and sends what nodes put in their outbox.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import accumulate, pairwise
from random import Random
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import UDP_IPV4_HEADERS, DetectionSettings, GossipSettings
from priomon_core.identity import THIS_RELEASE, UNKNOWN_RELEASE, format_description
from priomon_core.liveness import Event
from priomon_core.messages import Detour, Message
from priomon_core.metrics import Metric
from priomon_core.node import GossipNode, StrategyFactory
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox
from priomon_core.table import LongRow, Row, long_row_of
from priomon_results.measure.custom import CustomMeasures
from priomon_sim.engine.clock import Clock, Scheduled
from priomon_sim.engine.generations import Addresses, Backlog, Generations
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.engine.traffic import DeliveryLog, Traffic
from priomon_sim.faults.skew import NodeClocks, SkewedClock
from priomon_sim.network.links import STREAM, Links
from priomon_sim.protocol import Host, Protocol

# When (ns of the simulation), the slot of who noticed it, what.
MembershipEvent = tuple[int, int, Event]
NO_MESSAGE = Message(0, 0)
NO_DETECTION = DetectionSettings(detector="none")


def stream_seed(seed: int, name: str, purpose: str = "gossip") -> str:
    """The seed of one of a node's random streams, the same in a simulation and for its real agent."""
    return f"{seed} {name} {purpose}"


class Arrival(Scheduled):
    """A message in flight, of `size` bytes on the wire."""

    def __init__(
        self, driver: Driver, source: int, target: int, message: Message, size: int
    ) -> None:
        self.driver = driver
        self.source = source
        self.target = target
        self.message = message
        self.size = size

    def fire(self, now: int) -> None:
        """Hand the message over."""
        self.driver.deliver(self, now)


class Datagram(Arrival):
    """The usual arrival, to which nothing but the agenda refers.

    So it can be used again, which costs less than a new one.
    """

    def fire(self, now: int) -> None:
        """Hand the message over."""
        self.driver.deliver(self, now)
        self.message = NO_MESSAGE
        self.driver.spare_datagrams.append(self)


class DirectArrival(Arrival):
    """A message that no relay has passed on, where that makes a difference."""

    def fire(self, now: int) -> None:
        """Note that, and hand the message over."""
        self.driver.note_direct_contact(self, now)
        self.driver.deliver(self, now)


class RelayArrival(Arrival):
    """A message that arrives at a relay, which passes it on to `goal`."""

    def __init__(
        self, driver: Driver, source: int, target: int, message: Message, size: int, goal: int
    ) -> None:
        super().__init__(driver, source, target, message, size)
        self.destination = goal

    def fire(self, now: int) -> None:
        """Pass the message on."""
        self.driver.relay_message(self, now)


class Crossing(Scheduled):
    """A datagram on its way over one link: where it is now, see `Links.cross`, and what happens
    when it is there.
    """

    def __init__(
        self, driver: Driver, source: int, target: int, number: int, place: int, arrival: Arrival
    ) -> None:
        self.driver = driver
        self.source = source
        self.target = target
        self.number = number
        self.position = place
        self.arrival = arrival

    def fire(self, now: int) -> None:
        """Go on, or arrive."""
        if self.position == self.target:
            self.arrival.fire(now)
        else:
            self.driver.cross(self, now)


class Timer(Scheduled):
    """Wakes a node when something is due.

    It is dropped when the life or the clock rate of the node changes.
    """

    def __init__(
        self, driver: Driver, index: int, node: GossipNode, skew: SkewedClock | None
    ) -> None:
        self.driver = driver
        self.index = index
        self.node = node
        self.skew = skew

    def fire(self, now: int) -> None:
        """Do what is due, and wait for the next time."""
        self.driver.tick(self, now)


class Driver:
    """A cluster in virtual time.

    `peers[i]` are the nodes that node i gossips with, `series[i]` (float64 [samples, metrics]) its
    true values, one row per sample and used again from the start if the run is longer; a sample is
    due every `sample_every` ns, see `GossipNode`. Rounds begin at a random phase of each node's
    own, or all `together`, as in the synchronous models of theory. A datagram takes `overhead`
    bytes on the wire beside its message. `detection` lets nodes find out who is alive,
    `generations[i]` is how many lives node i will have (see generations.py); with `reads`, nodes
    can be asked to read each other. `homes` says behind which router each node is, see `Links`. The
    nodes in `older` run a release that speaks only format 1 of the wire. `budgets` are those of
    `traffic`, which counts what nodes send. `on_send`, if set, is called with each message before
    it is sent, and `delivery_logs` note what messages teach.

    `versions` int32 [observers, origins], with a line and a column for each life, is all that the
    nodes know; `nodes[i]` is node i's present or last life, whose slot is `slots[i]`; `running[i]`
    says whether it lives.
    """

    def __init__(
        self,
        clock: Clock,
        metrics: Sequence[Metric],
        settings: GossipSettings,
        strategy: StrategyFactory,
        peers: Sequence[Sequence[int]],
        links: Links,
        series: Sequence[NDArray[np.float64]],
        sample_every: int,
        seed: int,
        together: bool = False,
        overhead: int = UDP_IPV4_HEADERS,
        detection: DetectionSettings = NO_DETECTION,
        generations: Sequence[int] | None = None,
        reads: bool = False,
        homes: Sequence[int] | None = None,
        older: Collection[int] = (),
        budgets: Sequence[int] = (),
        names: Sequence[str] = (),
    ) -> None:
        count = len(peers)
        self.clock = clock
        self.settings = settings
        self.detection = detection
        self.links = links
        # All series in one piece, each from its start on.
        self._true = np.ascontiguousarray(np.concatenate(series), np.float64)
        self._values = self._true.reshape(-1).data
        self._starts = long_row_of(accumulate(map(len, series), initial=0))
        self.series = tuple([self._true[start:end] for start, end in pairwise(self._starts)])
        self.sample_every = sample_every
        self.traffic = Traffic(budgets or [0] * count)
        kinds = [
            (UNKNOWN_RELEASE if i in older else THIS_RELEASE, budget)
            for i, budget in enumerate(self.traffic.budgets)
        ]
        described = {
            (release, budget): format_description(metrics, release=release, budget=budget)
            for release, budget in set(kinds)
        }
        about = [described[kind] for kind in kinds]
        self.generations = Generations.of(
            [1] * count if generations is None else generations, about, names
        )
        self.publications = PublicationLog(
            self.generations.origins,
            metrics,
            self.generations.younger if self.generations.has_restarts else None,
            clock,
        )
        self.versions: Any = np.zeros((len(self.generations.origins),) * 2, np.int32)
        self.on_send: Callable[[int, Message, int], None] | None = None
        self._agenda = clock.event_queue
        self._metrics = metrics
        self._strategy = strategy
        self._reads = reads
        self._peers = peers
        # One object for each, which the nodes' dicts then find by its identity.
        self._indexes = list(range(count))
        self._seed = seed
        self._overhead = overhead
        self._homes = homes
        self._older = older
        self.slots = [slots[0] for slots in self.generations.slots]
        self.running = [True] * count
        self.clocks = NodeClocks(count)
        self._skews = self.clocks.skews
        self.measures = CustomMeasures()
        phase = settings.period if together else None
        self.nodes: list[GossipNode] = [self._node(i, self.slots[i], phase) for i in range(count)]
        # None for a node that is frozen or down.
        self._awake: list[GossipNode | None] = list(self.nodes)
        self._frozen: dict[int, Backlog] = {}
        self.samples = [0] * count
        self._delivered = 0  # news that arrived in past lives
        # Samples published and filtered in past lives.
        self._sampled: NDArray[np.int64] = np.zeros((count, len(metrics), 2), np.int64)
        self._noticed: list[MembershipEvent] = []
        self.spare_datagrams: list[Datagram] = []
        self.delivery_logs: list[DeliveryLog] = []
        for index in range(count):
            self._set_going(index)

    def _node(self, index: int, slot: int, phase: int | None = None) -> GossipNode:
        """A life of a node, which knows nothing yet.

        Its first round is after `phase` ns, a random one if that is None.
        """
        replica = Replica(
            self.publications, Row(len(self.generations.origins), self.versions[slot]), slot
        )
        identity = self.publications.identities[slot]
        # Else it would take news of its former life until it has published.
        if identity.generation > 1 and self.publications.older is not None:
            replica.forget(self.publications.keys[self.publications.older[slot]])
        name = (
            identity.name if identity.generation == 1 else f"{identity.name} {identity.generation}"
        )
        node = GossipNode(
            replica,
            Addresses(self.generations, replica, None if index in self._older else self._homes),
            self._metrics,
            self._peers[index],
            self.settings,
            self.detection,
            self._agenda.now,
            lambda purpose: Random(stream_seed(self._seed, name, purpose)),
            self._strategy,
            phase,
            self._reads,
            self.sample_every,
        )
        if isinstance(node.strategy, Protocol):
            random = Random(stream_seed(self._seed, name, "protocol"))
            host = Host(partial(self._call_later, index, slot), self.measures)
            lives = self.slots, self.generations.node
            node.strategy.attach_to_simulator(
                host, index, self._peers[index], random, lives, partial(self.measured, index)
            )
        return node

    def _call_later(
        self, index: int, slot: int, delay: int, callback: Callable[[int], None]
    ) -> None:
        """Call a protocol back after `delay` ns of its node's clock, unless the generation in
        `slot` has stopped by then.
        """

        def fire(call: Scheduled) -> None:
            if self.slots[index] != slot or not self.running[index]:
                return
            if index in self._frozen:
                self._frozen[index].timers.append(call)
                return
            callback(self.clocks.to_local(index, self.now))
            self.flush(index)

        due = self.clocks.to_global(index, self.clocks.to_local(index, self.now) + delay)
        self.clock.call_at(max(due, self.now), fire)

    def measured(self, index: int) -> dict[str, float]:
        """The newest sample of a node, by metric; the first one before it was taken."""
        series = self.series[index]
        row = series[max(0, self.samples[index] - 1) % len(series)].tolist()
        return {metric.name: value for metric, value in zip(self._metrics, row, strict=True)}

    def true_values(self) -> NDArray[np.float64]:
        """The newest sample of every node, float64 [nodes, metrics]; NaN before the first."""
        starts, taken = np.array([*self._starts]), np.array(self.samples)
        rows = self._true[starts[:-1] + (taken - 1) % np.diff(starts)]
        return np.where(taken[:, None] > 0, rows, np.nan)

    def _set_going(self, index: int) -> None:
        """Start the timer of a node's present life."""
        node = self.nodes[index]
        due = self.clocks.to_global(index, min(node.deadline, node.sample_due))
        # A frozen node may have passed its deadline.
        self._agenda.put(Timer(self, index, node, self._skews[index]), max(due, self.now))

    # Faults

    def stop(self, index: int, announced: bool = False) -> None:
        """End a node's life, with a goodbye if `announced`."""
        node = self.nodes[index]
        if announced:
            node.leave()
            self.flush(index)
        self._delivered += node.replica.delivered
        self._count_samples(node, index, LongRow(self._sampled.size, self._sampled))
        self._collect(index)
        self.running[index] = False
        self._frozen.pop(index, None)
        self._awake[index] = None

    def start(self, index: int, generation: int) -> None:
        """Begin the next life of a node that is down. Its series has run on meanwhile."""
        self.slots[index] = self.generations.slots[index][generation - 1]
        self.samples[index] = self.now // self.sample_every
        self.clocks.resync(index, self.now)
        self.nodes[index] = self._node(index, self.slots[index])
        self.running[index] = True
        self._awake[index] = self.nodes[index]
        self._set_going(index)

    def pause(self, index: int) -> None:
        """Stop a node as SIGSTOP does: its timers wait, and as many datagrams as its socket holds."""
        self._frozen.setdefault(index, Backlog())
        self._awake[index] = None

    def resume(self, index: int) -> None:
        """Continue a frozen node: it handles the waiting datagrams, then its late timers."""
        frozen = self._frozen.pop(index)
        self._awake[index] = self.nodes[index]
        for message, source in frozen.messages:
            self._receive(index, message, source, self.now)
        for timer in frozen.timers:
            self._agenda.put(timer, self.now)

    def set_clock_rate(self, index: int, rate: float) -> None:
        """Change the rate of the clock of a node."""
        self._collect(index)
        self.clocks.set_rate(index, rate, self.now)
        if self.running[index]:
            self._set_going(index)

    # Every event of a run

    def tick(self, timer: Timer, now: int) -> None:
        """Let a node do what is due: sample, begin a round, flush."""
        index, node, skew = timer.index, timer.node, timer.skew
        if self._awake[index] is not node or self._skews[index] is not skew:
            if index in self._frozen and self.nodes[index] is node and self._skews[index] is skew:
                # Until it thaws; timers of past lives are dropped.
                self._frozen[index].timers.append(timer)
            return
        local = now if skew is None else skew.to_local(now)
        if local >= node.sample_due:
            self._sample(index, local)
        if local >= node.round_due and self.traffic.budgets[index]:
            node.strategy.thrift = self.traffic.throttle_factor(index, now)
        node.wake(local)
        self._send(index, node.outbox, now)
        due = node.deadline if node.deadline < node.sample_due else node.sample_due
        self._agenda.put(timer, due if skew is None else skew.to_global(due))

    def _sample(self, index: int, now: int) -> None:
        taken = self.samples[index]
        self.samples[index] = taken + 1
        start, node = self._starts.cells[index], self.nodes[index]
        at = (start + taken % (self._starts.cells[index + 1] - start)) * self.publications.metrics
        node.sample([self._values[at + metric] for metric in range(self.publications.metrics)], now)

    def _send(self, index: int, outbox: Outbox, now: int) -> None:
        """Send the messages in the outbox of a node over the links."""
        for target, message in outbox:
            if self._homes is not None and not message.stream:
                self._send_home(index, target, message, now)
                continue
            size = message.size
            if self.on_send is not None:
                self.on_send(index, message, now)
            if message.stream:
                arrival, again = self.links.stream_arrival(index, target, size, now)
                self.traffic.count_stream(index, size + again)
                if arrival >= 0:
                    last = Arrival(self, index, target, message, size)
                    self._agenda.put(
                        Crossing(self, index, target, STREAM, index, last)
                        if self.links.limited
                        else last,
                        arrival,
                    )
                continue
            size += self._overhead
            if self.links.limited:
                self._dispatch(index, target, Arrival(self, index, target, message, size), now)
                continue
            self.traffic.count_datagram(index, size)
            for arrival in self.links.arrivals(index, target, size, now):
                one = (
                    self.spare_datagrams.pop()
                    if self.spare_datagrams
                    else Datagram(self, index, target, message, size)
                )
                one.source, one.target, one.message, one.size = index, target, message, size
                self._agenda.put(one, arrival)
        outbox.clear()

    def _send_home(self, index: int, target: int, message: Message, now: int) -> None:
        """Send a datagram where nodes are behind routers, over a relay if need be."""
        watch = self.nodes[index].detection
        relay = None if watch is None else watch.relays.choose_relay(target)
        if relay is None:
            self._carry(
                index,
                target,
                DirectArrival(self, index, target, message, message.size + self._overhead),
                message,
                now,
            )
        else:
            inside = Detour(message)
            self._carry(
                index,
                relay,
                RelayArrival(self, index, relay, message, inside.size + self._overhead, target),
                inside,
                now,
            )

    def _carry(
        self, source: int, target: int, arrival: Arrival, message: Message, now: int
    ) -> None:
        """Send a datagram over a link; `arrival` is what happens when it is there."""
        if self.on_send is not None:
            self.on_send(source, message, now)
        self._dispatch(source, target, arrival, now)

    def _dispatch(self, source: int, target: int, arrival: Arrival, now: int) -> None:
        self.traffic.count_datagram(source, arrival.size)
        self.cross(
            Crossing(self, source, target, self.links.next_number(source, target), source, arrival),
            now,
        )

    def cross(self, crossing: Crossing, now: int) -> None:
        """Let a datagram go on to the next line on its way, or to its end."""
        source, target, number, arrival = (
            crossing.source,
            crossing.target,
            crossing.number,
            crossing.arrival,
        )
        for at, place in self.links.cross(
            source, target, number, crossing.position, arrival.size, now
        ):
            self._agenda.put(Crossing(self, source, target, number, place, arrival), at)

    def relay_message(self, transit: RelayArrival, now: int) -> None:
        """Let a relay pass on what has arrived there."""
        relay, goal = transit.target, transit.destination
        self.traffic.count_received(relay, transit.size)
        if self._awake[relay] is not None and relay not in self._older:
            inside = Detour(transit.message)
            size = inside.size + self._overhead
            self._carry(
                relay, goal, Arrival(self, transit.source, goal, transit.message, size), inside, now
            )

    def note_direct_contact(self, arrival: DirectArrival, now: int) -> None:
        """Let a node note that another one has reached it straight."""
        awake = self._awake[arrival.target]
        if awake is not None and awake.detection is not None:
            awake.detection.relays.note_direct(
                arrival.message.sender, self.clocks.to_local(arrival.target, now)
            )

    def deliver(self, arrival: Arrival, now: int) -> None:
        """Let a node receive a message that has arrived."""
        source, target, size = arrival.source, arrival.target, arrival.size
        self.traffic.count_received(target, size)
        self.traffic.trace_delivery(now, source, target, size)
        self._receive(target, arrival.message, source, now)

    def _receive(self, index: int, message: Message, source: int, now: int) -> None:
        node, skew = self._awake[index], self._skews[index]
        if node is None:
            if index in self._frozen:
                self._frozen[index].receive(message, source, now)
            return
        replica = node.replica
        useful = replica.useful
        node.receive(message, self._indexes[source], now if skew is None else skew.to_local(now))
        if replica.useful != useful:
            for log in self.delivery_logs:
                log.record(now, index, source, replica.versions)
        if node.outbox:
            self._send(index, node.outbox, now)

    def flush(self, index: int) -> None:
        """Send what is in the outbox of a node after a call that did not come from its timers."""
        if self.is_awake(index):
            self._send(index, self.nodes[index].outbox, self.now)

    @property
    def now(self) -> int:
        """Virtual nanoseconds."""
        return self._agenda.now

    def introduce_all(self) -> None:
        """Let every node publish its first sample now, and know those of all others, as after a
        long uptime.
        """
        for index in range(len(self.nodes)):
            self._sample(index, self.clocks.to_local(index, self.now))
        self.versions[self.slots] = self.versions.diagonal()
        for node in self.nodes:
            node.outbox.clear()
            node.replica.survey()
            node.strategy.assume_told()

    def updates_delivered(self) -> int:
        """How many news nodes have received, including those that they knew."""
        running = (node for node, runs in zip(self.nodes, self.running, strict=True) if runs)
        return self._delivered + sum(node.replica.delivered for node in running)

    def sample_counts(self) -> NDArray[np.int64]:
        """What became of the samples that nodes have taken, int64 [nodes, metrics, 2]: published,
        and filtered.
        """
        counts = self._sampled.copy()
        row = LongRow(counts.size, counts)
        for index, node in enumerate(self.nodes):
            if self.running[index]:
                self._count_samples(node, index, row)
        return counts

    def _count_samples(self, node: GossipNode, index: int, counts: LongRow) -> None:
        at = 2 * index * self.publications.metrics
        for gate in node.publisher.gates:
            counts.cells[at] += gate.published
            counts.cells[at + 1] += gate.filtered
            at += 2

    def is_awake(self, index: int) -> bool:
        """Whether a node is running and not frozen."""
        return self._awake[index] is not None

    def awake_mask(self) -> NDArray[np.bool_]:
        """Which nodes are running and not frozen."""
        return np.array([node is not None for node in self._awake])

    def take_membership_events(self) -> list[MembershipEvent]:
        """What nodes have noticed of each other since the last call, in no order."""
        for index in range(len(self.nodes)):
            self._collect(index)
        noticed, self._noticed = self._noticed, []
        return noticed

    def _collect(self, index: int) -> None:
        """Move what a node has noticed to `_noticed`."""
        node = self.nodes[index]
        if node.detection is not None and node.detection.events:
            self._noticed += [
                (self.clocks.to_global(index, event.at), self.slots[index], event)
                for event in node.detection.events
            ]
            node.detection.events.clear()
