"""Graphs of millions of nodes, stored in arrays, and generators of random ones.

networkx needs about a kilobyte per edge, and these need about a tenth of that while they are built.
"""

from abc import abstractmethod
from collections.abc import Sequence
from itertools import chain
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_sim.network.topology import OtherNodes

type Nodes = NDArray[np.intp]
type Edges = tuple[Nodes, Nodes]  # the two ends of each edge


class Adjacency(Sequence[Sequence[int]]):
    """The neighbours of each node, in ascending order."""

    def __init__(self, nodes: int, edge_count: int) -> None:
        self._nodes = nodes
        self.edge_count = edge_count

    def __len__(self) -> int:
        return self._nodes

    @abstractmethod
    def degrees(self, nodes: Nodes) -> Nodes | int:
        """Return the number of neighbours of each of `nodes`, or one number for all of them."""

    @abstractmethod
    def neighbours_at(self, nodes: Nodes, positions: Nodes) -> Nodes:
        """Return the neighbours at the given positions, which have one row per node."""

    def list_neighbours(self, nodes: Nodes) -> Edges:
        """Return, for each edge of `nodes`, the index of its node in `nodes`, and its other end."""
        degrees = np.broadcast_to(self.degrees(nodes), nodes.shape)
        rows = np.arange(len(nodes)).repeat(degrees)
        positions = np.arange(len(rows)) - (degrees.cumsum() - degrees)[rows]
        return rows, self.neighbours_at(nodes[rows], positions[:, None]).ravel()

    def choose_peers(self, nodes: Nodes, count: int, random: np.random.Generator) -> Nodes:
        """Return a row of `count` different random neighbours for each of `nodes`."""
        degrees = self.degrees(nodes)
        if count == 1:
            drawn = (random.random(len(nodes)) * degrees).astype(np.intp)  # faster than `integers`
            return self.neighbours_at(nodes, drawn[:, None])
        positions = np.empty((len(nodes), count), np.intp)
        for column in range(count):
            # Draw among the unused positions, and then step over the used ones in ascending order.
            drawn = random.integers(degrees - column, size=len(nodes))
            if column:
                for used in np.sort(positions[:, :column]).T:
                    drawn += drawn >= used
            positions[:, column] = drawn
        return self.neighbours_at(nodes, positions)


class CompleteGraph(Adjacency):
    """A complete graph, which stores no edges."""

    def __init__(self, nodes: int) -> None:
        super().__init__(nodes, nodes * (nodes - 1) // 2)

    def __getitem__(self, node: Any) -> Any:
        return OtherNodes(self._nodes, range(self._nodes)[node])

    def degrees(self, nodes: Nodes) -> int:
        return len(self) - 1

    def neighbours_at(self, nodes: Nodes, positions: Nodes) -> Nodes:
        return positions + (positions >= nodes[:, None])


class SparseGraph(Adjacency):
    """A graph in CSR form: the neighbours of node i are `targets[starts[i]:starts[i + 1]]`."""

    def __init__(self, starts: Nodes, targets: NDArray[np.int32]) -> None:
        super().__init__(len(starts) - 1, len(targets) // 2)
        self._starts = starts
        self._targets = targets

    @staticmethod
    def from_lists(neighbours: Sequence[Sequence[int]]) -> SparseGraph:
        """Build a graph from adjacency lists."""
        starts = np.cumsum([0, *map(len, neighbours)])
        return SparseGraph(starts, np.fromiter(chain.from_iterable(neighbours), np.int32))

    @staticmethod
    def from_edges(nodes: int, a: Nodes, b: Nodes) -> SparseGraph:
        """Build an undirected graph from its edges. Self-loops and duplicates are ignored."""
        a, b = a[a != b], b[a != b]
        pairs = np.concatenate([a * nodes + b, b * nodes + a])
        pairs.sort()
        pairs = pairs[np.diff(pairs, prepend=-1) != 0]
        starts = np.searchsorted(pairs, np.arange(nodes + 1) * nodes)
        return SparseGraph(starts, (pairs % nodes).astype(np.int32))

    def __getitem__(self, node: Any) -> Any:
        return self._targets[self._starts[node] : self._starts[node + 1]].tolist()

    def degrees(self, nodes: Nodes) -> Nodes:
        return self._starts[nodes + 1] - self._starts[nodes]

    def neighbours_at(self, nodes: Nodes, positions: Nodes) -> Nodes:
        return np.asarray(self._targets[self._starts[nodes][:, None] + positions], np.intp)

    def count_components(self) -> int:
        """Return the number of connected components of an undirected graph."""
        return int(np.count_nonzero(self.label_components() == np.arange(len(self))))

    def label_components(self) -> NDArray[np.int32]:
        """Return the lowest node of each node's connected component.

        Each node points to the lowest node that it is known to be connected to (Shiloach and
        Vishkin, 1982). This takes few passes even if the graph has long paths.
        """
        degrees = np.diff(self._starts)
        roots = np.arange(len(self), dtype=np.int32)
        while True:
            ours, theirs = np.repeat(roots, degrees), roots[self._targets]
            is_lower = theirs < ours
            if not is_lower.any():
                return roots
            np.minimum.at(roots, ours[is_lower], theirs[is_lower])
            while not np.array_equal(next_roots := roots[roots], roots):
                roots = next_roots


def random_regular_edges(nodes: int, degree: int, random: np.random.Generator) -> Edges:
    """Return the edges of `degree // 2` random cycles, plus a random matching for an odd degree.

    About `degree**2 / 4` edges occur twice, whatever the number of nodes.
    """
    a, b = [], []
    for _ in range(degree // 2):
        order = random.permutation(nodes)
        a.append(order)
        b.append(np.roll(order, 1))
    if degree % 2:
        order = random.permutation(nodes)
        a.append(order[0::2])
        b.append(order[1::2])
    return np.concatenate(a), np.concatenate(b)


def small_world_edges(nodes: int, degree: int, rewire: float, random: np.random.Generator) -> Edges:
    """Return the edges of a Watts-Strogatz graph."""
    a = np.tile(np.arange(nodes), degree // 2)
    offsets = np.repeat(np.arange(1, degree // 2 + 1), nodes)
    is_rewired = random.random(len(a)) < rewire
    offsets[is_rewired] = random.integers(1, nodes, size=np.count_nonzero(is_rewired))
    return a, (a + offsets) % nodes


def preferential_edges(nodes: int, attach: int, random: np.random.Generator) -> Edges:
    """Return the edges of a Barabasi-Albert graph that starts as a star.

    Each new edge leads to a random end of an earlier edge, which selects nodes in proportion to
    their degree (Batagelj and Brandes, 2005). A node that draws a neighbour twice draws again.
    """
    a = np.concatenate([np.arange(1, attach + 1), np.arange(attach + 1, nodes).repeat(attach)])
    earlier_ends = 2 * attach * np.maximum(np.arange(len(a)) // attach, 1)
    drawn = random.integers(earlier_ends)
    while True:
        b = _resolve_ends(a, drawn, attach)
        rows = b.reshape(-1, attach)
        is_repeated = np.zeros(rows.shape, bool)
        for column in range(1, attach):
            is_repeated[1:, column] = (rows[1:, :column] == rows[1:, column, None]).any(axis=1)
        repeated = np.flatnonzero(is_repeated)
        if not len(repeated):
            return a, b
        drawn[repeated] = random.integers(earlier_ends[repeated])


def _resolve_ends(a: Nodes, drawn: Nodes, star_edges: int) -> Nodes:
    """Return the node that each edge leads to, given the end that it has `drawn`.

    End 2e is `a[e]`, and end 2e + 1 is the node that edge e leads to. The star leads to node 0.
    """
    ends = drawn.copy()
    ends[:star_edges] = 1
    pending = np.arange(len(a))
    while len(pending := pending[(ends[pending] % 2 == 1) & (ends[pending] >= 2 * star_edges)]):
        ends[pending] = ends[ends[pending] // 2]
    return np.where(ends % 2, 0, a[ends // 2])


def is_sparse(peers: Sequence[Sequence[int]]) -> bool:
    """Return whether any node lacks some other node among its gossip peers."""
    return any(len(row) < len(peers) - 1 for row in peers)
