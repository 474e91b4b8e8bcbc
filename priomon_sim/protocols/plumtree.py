"""Plumtree: epidemic broadcast trees (Leitão, Pereira and Rodrigues 2007).

A node pushes a message on its eager links, and only announces it on the lazy ones. A duplicate
makes its link lazy (prune), so the eager links shrink to a spanning tree. If an announced message
does not arrive in time, the node requests it and makes that link eager again (graft).

All sources share one tree, which is not optimized for hop counts. The links are those of the
topology, or those of HyParView in `class Both(Plumtree, HyParView)`.
"""

from collections.abc import Sequence

import priomon_sim as sim
from priomon_sim.protocols.flood import Flood


class Plumtree(Flood):
    """A node of a self-repairing broadcast tree."""

    graft_timeout: sim.Seconds = sim.parameter("500 ms", gt=0)

    def setup(self) -> None:
        """Start with all links eager."""
        super().setup()
        self.lazy: set[int] = set()
        self.announcers: dict[int, list[int]] = {}  # by missing message

    def begin(self, peers: Sequence[int]) -> None:
        """Forget the links that have left the overlay, so that they are eager if they return."""
        super().begin(peers)
        self.lazy.intersection_update(self.overlay())

    def forward(self, number: int, sender: int) -> None:
        """Push or announce a new message."""
        for peer in self.overlay():
            if peer in self.lazy:
                self.post(peer, "ihave", number)
            elif peer != sender:
                self.send_payload(peer, number)

    def on_payload(self, peer: int, number: int, hops: int) -> None:
        """Keep the link that delivers a message first, and prune the others."""
        if number in self.seen:
            self.lazy.add(peer)
            self.post(peer, "prune")
        else:
            self.lazy.discard(peer)
        super().on_payload(peer, number, hops)

    def on_prune(self, peer: int) -> None:
        """Make a link lazy."""
        self.lazy.add(peer)

    def on_ihave(self, peer: int, number: int) -> None:
        """Start waiting for an announced message."""
        if number in self.announcers:
            self.announcers[number].append(peer)
        elif number not in self.seen:
            self.announcers[number] = [peer]
            self.set_timer(self.graft_timeout, self.graft, number)

    def graft(self, number: int) -> None:
        """Request a message that is still missing from the next peer that announced it."""
        if number in self.seen or not self.announcers[number]:
            del self.announcers[number]
            return
        peer = self.announcers[number].pop(0)
        self.lazy.discard(peer)
        self.post(peer, "graft", number)
        self.count_event("grafts")
        self.set_timer(self.graft_timeout, self.graft, number)

    def on_graft(self, peer: int, number: int) -> None:
        """Make a link eager, and send the message unless a restart has erased it."""
        self.lazy.discard(peer)
        if number in self.seen:
            self.send_payload(peer, number)
