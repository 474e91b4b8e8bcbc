"""The base class of protocols that choose their own links, and must notice when one breaks.

Both ends of a link send a keepalive in each round. A peer that has crashed, restarted or dropped
the link sends none, and the link expires. With `reliable`, a broken connection ends its link at
once, and a transfer in progress counts as a keepalive, because the real ones wait behind it.
"""

from collections.abc import Collection, Iterable, Sequence

import priomon_sim as sim
from priomon_sim.protocols.flood import Flood


class Mesh(Flood):
    """A node that floods messages over its `links`, which a subclass adds and removes."""

    timeout_rounds: int = sim.parameter(3, ge=2)

    def setup(self) -> None:
        """Start without links."""
        super().setup()
        self.links: dict[int, int] = {}  # the rounds since each peer's last keepalive

    def overlay(self) -> Collection[int]:
        """Return the peers that this node has links to."""
        return self.links

    def begin(self, peers: Sequence[int]) -> None:
        """Drop the links that have expired, and send a keepalive on the others."""
        self.links = {
            peer: rounds + 1 for peer, rounds in self.links.items() if rounds < self.timeout_rounds
        }
        for peer in self.links:
            self.post(peer, "keepalive")

    def on_keepalive(self, peer: int) -> None:
        """Renew a link."""
        if peer in self.links:
            self.links[peer] = 0

    @sim.hook
    def transfer_progressed(self, peer: int) -> None:
        """Renew a link whose keepalives may be waiting behind other messages."""
        if self.reliable and peer in self.links:
            self.links[peer] = 0

    @sim.hook
    def connection_broken(self, peer: int) -> None:
        """Drop the link to a peer that has stopped."""
        if self.reliable:
            self.links.pop(peer, None)

    def pick(self, peers: Iterable[int], count: int) -> list[int]:
        """Return up to `count` of `peers`, chosen at random."""
        choices = peers if isinstance(peers, Sequence) else sorted(peers)
        return self.random.sample(choices, max(0, min(count, len(choices))))
