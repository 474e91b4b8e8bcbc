"""Lets many newcomers join through one seed, without downloading the whole cluster from it.

A *newcomer* knows at most one other node. A seed has few links to give, so most newcomers need
other addresses, and comparing hashes takes up to six datagrams in a row to yield one. They send
their digest instead, which is called a *greeting*. The seed answers with itself and a few other
nodes, different ones for each newcomer. The rest comes from those nodes, and from the tree.

A newcomer repeats its greeting quickly, because it may have been lost. In a *crowd* of newcomers,
the answers fill a slow line instead, and answering the repeats would keep it full. So the seed
tracks its answers. Each one requests the newcomer's identity, and a line sends in order. A reply
therefore shows that this answer and all earlier ones have left.

A whole site may join at once. If its nodes got only addresses in other sites, each would download
the cluster across the site's line. So while another newcomer's reply is due, a seed first answers
with nothing but itself. The reply gives a round trip, and the next answer includes newcomers with
similar ones. A newcomer then asks several addresses at once, and takes the nearest (offers.py).
"""

from __future__ import annotations

from collections.abc import Collection

from priomon_core.config import SECOND
from priomon_core.congestion.budget import LOCAL_ROUND_TRIP_NS
from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.messages import DIGEST_HEADER_BYTES, Digest, claims_size
from priomon_core.state.peers import Peer
from priomon_core.state.replica import Replica
from priomon_core.state.table import copy_versions, hash_version, uninitialized_row

NEWCOMER_ROSTER = 2  # the newcomer and its seed
MAX_GREETING_BYTES = DIGEST_HEADER_BYTES + (NEWCOMER_ROSTER + 1) * (KEY_BYTES + 1)
MIN_INTRODUCED = 5  # beyond this, the answer grows with the logarithm of the cluster's size
CROWD = 8  # newcomers whose reply is due; fewer cannot build much of a queue
CROWD_TIMEOUT_NS = 2 * SECOND  # after this long without any reply, those answers count as lost
SIMILAR_INTRODUCED = 3  # of the nodes in an answer, this many may be chosen by their round trip
SIMILAR_FACTOR = 2  # the answers of one crowd wait for different times in the same queue
SLOW_REPLY_NS = SECOND // 2  # all later replies are similar: a queue or a loss has delayed them
MAX_TIMED = 256  # newcomers whose round trip a seed remembers


def is_greeting(digest: Digest, replica: Replica) -> bool:
    """Return whether a whole, explicit digest is too short to list more than a newcomer knows."""
    is_whole = digest.roster is None and digest.count == len(replica.versions)
    return is_whole and digest.size - claims_size(digest.claims) <= MAX_GREETING_BYTES


def narrow_greeting(
    greeting: Digest, replica: Replica, chosen: Collection[int] = (), is_alone: bool = False
) -> Digest:
    """Return the digest that the newcomer would have sent if it lacked only a few nodes.

    Those are the seed, the nodes in the `chosen` slots, and more unless the seed `is_alone`.
    """
    assert greeting.versions is not None
    versions = uninitialized_row(greeting.count)
    copy_versions(greeting.versions, versions)
    present = replica.present()
    lacking = []
    for slot in range(greeting.count):
        is_lacking = present.cells[slot] and not versions.cells[slot]
        if is_lacking and slot != replica.own and slot not in chosen:
            lacking.append(slot)
    first = hash_version(greeting.sender, len(lacking))
    introduced = 0 if is_alone else max(MIN_INTRODUCED, len(lacking).bit_length()) - len(chosen)
    for index in range(first + introduced, first + len(lacking)):
        slot = lacking[index % len(lacking)]
        versions.cells[slot] = present.cells[slot]
    return Digest(greeting.sender, 0, greeting.count, versions, None, greeting.size)


class Newcomers:
    """Tracks the answers that a seed has sent to greetings. All times are in ns.

    Attributes:
        is_asked: Whether this node has ever been greeted, or has had an offer from a known node.
    """

    def __init__(self, replica: Replica) -> None:
        self.is_asked = False
        self._replica = replica
        self._unconfirmed: dict[Peer, int] = {}  # the time of each answer, in sending order
        self._progress_at = 0  # the last reply, or the first answer after a pause
        self._round_trips: dict[int, int] = {}  # by key

    def may_be_queued(self, peer: Peer, now: int) -> bool:
        """Return whether the last answer to a newcomer may still be waiting at a line."""
        if now - self._progress_at > CROWD_TIMEOUT_NS:
            self._unconfirmed.clear()
        return len(self._unconfirmed) > CROWD and peer in self._unconfirmed

    def narrow(self, greeting: Digest, peer: Peer) -> Digest:
        """Return the digest to answer in place of a greeting; see `narrow_greeting`."""
        assert greeting.versions is not None
        self.is_asked = True
        replica = self._replica
        if greeting.versions[replica.own] or greeting.sender in self._round_trips:
            return narrow_greeting(greeting, replica, self._choose_similar(greeting.sender))
        has_company = any(other != peer for other in self._unconfirmed)
        is_alone = has_company and replica.known(greeting.sender) is None
        return narrow_greeting(greeting, replica, (), is_alone)

    def _choose_similar(self, key: int) -> list[int]:
        """Return the slots of a few newcomers that are about as far away as the node `key`."""
        own = self._round_trips.get(key, SLOW_REPLY_NS)
        slots = []
        for other, round_trip in self._round_trips.items():
            if other != key and max(own, round_trip) < SIMILAR_FACTOR * min(own, round_trip):
                slot = self._replica.known(other)
                if slot is not None:
                    slots.append(slot)
        first = hash_version(key, len(slots)) % max(len(slots), 1)
        return (slots[first:] + slots[:first])[:SIMILAR_INTRODUCED]

    def note_answer(self, peer: Peer, now: int) -> None:
        """Record an answer. A reply may belong to any, so the first is timed."""
        if not self._unconfirmed:
            self._progress_at = now
        self._unconfirmed.setdefault(peer, now)

    def note_reply(self, peer: Peer, key: int, now: int) -> None:
        """Record a delta from the node `key`, which confirms any answer to its greeting."""
        if peer not in self._unconfirmed:
            return
        self._progress_at = now
        round_trip = min(max(1, now - self._unconfirmed[peer]), SLOW_REPLY_NS)
        self._round_trips.setdefault(key, round_trip)
        if len(self._round_trips) > MAX_TIMED:
            del self._round_trips[next(iter(self._round_trips))]
        gone = list(self._unconfirmed)
        index = gone.index(peer)
        # A reply from the local network says nothing about the line to another site.
        has_overtaken = round_trip < LOCAL_ROUND_TRIP_NS <= max(self._round_trips.values())
        for each in gone[index if has_overtaken else 0 : index + 1]:
            del self._unconfirmed[each]
