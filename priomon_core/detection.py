"""Keeps watch over the other nodes: connects a node's messages with its membership and its
detector.

Detection uses the gossip that is sent anyway. Partners of rounds take turns. The message that
begins a round's exchange asks for an answer, and a partner with nothing to say sends the smallest
message there is. Claims fill the free space of datagrams. So in calm times detection costs only
these acks.

Some rules protect live nodes, heal partitions and make old news harmless. A node that is accused is
told so in every message to it, so that it can refute. Before a suspicion becomes a verdict, the
accused is asked and the claim repeated, because claims reach nearly all nodes, but not all. The
nodes together try each departed node about once per `reconnect`, with one small ping.

Departed nodes are not introduced to others, and do not count when nodes compare what they know
(`Replica.present`). So a death costs nothing once all have heard of it, nodes that join later agree
with the others, and two nodes that disagree about a third one notice it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import gcd
from random import Random

from priomon_core.config import DETECTORS, NEVER, SECOND, DetectionSettings, GossipSettings
from priomon_core.data_budget import CONTACT_BURST, TokenBucket
from priomon_core.errors import SettingError
from priomon_core.liveness import Event, Joined, Membership, Stalled
from priomon_core.messages import (
    Ask,
    Call,
    Claim,
    Delta,
    Digest,
    Message,
    Selection,
    State,
    claims_size,
)
from priomon_core.relays import Directory, Relays
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox, Peer, Receiver, Strategy
from priomon_core.swim import Awareness, Detector, Swim
from priomon_core.table import REQUEST_FLAG, Row


class PeerRotation:
    """Walks through a list of peers: everybody once before anybody twice (SWIM, section 4.3), which
    limits the time until each is probed.

    The order of a pass is a random one, from a random beginning in steps of a random length that
    shares no factor with the number of peers. Unlike a shuffled copy this takes no memory; the
    copies of a thousand simulated nodes would have a million entries. A list of another length
    begins a new pass.
    """

    def __init__(self, random: Random) -> None:
        self._random = random
        self._length = self._left = self._at = self._step = 0

    def next(
        self, peers: Sequence[Peer], count: int, passed_over: Callable[[Peer], bool] | None = None
    ) -> list[Peer]:
        """The next distinct peers, at most `count`.

        Those for which `passed_over` is true are skipped.
        """
        chosen: list[Peer] = []
        if self._length != len(peers):
            self._length, self._left = len(peers), 0
        # What is left of this pass, and everybody once more.
        for _ in range(self._left + len(peers)):
            if len(chosen) == count:
                break
            if not self._left:
                self._begin()
            peer = peers[self._at]
            self._at = (self._at + self._step) % self._length
            self._left -= 1
            if (passed_over is None or not passed_over(peer)) and peer not in chosen:
                chosen.append(peer)
        return chosen

    def _begin(self) -> None:
        length = self._left = self._length
        self._at = int(self._random.random() * length)
        self._step = 1 + int(self._random.random() * length)
        while gcd(self._step, length) != 1:
            self._step = 1 + int(self._random.random() * length)


MAX_CONTACTS = 256  # nodes whose last contact is remembered, for `why`
# Nodes that are noted there at once, because a dict that is not in the processor's cache is slow;
# see also watch.pxd.
_LATEST = 16
# Without news, after which a node is probed though it is not its turn.
MIN_SILENCE_NS, MAX_SILENCE_NS = 600 * SECOND, 24 * 3600 * SECOND
MAX_RECONNECTS = 8  # dead nodes that a node tries in one round
# Nodes that it tries in one of the first rounds after it was cut off itself, the suspects included.
RECONNECTS_AFTER_ISOLATION = 32
CATCH_UP_PERIODS = 10  # rounds between two questions for news of departed nodes
CONFIRMING_NODES = 5  # nodes that find out themselves about one that another suspects
# Peers that a leaving node says goodbye to: so many, because most of them may be leaving at the
# same time.
GOODBYE_FANOUT = 32
MAX_SUSPICION_FACTOR = 6.0  # a suspicion lasts up to so many times as long on slow lines
SLOW_CONTACT_SHARE = 0.15  # of its turns as a partner that one of a few slow nodes gets
# Bytes of a message for claims that are only passed on, where a line is slow.
SLOW_CLAIMS_BYTES = 44
# C integers, once compiled.
_PING, _ACK, _PING_REQUEST, _INDIRECT_ACK = Ask.PING, Ask.ACK, Ask.PING_REQUEST, Ask.INDIRECT_ACK
_ALIVE = State.ALIVE


class FailureDetection(Receiver):
    """Finds out who is alive, and shares the outbox of the node's `strategy`.

    `direct` holds when a message last came from each node (ns), `indirect` which helper last
    reported it alive, and when. Both keep only the latest contacts. Raises `SettingError` for the
    detector `none`, which needs no watch.
    """

    def __init__(
        self,
        replica: Replica,
        strategy: Strategy,
        directory: Directory,
        gossip: GossipSettings,
        settings: DetectionSettings,
        random: Random,
    ) -> None:
        self.membership = Membership(replica, settings, gossip.period)
        self.awareness = Awareness()
        self._direct: dict[int, int] = {}
        # Who spoke lately, and when, which is not in `_direct` yet.
        self._latest = [0 for _ in range(2 * _LATEST)]
        self._waiting = 0
        self.indirect: dict[int, tuple[int, int]] = {}
        self.relays = Relays(replica, directory)
        self.replica = replica
        self._strategy = strategy
        self._congestion = strategy.congestion
        self.outbox = strategy.outbox
        self._directory = directory
        self._limit = gossip.datagram_limit
        self._reconnect = settings.reconnect
        self._retry_share = gossip.period / settings.reconnect
        self._random = random
        self._peers: Sequence[Peer] = ()
        self._catch_up_at = 0
        self._contested: dict[int, None] = {}  # departed nodes that somebody holds alive
        # What the next message to a peer has to say first.
        self._owed: tuple[Peer, tuple[Claim, ...]] | None = None
        self._rotation = PeerRotation(random)
        self._contacts = TokenBucket(CONTACT_BURST)
        self._ack = Call(replica.key, _ACK)
        if settings.detector == "none":
            raise SettingError("detector: none needs no watch")
        self.detector: Detector = DETECTORS.load(settings.detector)(self, settings, gossip.period)
        self._heard = self.detector.heard
        # Whose calls cost less, once compiled.
        self._swim = self.detector if isinstance(self.detector, Swim) else None
        if self._swim is not None:
            self._swim.congestion = self._congestion

    def next_deadline(self) -> int:
        """When `wake` has something to do at the latest (ns)."""
        deadline = self.detector.deadline if self._swim is None else self._swim.deadline
        return min(deadline, self.membership.deadline)

    @property
    def direct(self) -> dict[int, int]:
        """See above."""
        self._note_latest()
        return self._direct

    def _note_latest(self) -> None:
        direct, latest = self._direct, self._latest
        for j in range(self._waiting):
            direct[latest[2 * j]] = latest[2 * j + 1]
            if len(direct) > MAX_CONTACTS:
                del direct[next(iter(direct))]
        self._waiting = 0

    @property
    def events(self) -> list[Event]:
        """What was noticed, for the driver to drain."""
        return self.membership.events

    # What the node calls

    def choose_partners(self, peers: Sequence[Peer], count: int) -> list[Peer]:
        """Whom to contact next: each peer in turn, except those that have departed, cannot be
        reached straight, or are spared.
        """
        self._peers = peers
        is_choosy = (
            self.membership.departed
            or self.relays.any_behind_nat
            or self.replica.metered
            or self._congestion.is_active
        )
        return self._rotation.next(peers, count, self._is_passed_over if is_choosy else None)

    def _is_passed_over(self, peer: Peer) -> bool:
        key, relays = self._directory.key_at(peer), self.relays
        if (
            self._congestion.rate_of(key)
            and self._congestion.are_slow_lines_rare()
            and self._random.random() > SLOW_CONTACT_SHARE
        ):
            return True
        return key is not None and (
            key in self.membership.departed
            or self.replica.is_spared(key)
            or (relays.any_behind_nat and relays.needs_relay(key))
        )

    def on_round_started(self, messages: Outbox, now: int) -> None:
        """A round has begun, with one of these messages to each partner."""
        for peer, message in messages:
            message.probe = self.detector.probes
            key = self._directory.key_at(peer)
            if key is not None:
                self.detector.contacted(key, now)
        if self.relays.any_behind_nat or self.replica.metered:
            self._look_for_ghosts(now)
        if self.membership.is_calm():
            return
        question = self._doubt(now) if self.membership.has_unhealthy else ()
        if not messages:
            return
        partner = messages[0][0]
        if self.membership.departed and now >= self._catch_up_at:
            self._catch_up_at = now + CATCH_UP_PERIODS * self.membership.period
            self._catch_up(partner, now)
        self._owed = partner, question

    def _look_for_ghosts(self, now: int) -> None:
        """Probe one of the nodes that nobody contacts in turn if there was no news of it for long:
        nobody else may notice its death.

        In each round it is the turn of another node, and of another one to look.
        """
        replica, turn = self.replica, now // self.membership.period
        slot = turn % len(replica.versions)
        key, version = replica.values.keys[slot], replica.versions[slot]
        if (turn // len(replica.versions) + replica.own) % self.membership.live_count:
            return
        if not version or slot == replica.own or key in self.membership.departed:
            return
        if replica.values.age(slot, version, now) > max(
            MIN_SILENCE_NS, min(4 * replica.pace(key), MAX_SILENCE_NS)
        ):
            self.probe(key, now)

    def probe(self, key: int, now: int) -> None:
        """Probe a node that has been silent for too long."""
        self.ping(key)
        self.detector.contacted(key, now)

    def on_port_unreachable(self, peer: Peer, now: int) -> None:
        """A datagram came back because nobody listens at its address any more.

        Anybody can forge such an answer to one node. So the node there counts as dead only once
        another node accuses it as well.
        """
        key = self._directory.key_at(peer)
        belief = None if key is None else self.membership.peer_state(key)
        if (
            key is None
            or key == self.replica.key
            or (belief is not None and belief.state >= State.DEAD)
        ):
            return
        if (
            belief is not None
            and belief.suspicion is not None
            and belief.suspicion.accusers.keys() - {self.replica.key}
        ):
            self.condemn(key, now, "nobody listens at its address")
        elif self.membership.suspect(key, now, "nobody listens at its address"):
            for helper in self.helpers(key, CONFIRMING_NODES):
                self.ask(helper, key)

    def needs_to_gossip(self, now: int) -> bool:
        """Whether to contact peers in order to spread claims.

        A node with a data budget cannot always afford that.
        """
        if not self.membership.is_unsettled() or not self._congestion.has_room(None, now):
            return False
        pace = self.replica.pace(self.replica.key)
        return not pace or self._contacts.take(pace, now)

    def note_sender(self, sender: int, now: int) -> bool:
        """Note that a message came from a node.

        Returns whether to listen: not to oneself, and to nobody after a goodbye.
        """
        membership = self.membership
        if sender == self.replica.key or membership.has_left:
            return False
        latest, at = self._latest, 0
        while at < self._waiting and latest[2 * at] != sender:
            at += 1
        latest[2 * at], latest[2 * at + 1] = sender, now
        if at == self._waiting:
            self._waiting += 1
            if self._waiting == _LATEST:
                self._note_latest()
        if self._swim is not None:
            self._swim.heard(sender, now)
        else:
            self._heard(sender, now)
        if membership.is_active:
            membership.readmit(sender)
        return True

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Answer a ping, or carry a request or its answer one hop on."""
        assert isinstance(message, Call)
        self._answer(message, source, now)
        # Both restarted while they were apart, and nobody else may introduce them.
        if self.replica.known(message.sender) is None:
            self._strategy.greet(source, now)

    def after_receive(self, message: Message, source: Peer, now: int) -> None:
        """After a message was handled: take its claims about other nodes, and acknowledge it if it
        is a probe that got no other answer.
        """
        membership, replica = self.membership, self.replica
        if message.probe and not self.outbox:
            self.outbox.append((source, self._ack))
        if not (membership.is_active or replica.has_events or message.claims):
            return
        if membership.departed:
            self._contest(message)
        if replica.superseded or replica.arrived:
            self._note(now)
        if message.claims:
            self._owed = source, self._hear(message.claims, source, now)
        if membership.deadline != NEVER:
            self._note_slow_suspect(message.sender, now)
        if membership.new_suspects:
            self._congestion.note_trouble(now, True)
        while membership.new_suspects:
            key = membership.new_suspects.pop()
            if (
                self._random.random() * membership.live_count < CONFIRMING_NODES
                and self._congestion.has_room(None, now)
            ):
                self.probe(key, now)
        while replica.displaced:
            self.accuse(replica.displaced.pop(), now, "another node has its address")
        replica.has_events = False
        self.attach_claims()

    def _note_slow_suspect(self, sender: int, now: int) -> None:
        """Tell the congestion control if the sender of a message has been suspected for a while
        without refuting.
        """
        belief = self.membership.peer_state(sender)
        if (
            belief is not None
            and belief.state == State.SUSPECT
            and 2 * (now - belief.since) > self.membership.period
        ):
            self._congestion.note_slow_suspect(sender, now)

    def wake(self, now: int) -> None:
        """Do what is due. Called once a round, and when `next_deadline` has come."""
        if self.membership.deadline != NEVER:
            self._stretch_suspicions(now)
        if self.membership.is_active and self._congestion.is_blocked(now):
            self.membership.doubt_itself(now)
        self.membership.expire(now)
        self.detector.wake(now)

    def _stretch_suspicions(self, now: int) -> None:
        """Give suspects more time if an answer takes more than half a period."""
        congestion, period = self._congestion, self.membership.period
        if self.membership.is_unsettled():
            # The answer to an echo may say that a suspect is only slow.
            congestion.note_trouble(now, True)
        if congestion.is_active or 2 * congestion.round_trip(now) > period:
            self.membership.extend_suspicions(
                lambda key: min(2 * congestion.answer_time(key, now) / period, MAX_SUSPICION_FACTOR)
            )

    def on_stall(self, now: int, late: int) -> None:
        """This node woke `late` ns after its deadline, suspended or starved.

        What it did not hear in that time counts against nobody.
        """
        self.awareness.worsen()
        self.detector.stalled(late)
        self.membership.postpone(late + self.membership.period)
        key = self.replica.key
        self.events.append(Stalled(now, key, self.membership.name(key), late))

    def on_new_identity(self, now: int) -> None:
        """The node itself has taken a new identity."""
        self._ack = Call(self.replica.key, _ACK)
        self.membership.incarnation = 0
        self._note(now)

    def leave(self, peers: Sequence[Peer]) -> None:
        """Say goodbye to some peers, which tell the rest.

        After that the node ignores all messages.
        """
        self._peers = peers
        goodbye = self._ack.with_claims((self.membership.leave(),))
        self.outbox += [(peer, goodbye) for peer in self.random_live_peers(GOODBYE_FANOUT)]

    def random_live_peers(self, count: int) -> list[Peer]:
        """Where up to `count` live nodes are, at random."""
        return [
            peer
            for key in self._some(count)[:count]
            if (peer := self._directory.peer_of(key)) is not None
        ]

    # What the detector may do: see `Means`

    def ping(self, key: int) -> None:
        """See `Means.ping`. The ping tells the node what it is accused of."""
        belief = self.membership.peer_state(key)
        claims = (belief.to_claim(key),) if belief is not None and belief.state != _ALIVE else ()
        self._call(key, Call(self.replica.key, _PING, claims=claims))

    def ask(self, helper: int, target: int) -> None:
        """See `Means.ask`."""
        self._call(helper, Call(self.replica.key, _PING_REQUEST, self.replica.key, target))

    def helpers(self, target: int, count: int) -> list[int]:
        """See `Means.helpers`."""
        return [key for key in self._some(count) if key != target and not self._is_spared(key)][
            :count
        ]

    def _is_spared(self, key: int) -> bool:
        """Return whether a node should not be asked for help, because it has a data budget or one
        of the few slow lines.
        """
        congestion = self._congestion
        return self.replica.is_spared(key) or (
            congestion.rate_of(key) > 0 and congestion.are_slow_lines_rare()
        )

    def _some(self, count: int) -> list[int]:
        """More than `count` live nodes at random, if there are so many."""
        live: list[int] = []
        for most in (count + 2, 4 * count + 4):  # some may be gone or unknown
            if len(live) <= count:
                keys = map(
                    self._directory.key_at,
                    self._random.sample(self._peers, min(len(self._peers), most)),
                )
                live = [
                    key
                    for key in dict.fromkeys(keys)
                    if key is not None and self.membership.state(key) == _ALIVE
                ]
        return live

    def accuse(self, key: int, now: int, rule: str) -> None:
        """See `Means.accuse`. The accused is told at once."""
        self._congestion.note_trouble(now, True)
        if self.membership.suspect(key, now, rule):
            self.ping(key)

    def condemn(self, key: int, now: int, rule: str) -> None:
        """See `Means.condemn`."""
        self.membership.declare_dead(key, now, rule)

    def _call(self, key: int, call: Call) -> None:
        peer = self._directory.peer_of(key)
        if peer is not None:
            self.outbox.append((peer, call))

    def _answer(self, call: Call, source: Peer, now: int) -> None:
        """Answer a ping, or carry a request or its answer one hop on."""
        me = self.replica.key
        if call.kind == _PING:
            self.outbox.append((source, self._ack))
        elif call.kind == _PING_REQUEST and call.target == me:
            self.outbox.append((source, Call(me, _INDIRECT_ACK, call.requester, me)))
            self._call(call.requester, self._ack)
        elif call.kind == _PING_REQUEST and call.requester == call.sender:
            self.outbox.append((source, self._ack))
            self._call(call.target, Call(me, _PING_REQUEST, call.requester, call.target))
        elif call.kind == _INDIRECT_ACK and call.requester == me:
            self.indirect.pop(call.target, None)
            self.indirect[call.target] = call.sender, now
            if len(self.indirect) > MAX_CONTACTS:
                del self.indirect[next(iter(self.indirect))]
            self.detector.heard(call.target, now)
        elif call.kind == _INDIRECT_ACK and call.target == call.sender:
            self._call(call.requester, Call(me, _INDIRECT_ACK, call.requester, call.target))

    def _hear(self, claims: Sequence[Claim], source: Peer, now: int) -> tuple[Claim, ...]:
        """Take claims, and return those that their sender should be told.

        A node that accuses this one always gets an answer.
        """
        membership, incarnation = self.membership, self.membership.incarnation
        answers = tuple(
            dict.fromkeys(
                better
                for claim in claims
                if (better := membership.apply_claim(claim, now)) is not None
            )
        )
        if membership.incarnation > incarnation:
            self.awareness.worsen()
            self._congestion.note_trouble(now, True)
        if any(answer.key == self.replica.key for answer in answers) and all(
            peer != source for peer, _ in self.outbox
        ):
            self.outbox.append((source, self._ack))
        return answers

    def _doubt(self, now: int) -> tuple[Claim, ...]:
        """Look for mistakes: ping nodes that will soon count as dead, and some of the departed.
        Returns a question for the round's partner.

        All nodes together try each departed node as often as the settings say. Nodes that left are
        tried as well, because their next generation may be at the same address. Those that another
        node considers alive come first, and the question is about one of them.
        """
        membership, random = self.membership, self._random
        for key in membership.final_checks(now):
            if self._affords(key, self.membership.period) and self._is_witness(key, now):
                self.ping(key)
        missing = list(membership.departed)
        pings = min(
            int(len(missing) / membership.live_count * self._retry_share + random.random()),
            MAX_RECONNECTS,
        )
        if membership.doubts_itself:
            missing, pings = (
                [
                    key
                    for key, belief in membership.peer_states.items()
                    if belief.state != State.ALIVE
                ],
                RECONNECTS_AFTER_ISOLATION,
            )
        contested = [key for key in self._contested if key in membership.departed]
        self._contested.clear()
        for key in dict.fromkeys([*contested, *random.sample(missing, min(pings, len(missing)))]):
            if self._affords(key, self._reconnect) and self._congestion.has_room(None, now):
                self.ping(key)
        return tuple(
            membership.question_death(key)
            for key in contested
            if membership.state(key) == State.DEAD
        )[:1]

    def _is_witness(self, key: int, now: int) -> bool:
        """Return whether to ask a suspect before the verdict.

        On slow lines only a few nodes do, or their pings would drown its answer.
        """
        if 2 * self._congestion.answer_time(key, now) <= self.membership.period:
            return True
        return self._random.random() * self.membership.live_count < 1 and self._congestion.has_room(
            None, now
        )

    def _affords(self, key: int, every: int) -> bool:
        """Whether to ping a node now that all together ping `every` so many ns.

        Where one has a data budget, its pace takes the place.
        """
        pace = max(self.replica.pace(self.replica.key), self.replica.pace(key))
        return pace <= every or self._random.random() * pace < every

    def _catch_up(self, partner: Peer, now: int) -> None:
        """Ask a partner for what departed nodes published last, which may not have reached all
        others before the verdict.
        """
        departed, key = list(self.membership.departed), self._directory.key_at(partner)
        earlier = departed[:-MAX_RECONNECTS]
        asked = departed[-MAX_RECONNECTS:] + self._random.sample(
            earlier, min(MAX_RECONNECTS, len(earlier))
        )
        slots = [slot for each in asked if (slot := self.replica.known(each)) is not None]
        if key is not None:
            self._strategy.request(slots, partner, key, now)

    def _contest(self, message: Message) -> None:
        """Note departed nodes that the sender of a message considers alive, and tell others again
        that they are not.

        It may be right, so they are pinged in the next round.
        """
        start, row = _counted(message)
        if row is None or len(self._contested) >= MAX_RECONNECTS:
            return
        departed = list(self.membership.departed)
        for key in self._random.sample(departed, min(MAX_RECONNECTS, len(departed))):
            slot = self.replica.known(key)
            if (
                slot is not None
                and 0 <= slot - start < len(row)
                and 0 < row[slot - start] < REQUEST_FLAG
            ):
                self._contested[key] = None
                self.membership.rebroadcast(key)

    def _note(self, now: int) -> None:
        """Report origins that came, or that a younger generation replaced."""
        for identity in self.replica.arrived:
            self.events.append(Joined(now, identity.key, identity.name))
        for key, younger in self.replica.superseded:
            self.membership.on_superseded(key, younger, now)
        self.replica.arrived.clear()
        self.replica.superseded.clear()

    def attach_claims(self) -> None:
        """Add claims to the messages in the outbox, as far as they have room.

        Called once, when the outbox is complete.
        """
        membership, outbox = self.membership, self.outbox
        owed, self._owed = self._owed, None
        if membership.is_calm() or not outbox:
            return
        owed_to, answers = owed or (None, ())
        for i in range(len(outbox)):
            peer, message = outbox[i]
            bare = message.size - claims_size(message.claims)
            room = (1 << 16 if message.stream else self._limit) - bare
            accused = self._accusation(peer)
            first = message.claims or accused
            if answers and peer == owed_to:
                first = tuple(dict.fromkeys((*answers, *first)))
            size = claims_size(first)
            while size > room:
                first = first[:-1]
                size = claims_size(first)
            if self._congestion.is_active and self._congestion.is_slow(peer):
                room = min(room, size + SLOW_CLAIMS_BYTES)
            # A claim is repeated a few times only: a node that is probably dead must not use them
            # up.
            taken = (
                membership.claims.take(room - size, membership.known_count)
                if membership.claims.count and not accused
                else []
            )
            riding = (*first, *[claim for claim in taken if claim not in first])
            if not riding or message.claims == riding:
                continue
            outbox[i] = peer, message.with_claims(riding)

    def _accusation(self, peer: Peer) -> tuple[Claim, ...]:
        """The claim that a message must carry before all others: what its recipient is accused of."""
        key = self._directory.key_at(peer)
        belief = None if key is None else self.membership.peer_state(key)
        return (
            ()
            if key is None or belief is None or belief.state == _ALIVE
            else (belief.to_claim(key),)
        )


def _counted(message: Message) -> tuple[int, Row | None]:
    """The slot of the first entry, and the versions, of a message that names only origins which its
    sender considers alive.
    """
    if isinstance(message, Digest) and message.roster is None:
        return message.start, message.versions
    if isinstance(message, Delta) and message.introductions:
        return message.start, message.row
    if isinstance(message, Selection):
        return 0, message.row
    return 0, None
