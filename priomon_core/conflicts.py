"""When a running node has to take a new identity, and which.

A cluster believes the highest generation of a name, and the highest version within a generation. So
a node is no longer heard if others hold a higher one than its own. This can happen in several ways,
and the remedy is always an identity that outbids theirs.

| Others hold | Because of | The node goes on as |
| --- | --- | --- |
| a later version of it | a restored snapshot, another node with the same key, a lie | its next generation |
| another address or description | a lie, a damaged datagram, another node with the same key | its next generation |
| a younger generation at its address, or a departed one | a clock that was ahead at an earlier start, a lie | the one after that |
| a younger generation that answers elsewhere | another machine with its name | NAME@HOST:PORT, until that machine has left or died |
| its last version or incarnation | a lie, or a billion publications | its next generation |
| a former address of it | a machine that has moved | its next generation, with the address that its driver names (`set_address`) |

A node that refuses another because its generation is outdated tells it which one took its place
(`send_corrections`), even if that one departed long ago.

Others may hold a lie about the new identity already. So the node passes over some versions, which
nobody can foretell, and soon does that once more.

A liar can make a node do this again and again. So it renews itself `RENEWAL_BURST` times at once,
and then once a `RENEWAL_INTERVAL_NS`. No lie locks it out for good: if its name has no generation
left, the node adds a number to the name.
"""

from __future__ import annotations

from dataclasses import replace

from priomon_core.config import SECOND
from priomon_core.detection import FailureDetection
from priomon_core.identity import MAX_GENERATION, MAX_NAME_BYTES, Address, Identity, truncate_utf8
from priomon_core.messages import MAX_INCARNATION, Claim, Correction, State
from priomon_core.node import GossipNode
from priomon_core.replica import AgentReplica
from priomon_core.strategy import Peer
from priomon_core.table import MAX_VERSION

RENEWAL_BURST = 3
NAMESAKE_TIMEOUT_NS = 20 * SECOND  # for another machine of the same name to answer
CORRECTION_INTERVAL_NS = 3 * SECOND  # between two nodes that are told who they are taken for
MILLISECOND = 1_000_000  # ns
MAX_SKIPPED_VERSIONS = 100  # versions that a node passes over at most
REPUBLISH_DELAY_NS = 10 * SECOND  # after a renewal, until all is published once more
# Also how long another machine must have left before its name is taken: it may only have restarted.
RENEWAL_INTERVAL_NS = 45 * SECOND


class ConflictResolver:
    """Gives `node` a new identity when others no longer accept its present one.

    `replica` is that of the node, `name` the name it wants.
    """

    __slots__ = (
        "_asked",
        "_doubted",
        "_first",
        "_node",
        "_paid",
        "_repeats",
        "_replica",
        "is_rate_limited",
        "name",
    )

    def __init__(self, node: GossipNode, replica: AgentReplica) -> None:
        self._node = node
        self._replica = replica
        self._first = replica.identity
        self._asked = -CORRECTION_INTERVAL_NS  # when a node was told last who it is taken for
        # The key of a namesake that has not answered yet, and since when it is asked.
        self._doubted = 0, 0
        self._paid = 0  # the time at which the pauses for all renewals so far will be over
        self._repeats: int | None = None  # when all is published once more
        # Whether the node was renewed so often that the next time must wait.
        self.is_rate_limited = False
        self.name = replica.identity.name

    @property
    def namesake(self) -> Identity | None:
        """The other node that uses the name which this one wants, None if there is none."""
        return (
            None
            if self._replica.identity.name == self.name
            else self._replica.latest.current(self.name)
        )

    @property
    def address(self) -> Address:
        """Where the node is reached, even if others do not know it yet."""
        return self._first.address

    def set_address(self, address: Address) -> None:
        """Note the address at which the node is reached from now on."""
        self._first = replace(self._first, address=address)

    def set_description(self, about: str, now: int) -> None:
        """Say something else of the node from now on, as its next generation.

        Nothing may wait in the node's outbox.
        """
        self._first = replace(self._first, about=about)
        self._become(self._replica.identity.name != self.name, now)

    def send_corrections(self, sender: int, source: Peer, now: int) -> None:
        """Tell the node that was just heard who it is taken for, if that is contested, and others
        which younger generation replaced them.

        The latter only if that one has departed or was forgotten. One that is alive is introduced
        to them like any other node.
        """
        replica, watch = self._replica, self._node.detection
        slot = replica.known(sender) if replica.contested.get(sender) else None
        if slot is not None and now >= self._asked + CORRECTION_INTERVAL_NS:
            self._asked = now
            replica.contested[sender] -= 1
            self._node.outbox.append(
                (source, Correction(replica.key, sender, replica.values.identity(slot), ()))
            )
        for refused, younger in replica.outdated:
            if watch is not None and (
                refused.key == sender or now >= self._asked + CORRECTION_INTERVAL_NS
            ):
                belief = watch.membership.peer_state(younger.key)
                if belief is None and replica.known(younger.key) is None:
                    claim = Claim(younger.key, State.LEFT, 0)
                elif belief is not None and belief.state >= State.DEAD:
                    claim = belief.to_claim(younger.key)
                else:
                    continue
                peer = source
                # Another node has introduced it, and it may never speak to this one.
                if refused.key != sender:
                    peer, self._asked = refused.address, now
                self._node.outbox.append(
                    (peer, Correction(replica.key, refused.key, younger, (claim,)))
                )
        replica.outdated.clear()

    def renew(self, now: int) -> str | None:
        """Take another identity if others do not accept the present one; returns why.

        Nothing may wait in the node's outbox.
        """
        if self._repeats is not None and now >= self._repeats:
            self._repeats = None
            self._publish_all(now)
        shared = self._shared(now)
        reason = None if shared is None else self._reason(shared)
        self.is_rate_limited = (
            reason is not None and self._paid > now + (RENEWAL_BURST - 1) * RENEWAL_INTERVAL_NS
        )
        if reason is None or self.is_rate_limited:
            return None
        self._paid = max(self._paid, now) + RENEWAL_INTERVAL_NS
        self._become(bool(shared), now)
        return reason

    def _become(self, shared: bool, now: int) -> None:
        self._replica.become(self._next(shared))
        self._publish_all(now)
        self._repeats = now + REPUBLISH_DELAY_NS
        if self._node.detection is not None:
            self._node.detection.on_new_identity(now)

    def _publish_all(self, now: int) -> None:
        """Publish all metrics with the next sample, as a version that no lie is likely to have."""
        self._node.publisher.reset()
        self._replica.passed_over = (
            self._replica.versions[self._replica.own] + now // MILLISECOND % MAX_SKIPPED_VERSIONS
        )

    def _reason(self, shared: bool) -> str | None:
        """Why the node cannot stay who it is, None if it can; `shared` says whether another machine
        has its name.
        """
        replica, own, watch = self._replica, self._replica.identity, self._node.detection
        if own.address != self._first.address:
            return "it is reached at another address"
        if shared and own.name == self.name:
            return "another node has its name"
        if not shared and own.name != self.name:
            return "the other node with its name is gone"
        if any(known.key != own.key for known in replica.latest.generations_of(own)):
            return "others knew a younger generation of it"
        if replica.disputed:
            return "others held what it never said"
        if replica.versions[replica.own] >= MAX_VERSION or (
            watch and watch.membership.incarnation >= MAX_INCARNATION
        ):
            return "it had no version or incarnation left"
        return None

    def _shared(self, now: int) -> bool | None:
        """Whether another machine has the name that this node wants; None while that is being found
        out.
        """
        own, other, watch = (
            self._replica.identity,
            self._replica.latest.current(self.name),
            self._node.detection,
        )
        if other is None or other.address == own.address or self._replica.known(other.key) is None:
            return False
        if watch is None:
            return True
        belief = watch.membership.peer_state(other.key)
        if own.name != self.name:
            if belief is not None and belief.state == State.DEAD:
                return _was_cut_off(watch, belief.since)
            return (
                belief is None
                or belief.state != State.LEFT
                or now - belief.since < RENEWAL_INTERVAL_NS
            )
        if belief is not None and belief.state >= State.DEAD:
            return False
        if other.key in watch.direct or other.key in watch.indirect:
            return True
        if self._doubted[0] != other.key:
            self._doubted = other.key, now
        if now - self._doubted[1] > NAMESAKE_TIMEOUT_NS:  # nobody is there, whatever others say
            return False
        watch.ping(other.key)
        for helper in watch.helpers(other.key, 1):
            watch.ask(helper, other.key)
        return None

    def _next(self, shared: bool) -> Identity:
        """The next identity of the node.

        If its name has no generation left, which takes a lie, a number makes another name of it.
        """
        number = 1
        while True:
            first = replace(self._first, name=self.name)
            wanted = replace(first, name=first.full_name) if shared else first
            last = max(
                (known.generation for known in self._replica.latest.generations_of(wanted)),
                default=first.generation,
            )
            if last < MAX_GENERATION:
                return replace(wanted, generation=last + 1)
            number += 1
            self.name = (
                truncate_utf8(self._first.name, MAX_NAME_BYTES - 1 - len(str(number)))
                + f"#{number}"
            )


def _was_cut_off(watch: FailureDetection, verdict_at: int) -> bool:
    """Return whether this node has heard none of the others since shortly before a verdict, which
    then proves nothing.
    """
    has_witnesses = watch.membership.live_count + len(watch.membership.departed) > 2
    return has_witnesses and all(
        heard < verdict_at - 2 * watch.membership.period for heard in watch.direct.values()
    )
