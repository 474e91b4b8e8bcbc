"""Resolves identity conflicts by giving a running node a new identity.

A cluster accepts only the highest generation of a name, and the highest version of a generation. If
other nodes have seen a higher generation or version than the node's own, they ignore its updates.
The node then *renews* its identity, so that the new identity takes precedence:

    Others have                   Possible cause                  The node continues as
    ----------------------------  ------------------------------  -----------------------------
    a later version of it         restored snapshot, key clash    its next generation
    another address, description  corrupt datagram, key clash     its next generation
    a newer generation that has   clock that was ahead at an      the generation after that one
      departed or is at its         earlier start
      address
    a newer generation that       another machine with its name   NAME@HOST:PORT, until that
      answers elsewhere                                             machine leaves or dies
    its last version or           a billion publications          its next generation
      incarnation
    its previous address          the machine has moved           its next generation

A node that rejects an outdated generation tells the outdated node which generation replaced it,
even if the replacement died or left long ago.

Forged messages can cause most of these conflicts, and may even anticipate the new identity. So a
renewed node skips an unpredictable number of versions, and does so again a little later. Renewals
are rate limited. A forgery cannot lock a node out for good: if its name has no generation left, the
node appends a number to the name.
"""

from __future__ import annotations

from dataclasses import replace

from priomon_core.config import SECOND
from priomon_core.failure.detection import FailureDetection
from priomon_core.node import GossipNode
from priomon_core.state.identity import (
    MAX_GENERATION,
    MAX_NAME_BYTES,
    Address,
    Identity,
    truncate_utf8,
)
from priomon_core.state.messages import MAX_INCARNATION, Claim, Correction, State
from priomon_core.state.replica import IDENTITY_CHECKS, AgentReplica
from priomon_core.state.table import MAX_VERSION
from priomon_core.strategy import Peer

MILLISECOND = SECOND // 1000
RENEWAL_BURST = 3  # renewals in a row, before the rate limit applies
# The minimum time between renewals after a burst. A node also waits this long before it takes the
# name of a machine that has left, because that machine may only be restarting.
RENEWAL_INTERVAL_NS = 45 * SECOND
NAMESAKE_TIMEOUT_NS = 20 * SECOND  # for another machine with the same name to answer a ping
CORRECTION_INTERVAL_NS = 3 * SECOND
MAX_SKIPPED_VERSIONS = 100
REPUBLISH_DELAY_NS = 10 * SECOND  # after a renewal


class ConflictResolver:
    """Gives `node` a new identity when other nodes no longer accept its current one.

    `replica` is the node's replica. A new identity changes the replica's indexes. Unsent messages
    refer to those indexes, so the node's outbox must be empty when `renew` or `set_description` is
    called. All times are in ns.

    Attributes:
        name: The name that the node wants to have.
        is_rate_limited: Whether a renewal is needed but has to wait.
    """

    def __init__(self, node: GossipNode, replica: AgentReplica) -> None:
        self.name = replica.identity.name
        self.is_rate_limited = False
        self._node = node
        self._replica = replica
        self._template = replica.identity  # with the current address and description
        self._corrected_at = -CORRECTION_INTERVAL_NS
        self._namesake_key = 0  # the node with the same name that is being pinged
        self._namesake_since = 0
        self._refilled_at = 0  # when the rate limit will allow a full burst again
        self._republish_at: int | None = None

    @property
    def namesake(self) -> Identity | None:
        """The other node that is using this node's preferred name, or None."""
        if self._replica.identity.name == self.name:
            return None
        return self._replica.latest.current(self.name)

    @property
    def address(self) -> Address:
        """The node's current network address.

        After `set_address`, other nodes keep seeing the old address until `renew` announces the
        change.
        """
        return self._template.address

    def set_address(self, address: Address) -> None:
        """Record the node's new address, to be announced by the next call of `renew`."""
        self._template = replace(self._template, address=address)

    def set_description(self, about: str, now: int) -> None:
        """Change the metadata that the node publishes, which gives the node a new identity."""
        self._template = replace(self._template, about=about)
        self._take_new_identity(self._replica.identity.name != self.name, now)

    # Conflicts of other nodes

    def send_corrections(self, sender: int, source: Peer, now: int) -> None:
        """Send nodes the identity stored under their name, if theirs may be outdated or forged."""
        replica = self._replica
        checks_left = replica.contested.get(sender)
        # The first check does not wait, because a peer outside the tree may not write again soon.
        if checks_left == IDENTITY_CHECKS or (checks_left and self._may_correct(now)):
            slot = replica.known(sender)
            if slot is not None:  # the sender renews its identity if the stored copy is wrong
                self._corrected_at = now
                replica.contested[sender] -= 1
                correction = Correction(replica.key, sender, replica.values.identity(slot), ())
                self._node.outbox.append((source, correction))
        for refused, newer in replica.outdated:
            is_sender = refused.key == sender
            if not is_sender and not self._may_correct(now):
                continue
            claim = self._departure_of(newer.key)
            if claim is None:
                continue  # a live generation reaches the outdated node through normal gossip
            peer = source
            if not is_sender:  # the outdated node is known second-hand and may never contact us
                peer = refused.address
                self._corrected_at = now
            self._node.outbox.append((peer, Correction(replica.key, refused.key, newer, (claim,))))
        replica.outdated.clear()

    def _may_correct(self, now: int) -> bool:
        return now >= self._corrected_at + CORRECTION_INTERVAL_NS

    def _departure_of(self, key: int) -> Claim | None:
        """Return a membership claim that the node `key` is dead or has left, or None if neither."""
        if self._node.detection is None:
            return None
        peer = self._node.detection.membership.peer_state(key)
        if peer is None and self._replica.known(key) is None:  # forgotten
            return Claim(key, State.LEFT, 0)
        if peer is not None and peer.state >= State.DEAD:
            return peer.to_claim(key)
        return None

    # Conflicts of this node

    def renew(self, now: int) -> str | None:
        """Give the node a new identity (name and generation) if the current one no longer works.

        Return the reason for the change, or None if nothing changed.
        """
        if self._republish_at is not None and now >= self._republish_at:
            self._republish_at = None
            self._republish(now)
        self.is_rate_limited = False
        is_name_taken = self._is_name_taken(now)
        if is_name_taken is None:
            return None
        reason = self._find_conflict(is_name_taken)
        if reason is None:
            return None
        if self._refilled_at > now + (RENEWAL_BURST - 1) * RENEWAL_INTERVAL_NS:
            self.is_rate_limited = True
            return None
        self._refilled_at = max(self._refilled_at, now) + RENEWAL_INTERVAL_NS
        self._take_new_identity(is_name_taken, now)
        return reason

    def _find_conflict(self, is_name_taken: bool) -> str | None:
        """Return why the node needs a new identity, or None if it does not."""
        replica = self._replica
        own = replica.identity
        detection = self._node.detection
        if own.address != self._template.address:
            return "its address has changed"
        if is_name_taken and own.name == self.name:
            return "another node has its name"
        if not is_name_taken and own.name != self.name:
            return "the other node with its name is gone"
        if any(known.key != own.key for known in replica.latest.generations_of(own)):
            return "other nodes knew a newer generation of it"
        if replica.disputed:
            return "other nodes had data that it never published"
        incarnation = 0 if detection is None else detection.membership.incarnation
        if replica.versions[replica.own] >= MAX_VERSION or incarnation >= MAX_INCARNATION:
            return "it had no version or incarnation left"
        return None

    def _is_name_taken(self, now: int) -> bool | None:
        """Return whether another machine has this node's preferred name, or None if undecided."""
        own = self._replica.identity
        other = self._replica.latest.current(self.name)
        if other is None or other.address == own.address or self._replica.known(other.key) is None:
            return False
        detection = self._node.detection
        if detection is None:
            return True
        peer = detection.membership.peer_state(other.key)
        if own.name == self.name:
            if peer is not None and peer.state >= State.DEAD:
                return False
            return self._namesake_answers(detection, other.key, now)

        # This node gave up its name, and takes it back only if the other node is really gone.
        if peer is None or peer.state < State.DEAD:
            return True
        if peer.state == State.DEAD:
            return _was_cut_off(detection, peer.since)
        return now - peer.since < RENEWAL_INTERVAL_NS

    def _namesake_answers(self, detection: FailureDetection, key: int, now: int) -> bool | None:
        """Ping the node that has the same name, and return whether it has answered.

        Returns None while the ping has neither been answered nor timed out.
        """
        if key in detection.direct or key in detection.indirect:
            return True
        if self._namesake_key != key:
            self._namesake_key = key
            self._namesake_since = now
        if now - self._namesake_since > NAMESAKE_TIMEOUT_NS:
            return False
        detection.ping(key)
        for helper in detection.helpers(key, 1):
            detection.ask(helper, key)
        return None

    def _take_new_identity(self, is_name_taken: bool, now: int) -> None:
        self._replica.become(self._next_identity(is_name_taken))
        self._republish(now)
        self._republish_at = now + REPUBLISH_DELAY_NS
        if self._node.detection is not None:
            self._node.detection.on_new_identity(now)

    def _next_identity(self, is_name_taken: bool) -> Identity:
        """Return an identity whose generation exceeds all known generations of its name."""
        number = 1
        while True:
            identity = replace(self._template, name=self.name)
            if is_name_taken:
                identity = replace(identity, name=identity.full_name)
            known = self._replica.latest.generations_of(identity)
            highest = max((each.generation for each in known), default=identity.generation)
            if highest < MAX_GENERATION:
                return replace(identity, generation=highest + 1)
            number += 1  # a forged message has exhausted this name's generations
            suffix = f"#{number}"
            self.name = truncate_utf8(self._template.name, MAX_NAME_BYTES - len(suffix)) + suffix

    def _republish(self, now: int) -> None:
        """Make the next sample publish all metrics, with an unpredictable version number."""
        self._node.publisher.reset()
        skipped = now // MILLISECOND % MAX_SKIPPED_VERSIONS
        self._replica.passed_over = self._replica.versions[self._replica.own] + skipped


def _was_cut_off(detection: FailureDetection, died_at: int) -> bool:
    """Return whether this node was probably isolated when it declared a peer dead at `died_at`.

    That is assumed if no message has arrived since shortly before that time.
    """
    membership = detection.membership
    if membership.known_count <= 2:  # there is no third node that it could have heard
        return False
    return all(heard < died_at - 2 * membership.period for heard in detection.direct.values())
