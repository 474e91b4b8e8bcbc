"""One node of the protocol: a state machine without a clock, socket or random generator of its own.

Inputs are a sample of the node's metrics, a message that arrived, and the passing of a deadline,
each with the time. Outputs are messages in `outbox`, which the driver sends and clears after each
input, and the next `deadline`. The simulator and the agent are two such drivers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from random import Random

from priomon_core.compat.notes_bridge import NotesBridge
from priomon_core.compat.notes_view import NotesView
from priomon_core.config import NEVER, DetectionSettings, GossipSettings
from priomon_core.detection import FailureDetection
from priomon_core.echoes import Echo, LineMonitor
from priomon_core.filter import Publisher
from priomon_core.messages import Answer, Call, Message, Notes, Query, State
from priomon_core.metrics import Metric
from priomon_core.reads import Level, Outcome, Reads
from priomon_core.relays import Directory
from priomon_core.replica import Replica
from priomon_core.shared.stores import Stores
from priomon_core.shared.sync import Sync
from priomon_core.strategy import Peer, Receiver, Strategy, create_strategy

StrategyFactory = Callable[[Replica, GossipSettings], Strategy]

HANDLERS: dict[type[Message], str] = {
    Call: "detection",
    Query: "reads",
    Answer: "reads",
    Notes: "notes",
    Sync: "stores",
    Echo: "monitor",
}
"""Which part of a node takes each kind of message.

The strategy (by default tree.py) takes all others, and those for a missing part.
"""


class GossipNode(Receiver):
    """A node that gossips with `peers`, which its driver may change at any time. The constructor
    wires all its parts.

    All times are integer nanoseconds of the driver's clock, which must not run backwards.
    `deadline` is when `wake` has something to do, `round_due` when the next round begins. The first
    round begins at once, and the second after half a period to one and a half, so that nodes that
    start together do not stay in step. With a `phase`, the first one begins so long after `now`,
    and the others follow in step.

    The driver samples the node's metrics when `sample_due` has come, before it calls `wake`: once
    every `sample_every` ns (None: once a period), from a phase of the node's own. A round that is
    near moves the sample, so that its news leave at once.

    `stream` makes a random generator for a purpose ("gossip", "watch" or "reads"). `directory`
    knows which origin lives where.

    With a detector the node has a `watch`, which finds out who is alive and reports it as events.
    The node then contacts its peers in turn instead of at random. A cluster needs detection on all
    its nodes or on none.

    `reads` is a state machine of its own: the driver calls `read` at `read_due`. `stores` hold what
    all nodes share, and `notes` shows them as releases before 0.3.0 did.
    """

    def __init__(
        self,
        replica: Replica,
        directory: Directory,
        metrics: Sequence[Metric],
        peers: Sequence[Peer],
        gossip: GossipSettings,
        detection: DetectionSettings,
        now: int,
        stream: Callable[[str], Random],
        strategy: StrategyFactory = create_strategy,
        phase: int | None = None,
        reads: bool = True,
        sample_every: int | None = None,
    ) -> None:
        random = stream("gossip")
        begins = None if phase is not None else random.random()
        self._sample_every = gossip.period if sample_every is None else sample_every
        self._pause, self._sample_pause = (
            every if begins is None else every // 2 + int(begins * every)
            for every in (gossip.period, self._sample_every)
        )
        self.replica = replica
        self._silence_phase = random.random()
        self.set_metrics(metrics)
        self.peers = peers
        self.fanout = gossip.fanout
        self.deadline = self.round_due = self.sample_due = self._measured = now + (phase or 0)
        self._period = gossip.period
        self._random = random
        self.strategy = strategy(replica, gossip)
        self.strategy.choose = self._choose
        self.outbox = self.strategy.outbox
        stores = Stores(replica, self.outbox, partial(self._locate_live, directory), gossip, random)
        self.notes = NotesView(stores, NotesBridge(stores, replica, self.outbox, gossip))
        self.congestion = self.strategy.congestion
        self.congestion.is_enabled = self.strategy.adapts_rate
        self.congestion.key_at = directory.key_at
        self.monitor = LineMonitor(replica, self.congestion, self.outbox, directory, self._others)
        self._is_counting = False  # `Congestion.needs_counting` at the start of the round
        self.reads: Reads | None = None
        self.detection: FailureDetection | None = None
        if reads:
            self.reads = Reads(replica, self.outbox, directory, stream("reads"))
        if detection.detector != "none":
            self.detection = FailureDetection(
                replica, self.strategy, directory, gossip, detection, stream("watch")
            )
            self.strategy.departed = self.detection.membership.departed

    @property
    def stores(self) -> Stores:
        """The state that all nodes share."""
        return self.notes.stores

    def set_metrics(self, metrics: Sequence[Metric]) -> None:
        """Expect samples of these metrics from now on. The first value of each is published."""
        self.publisher = Publisher(metrics, self._silence_phase)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a message that arrived from a peer: note its sender, call its handler, take its
        claims.

        `deadline` stays as it is.
        """
        watch = self.detection
        if watch is not None:
            if not watch.note_sender(message.sender, now):
                return
            if message.claims:
                watch.membership.note_stranger(message.sender, now)
        start = len(self.outbox)
        part = HANDLERS.get(type(message))
        handler: Receiver | None = None if part is None else getattr(self, part)
        if handler is None:
            handler = self.strategy
        handler.receive(message, source, now)
        if watch is not None:
            watch.after_receive(message, source, now)
        if self._is_counting:
            self.congestion.count_received(message.size, now)
            self.monitor.enforce_rate(start, now, message.probe)

    def returned(self, peer: Peer, now: int) -> None:
        """The network answered that nobody listens at a peer's address."""
        if self.detection is not None:
            self.detection.on_port_unreachable(peer, now)
            self.detection.attach_claims()

    def sample(self, values: Sequence[float], now: int) -> None:
        """Take a sample of the node's metrics, in their declared order and units; not finite where
        there is none, see `Publisher.select`.

        Raises `SampleError`: the sample is dropped, and the next one is due as usual. Raises
        `VersionOverflowError`: this generation of the node cannot publish any more, and the node
        has to restart as the next one.
        """
        if now >= self.sample_due:
            self._measured += (now - self._measured) // 2 + self._sample_pause
            self._sample_pause = self._sample_every
            # The machine slept, or was suspended: no use to catch up with the past.
            if self._measured <= now:
                self._measured = now + self._sample_every
            self.sample_due = self._next_sample()
        changes = self.publisher.select(values, now, self.strategy.gathers())
        if changes:
            self.replica.publish(changes, now)
            start = len(self.outbox)
            self.strategy.published(now)
            if self._is_counting:
                self.monitor.enforce_rate(start, now)

    def wake(self, now: int) -> None:
        """Do what is due: detection, a round, a flush.

        A node that missed several rounds begins one, and the next a full period later.
        """
        if now < self.deadline:
            return
        watch, start, late = self.detection, len(self.outbox), now - self.deadline
        if 2 * late > self._period:
            self.congestion.note_stall(now)
        if watch is not None:
            if 2 * late > self._period:
                watch.on_stall(now, late)
            # Else an answer has moved the deadline on.
            if now >= self.round_due or now >= watch.next_deadline():
                watch.wake(now)
        if now >= self.round_due:
            self._round(now)
            self.round_due, self._pause = (
                self.strategy.step(self.round_due + self._pause),
                self._period,
            )
            if self.round_due <= now:
                self.round_due = now + self._period
            self.sample_due = self._next_sample()
        strategy = self.strategy
        if now >= strategy.deadline:
            strategy.flush(now)
        self.deadline = min(self.round_due, strategy.deadline)
        if watch is not None:
            watch.attach_claims()
            self.deadline = min(self.deadline, watch.next_deadline())
        if self._is_counting:
            self.monitor.enforce_rate(start, now)

    def _round(self, now: int) -> None:
        self._is_counting = False
        if self.congestion.is_active:
            # First, so that an echo does not wait behind the messages of this round.
            self.monitor.round(now)
            self._is_counting = self.congestion.needs_counting()
        before, watch = len(self.outbox), self.detection
        if watch is not None and watch.relays.any_behind_nat:
            self.strategy.guests = watch.relays.client_groups()
        seeks = self.strategy.seeks(now)
        partners = (
            self._choose() if seeks or (watch is not None and watch.needs_to_gossip(now)) else ()
        )
        # Nodes with a data budget are left alone, but come by themselves.
        if partners or not seeks or self.replica.metered:
            self.strategy.round(partners, now)
        if watch is not None:
            watch.on_round_started(self.outbox[before : before + len(partners)], now)
            for key in self.strategy.silent + watch.relays.due_keepalives(now):
                watch.probe(key, now)
            self.strategy.silent.clear()
        if self.notes.stores.is_active:
            self.stores.round(now)
            self.notes.round(partners, now)

    def _next_sample(self) -> int:
        """When to take the sample that is due at `_measured`: with the nearest round, if that is
        within half an interval.
        """
        rounds = (self._measured - self.round_due + self._period // 2) // self._period
        near = self.round_due + max(0, rounds) * self._period
        return near if 2 * abs(near - self._measured) <= self._sample_every else self._measured

    def _choose(self) -> Sequence[Peer]:
        """The peers to contact next: in turn where there is a watch, else at random."""
        peers = self.peers
        if self.detection is not None:
            return self.detection.choose_partners(peers, self.fanout)
        if self.fanout == 1 and peers:
            return (peers[int(self._random.random() * len(peers))],)
        return self._random.sample(peers, min(self.fanout, len(peers)))

    def _locate_live(self, directory: Directory, key: int) -> Peer | None:
        """Return where the node with this key is, or None if it is suspected or gone."""
        if self.detection is not None and self.detection.membership.state(key) != State.ALIVE:
            return None
        return directory.peer_of(key)

    def _others(self, count: int) -> Sequence[Peer]:
        """Return some peers at random; where there is a watch, only live ones."""
        if self.detection is not None:
            return self.detection.random_live_peers(count)
        return self._random.sample(self.peers, min(count, len(self.peers)))

    def query(self, target: int, level: Level, within: int, now: int) -> int:
        """Start to read what is known of the origin `target` (a key). `ended_reads` has the outcome
        after at most `within` ns.

        Returns the number of the read. Raises `QueryError`, before anything is sent, if the target
        is unknown or the level needs more nodes than are known.
        """
        return self._reads().start(
            target,
            level,
            within,
            now,
            _alive if self.detection is None else self.detection.membership.state,
        )

    @property
    def read_due(self) -> int:
        """When `read` has something to do (ns), `NEVER` while no read is under way."""
        return self._reads().deadline

    def read(self, now: int) -> None:
        """Ask more nodes where answers are late, and end the reads whose time is over."""
        self._reads().wake(now)

    def ended_reads(self) -> list[Outcome]:
        """The outcomes of the reads that have ended since the last call."""
        reads = self._reads()
        ended, reads.outcomes = reads.outcomes, []
        return ended

    def _reads(self) -> Reads:
        assert self.reads is not None, "a node without reads is asked for none"
        return self.reads

    def leave(self) -> None:
        """Say goodbye: the outbox then holds the node's last messages.

        Without a watch there are none.
        """
        if self.detection is not None:
            self.detection.leave(self.peers)
        self.deadline = self.round_due = NEVER


def _alive(key: int) -> State:
    """Without a failure detector every node counts as alive."""
    return State.ALIVE
