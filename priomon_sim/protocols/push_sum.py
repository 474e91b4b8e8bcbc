"""Push-sum: every node estimates the mean of all values (Kempe, Dobra and Gehrke 2003).

A node has a total and a weight, and shares both with its peers in each round. Its estimate is their
ratio. The error shrinks by a constant factor per round.

A lost message or a crash destroys its share, and a node that restarts adds its value again. The
estimates then still converge, but not to the exact mean.
"""

from collections.abc import Mapping, Sequence

import numpy as np
from numpy.typing import NDArray

import priomon_sim as sim

type Nodes = NDArray[np.intp]

VALUES = 100  # node i has the value i % VALUES
MESSAGE_BYTES = 24
MIN_WEIGHT = 1e-300  # below this, further division would lose the estimate
BLOCK_NODES = 2048  # the state of this many scattered nodes stays in the processor's caches


def split_into_blocks(nodes: Nodes) -> list[slice]:
    """Return the slices of a batch within which a second pass over the nodes is cheap."""
    return [slice(start, start + BLOCK_NODES) for start in range(0, len(nodes), BLOCK_NODES)]


def true_mean(nodes: int) -> float:
    """Return the mean of the values of all nodes."""
    cycles, rest = divmod(nodes, VALUES)
    return (cycles * sum(range(VALUES)) + sum(range(rest))) / nodes


class PushSumNode(sim.Protocol):
    """Push-sum, written for one node. It also runs on real sockets."""

    has_replica = False

    @sim.hook
    def setup(self) -> None:
        """Start with this node's value, and a weight of 1."""
        self.total = float(self.me % VALUES)
        self.weight = 1.0

    def begin(self, peers: Sequence[int]) -> None:
        """Share the total and the weight equally between this node and its peers."""
        if self.weight > MIN_WEIGHT:
            self.total /= 1 + len(peers)
            self.weight /= 1 + len(peers)
            for peer in peers:
                self.send(peer, (self.total, self.weight), MESSAGE_BYTES)

    def received(self, peer: int, message: Sequence[float]) -> None:
        """Add a peer's share."""
        self.total += message[0]
        self.weight += message[1]

    @sim.hook
    def measure(self) -> float:
        """Report this node's estimate."""
        return self.total / self.weight

    @sim.hook
    def measure_cluster(self, estimates: Mapping[int, float]) -> None:
        """Record the mean error of the running nodes' estimates."""
        if estimates:
            errors = np.array(list(estimates.values())) - true_mean(self.cluster_size)
            self.record_value("estimate error", np.abs(errors).mean(), headline="last")


class PushSum(sim.ArrayProtocol):
    """Push-sum, written with arrays for millions of nodes."""

    def setup(self) -> None:
        """Give each node its value, and a weight of 1."""
        # As columns of one array, a node's two numbers share a cache line, which is much faster.
        self.total, self.weight = np.ones((self.size, 2)).T
        self.total[:] = np.arange(self.size) % VALUES
        self.mean = true_mean(self.size)

    def begin(self, nodes: Nodes, peers: Nodes) -> None:
        """Share the total and the weight equally between each node and its peers."""
        shares = 1 + peers.shape[1]
        total, weight = np.empty((2, len(nodes)))
        for rows in split_into_blocks(nodes):
            block = nodes[rows]
            total[rows] = self.total[block] = self.total[block] / shares
            weight[rows] = self.weight[block] = self.weight[block] / shares
        if weight.min(initial=1) * shares <= MIN_WEIGHT:  # rare, so undoing is faster than a check
            sends = weight * shares > MIN_WEIGHT
            self.total[nodes[~sends]] *= shares
            self.weight[nodes[~sends]] *= shares
            nodes, peers, total, weight = nodes[sends], peers[sends], total[sends], weight[sends]
        self.send(nodes, peers, total, weight, size=MESSAGE_BYTES)

    def received(
        self, nodes: Nodes, peers: Nodes, total: NDArray[np.float64], weight: NDArray[np.float64]
    ) -> None:
        """Add the peers' shares."""
        for rows in split_into_blocks(nodes):
            np.add.at(self.total, nodes[rows], total[rows])
            np.add.at(self.weight, nodes[rows], weight[rows])

    def restarted(self, nodes: Nodes) -> None:
        """Give the nodes their initial state."""
        self.total[nodes] = nodes % VALUES
        self.weight[nodes] = 1

    def measure(self) -> None:
        """Record the mean error of the running nodes' estimates."""
        errors = self.total / self.weight
        errors -= self.mean
        np.abs(errors, out=errors)
        if not self.running.all():
            errors = errors[self.running]
        if errors.size:
            self.record_value("estimate error", errors.mean(), headline="last")
