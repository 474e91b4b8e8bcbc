"""Rumour spreading among millions of nodes, by push, pull or both.

In synchronous rounds on a complete graph of n nodes, a rumour reaches all nodes after about

- log2(n) + ln(n) rounds with push (Pittel 1987),
- log2(n) + log2(ln(n)) rounds with pull, and
- log3(n) + log2(ln(n)) rounds with push-pull (Karp, Schindelhauer, Shenker and Voecking 2000).
"""

import numpy as np
from numpy.typing import NDArray

import priomon_sim as sim

type Nodes = NDArray[np.intp]


class Rumour(sim.ArrayProtocol):
    """The state and the measures of a rumour that starts at node 0."""

    __straggler = 0  # a node that was up and uninformed at the last check

    def setup(self) -> None:
        """Inform node 0."""
        self.informed = np.zeros(self.size, bool)
        self.has_reached_all = False
        self.received(np.array([0]), np.array([0]))

    def received(self, nodes: Nodes, peers: Nodes) -> None:
        """Inform the nodes that the rumour has reached."""
        self.informed[nodes] = True
        self.__check_progress()

    def __check_progress(self) -> None:
        """Record the time once all running nodes know the rumour, which a crash can also cause."""
        straggler = self.__straggler
        if self.has_reached_all or (self.running[straggler] and not self.informed[straggler]):
            return
        is_waiting = self.running & ~self.informed
        self.__straggler = int(is_waiting.argmax())
        if not is_waiting.any() and self.running.any():
            self.has_reached_all = True
            self.record_value("time to inform all", self.now / 1e9, "s", headline="last")

    def restarted(self, nodes: Nodes) -> None:
        """Forget the rumour."""
        self.informed[nodes] = False

    def measure(self) -> None:
        """Record the share of the running nodes that know the rumour."""
        if running := np.count_nonzero(self.running):
            informed = np.count_nonzero(self.informed & self.running)
            self.record_value("informed", 100 * informed / running, "%", headline="last")

    def tell(self, nodes: Nodes, peers: Nodes) -> None:
        """Send the rumour from each node that knows it to its peers."""
        self.__check_progress()
        knows = self.informed[nodes]
        self.send(nodes[knows], peers[knows], size=16)

    def ask(self, nodes: Nodes, peers: Nodes) -> None:
        """Send a request from each node that lacks the rumour. The peers answer with `tell`."""
        self.__check_progress()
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
