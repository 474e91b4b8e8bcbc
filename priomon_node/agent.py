"""Runs one GossipNode in real time: a UDP socket, a clock that counts suspended time too, and a
sampler.

The driver decides nothing that the protocol should. It decrypts and decodes datagrams and hands
them over, wakes the node when its deadline has come, samples when a sample is due, sends what is in
the outbox, and reports what the node noticed. One timer serves both deadlines. Errors of sockets
and peers are counted by cause and never end the agent.

One timer instead of a task for each duty keeps their order independent of the event loop.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from errno import ECONNREFUSED
from ipaddress import ip_address
from random import Random
from typing import TYPE_CHECKING, Any, cast

from priomon_core.cluster.members import MemberRegistry
from priomon_core.config import SECOND, STRATEGIES, DetectionSettings, GossipSettings
from priomon_core.conflicts import ConflictResolver
from priomon_core.errors import QueryError, VersionOverflowError, WireError
from priomon_core.filter import Publisher
from priomon_core.identity import Address, Identity, local_address_of
from priomon_core.liveness import Event, Forgotten, Joined, Refuted, Restarted, Stalled
from priomon_core.messages import DETOUR_BYTES, Ask, Call, Message
from priomon_core.metrics import Metric
from priomon_core.node import GossipNode
from priomon_core.reads import Level, Outcome
from priomon_core.replica import AgentReplica
from priomon_core.shared.replication import STARTUP_COMPARISONS
from priomon_core.strategy import strategies_that_send
from priomon_core.wire import Codec
from priomon_node.concurrency import align_ticks, now_ns
from priomon_node.health import BOUNCED, SEND_FAILED, UNREADABLE, DatagramErrors, error_name
from priomon_node.logs import (
    NAME_CONFLICT,
    describe_identity_change,
    event_fields,
    event_type_name,
    logged_event_name,
    raise_error,
)
from priomon_node.network import BoundedDict, nat, other_releases
from priomon_node.network.nat import FROM_RELAY, TO_RELAY, NatProbes, Routes, wrap_for_relay
from priomon_node.network.other_releases import OtherReleases
from priomon_node.network.paths import is_path_validation
from priomon_node.network.peers import Peers
from priomon_node.network.udp import Endpoint, send_from_new_port, size_on_wire

if TYPE_CHECKING:
    from priomon_node.network.seal import Seal

# A timer that is later than this means the process was paused, and may have been cloned.
STALL_THRESHOLD_NS = 2 * SECOND
# A machine that refused a datagram counts as running without an agent for at most this long,.
REFUSAL_TTL_NS = 3600 * SECOND
MAX_UNANSWERED_TRIES = 3  # or until this many tries in a row got no answer,
REFUSAL_TIMEOUT_NS = 3 * SECOND  # each within this time
MAX_REFUSED_ADDRESSES = 256  # such machines that are remembered
MAX_MISMATCHED_PEERS = 1024  # peers of other strategies that are remembered
MAX_FORMER_NAMES = 2048  # names of former keys that are remembered
Report = Callable[..., None]  # (kind, **fields): what happened, for the log and for those who watch


def _is_ping(message: Message) -> bool:
    """Return whether a message is a direct ping."""
    return isinstance(message, Call) and message.kind == Ask.PING


class Tracer:
    """Follows what an agent does, such as to record it. Override the methods that you need."""

    def on_step(self) -> None:
        """The node took a sample, received a message or did what was due, and has not sent anything
        for it yet.
        """

    def on_event(self, event: Event) -> None:
        """The node noticed an event of another node."""

    def on_send(self, message: Any, size: int) -> None:
        """A message was sent; its encoding has `size` bytes, without encryption."""


class Agent(asyncio.DatagramProtocol):
    """One node on a real network; a protocol for `loop.create_datagram_endpoint`.

    `sample` reads the metrics in their declared order, see `Publisher.select`. `counters` counts
    what was sent, received and dropped: keys that begin with `dropped_` name the cause. All times
    are ns of `clock`, which must never run backwards; `started` is when the node's life begins, now
    if it is not given. `random` is for gossip, `watching` for finding out who is alive.
    """

    def __init__(
        self,
        identity: Identity,
        metrics: Sequence[Metric],
        settings: GossipSettings,
        detection: DetectionSettings,
        cluster: str,
        peers: Peers,
        sample: Callable[[int], Sequence[float]],
        sample_every: int,
        seal: Seal | None,
        report: Report,
        random: Random,
        watching: Random,
        clock: Callable[[], int] = now_ns,
        started: int | None = None,
        tracer: Tracer | None = None,
    ) -> None:
        self.metrics = tuple(metrics)
        self.peers = peers
        self.counters: Counter[str] = Counter(name_conflicts=0)
        self.interface_bytes = 0
        """What all datagrams took at the network interface, both ways."""
        self.replica = AgentReplica(identity, metrics)
        self.now_ns = clock
        self.clock_rate = 1.0
        """How fast `clock` runs, compared with the timers of the event loop; `schedule` again after
        a change.
        """
        self.started_ns = clock() if started is None else started
        self.period = settings.period
        self.last_round: int | None = None
        """When it last made a round (ns), None while it rests."""
        self.last_heard = self.started_ns
        """When it last understood a datagram (ns)."""
        self.failing_since: int | None = None
        """When the first of its last rounds failed (ns), None if the last one worked."""
        self.on_error: Callable[[str, Exception], None] = raise_error
        """Told of an error that nobody expected, and of the part that had it."""
        self.datagram_errors = DatagramErrors()
        self.former_names = BoundedDict[int, str](MAX_FORMER_NAMES)
        """By the keys that nodes had before they restarted or were forgotten."""
        self.answer_join_request: Callable[[bytes, Address], bytes | None] = lambda data, source: (
            None
        )
        """Answers a datagram that is no gossip, if that is wanted."""
        self.nat_probes = NatProbes(
            self.replica.peer_of,
            lambda peer, said: self.send_from_new_port(self._encrypted(said), peer),
        )
        self.other_releases = OtherReleases(lambda: self.identity, lambda: self.now_ns(), report)
        self.send_from_new_port = send_from_new_port
        """Sends a datagram from a port that was never used."""
        self.start_deferred = False
        """Whether it takes part only after `start`."""
        self.routes = Routes(
            self.replica, self.counters, self._send_challenge, lambda: self.now_ns(), report
        )
        self._other_formats = {
            nat.FORMAT: self.nat_probes.receive,
            other_releases.FORMAT: self.other_releases.receive,
            TO_RELAY: self.routes.relay,
        }
        self.set_cluster(cluster)
        self._transport: asyncio.DatagramTransport | None = None
        self._seal = seal
        self._sample = sample
        self._due = self.started_ns
        self._began_ns = self.started_ns
        self._report = report
        self._tracer = tracer
        self._timer: asyncio.TimerHandle | None = None
        self._strategy = settings.strategy
        # Tries since datagrams came back from there, and when the last was (ns).
        self._refused = BoundedDict[str, tuple[int, int]](MAX_REFUSED_ADDRESSES)
        # Peers of other strategies, each of which is reported once.
        self._strangers: set[Address] = set()
        self._readers: dict[int, asyncio.Future[Outcome]] = {}
        # Reads need not be repeatable, so they get no seed.
        streams = {"gossip": random, "watch": watching, "reads": Random()}
        self.node = GossipNode(
            self.replica,
            self.replica,
            metrics,
            peers.list,
            settings,
            detection,
            self.started_ns,
            streams.__getitem__,
            sample_every=sample_every,
        )
        self.node.stores.start(STARTUP_COMPARISONS)
        self.watch = self.node.detection
        if self.watch is not None:
            self.watch.membership.former_names = self.former_names
        self.registry = MemberRegistry(self.node)
        """Which machines belong to the cluster."""
        self._renewal = ConflictResolver(self.node, self.replica)

    @property
    def identity(self) -> Identity:
        """Who the node is; it may have to change that, see `ConflictResolver`."""
        return self.replica.identity

    @property
    def conflicting_node(self) -> Identity | None:
        """The other node that has this node's name, None if there is none."""
        return self._renewal.namesake

    @property
    def is_alone(self) -> bool:
        """Whether no other node is known that lives."""
        return self.peers.is_alone if self.watch is None else self.watch.membership.live_count < 2

    @property
    def is_cut_off(self) -> bool:
        """Whether no other living node is known, though there are seeds or others were known once."""
        return self.is_alone and bool(self.peers.list or self.peers.unresolved)

    @property
    def key_usage(self) -> dict[str, int | None]:
        """When each key last decrypted a datagram (ns), by its name; the first one encrypts.

        Empty without keys.
        """
        return (
            {}
            if self._seal is None
            else {key.hex(): opened for key, opened in self._seal.opened.items()}
        )

    @property
    def publisher(self) -> Publisher:
        """The node's filter, with its counts."""
        return self.node.publisher

    def set_cluster(self, cluster: str) -> None:
        """Switch to the cluster of this name."""
        self.cluster = cluster
        self._codec = Codec(cluster)

    def set_description(self, metrics: Sequence[Metric], about: str) -> None:
        """Measure these metrics from now on, and announce `about` as the node's description."""
        self.metrics = tuple(metrics)
        self.node.set_metrics(metrics)
        if about != self.identity.about:  # others take it for the next generation of the node
            self.former_names[self.identity.key] = self.identity.name
            self._renewal.set_description(about, self.now_ns())
            self._report("description changed", generation=self.identity.generation)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Begin to sample and to gossip, unless it waits for `start`."""
        self._transport = cast(asyncio.DatagramTransport, transport)
        if not self.start_deferred:
            self.start()

    def start(self) -> None:
        """Begin to sample and to gossip. Until then nobody hears of this node."""
        self.last_round = self.last_heard = self._due = self._began_ns = now = self.now_ns()
        if self.start_deferred:
            self.start_deferred = False
            self.node.round_due = self.node.deadline = self.node.deadline + now - self.started_ns
        self._wake()

    def connection_lost(self, exc: Exception | None) -> None:
        """Stop sending and receiving."""
        if self._timer is not None:
            self._timer.cancel()
        self._transport = self.last_round = None
        for reader in self._readers.values():
            if not reader.done():
                reader.set_exception(QueryError("this agent has ended"))

    def leave(self) -> None:
        """Tell the others that this node leaves, and stop."""
        if self._transport is not None:
            self.node.leave()
            self.flush()
            self.connection_lost(None)

    async def query(self, name: str, level: Level, within: int) -> Outcome:
        """Read the state of a node through others, within so many ns.

        Raises `QueryError`: nothing was sent, or the agent has ended.
        """
        target = self.replica.latest.current(name)
        if target is None or self._transport is None:
            raise QueryError(
                f"no node {name!r} is known here"
                if target is None
                else "this agent does not take part"
            )
        number = self.node.query(target.key, level, within, self.now_ns())
        reader: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._readers[number] = reader
        try:
            self.flush()
            self.schedule()
            return await reader
        finally:
            del self._readers[number]

    def error_received(self, exc: Exception) -> None:
        """A datagram came back: nobody listens at its address, or there is no route.

        Both may change.
        """
        self.counters["datagrams_returned"] += 1
        if not isinstance(exc, OSError):
            return
        now = self.now_ns()
        self.datagram_errors.record(BOUNCED, error_name(exc), str(exc.filename), now)
        if (
            exc.errno == ECONNREFUSED
            and (place := self.routes.paths.peer_at(exc.filename)) is not None
        ):
            self._refused[str(place)] = 0, now
            if (
                self._transport is not None
                and ip_address(place.host).is_loopback
                == ip_address(self.identity.address.host).is_loopback
            ):
                self.node.returned(place, now)
                self.flush()

    def is_port_closed(self, address: str) -> bool:
        """Whether a machine answers that no agent runs at this address."""
        if (found := self._refused.get(address)) is None:
            return False
        tries, at = found
        return self.now_ns() - at < (
            REFUSAL_TTL_NS if tries < MAX_UNANSWERED_TRIES else REFUSAL_TIMEOUT_NS
        )

    def datagram_received(self, data: bytes, addr: tuple[Any, ...]) -> None:
        """Called by the socket for each datagram: decrypt it, decode it, hand it to the node, and
        send the node's answers.
        """
        if self._transport is None:
            return
        try:
            source = Address(*addr[:2])
            self.routes.set_current_source(addr if isinstance(addr, Endpoint) else source)
            self._take(data, source, self.now_ns())
        except Exception as error:  # whatever it says, the next one is heard
            self.on_error("datagrams", error)
        finally:
            self.routes.set_current_source(None)

    def _take(self, data: bytes, source: Address, now: int) -> None:
        self.counters["datagrams_received"] += 1
        self.counters["bytes_received"] += len(data)
        self.interface_bytes += size_on_wire(data, source.host)
        census, payload = self.replica.latest.identity_changes, b""
        try:
            payload = data if self._seal is None else self._seal.open(data)
            if is_path_validation(payload):
                if (response := self.routes.paths.receive(payload)) is not None:
                    self._send_challenge(response, self.routes.endpoint(source))
                return
            if (handle := self._other_formats.get(payload[:1])) is not None:
                for recipient, said in handle(payload, source):
                    self.send(said, recipient)
                return
            if self.start_deferred:
                return
            is_straight = payload[:1] != FROM_RELAY
            message = self._codec.decode(
                payload if is_straight else payload[DETOUR_BYTES:], self.replica
            )
        except WireError as error:
            self._refuse(error, data, payload, source, now)
            return
        self.last_heard = now
        if self.datagram_errors.active:
            self.datagram_errors.clear(UNREADABLE, str(source))
        announced = self.replica.peer_of(message.sender)
        peer = self._heard_directly(message, announced, source, now) if is_straight else announced
        if peer is None:
            return  # an unknown sender cannot be answered over a relay
        self.node.receive(message, peer, now)
        elsewhere = announced if is_straight and announced != source else None
        if elsewhere is not None:
            self.replica.doubt(message.sender)
        self._renewal.send_corrections(message.sender, peer, now)
        theirs = strategies_that_send(message)
        if theirs and self._strategy not in theirs:
            self._report_other_strategy(theirs, peer)
        if self.replica.latest.identity_changes != census:  # a machine has come or gone
            self._meet()
        is_unconfirmed = not self.routes.paths.is_confirmed(peer)
        if (
            elsewhere is not None
            and is_unconfirmed
            and self.nat_probes.should_send_hint(message.sender, elsewhere, now)
        ):
            self.send(nat.FORMAT, source)
        self.flush()

    def _heard_directly(
        self, message: Message, announced: Address | None, source: Address, now: int
    ) -> Address:
        """Record the source of a message that did not come through a relay.

        Return the peer that sent it.
        """
        # Another node may have taken its address.
        if announced is None or self.replica.key_at(announced) != message.sender:
            return self.routes.record_source(None, source)
        peer = self.routes.record_source(announced, source)
        if self.watch is not None and self.routes.paths.current(announced) == source:
            self.watch.relays.note_direct(message.sender, now)
        if _is_ping(message):
            self.routes.paths.record_ping(announced, bool(message.claims))
        return peer

    def _refuse(
        self, error: WireError, data: bytes, payload: bytes, source: Address, now: int
    ) -> None:
        """Handle a datagram that is not gossip: answer it if it asks to join, otherwise drop it."""
        if (answer := self.answer_join_request(data, source)) is not None:
            self._put(answer, source)
            return
        error = self.other_releases.classify_error(error, payload, source)
        self.counters[f"dropped_{error.cause.replace(' ', '_')}"] += 1
        self.datagram_errors.record(UNREADABLE, error.cause, str(source), now)
        if (
            error.cause == "other release"
            and payload[:1] != FROM_RELAY
            and (notice := self.other_releases.build_notice(source)) is not None
        ):
            self.send(notice, source)
        self._report("datagram dropped", cause=error.cause, source=str(source), reason=str(error))

    def _report_other_strategy(self, theirs: Sequence[str], peer: Address) -> None:
        """Report a peer whose strategy is another one: they understand each other, but each update
        then costs more or takes longer.
        """
        if (
            self._strategy in STRATEGIES.built_in
            and peer not in self._strangers
            and len(self._strangers) < MAX_MISMATCHED_PEERS
        ):
            self._strangers.add(peer)
            self.counters["peers_of_other_strategies"] += 1
            self._report(
                "peer has another strategy",
                source=str(peer),
                theirs=" or ".join(theirs),
                ours=self._strategy,
            )

    def _meet(self) -> None:
        """Take note of origins that came or were forgotten."""
        others = [
            identity
            for identity in self.replica.latest.identities()
            if identity.key != self.replica.key
        ]
        self.peers.set_known(identity.address for identity in others)
        self.refresh_peers()
        self._report("members changed", known=len(others) + 1)

    def set_address(self, address: Address) -> None:
        """Announce this address instead of the former one."""
        self.peers.set_own_addresses(self._renewal.address, self.identity.address, address)
        self._renewal.set_address(address)
        self.refresh_peers()

    def greet(self, place: Address) -> None:
        """Start an exchange with any agent at an address, which may be a broadcast address."""
        self.node.strategy.greet(place, self.now_ns())
        self.flush()

    def refresh_peers(self) -> None:
        """Use the peers' new list, after their seeds were looked up."""
        self.node.peers = self.peers.list

    def _wake(self) -> None:
        now = self.now_ns()
        if now - self._due > STALL_THRESHOLD_NS:
            # Nobody could be heard meanwhile.
            self.last_heard = min(now, self.last_heard + now - self._due)
        pause = self.period  # after a fault, which would else repeat at once
        try:
            known, due, key = (
                self.replica.latest.identity_changes,
                self.node.round_due,
                self.replica.key,
            )
            self._renew(now)
            # Others cannot learn a new identity before it has published, and would suspect the
            # former one meanwhile.
            if now >= self.node.sample_due or self.replica.key != key:
                self._take_sample(now)
                # An urgent update names its origin by a slot, which the round may move.
                if self.node.outbox:
                    self.flush()
            self.node.wake(now)
            if self.replica.latest.identity_changes != known:
                self._meet()
            self.node.read(now)
            self.flush()
            if self.node.round_due != due:
                self.last_round = now
            pause, self.failing_since = 0, None
        except Exception as error:  # whatever goes wrong in one round, there is a next
            self.failing_since = now if self.failing_since is None else self.failing_since
            self.on_error("rounds", error)
        finally:
            self.schedule(now + pause)

    def _renew(self, now: int) -> None:
        """Take a new identity if others reject the present one, and report that."""
        before, late = self.identity, self._renewal.is_rate_limited
        reason = self._renewal.renew(now)
        if reason is not None:
            self.former_names[before.key] = before.name
            self.peers.set_own_addresses(before.address, self.identity.address)
            kind, fields = describe_identity_change(
                before, self.identity, self.conflicting_node, reason
            )
            self.counters["name_conflicts"] += kind == NAME_CONFLICT
            self._report(kind, **fields)
        elif self._renewal.is_rate_limited > late and self._renewal.address != before.address:
            advice = "others learn it within a minute; look at this machine's network"
            self._report(
                "address changes too often",
                address=str(local_address_of(self._renewal.address)),
                advice=advice,
            )

    def schedule(self, earliest: int = 0) -> None:
        """Wait until something is due, at least until `earliest` (ns)."""
        if self._timer is not None:
            self._timer.cancel()
        self._due = max(earliest, min(self.node.deadline, self.node.read_due, self.node.sample_due))
        wait = max(0, self._due - self.now_ns()) / SECOND / self.clock_rate
        self._timer = asyncio.get_running_loop().call_later(wait, self._wake)
        if self._due == self.node.sample_due:
            align_ticks(self._timer.when())

    def _take_sample(self, now: int) -> None:
        try:
            self.node.sample(self._sample(now), now)
            self.counters["samples"] += 1
        except Exception as error:
            # Whatever is wrong with a sensor, the node goes on with its rounds.
            self.counters["samples_failed"] += 1
            self._report("sample failed", reason=str(error) or type(error).__name__)
            with suppress(VersionOverflowError):
                # Else others would take the last values for present ones.
                self.node.sample([math.inf] * len(self.metrics), now)
        if self._tracer is not None:
            self._tracer.on_step()

    def encode_ping(self) -> bytes:
        """A datagram that any agent of the cluster answers, wherever it comes from."""
        return self._encrypted(
            self._codec.encode(Call(self.replica.key, Ask.PING), self.replica, self.now_ns())
        )

    def send_nat_probes(self, others: Sequence[Address]) -> None:
        """Ask other nodes where they see this one; `nat_probes` will have their answers."""
        keys = {peer: self.replica.key_at(peer) for peer in others}
        tries = {
            peer: key is None or self.replica.format_with(key) > 1 for peer, key in keys.items()
        }
        for peer, question in zip(
            tries, self.nat_probes.build_questions(tries, self.replica.key), strict=True
        ):
            self.send(question, peer)

    def flush(self) -> None:
        """Report what the node noticed and read, and send what it has in its outbox, such as a new
        note.
        """
        now = self.now_ns()
        if self._tracer is not None:
            self._tracer.on_step()
        if self.watch is not None and self.watch.events:
            noticed = list(self.watch.events)
            self.watch.events.clear()
            for event in noticed:
                self._notice(event)
        if self._readers:
            for outcome in self.node.ended_reads():
                reader = self._readers.get(outcome.number)
                if reader is not None and not reader.done():
                    reader.set_result(outcome)
        if self._seal is not None and now - self._due > STALL_THRESHOLD_NS:
            self._seal.renew()  # as a new sender: the machine may have been copied
        outbox = list(self.node.outbox)
        # First, so that a message that cannot be sent is not tried for ever.
        self.node.outbox.clear()
        for peer, message in outbox:
            if _is_ping(message):
                self.routes.paths.record_ping(peer, bool(message.claims))
            payload = self._codec.encode(message, self.replica, now)
            relay = None if self.watch is None else self.watch.relays.choose_relay(peer)
            said = (
                payload
                if relay is None
                else wrap_for_relay(payload, cast(int, self.replica.key_at(peer)))
            )
            if size := self.send(said, peer if relay is None else relay):
                self.counters["datagrams_sent"] += 1
                self.counters["bytes_sent"] += size
                if self._tracer is not None:
                    self._tracer.on_send(message, len(payload))

    def _notice(self, event: Event) -> None:
        if isinstance(event, Stalled) and event.at - event.late < self._began_ns:
            return  # the agent was stopped on purpose, for example during an experiment
        self.counters[f"noticed_{event_type_name(event)}"] += 1
        if isinstance(event, Restarted | Forgotten):
            self.former_names[event.before if isinstance(event, Restarted) else event.key] = (
                event.name
            )
        known = self.replica.latest.current(event.name)
        if known is not None and isinstance(event, Joined | Restarted | Refuted):
            # An agent runs there again, so if it dies that may be the machine.
            self._refused.pop(str(known.address), None)
        self._report(f"node {logged_event_name(event, known)}", **event_fields(event))
        if self._tracer is not None:
            self._tracer.on_event(event)

    def _encrypted(self, payload: bytes) -> bytes:
        return payload if self._seal is None else self._seal.close(payload)

    def send(self, payload: bytes, peer: Address) -> int:
        """Encrypt and send a payload to a peer; returns the bytes of the datagram, 0 if it could
        not be sent.
        """
        return self._put(self._encrypted(payload), peer)

    def _send_challenge(self, payload: bytes, address: Address) -> None:
        """Send a challenge or its response to exactly this address.

        Failing is no problem: it only shows that the path does not work.
        """
        if self._transport is not None:
            data = self._encrypted(payload)
            with suppress(OSError):
                self._transport.sendto(data, address)
                self.interface_bytes += size_on_wire(data, address.host)
                self.counters["path_validation_datagrams"] += 1

    def _put(self, data: bytes, peer: Address) -> int:
        """Put a datagram on the network; returns its bytes.

        A bad address costs this datagram and nothing else.
        """
        transport, failure = self._transport, None
        if transport is None:
            return 0
        if self._refused and (found := self._refused.get(str(peer))) is not None:
            tries, at = found
            if tries < MAX_UNANSWERED_TRIES and (now := self.now_ns()) - at >= REFUSAL_TIMEOUT_NS:
                self._refused[str(peer)] = tries + 1, now
        for place in self.routes.destinations(peer):
            try:
                transport.sendto(data, place)
            except Exception as error:
                failure = failure or error
            else:
                self.interface_bytes += size_on_wire(data, place.host)
                if self.datagram_errors.active:
                    self.datagram_errors.clear(SEND_FAILED, str(peer))
                return len(data)
        if failure is not None:
            self.counters[f"unsent_{error_name(failure)}"] += 1
            self.datagram_errors.record(SEND_FAILED, error_name(failure), str(peer), self.now_ns())
            self._report("send failed", peer=str(peer), reason=str(failure))
        return 0
