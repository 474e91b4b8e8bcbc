"""HyParView: membership that survives mass failures (Leitão, Pereira and Rodrigues 2007).

Messages are flooded over a small, symmetric active view. A larger passive view holds replacements
for links that break. Random walks spread new nodes, and shuffles keep the passive views mixed.

The first nodes join one by one within `join_time`, each through a random earlier node. A node that
restarts joins through a random neighbour in the topology. With `rejoin`, so does a node whose
passive view is empty.
"""

from collections.abc import Iterable, Sequence

import priomon_sim as sim
from priomon_sim.protocols.flood import ID_BYTES
from priomon_sim.protocols.mesh import Mesh


class HyParView(Mesh):
    """A node whose `links` are its active view."""

    active_size: int = sim.parameter(5, ge=2)
    passive_size: int = sim.parameter(30, ge=1)
    active_walk: int = sim.parameter(6, ge=0)
    passive_walk: int = sim.parameter(3, ge=0)
    shuffle_active: int = sim.parameter(3, ge=0)
    shuffle_passive: int = sim.parameter(4, ge=0)
    connect_timeout: sim.Seconds = sim.parameter("500 ms", gt=0)
    join_time: sim.Seconds = sim.parameter("3 s")
    rejoin: bool = sim.parameter(True)
    _priomon_views = ("active_size", "passive_size")  # the sizes that the estimate of memory counts

    def setup(self) -> None:
        """Schedule this node's join."""
        super().setup()
        self.passive: set[int] = set()
        self.invited: set[int] = set()  # passive peers that have yet to answer
        self.offer: list[int] = []  # the peers in the latest shuffle
        if self.started > self.join_time:
            self.join_through(self.neighbours)
        else:
            turn = self.join_time * self.me / self.cluster_size
            self.set_timer(turn, self.join_through, range(self.me))

    def begin(self, peers: Sequence[int]) -> None:
        """Replace broken links, and start a shuffle."""
        super().begin(peers)
        if self.rejoin and not self.passive and self.now / 1e9 > self.join_time:
            self.join_through(set(peers) - self.links.keys())
        self.fill_active()
        self.offer = self.pick(self.links, self.shuffle_active)
        self.offer += self.pick(self.passive, self.shuffle_passive)
        for peer in self.pick(self.links, 1):
            self.send_shuffle(peer, self.me, self.offer, self.active_walk)

    # Joining

    def join_through(self, contacts: Iterable[int]) -> None:
        """Ask one of `contacts` to introduce this node."""
        for contact in self.pick(contacts, 1):
            self.post(contact, "join")

    def on_join(self, peer: int) -> None:
        """Link to a new node, and send it on a random walk along each other link."""
        self.connect(peer)
        for other in self.links:
            if other != peer:
                self.post(other, "forward_join", peer, self.active_walk)

    def on_forward_join(self, peer: int, newcomer: int, ttl: int) -> None:
        """Continue a walk, or link to the new node at its end."""
        onward = self.pick(self.links.keys() - {peer, newcomer}, 1)
        if ttl == 0 or not onward:
            self.connect(newcomer)
            return
        if ttl == self.passive_walk:
            self.add_passive([newcomer])
        self.post(onward[0], "forward_join", newcomer, ttl - 1)

    # The active view

    def connect(self, peer: int) -> None:
        """Add a link at both of its ends."""
        self.on_connect(peer)
        self.post(peer, "connect")

    def on_connect(self, peer: int) -> None:
        """Add a link, in place of a random one if the active view is full."""
        self.passive.discard(peer)
        self.invited.discard(peer)
        if peer not in self.links and len(self.links) >= self.active_size:
            (dropped,) = self.pick(self.links, 1)
            self.on_disconnect(dropped)
            self.post(dropped, "disconnect")
        self.links[peer] = 0

    def on_disconnect(self, peer: int) -> None:
        """Move a peer to the passive view."""
        self.links.pop(peer, None)
        self.add_passive([peer])

    def fill_active(self) -> None:
        """Invite a passive peer for each free link. A node without links cannot be refused."""
        free = self.active_size - len(self.links) - len(self.invited)
        for peer in self.pick(self.passive - self.invited, free):
            self.invited.add(peer)
            self.post(peer, "neighbour", not self.links)
            self.set_timer(self.connect_timeout, self.expire_invitation, peer)

    def on_neighbour(self, peer: int, is_urgent: bool) -> None:
        """Accept or refuse an invitation."""
        if is_urgent or peer in self.links or len(self.links) < self.active_size:
            self.connect(peer)
        else:
            self.post(peer, "refuse")

    def on_refuse(self, peer: int) -> None:
        """Keep the peer in the passive view. The next round invites another."""
        self.invited.discard(peer)

    def expire_invitation(self, peer: int) -> None:
        """Forget a peer that has not answered, and invite another."""
        if peer in self.invited:
            self.invited.remove(peer)
            self.passive.discard(peer)
            self.fill_active()

    def connection_broken(self, peer: int) -> None:
        """Replace an active or invited peer that has stopped, without waiting for a round."""
        if self.reliable and (peer in self.links or peer in self.invited):
            super().connection_broken(peer)
            self.invited.discard(peer)
            self.passive.discard(peer)
            self.fill_active()

    # The passive view

    def send_shuffle(self, peer: int, origin: int, offer: Sequence[int], ttl: int) -> None:
        """Send the offer of the node `origin` one step along its walk."""
        self.post(peer, "shuffle", origin, offer, ttl, size=ID_BYTES * len(offer))

    def on_shuffle(self, peer: int, origin: int, offer: Sequence[int], ttl: int) -> None:
        """Continue a walk, or swap passive peers with its origin."""
        onward = [other for other in self.links if other not in (peer, origin)]
        if ttl > 1 and onward:
            self.send_shuffle(self.random.choice(onward), origin, offer, ttl - 1)
            return
        reply = self.pick(self.passive, len(offer) + 1)
        self.post(origin, "shuffle_reply", reply, size=ID_BYTES * len(reply))
        self.add_passive([origin, *offer], sent=reply)

    def on_shuffle_reply(self, peer: int, reply: Sequence[int]) -> None:
        """Store the peers that a shuffle has returned."""
        self.add_passive(reply, sent=self.offer)

    def add_passive(self, peers: Iterable[int], sent: Iterable[int] = ()) -> None:
        """Add peers to the passive view. To make room, drop those in `sent`, then random ones."""
        replaceable = self.passive.intersection(sent)
        self.passive |= set(peers) - self.links.keys() - {self.me}
        for candidates in (replaceable, self.passive):
            if (excess := len(self.passive) - self.passive_size) > 0:
                self.passive.difference_update(self.pick(candidates, excess))
