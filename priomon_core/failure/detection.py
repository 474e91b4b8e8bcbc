"""Connects a node's messages with its failure detector (swim.py) and membership (liveness.py).

Detection piggybacks on the gossip that is sent anyway. The node picks its gossip partners in
rotation, and the message that starts an exchange is a probe. A partner with nothing to say replies
with an ack. Membership claims (alive, suspect, dead, left) fill the free space in datagrams. In a
healthy cluster, these acks are the only cost of detection.

Three rules protect live nodes and heal partitions:

- Every message to an accused node carries the accusation, so that the node can refute it.
- Shortly before a suspicion times out, the suspect is pinged and the claim is sent again, because
  claims reach nearly all nodes, but not all.
- Together, the nodes ping each departed node about once per `reconnect` interval.

Departed nodes (dead or left) are not announced to nodes that do not know them, and are left out of
anti-entropy (`Replica.present`). So a death costs nothing once all nodes know of it, nodes that
join later agree with the rest, and two nodes that disagree about a third one notice it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import gcd
from random import Random

from priomon_core.config import DETECTORS, NEVER, SECOND, DetectionSettings, GossipSettings
from priomon_core.data_budget import CONTACT_BURST, TokenBucket
from priomon_core.errors import SettingError
from priomon_core.events import Event, Joined, Stalled
from priomon_core.failure.answers import is_answer, is_unasked
from priomon_core.failure.liveness import SELF_DOUBT_PERIODS, Membership
from priomon_core.failure.swim import Awareness, Detector, Swim
from priomon_core.relays import Directory, Relays
from priomon_core.state.messages import (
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
from priomon_core.state.replica import Replica
from priomon_core.state.table import REQUEST_FLAG, Row
from priomon_core.strategy import Outbox, Peer, Receiver, Strategy

MAX_CONTACTS = 256  # the number of nodes whose last message time is kept
MIN_SILENCE_NS = 600 * SECOND  # a node with no update for this long gets an extra probe
MAX_SILENCE_NS = 24 * 3600 * SECOND  # caps that time for a node with a tiny data budget
MAX_RECONNECTS = 8  # pings to departed nodes per round
RECONNECTS_AFTER_ISOLATION = 32  # pings per round, shared by the nodes that are cut off together
CATCH_UP_PERIODS = 10  # interval between requests for the final updates of departed nodes
GREET_PERIODS = 3  # between digests to unknown senders, each of which may answer with all it knows
CONFIRMING_NODES = 5  # about this many nodes probe a new suspect to confirm the suspicion
MANY_SUSPECTS = 4  # this many suggest a failed line, which all pings would flood when it returns
START_ROUNDS = 10  # this soon after the start, no answer may have crossed a queue yet
FEW_NODES = 12  # these cannot fill a queue then, so their suspects have more likely crashed
RECENT_REFUTATION_NS = 120 * SECOND
GOODBYE_FANOUT = 32  # peers notified on leaving; large, because most may be shutting down too
SLOW_CONTACT_SHARE = 0.15  # a slow node is picked as gossip partner this often, relative to others
_MAX_STREAM_BYTES = 1 << 16  # claims are added to a message over TCP only up to this size

# detection.pxd declares the following names as C integers.
_CONTACT_BUFFER = 16  # senders; `_buffer` in detection.pxd has two cells for each
_PING = Ask.PING
_ACK = Ask.ACK
_PING_REQUEST = Ask.PING_REQUEST
_INDIRECT_ACK = Ask.INDIRECT_ACK
_ALIVE = State.ALIVE


class PeerRotation:
    """Visits every peer once before any peer twice (SWIM, section 4.3).

    This bounds the time until each peer is probed. A pass starts at a random index and advances by
    a random stride that is coprime to the number of peers. Unlike a shuffled copy, this takes no
    memory: the copies of 1,000 simulated nodes would have a million entries.
    """

    def __init__(self, random: Random) -> None:
        self._random = random
        self._length = 0
        self._remaining = 0  # in this pass
        self._index = 0
        self._stride = 0

    def next(
        self, peers: Sequence[Peer], count: int, skip: Callable[[Peer], bool] | None = None
    ) -> list[Peer]:
        """Return up to `count` distinct peers, except those for which `skip` returns True."""
        if self._length != len(peers):
            self._length = len(peers)
            self._remaining = 0
        chosen: list[Peer] = []
        for _ in range(self._remaining + len(peers)):  # the rest of this pass, and one more pass
            if len(chosen) == count:
                break
            if not self._remaining:
                self._start_pass()
            peer = peers[self._index]
            self._index = (self._index + self._stride) % self._length
            self._remaining -= 1
            if (skip is None or not skip(peer)) and peer not in chosen:
                chosen.append(peer)
        return chosen

    def _start_pass(self) -> None:
        length = self._length
        self._remaining = length
        self._index = int(self._random.random() * length)
        self._stride = 1 + int(self._random.random() * length)
        while gcd(self._stride, length) != 1:
            self._stride = 1 + int(self._random.random() * length)


class FailureDetection(Receiver):
    """The failure detection of one node. It sends through the outbox of the node's `strategy`.

    All times are in ns. Raises `SettingError` for the detector `none`.

    Attributes:
        direct: When a message last arrived from each of the most recent senders, by key.
        indirect: (helper, time) of the last indirect ack from each of the most recent targets.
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
        if settings.detector == "none":
            raise SettingError("detector: none needs no failure detection")
        self.replica = replica
        self.outbox = strategy.outbox
        self.membership = Membership(replica, settings, gossip.period)
        self.awareness = Awareness()
        self.relays = Relays(replica, directory)
        self.indirect: dict[int, tuple[int, int]] = {}
        self._direct: dict[int, int] = {}
        # Pairs of key and time that are not in `_direct` yet. Updating that dict for every message
        # is slow in a large simulation, because it is rarely in the processor's cache.
        self._buffer = [0 for _ in range(2 * _CONTACT_BUFFER)]
        self._buffered = 0

        self._strategy = strategy
        self._congestion = strategy._core_congestion
        self._directory = directory
        self._random = random
        self._datagram_limit = gossip.datagram_limit
        self._reconnect_interval = settings.reconnect
        self._reconnects_per_period = gossip.period / settings.reconnect
        self._peers: Sequence[Peer] = ()
        self._rotation = PeerRotation(random)
        self._contact_bucket = TokenBucket(CONTACT_BURST)
        self._catch_up_at = 0
        self._greet_at = 0
        self._rounds = 0
        self._contested: dict[int, None] = {}  # departed nodes that a peer considers alive
        self._reply_claims: tuple[Peer, tuple[Claim, ...]] | None = None  # see `attach_claims`
        self._ack = Call(replica.key, _ACK)

        self.detector: Detector = DETECTORS.load(settings.detector)(self, settings, gossip.period)
        self._detector_heard = self.detector.heard
        self._swim: Swim | None = None  # a typed reference, which compiled code calls directly
        if isinstance(self.detector, Swim):
            self._swim = self.detector
            self._swim.congestion = self._congestion

    @property
    def events(self) -> list[Event]:
        """The events that the driver has not drained yet."""
        return self.membership.events

    @property
    def direct(self) -> dict[int, int]:
        """The time of the last message from each recent sender, by key."""
        self._flush_buffer()
        return self._direct

    def _flush_buffer(self) -> None:
        direct = self._direct
        buffer = self._buffer
        for index in range(self._buffered):
            direct[buffer[2 * index]] = buffer[2 * index + 1]
            if len(direct) > MAX_CONTACTS:
                del direct[next(iter(direct))]
        self._buffered = 0

    # Rounds

    def needs_to_gossip(self, now: int) -> bool:
        """Return whether to gossip just to spread membership claims, within the data budget."""
        if not self.membership.is_unsettled() or not self._congestion.has_room(None, now):
            return False
        interval = self.replica.pace(self.replica.key)
        return not interval or self._contact_bucket.take(interval, now)

    def choose_partners(self, peers: Sequence[Peer], count: int) -> list[Peer]:
        """Return the next gossip partners in the rotation."""
        self._peers = peers
        if self._congestion.is_active and self._congestion.is_backing_off():
            partners = self._rotation.next(peers, count, self._should_skip_for_now)
            if partners:
                return partners
        if (
            self.membership.departed
            or self.relays.any_behind_nat
            or self.replica.metered
            or self._congestion.is_active
        ):
            return self._rotation.next(peers, count, self._should_skip)
        return self._rotation.next(peers, count, None)

    def _should_skip(self, peer: Peer) -> bool:
        key = self._directory.key_at(peer)
        if key is None:
            return False
        if self._is_unusually_slow(key) and self._random.random() > SLOW_CONTACT_SHARE:
            return True
        if key in self.membership.departed or self.replica.is_spared(key):
            return True
        return self.relays.any_behind_nat and self.relays.needs_relay(key)

    def _should_skip_for_now(self, peer: Peer) -> bool:
        """Return whether to skip a peer while the control traffic has to back off."""
        key = self._directory.key_at(peer)
        return self._should_skip(peer) or not (
            key is None or self._congestion.has_room_to_gossip(key)
        )

    def _has_room_for_ping(self, key: int, now: int) -> bool:
        """Return whether an optional ping may be sent, given any queues."""
        congestion = self._congestion
        return bool(congestion.has_room(None, now) and congestion.has_room_to_probe(key, now))

    def _is_unusually_slow(self, key: int) -> bool:
        return self._congestion.is_active and self._congestion.is_unusually_slow(key)

    def on_round_started(self, messages: Outbox, now: int) -> None:
        """Use a gossip round's first messages as liveness probes, and ping doubtful nodes."""
        self._rounds += 1
        for peer, message in messages:
            message.probe = self.detector.probes
            key = self._directory.key_at(peer)
            if key is not None and not (self.membership.is_active and self._is_accused(key)):
                self.detector.contacted(key, now)
        if self.relays.any_behind_nat or self.replica.metered:
            self._probe_silent_node(now)
        if self.membership.is_calm():
            return
        questions: tuple[Claim, ...] = ()
        if self.membership.has_suspected_or_departed:
            self._ping_suspects(now)
            questions = self._ping_departed(now)
        if not messages:
            return
        partner = messages[0][0]
        if self.membership.departed and now >= self._catch_up_at:
            self._catch_up_at = now + CATCH_UP_PERIODS * self.membership.period
            self._catch_up(partner, now)
            questions = questions or self._question_any_death()
        self._reply_claims = (partner, questions)

    def _is_accused(self, key: int) -> bool:
        """Return whether a node is suspected, and another failed probe would add nothing."""
        peer = self.membership.peer_state(key)
        suspicion = None if peer is None else peer.suspicion
        return suspicion is not None and not suspicion.needs(self.replica.key)

    def _probe_silent_node(self, now: int) -> None:
        """Probe a node that has published nothing for a long time.

        The rotation skips nodes behind NAT or with a data budget, so their death could go
        unnoticed. In each round, one node of the cluster checks one other node, and both roles
        rotate.
        """
        replica = self.replica
        cycle, slot = divmod(now // self.membership.period, len(replica.versions))
        if (cycle + replica.own) % self.membership.live_count != 0:
            return
        key = replica.values.keys[slot]
        version = replica.versions[slot]
        if not version or slot == replica.own or key in self.membership.departed:
            return
        max_age = max(MIN_SILENCE_NS, min(4 * replica.pace(key), MAX_SILENCE_NS))
        if replica.values.age(slot, version, now) > max_age:
            self.probe(key, now)

    def _ping_suspects(self, now: int) -> None:
        """Ping the suspects that have a single accuser or little time left, so they can refute."""
        due = self.membership.repeat_unconfirmed(now) + self.membership.final_checks(now)
        for key in dict.fromkeys(due):
            if self._budget_allows(key, self.membership.period) and self._may_recheck(key, now):
                self.ping(key)

    def _may_recheck(self, key: int, now: int) -> bool:
        """Return whether to ping a suspect. Many pings would clog a slow link, so few nodes do."""
        membership = self.membership
        if 2 * self._congestion.answer_time(key, now) <= membership.period:
            are_few = membership.suspect_count < MANY_SUSPECTS
            return are_few or self._random.random() * membership.live_count < CONFIRMING_NODES
        is_chosen = self._random.random() * self.membership.live_count < 1
        return is_chosen and self._has_room_for_ping(key, now)

    def _ping_departed(self, now: int) -> tuple[Claim, ...]:
        """Ping some departed nodes, and return at most one claim that questions a node's death.

        The claim is for this round's gossip partner; see `Membership.question_death`.

        Nodes that left are pinged too, because their next generation may have the same address.
        Nodes that a peer considers alive come first, and the claim is about one of them.
        """
        membership = self.membership
        candidates = list(membership.departed)
        fair_share = len(candidates) / membership.live_count * self._reconnects_per_period
        count = min(int(fair_share + self._random.random()), MAX_RECONNECTS)  # rounds at random
        if membership.doubts_itself:
            states = membership.peer_states.items()
            candidates = [key for key, peer in states if peer.state != State.ALIVE]
            share = RECONNECTS_AFTER_ISOLATION / self._count_own_side(now)
            count = max(count, int(share + self._random.random()))
        contested = [key for key in self._contested if key in membership.departed]
        self._contested.clear()
        sampled = self._random.sample(candidates, min(count, len(candidates)))
        for key in dict.fromkeys(contested + sampled):
            is_affordable = self._budget_allows(key, self._reconnect_interval)
            if is_affordable and self._has_room_for_ping(key, now):
                self.ping(key)
        for key in contested:
            if membership.state(key) == State.DEAD:
                return (membership.question_death(key),)
        return ()

    def _count_own_side(self, now: int) -> int:
        """Return how many nodes, with this one, have stayed reachable during a recent outage."""
        membership = self.membership
        cutoff = now - SELF_DOUBT_PERIODS * membership.period
        returned = 0
        for peer in membership.peer_states.values():
            returned += peer.state == _ALIVE and peer.returns > 0 and peer.returned_at > cutoff
        return max(membership.live_count - membership.suspect_count - returned, 1)

    def _budget_allows(self, key: int, interval: int) -> bool:
        """Return whether the data budgets allow a ping that is due once per `interval`.

        If either node has a data budget, pings are skipped at random, so that on average one is
        sent per send interval.
        """
        budget_interval = max(self.replica.pace(self.replica.key), self.replica.pace(key))
        return budget_interval <= interval or self._random.random() * budget_interval < interval

    def _catch_up(self, partner: Peer, now: int) -> None:
        """Request the final updates of some departed nodes, in case this node missed them."""
        departed = list(self.membership.departed)
        recent = departed[-MAX_RECONNECTS:]
        earlier = departed[:-MAX_RECONNECTS]
        slots = []
        for key in recent + self._random.sample(earlier, min(MAX_RECONNECTS, len(earlier))):
            slot = self.replica.known(key)
            if slot is not None:
                slots.append(slot)
        partner_key = self._directory.key_at(partner)
        if partner_key is not None:
            self._strategy.request(slots, partner, partner_key, now)

    def _question_any_death(self) -> tuple[Claim, ...]:
        """Return a question about a random dead node, whose goodbye this node may have missed."""
        membership = self.membership
        dead = [key for key in membership.departed if membership.state(key) == State.DEAD]
        return (membership.question_death(self._random.choice(dead)),) if dead else ()

    # Timers

    def next_deadline(self) -> int:
        """Return the latest time at which `wake` must be called."""
        deadline = self.detector.deadline if self._swim is None else self._swim.deadline
        return min(deadline, self.membership.deadline)

    def wake(self, now: int) -> None:
        """Act on timeouts. Call this once per round, and at `next_deadline`."""
        if self.membership.deadline != NEVER:
            self._extend_suspicions(now)
        if self.membership.is_active and self._congestion.is_blocked(now):
            self.membership.doubt_itself(now)
        self.membership.expire(now)
        self.detector.wake(now)

    def _extend_suspicions(self, now: int) -> None:
        """Extend suspicion timeouts if replies are expected to take more than half a period."""
        congestion = self._congestion
        period = self.membership.period

        is_crowded = self._rounds < START_ROUNDS and self.membership.live_count > FEW_NODES
        if is_crowded and self.membership.suspect_count >= MANY_SUSPECTS:
            congestion.note_crowded_start(now)

        def factor_of(key: int) -> float:
            return congestion.suspicion_factor(key, period, now)

        if self.membership.is_unsettled():
            congestion.note_trouble(now, True)  # an echo may show that a suspect is only slow
        self.membership.extend_suspicions(factor_of)

    def on_stall(self, now: int, late: int) -> None:
        """Postpone failure timeouts after this node was suspended or CPU-starved for `late` ns."""
        self.awareness.worsen()
        self.detector.stalled(late)
        self.membership.postpone(late + self.membership.period)
        key = self.replica.key
        self.events.append(Stalled(now, key, self.membership.name(key), late))

    # Receiving

    def note_sender(self, sender: int, now: int) -> bool:
        """Record that a message arrived from a node, and return whether to handle it.

        The node ignores its own messages, and all messages after it has left.
        """
        membership = self.membership
        if sender == self.replica.key or membership.has_left:
            return False
        buffer = self._buffer
        index = 0
        while index < self._buffered and buffer[2 * index] != sender:
            index += 1
        buffer[2 * index] = sender
        buffer[2 * index + 1] = now
        if index == self._buffered:
            self._buffered += 1
            if self._buffered == _CONTACT_BUFFER:
                self._flush_buffer()
        if self._swim is None:  # `Swim` needs an answer; see `after_receive`
            self._detector_heard(sender, now)
        if membership.is_active:
            membership.readmit(sender)
        return True

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a ping or an ack."""
        assert isinstance(message, Call)
        self._handle_call(message, source, now)
        if now >= self._greet_at and self.replica.known(message.sender) is None:
            # Both nodes may have restarted during a partition, so that no other node knows both.
            self._strategy.greet(source, now)
            self._greet_at = now + GREET_PERIODS * self.membership.period

    def _handle_call(self, call: Call, source: Peer, now: int) -> None:
        me = self.replica.key
        if call.kind == _PING:
            self.outbox.append((source, self._ack))
        elif call.kind == _PING_REQUEST:
            if call.target == me:  # reply via the helper, and directly
                self.outbox.append((source, Call(me, _INDIRECT_ACK, call.requester, me)))
                self._send(call.requester, self._ack)
            elif call.requester == call.sender:  # this node is the helper
                self.outbox.append((source, self._ack))
                self._send(call.target, Call(me, _PING_REQUEST, call.requester, call.target))
        elif call.kind == _INDIRECT_ACK:
            if call.requester == me:
                self._record_indirect_ack(call.target, call.sender, now)
            elif call.target == call.sender:  # this node is the helper
                self._send(call.requester, Call(me, _INDIRECT_ACK, call.requester, call.target))

    def _record_indirect_ack(self, target: int, helper: int, now: int) -> None:
        self.indirect.pop(target, None)  # reinserting keeps the oldest entry first
        self.indirect[target] = (helper, now)
        if len(self.indirect) > MAX_CONTACTS:
            del self.indirect[next(iter(self.indirect))]
        self.detector.heard(target, now)

    def after_receive(self, message: Message, source: Peer, now: int) -> None:
        """Finish handling any message: ack an unanswered probe, and apply the claims."""
        membership = self.membership
        replica = self.replica
        is_probing = self._swim is not None and self._swim.deadline != NEVER
        if is_probing and self._counts_as_ack(message, now):
            self._detector_heard(message.sender, now)
        if message.probe and not self.outbox:
            self.outbox.append((source, self._ack))
        if not (membership.is_active or replica.has_events or message.claims):
            return  # the usual case in a healthy cluster

        if membership.departed:
            self._find_contested(message)
        if replica.superseded or replica.arrived:
            self._drain_replica_events(now)
        if message.claims:
            self._reply_claims = (source, self._apply_claims(message.claims, source, now))
        if membership.deadline != NEVER:
            self._note_slow_suspect(message, now)
        if membership.new_suspects:
            self._confirm_new_suspects(now)
        while replica.displaced:
            self.accuse(replica.displaced.pop(), now, "another node has its address")
        replica.has_events = False
        self.attach_claims()

    def _counts_as_ack(self, message: Message, now: int) -> bool:
        """Return whether a message ends a probe. Any does if the real answer may be held back."""
        if not is_unasked(message) or self.replica.pace(message.sender):
            return True
        key = message.sender
        return self._is_excused(key, now) or bool(self._congestion.is_congested(key, now))

    def _is_excused(self, key: int, now: int) -> bool:
        """Return whether a node that sends without answering probably receives all the same.

        Its path has recently caused a false suspicion or has a rate limit, or this node is too new
        to know.
        """
        peer = self.membership.peer_state(key)
        if peer is not None and peer.refuted_at and now - peer.refuted_at < RECENT_REFUTATION_NS:
            return True
        return self._rounds < START_ROUNDS or bool(self._congestion.line_rate(key))

    def _find_contested(self, message: Message) -> None:
        """Find departed nodes that a message's sender considers alive, and resend their claims.

        The sender may be right, so these nodes are also pinged in the next round.
        """
        start, row = _live_versions(message)
        if row is None or len(self._contested) >= MAX_RECONNECTS:
            return
        departed = list(self.membership.departed)
        for key in self._random.sample(departed, min(MAX_RECONNECTS, len(departed))):
            slot = self.replica.known(key)
            if slot is None or not start <= slot < start + len(row):
                continue
            if 0 < row[slot - start] < REQUEST_FLAG:
                self._contested[key] = None
                self.membership.rebroadcast(key)

    def _drain_replica_events(self, now: int) -> None:
        for identity in self.replica.arrived:
            self.events.append(Joined(now, identity.key, identity.name))
        missing = self.membership.suspect_count + len(self.membership.departed)
        for key, newer in self.replica.superseded:
            if missing >= MANY_SUSPECTS:
                self._congestion.note_site_restarting(now)
            self.membership.on_superseded(key, newer, now)
        self.replica.arrived.clear()
        self.replica.superseded.clear()

    def _apply_claims(self, claims: Sequence[Claim], source: Peer, now: int) -> tuple[Claim, ...]:
        """Apply received claims, and return the local claims that override them, as a reply."""
        membership = self.membership
        incarnation = membership.incarnation
        departed = len(membership.departed)
        replies: dict[Claim, None] = {}  # an ordered set
        has_refutation = False
        for claim in claims:
            if claim.state == State.DEAD and self._doubts_death(claim, now):
                self._check_death(claim, now)
                continue
            stronger = membership.apply_claim(claim, now)
            if stronger is not None:
                replies[stronger] = None
                has_refutation |= stronger.key == self.replica.key
        has_returns = len(membership.departed) < departed
        if has_returns and min(departed, self._count_own_side(now)) >= MANY_SUSPECTS:
            self._congestion.note_outage_ended(now)
        if membership.incarnation > incarnation:
            self.awareness.worsen()
            self._congestion.note_trouble(now, True)
        if has_refutation and all(peer != source for peer, _ in self.outbox):
            self.outbox.append((source, self._ack))  # the refutation needs a message to ride on
        return tuple(replies)

    def _doubts_death(self, claim: Claim, now: int) -> bool:
        """Return whether to check the report of a node's death, instead of adopting it.

        A real death follows seconds of suspicion. A sudden one may come from beyond a line that
        has just returned, whose outage this node missed because it is new or its probes are slow.
        """
        membership = self.membership
        key = claim.key
        if key == self.replica.key or self.replica.known(key) is None:
            return False
        peer = membership.peer_state(key)
        if peer is not None:
            if (claim.incarnation, claim.state) <= (peer.incarnation, peer.state):
                return False
            if peer.state != _ALIVE:
                is_hearsay = peer.state == State.SUSPECT and peer.accuser != self.replica.key
                is_sudden = is_hearsay and now - peer.since < membership.period
                is_new = self._rounds < START_ROUNDS
                return is_sudden and (is_new or self._congestion.was_ever_slow())
        return bool(self._congestion.was_ever_slow())

    def _check_death(self, claim: Claim, now: int) -> None:
        """Probe a node that is reported dead, and pass the report on so that it can refute."""
        if self.membership.is_credible(claim, now) and self._has_room_for_ping(claim.key, now):
            self._send(claim.key, Call(self.replica.key, _PING, claims=(claim,)))
            self.detector.contacted(claim.key, now)

    def _note_slow_suspect(self, message: Message, now: int) -> None:
        """Tell congestion control if a suspect answers without refuting.

        Every request to a suspect carries the accusation. The answer therefore belongs to a request
        from before the suspicion, and has been delayed for at least that long.
        """
        sender = message.sender
        peer = self.membership.peer_state(sender)
        if peer is None or peer.state != State.SUSPECT:
            return
        if not (is_answer(message) or self._is_excused(sender, now)):
            return  # the suspect may receive nothing
        if self.membership.doubts_itself:
            return  # this node withholds its accusations, so the suspect may not know of this one
        if 2 * (now - peer.since) > self.membership.period:
            asked_by = peer.since if is_answer(message) else now  # only an answer shows a delay
            self._congestion.note_slow_suspect(sender, asked_by, now)

    def _confirm_new_suspects(self, now: int) -> None:
        """Probe each new suspect at random, so that about `CONFIRMING_NODES` nodes probe it."""
        membership = self.membership
        self._congestion.note_trouble(now, True)
        while membership.new_suspects:
            key = membership.new_suspects.pop()
            is_chosen = self._random.random() * membership.live_count < CONFIRMING_NODES
            if is_chosen and self._has_room_for_ping(key, now):
                self.probe(key, now)

    def on_port_unreachable(self, peer: Peer, now: int) -> None:
        """Handle an ICMP error that says that nothing listens at a peer's address.

        Such an error is easy to forge, so the peer is declared dead only if another node has
        accused it too.
        """
        key = self._directory.key_at(peer)
        if key is None or key == self.replica.key or self.membership.state(key) >= State.DEAD:
            return
        rule = "its port is closed"
        state = self.membership.peer_state(key)
        suspicion = None if state is None else state.suspicion
        if suspicion is not None and suspicion.accusers.keys() - {self.replica.key}:
            self.condemn(key, now, rule)
        elif self.membership.suspect(key, now, rule):
            for helper in self.helpers(key, CONFIRMING_NODES):
                self.ask(helper, key)

    # Sending

    def attach_claims(self) -> None:
        """Piggyback claims on the messages in the outbox. Call this once the outbox is complete.

        The claims that concern the recipient come first: replies to its own claims, and the
        accusation against it. Claims from the queue fill the remaining space.
        """
        membership = self.membership
        outbox = self.outbox
        pending_reply = self._reply_claims
        self._reply_claims = None
        if membership.is_calm() or not outbox:
            return
        reply_to, replies = pending_reply or (None, ())
        previous = None
        for index in range(len(outbox)):
            if outbox[index] == previous:  # a copy must not use up the claims' few transmissions
                outbox[index] = outbox[index - 1]
                continue
            peer, message = previous = outbox[index]
            limit = _MAX_STREAM_BYTES if message.stream else self._datagram_limit
            space = limit - (message.size - claims_size(message.claims))

            accusation = self._accusation_against(self._directory.key_at(peer))
            claims = message.claims or accusation
            if replies and peer == reply_to:
                claims = tuple(dict.fromkeys(replies + claims))
            size = claims_size(claims)
            while size > space:
                claims = claims[:-1]
                size = claims_size(claims)

            if self._congestion.is_active:
                space = size + self._congestion.max_claims_bytes(peer, space - size)
            # A queued claim is sent only a few times, so none is wasted on a node that may be dead.
            if membership.claims.count and not accusation:
                queued = membership.claims.take(space - size, membership.known_count)
                claims += tuple([claim for claim in queued if claim not in claims])
            if claims and claims != message.claims:
                outbox[index] = (peer, message.with_claims(claims))

    def _accusation_against(self, key: int | None) -> tuple[Claim, ...]:
        """Return a tuple with the claim that a node is not alive, or an empty tuple if it is."""
        if key is None:
            return ()
        peer = self.membership.peer_state(key)
        if peer is None or peer.state == _ALIVE:
            return ()
        return (peer.to_claim(key),)

    def _send(self, key: int, call: Call) -> None:
        peer = self._directory.peer_of(key)
        if peer is not None:
            self.outbox.append((peer, call))

    def probe(self, key: int, now: int) -> None:
        """Ping a node outside the rotation, and let the detector wait for its reply."""
        self.ping(key)
        self.detector.contacted(key, now)

    def random_live_peers(self, count: int) -> list[Peer]:
        """Return up to `count` random live peers."""
        peers = map(self._directory.peer_of, self._sample_live_keys(count)[:count])
        return [peer for peer in peers if peer is not None]

    def _sample_live_keys(self, count: int) -> list[int]:
        """Return the keys of more than `count` random live nodes, if that many can be found."""
        live: list[int] = []
        for sample_size in (count + 2, 4 * count + 4):  # some peers may be dead or unknown
            peers = self._random.sample(self._peers, min(len(self._peers), sample_size))
            keys = dict.fromkeys(map(self._directory.key_at, peers))
            live = [key for key in keys if key is not None and self.membership.state(key) == _ALIVE]
            if len(live) > count:
                break
        return live

    # This node's own life cycle

    def on_new_identity(self, now: int) -> None:
        """Reset the node's own membership state after a change of its name or generation."""
        self._ack = Call(self.replica.key, _ACK)
        self.membership.incarnation = 0
        self._drain_replica_events(now)

    def leave(self, peers: Sequence[Peer]) -> None:
        """Announce to some peers that this node is leaving. They inform the rest."""
        self._peers = peers
        goodbye = self._ack.with_claims((self.membership.leave(),))
        self.outbox += [(peer, goodbye) for peer in self.random_live_peers(GOODBYE_FANOUT)]

    # The `Means` interface, for the detector

    def ping(self, key: int) -> None:
        """Send a ping to a node, with the accusation against it if there is one."""
        self._send(key, Call(self.replica.key, _PING, claims=self._accusation_against(key)))

    def ask(self, helper: int, target: int) -> None:
        """Ask the node `helper` to ping `target`."""
        self._send(helper, Call(self.replica.key, _PING_REQUEST, self.replica.key, target))

    def helpers(self, target: int, count: int) -> list[int]:
        """Return up to `count` random live nodes to probe `target`, except metered or slow ones."""
        if self.membership.suspect_count >= MANY_SUSPECTS:
            count = min(count, 1)  # every node has failing probes then
        suitable = [
            key
            for key in self._sample_live_keys(count)
            if key != target and not (self.replica.is_spared(key) or self._is_unusually_slow(key))
        ]
        return suitable[:count]

    def accuse(self, key: int, now: int, rule: str) -> None:
        """Suspect a node, and inform it at once so that it can refute."""
        self._congestion.note_trouble(now, True)
        if self.membership.suspect(key, now, rule):
            self.ping(key)

    def condemn(self, key: int, now: int, rule: str) -> None:
        """Declare a node dead without suspecting it first."""
        self.membership.declare_dead(key, now, rule)


def _live_versions(message: Message) -> tuple[int, Row | None]:
    """Return a message's version vector if that lists only nodes the sender considers alive.

    The result is (replica index of the first version, versions), or (0, None) for other messages.
    """
    if isinstance(message, Digest) and message.roster is None:
        return message.start, message.versions
    if isinstance(message, Delta) and message.introductions:
        return message.start, message.row
    if isinstance(message, Selection):
        return 0, message.row
    return 0, None
