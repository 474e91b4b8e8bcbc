"""Plumtree, as an example of timers and custom measures.

See Leitão, Pereira and Rodrigues, Epidemic Broadcast Trees (2007).

A node pushes new values to its eager neighbours and only announces them to the others. A duplicate
turns its link lazy (prune), so the eager links shrink to a spanning tree. If announced values do
not arrive before a timer fires, the node asks for them and turns that link eager again (graft). As
in Riak's implementation, each origin has its own tree.

    python -m priomon_sim scenarios/quick.yaml --set gossip.strategy=examples.plumtree:Plumtree
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from priomon_sim.protocol import Protocol  # sim.Protocol, after `import priomon_sim as sim`

CONTROL_BYTES = 16  # the size of an announcement, a graft or a prune


class Plumtree(Protocol):
    """A protocol that broadcasts each node's values along a self-repairing spanning tree."""

    timeout = "300 ms"  # how long to wait for announced values

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        # The lazy neighbours, by origin. All other neighbours are eager.
        self.lazy: defaultdict[int, set[int]] = defaultdict(set)
        # By origin: the number of hops that its latest values took to reach this node.
        self.hops: dict[int, int] = {}

    def begin(self, peers: Sequence[int]) -> None:
        """Do nothing: Plumtree has no rounds."""

    def published(self, now: int) -> None:
        """Broadcast this node's own new values."""
        self.hops[self.me] = 0
        self.broadcast(self.me, sender=None)

    def broadcast(self, origin: int, sender: int | None) -> None:
        """Push an origin's values to the eager neighbours, and announce them to the lazy ones."""
        for peer in self.neighbours:
            if peer == sender:
                continue
            if peer in self.lazy[origin]:
                self.send(peer, ("announce", origin, self.version_of(origin)), CONTROL_BYTES)
            else:
                self.push(peer, [origin], note=self.hops[origin] + 1, size=1)

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Forward new values, and prune the link that delivered a duplicate."""
        for origin in nodes:
            if origin in news:
                self.hops[origin] = note
                self.record_value("hops", note)
                self.lazy[origin].discard(peer)
                self.broadcast(origin, sender=peer)
            else:
                self.count_event("duplicates")
                self.lazy[origin].add(peer)
                self.send(peer, ("prune", origin, 0), CONTROL_BYTES)

    def received(self, peer: int, message: Any) -> None:
        """Handle an announcement, a graft or a prune."""
        kind, origin, version = message
        if kind == "announce" and self.version_of(origin) < version:
            self.set_timer(self.timeout, self.graft_if_missing, peer, origin, version)
        elif kind == "graft" and origin in self.hops:
            self.lazy[origin].discard(peer)
            self.push(peer, [origin], note=self.hops[origin] + 1, size=1)
        elif kind == "prune":
            self.lazy[origin].add(peer)

    def graft_if_missing(self, peer: int, origin: int, version: int) -> None:
        """Ask the peer that announced a version for it, unless it has arrived in the meantime."""
        if self.version_of(origin) < version:
            self.count_event("grafts")
            self.lazy[origin].discard(peer)
            self.send(peer, ("graft", origin, version), CONTROL_BYTES)
