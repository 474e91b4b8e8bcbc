"""Cyclon: peer sampling by shuffling partial views (Voulgaris, Gavidia and van Steen 2005).

In each round, a node removes its oldest link, and swaps some entries of its view with that peer.
One of them is a new link to the node itself. Each node thus gains one incoming link per round, and
links last about equally long, so all nodes have nearly the same in-degree.

A node starts with a sample of its neighbours in the topology, instead of joining by random walks.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Literal

import priomon_sim as sim

HEADER_BYTES = 4
ENTRY_BYTES = 10  # an address, a port and an age

Entries = Sequence[tuple[int, int]]  # peers with their ages


class Cyclon(sim.Protocol):
    """A node whose `view` is a changing random sample of the cluster."""

    has_replica = False

    view_size: int = sim.parameter(20, ge=1)
    shuffle_length: int = sim.parameter(8, ge=1)
    partner: Literal["oldest", "random"] = sim.parameter("oldest")
    _priomon_views = ("view_size", "shuffle_length")  # the sizes that the estimate of memory counts

    @sim.hook
    def setup(self) -> None:
        """Fill the view with random neighbours."""
        known = self.random.sample(self.neighbours, min(self.view_size, len(self.neighbours)))
        self.view = dict.fromkeys(known, 0)  # the age of each link in rounds, by peer
        self.offers: dict[int, Entries] = {}  # the entries sent to peers that have yet to reply

    def begin(self, peers: Sequence[int]) -> None:
        """Start a shuffle. A node that has lost all of its links starts again from `peers`."""
        self.view = {peer: age + 1 for peer, age in self.view.items()} or dict.fromkeys(peers, 0)
        if self.view:
            partner = self.choose_partner()
            del self.view[partner]  # this also removes the links to dead nodes
            offer = self.offers[partner] = self.choose_entries(self.shuffle_length - 1)
            self.send_entries(partner, "request", [(self.me, 0), *offer])

    def received(self, peer: int, message: Any) -> None:
        """Reply to a request, and store the peer's entries."""
        kind, entries = message
        if kind == "request":
            offer = self.choose_entries(self.shuffle_length)
            self.send_entries(peer, "reply", offer)
        else:
            offer = self.offers.pop(peer, ())
        self.merge(entries, offer)

    def choose_partner(self) -> int:
        """Return the peer to shuffle with."""
        if self.partner == "random":
            return self.random.choice(list(self.view))
        return max(self.view, key=self.view.__getitem__)

    def choose_entries(self, count: int) -> Entries:
        """Return up to `count` random entries of the view."""
        return self.random.sample(list(self.view.items()), min(count, len(self.view)))

    def send_entries(self, peer: int, kind: str, entries: Entries) -> None:
        """Send a request or a reply."""
        self.send(peer, (kind, entries), HEADER_BYTES + ENTRY_BYTES * len(entries))

    def merge(self, entries: Entries, offer: Entries) -> None:
        """Put new entries into free slots first, and then in place of those in `offer`."""
        me, view = self.me, self.view
        replaceable = [peer for peer, _ in offer if peer in view]
        for peer, age in [each for each in entries if each[0] != me and each[0] not in view]:
            if len(view) >= self.view_size:
                if not replaceable:
                    break
                del view[replaceable.pop(0)]
            view[peer] = age

    @sim.hook
    def measure(self) -> list[int]:
        """Report the view."""
        return list(self.view)

    @sim.hook
    def measure_cluster(self, views: Mapping[int, Sequence[int]]) -> None:
        """Record the in-degrees of the running nodes, and the share of links to dead nodes."""
        links = Counter(peer for view in views.values() for peer in view)
        in_degrees = [links[node] for node in views]
        self.record_distribution("in-degree", in_degrees, snapshot=True)
        if links:
            dead = 1 - sum(in_degrees) / links.total()
            self.record_value("dead links", 100 * dead, "%", headline="last")
