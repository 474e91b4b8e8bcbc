"""GossipSub 1.0, as in libp2p's specification (pubsub/gossipsub/gossipsub-v1.0.md).

Messages are flooded over a mesh of about `d` links per node. In each heartbeat, a node also tells
a few peers outside its mesh which messages it has seen recently, and they request those they lack.

There is one topic, to which all nodes subscribe. The known peers are the neighbours in the
topology, and the heartbeat interval is `gossip.period`. Control messages are not piggybacked.
"""

from collections import deque
from collections.abc import Sequence
from itertools import islice

import priomon_sim as sim
from priomon_sim.protocols.flood import ID_BYTES, Report
from priomon_sim.protocols.mesh import Mesh


class GossipSub(Mesh):
    """A router whose `links` are its mesh. The parameters are named as in the specification."""

    d: int = sim.parameter(6, ge=0)
    d_low: int = sim.parameter(4, ge=0)
    d_high: int = sim.parameter(12, ge=0)
    d_lazy: int = sim.parameter(6, ge=0)
    mcache_len: int = sim.parameter(5, ge=1)
    mcache_gossip: int = sim.parameter(3, ge=0)

    def setup(self) -> None:
        """Join the topic."""
        super().setup()
        self.mcache: deque[list[int]] = deque([[]], self.mcache_len)  # by heartbeat, newest first
        self.fill_mesh()

    def begin(self, peers: Sequence[int]) -> None:
        """Run a heartbeat: maintain the mesh, emit gossip, and shift the message cache."""
        super().begin(peers)
        if len(self.links) < self.d_low:
            self.fill_mesh()
        elif len(self.links) > self.d_high:
            self.shrink_mesh(self.d)

        recent = [number for window in islice(self.mcache, self.mcache_gossip) for number in window]
        if recent:
            for peer in self.pick(self.neighbours, self.d_lazy):
                if peer not in self.links:
                    self.post(peer, "ihave", recent, size=ID_BYTES * len(recent))
        self.mcache.appendleft([])

    @sim.hook
    def leaving(self) -> None:
        """Leave the topic."""
        self.shrink_mesh(0)

    def fill_mesh(self) -> None:
        """Graft random peers until the mesh has `d` links."""
        for peer in self.pick(self.neighbours, self.d):
            if peer not in self.links and len(self.links) < self.d:
                self.links[peer] = 0
                self.post(peer, "graft")

    def shrink_mesh(self, degree: int) -> None:
        """Prune random peers until the mesh has `degree` links."""
        for peer in self.pick(self.links, len(self.links) - degree):
            del self.links[peer]
            self.post(peer, "prune")

    def forward(self, number: int, sender: int) -> None:
        """Cache a new message, and send it to the mesh."""
        self.mcache[0].append(number)
        super().forward(number, sender)

    def on_graft(self, peer: int) -> None:
        """Add a peer to the mesh."""
        self.links[peer] = 0

    def on_prune(self, peer: int) -> None:
        """Remove a peer from the mesh."""
        self.links.pop(peer, None)

    def on_ihave(self, peer: int, numbers: Sequence[int]) -> None:
        """Request the messages that this node has not seen."""
        if missing := [number for number in numbers if number not in self.seen]:
            self.post(peer, "iwant", missing, size=ID_BYTES * len(missing))

    def on_iwant(self, peer: int, numbers: Sequence[int]) -> None:
        """Send the requested messages that are still in the cache."""
        for number in numbers:
            if any(number in window for window in self.mcache):
                self.send_payload(peer, number)

    def measure(self) -> Report:
        """Also record the size of the mesh."""
        self.record_distribution("mesh degree", len(self.links), snapshot=True)
        return super().measure()
