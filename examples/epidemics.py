"""Rumour spreading and averaging among millions of nodes. Run one of the protocols with:

python -m priomon_sim scenarios/million.yaml --set gossip.strategy=examples.epidemics:PushPull

In synchronous rounds on a complete graph of n nodes, a rumour reaches all nodes after about

- log2(n) + ln(n) rounds with push (Pittel 1987),
- log2(n) + log2(ln(n)) rounds with pull, and
- log3(n) + log2(ln(n)) rounds with push-pull (Karp, Schindelhauer, Shenker and Voecking 2000).
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_sim.array_protocol import ArrayProtocol, Nodes  # sim.ArrayProtocol
from priomon_sim.protocol import Protocol  # sim.Protocol


class Rumour(ArrayProtocol):
    """The state and the measures of a rumour that starts at node 0."""

    def setup(self) -> None:
        """Inform node 0."""
        self.informed = np.zeros(self.size, bool)
        self.has_reached_all = False
        self.received(np.array([0]), np.array([0]))

    def received(self, nodes: Nodes, peers: Nodes) -> None:
        """Inform the nodes that the rumour has reached."""
        self.informed[nodes] = True
        if not self.has_reached_all and self.informed.all():
            self.has_reached_all = True
            self.record_value("time to inform all", self.now / 1e9, "s")

    def restarted(self, nodes: Nodes) -> None:
        """Forget the rumour."""
        self.informed[nodes] = False

    def measure(self) -> None:
        """Record the share of the nodes that know the rumour."""
        self.record_value("informed", 100 * self.informed.mean(), "%")

    def tell(self, nodes: Nodes, peers: Nodes) -> None:
        """Send the rumour from each node that knows it to its peers."""
        knows = self.informed[nodes]
        self.send(nodes[knows], peers[knows], size=16)

    def ask(self, nodes: Nodes, peers: Nodes) -> None:
        """Send a request from each node that lacks the rumour. The peers answer with `tell`."""
        lacks = ~self.informed[nodes]
        self.send(nodes[lacks], peers[lacks], size=8, handler=self.tell)


class Push(Rumour):
    """Informed nodes tell a random peer."""

    def begin(self, nodes: Nodes, peers: Nodes) -> None:
        """Push the rumour."""
        self.tell(nodes, peers)


class Pull(Rumour):
    """Uninformed nodes ask a random peer."""

    def begin(self, nodes: Nodes, peers: Nodes) -> None:
        """Pull the rumour."""
        self.ask(nodes, peers)


class PushPull(Rumour):
    """Informed nodes tell a random peer, and uninformed nodes ask one."""

    def begin(self, nodes: Nodes, peers: Nodes) -> None:
        """Push and pull the rumour."""
        self.ask(nodes, peers)
        self.tell(nodes, peers)


class PushSum(ArrayProtocol):
    """Push-sum (Kempe, Dobra and Gehrke 2003): every node estimates the mean of all values.

    The error shrinks by a constant factor in each round, as long as no message is lost.
    """

    def setup(self) -> None:
        """Give each node a value from 0 to 99, and a weight of 1."""
        self.total = np.arange(self.size) % 100.0
        self.weight = np.ones(self.size)
        self.mean = self.total.mean()

    def begin(self, nodes: Nodes, peers: Nodes) -> None:
        """Share the total and the weight equally between each node and its peers."""
        shares = 1 + peers.shape[1]
        total = self.total[nodes] = self.total[nodes] / shares
        weight = self.weight[nodes] = self.weight[nodes] / shares
        self.send(nodes, peers, total, weight, size=24)

    def received(
        self, nodes: Nodes, peers: Nodes, total: NDArray[np.float64], weight: NDArray[np.float64]
    ) -> None:
        """Add the peers' shares."""
        np.add.at(self.total, nodes, total)
        np.add.at(self.weight, nodes, weight)

    def measure(self) -> None:
        """Record the mean error of the nodes' estimates."""
        self.record_value("estimate error", np.abs(self.total / self.weight - self.mean).mean())


class PushSumNode(Protocol):
    """The same push-sum, written for one node. This reaches about 100,000 nodes."""

    has_replica = False
    total = 0.0
    weight = 1.0
    rounds = 0

    def begin(self, peers: Sequence[int]) -> None:
        """Send half of the total and half of the weight to a peer."""
        self.rounds += 1
        if self.rounds == 1:
            self.total += self.me % 100
        elif self.rounds == 20:
            self.record_value("estimate after 20 rounds", self.total / self.weight)
        self.total /= 2
        self.weight /= 2
        self.send(peers[0], (self.total, self.weight), size=24)

    def received(self, peer: int, message: tuple[float, float]) -> None:
        """Add a peer's share."""
        self.total += message[0]
        self.weight += message[1]
